//! Feeds events to the [registry's core](super::registry_core), and executes its commands on the cluster and the paths.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use actix::prelude::*;
use futures_util::future::LocalBoxFuture;
use tracing::{debug, info};
use weft_proto::id::{Epoch, PathName};
use weft_proto::time::Now;

use super::registry::Registry;
use super::registry_core::{CHECK_INTERVAL, PathView, RegistryCommand, RegistryEvent};
use super::shared::{PathShared, PublisherSlot};
use super::standby_switch::{ActivateStandby, Demoted, FailoverTick};
use crate::ownership::OwnedBy;
use crate::stream::StandbyMatch;

/// A check that is this late is skipped: the node itself was paused, so its publishers look silent while their data is
/// still unread. The next check runs normally.
const MAX_CHECK_DELAY: Duration = Duration::from_millis(150);

/// The timing of the periodic checks.
#[derive(Debug, Default)]
pub(super) struct CheckSchedule {
    /// The time of the last check, and whether it was skipped. `None` while no check is scheduled.
    last_check: Option<(Now, bool)>,
}

impl CheckSchedule {
    /// Whether to run this check. Late checks are skipped, but never twice in a row.
    fn should_check(&mut self, now: Now) -> bool {
        let is_late =
            |(before, was_skipped): (Now, bool)| !was_skipped && now.since(before) > CHECK_INTERVAL + MAX_CHECK_DELAY;
        let is_skipped = self.last_check.is_some_and(is_late);
        self.last_check = Some((now, is_skipped));
        !is_skipped
    }
}

/// No local standby can take over: hand the path to a standby on another node.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct HandOver {
    pub(crate) path: PathName,
}

/// The cluster has given the path to this node for one of its standbys.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct Promoted {
    pub(crate) path: PathName,
    pub(crate) epoch: Epoch,
}

/// A standby of another node has taken the path over.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct TakenOver {
    pub(crate) path: PathName,
}

impl Registry {
    /// Schedules a check of the standbys. The checks repeat for as long as any path needs them.
    pub(super) fn watch_standbys(&mut self, ctx: &mut Context<Self>) {
        if self.schedule.last_check.is_none() {
            self.schedule.last_check = Some((self.directory.clock.now(), false));
            ctx.run_later(CHECK_INTERVAL, Self::check_standbys);
        }
    }

    fn check_standbys(&mut self, ctx: &mut Context<Self>) {
        if !self.schedule.should_check(self.directory.clock.now()) {
            ctx.run_later(CHECK_INTERVAL, Self::check_standbys);
            return;
        }
        let paths = self.core.paths_to_check(self.directory.ownership.awaited());
        if paths.is_empty() {
            self.schedule.last_check = None;
            return;
        }
        ctx.run_later(CHECK_INTERVAL, Self::check_standbys);
        for path in paths {
            let shared = self.directory.find(&path);
            if let Some(shared) = &shared {
                self.advance_move(shared, ctx);
            }
            self.feed(&path, RegistryEvent::Check, ctx);
            // This comes last, because the check waits for a path that has messages.
            if let Some(shared) = &shared {
                self.tell(shared, FailoverTick, ctx);
            }
        }
    }

    /// Passes an event to the core. The path may no longer be live on this node.
    pub(super) fn feed(&mut self, path: &PathName, event: RegistryEvent, ctx: &mut Context<Self>) {
        let shared = self.directory.find(path);
        let now = self.directory.clock.now();
        let view = self.view(path, shared.as_deref(), now);
        for command in self.core.handle(path, event, &view, now) {
            self.execute(path, shared.as_ref(), command, ctx);
        }
    }

    fn view(&self, path: &PathName, shared: Option<&PathShared>, now: Now) -> PathView {
        let agreed = self.directory.ownership.standing(path);
        let Some(shared) = shared else { return PathView { agreed, ..PathView::default() } };
        // A source that is only moving claims by itself, and the leader places those without an owner.
        let counts = |slot: &&Arc<PublisherSlot>| match agreed.owner {
            _ if !slot.is_source => true,
            OwnedBy::This => true,
            OwnedBy::Other => self.directory.is_source_standby(path),
            OwnedBy::Nobody => false,
        };
        let active = shared.active();
        let has_standbys = !shared.standbys.lock().is_empty();
        let has_publisher = shared.publisher.lock().is_some();
        let policy = shared.policy();
        PathView {
            agreed,
            is_live: true,
            epochs: shared.stream.epoch_guard(),
            active_rank: active.as_ref().map(|slot| slot.rank),
            is_leaving: active.is_some_and(|slot| slot.ended.get().is_some()),
            ready_rank: shared.ready(now).iter().find(counts).map(|slot| slot.rank),
            has_standbys,
            is_fed: has_publisher || shared.pulled.load(Ordering::Acquire),
            has_pending: shared.pending.load(Ordering::Acquire) > 0,
            overrides: policy.life.override_publisher,
            fails_back: policy.life.standby_return,
        }
    }

    fn execute(
        &mut self,
        path: &PathName,
        shared: Option<&Arc<PathShared>>,
        command: RegistryCommand,
        ctx: &mut Context<Self>,
    ) {
        let ownership = self.directory.ownership.clone();
        match (command, shared) {
            (RegistryCommand::Register(rank), _) => self.register(path, rank, ctx),
            (RegistryCommand::Unregister, _) => ownership.stand_down(path),
            (RegistryCommand::HandOver, _) => ownership.hand_over(path),
            (RegistryCommand::FailBack, _) => {
                info!(%path, "returning the path to a publisher with a better rank");
                ownership.hand_over(path);
            }
            (RegistryCommand::LetGo, _) => ownership.let_go(path),
            (RegistryCommand::ClaimForStandby, _) => {
                let claim = ownership.claim(path, false);
                self.feed_later(path, async { Some(RegistryEvent::ClaimedForStandby(claim.await.ok())) }, ctx);
            }
            (RegistryCommand::ConfirmGrant(epoch), _) => {
                let held = ownership.held(path);
                let confirmed =
                    async move { (held.await == Ok(epoch)).then_some(RegistryEvent::GrantConfirmed(epoch)) };
                self.feed_later(path, confirmed, ctx);
            }
            (RegistryCommand::ConfirmLoss, _) => {
                let serves = ownership.serves(path);
                self.feed_later(path, async { (!serves.await).then_some(RegistryEvent::LossConfirmed) }, ctx);
            }
            (RegistryCommand::Reclaim, Some(shared)) => self.reclaim(shared, ctx),
            (RegistryCommand::KeepSource, Some(shared)) => self.keep_source(shared),
            (RegistryCommand::Activate(epoch), Some(shared)) => self.activate(shared.clone(), epoch, ctx),
            (RegistryCommand::Renew(epoch), Some(shared)) => _ = shared.stream.accept_grant(epoch),
            (RegistryCommand::Demote, Some(shared)) => self.tell(shared, Demoted, ctx),
            // The last five commands concern a publisher, so they need a live path.
            (_, None) => {}
        }
    }

    /// Passes the result of a request to the core, if it has one.
    fn feed_later(
        &self,
        path: &PathName,
        request: impl Future<Output = Option<RegistryEvent>> + 'static,
        ctx: &mut Context<Self>,
    ) {
        let path = path.clone();
        ctx.spawn(request.into_actor(self).map(move |event, this, ctx| {
            if let Some(event) = event {
                this.feed(&path, event, ctx);
            }
        }));
    }

    fn register(&self, path: &PathName, rank: u8, ctx: &mut Context<Self>) {
        let registration = self.directory.ownership.stand_by(path, rank);
        let name = path.clone();
        let request = async move {
            match registration.await {
                Ok(()) => info!(path = %name, rank, "standby registered"),
                Err(error) => debug!(path = %name, %error, "cannot register the standby yet"),
            }
            Some(RegistryEvent::Finished)
        };
        self.feed_later(path, request, ctx);
    }

    fn reclaim(&self, shared: &PathShared, ctx: &mut Context<Self>) {
        let path = shared.stream.path().clone();
        let ownership = self.directory.ownership.clone();
        let is_pulled = shared.pulled.load(Ordering::Acquire);
        let request = async move {
            let claimed = match ownership.held(&path).await {
                Err(_) if is_pulled => ownership.claim_source(&path, false).await,
                Err(_) => ownership.claim(&path, false).await,
                held => held,
            };
            if let Err(error) = claimed {
                debug!(%path, %error, "cannot reclaim the path yet");
            }
            Some(RegistryEvent::Reclaimed(claimed.ok()))
        };
        self.feed_later(shared.stream.path(), request, ctx);
    }

    fn keep_source(&mut self, shared: &PathShared) {
        if let Some(source) = shared.source_standby() {
            source.is_due.store(true, Ordering::Release);
            shared.pulled.store(true, Ordering::Release);
            self.taking_over.remove(shared.stream.path());
        }
    }

    fn activate(&self, shared: Arc<PathShared>, epoch: Epoch, ctx: &mut Context<Self>) {
        let path = shared.stream.path().clone();
        // The new epoch fences the old one off, so the old one's last units come first.
        let completed = self.complete_log(&shared, epoch).into_actor(self);
        let reached = completed.then(move |(), this, ctx| {
            let reaching = this.begin_epoch(&shared, epoch);
            this.host_if_owned(&path, ctx);
            reaching.into_actor(this).map(move |before, this, ctx| {
                shared.stream.resume_after(&before, this.directory.clock.now());
                this.feed(&path, RegistryEvent::Finished, ctx);
                this.tell(&shared, ActivateStandby { epoch }, ctx);
                // This also restarts a source whose standby has just left.
                if this.directory.source_for_here(&path).is_some_and(|source| !source.is_hosted()) {
                    this.assign_claimed(path, epoch, ctx);
                }
            })
        });
        ctx.spawn(reached);
    }

    /// Fetches the units that only other nodes have, if the next standby has the same stream.
    fn complete_log(&self, shared: &PathShared, epoch: Epoch) -> LocalBoxFuture<'static, ()> {
        let next = shared.ready(self.directory.clock.now()).into_iter().next();
        let is_same = next.is_some_and(|next| next.compare(shared) != StandbyMatch::Differs);
        match self.directory.relays.get() {
            Some(relays) if is_same => relays.fetch_tail(shared, epoch),
            _ => Box::pin(std::future::ready(())),
        }
    }
}

impl Handler<HandOver> for Registry {
    type Result = ();

    fn handle(&mut self, HandOver { path }: HandOver, _: &mut Self::Context) {
        self.directory.ownership.hand_over(&path);
    }
}

impl Handler<Promoted> for Registry {
    type Result = ();

    fn handle(&mut self, Promoted { path, epoch }: Promoted, ctx: &mut Self::Context) {
        self.feed(&path, RegistryEvent::Promoted(epoch), ctx);
    }
}

impl Handler<TakenOver> for Registry {
    type Result = ();

    fn handle(&mut self, TakenOver { path }: TakenOver, ctx: &mut Self::Context) {
        self.feed(&path, RegistryEvent::TakenOver, ctx);
        self.watch_standbys(ctx);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_check_is_skipped_once() {
        let mut schedule = CheckSchedule::default();
        let mut should_check = |millis: u64| schedule.should_check(Now::from_micros(millis * 1000));
        assert!(should_check(50) && should_check(100) && should_check(200), "a little late");
        assert!(!should_check(900), "paused for 0.7 s");
        assert!(should_check(950) && should_check(1000));
        assert!(
            !should_check(1300) && should_check(1600) && !should_check(1900),
            "always late: every other check runs"
        );
    }
}
