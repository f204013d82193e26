//! Keeps the cluster's record of standbys in sync with this node's publishers.
//!
//! Several times a second, the registry checks each path that has a standby on any node and reconciles the committed
//! state with the local one. The next check therefore repairs a lost response, a node wrongly declared dead, or a path
//! left without an owner.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use actix::prelude::*;
use futures_util::future::LocalBoxFuture;
use tracing::{debug, info};
use weft_proto::id::{Epoch, PathName};
use weft_proto::time::Now;

use super::registry::Registry;
use super::shared::{PathShared, PublisherSlot};
use super::standby_switch::{ActivateStandby, Demoted, FailoverTick, RETURN_AFTER};
use super::takeover::{TakeoverAction, TakeoverState};
use crate::ownership::OwnedBy;
use crate::stream::StandbyMatch;

/// How often paths with standbys are checked. This bounds the added delay in detecting a stall.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// A check that is this late is skipped: the node itself was paused, so its publishers look silent while their data is
/// still unread. The next check runs normally.
const MAX_CHECK_DELAY: Duration = Duration::from_millis(150);

/// The registry's state for paths with standbys.
#[derive(Debug, Default)]
pub(super) struct StandbyPaths {
    /// Paths that have, or recently had, a standby on this node.
    paths: BTreeSet<PathName>,
    /// Paths with a pending request to the cluster.
    pending_requests: BTreeSet<PathName>,
    /// The rank of a better standby on another node, and when it was first seen.
    returning: BTreeMap<PathName, (u8, Now)>,
    /// The time of the last check, and whether it was skipped. `None` while no check is scheduled.
    last_check: Option<(Now, bool)>,
}

impl StandbyPaths {
    /// Starts watching a path.
    pub(super) fn add(&mut self, path: &PathName) {
        self.paths.insert(path.clone());
    }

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
        if self.standby_paths.last_check.is_none() {
            self.standby_paths.last_check = Some((self.directory.clock.now(), false));
            ctx.run_later(CHECK_INTERVAL, Self::check_standbys);
        }
    }

    fn check_standbys(&mut self, ctx: &mut Context<Self>) {
        if !self.standby_paths.should_check(self.directory.clock.now()) {
            ctx.run_later(CHECK_INTERVAL, Self::check_standbys);
            return;
        }
        let awaited = self.directory.ownership.awaited();
        let paths: BTreeSet<PathName> = self.standby_paths.paths.iter().chain(&awaited).cloned().collect();
        self.standby_paths.returning.retain(|path, _| paths.contains(path));
        if paths.is_empty() {
            self.standby_paths.last_check = None;
            return;
        }
        ctx.run_later(CHECK_INTERVAL, Self::check_standbys);
        for path in paths {
            self.check_path(&path, ctx);
        }
    }

    /// Executes [`TakeoverState::action`] for a path, which may no longer be live on this node.
    fn check_path(&mut self, path: &PathName, ctx: &mut Context<Self>) {
        let (shared, now) = (self.directory.find(path), self.directory.clock.now());
        if let Some(shared) = &shared {
            self.advance_move(shared, ctx);
        }
        let state = self.takeover_state(path, shared.as_deref(), now);
        if let Some(shared) = &shared {
            self.tell(shared, FailoverTick, ctx);
        }
        if !state.needs_watching() {
            self.standby_paths.paths.remove(path);
        }
        match (state.action(), shared) {
            (TakeoverAction::KeepPublishing, _) => drop(self.standby_paths.returning.remove(path)),
            (TakeoverAction::FailBack(rank), _) => self.fail_back(path, rank, now),
            (TakeoverAction::HandOver, _) => self.directory.ownership.hand_over(path),
            (TakeoverAction::Register(rank), _) => self.register(path, rank, ctx),
            (TakeoverAction::Unregister, _) => self.directory.ownership.stand_down(path),
            (TakeoverAction::Promote(epoch), Some(shared)) => self.promote_if_held(shared, epoch, ctx),
            (TakeoverAction::Demote, Some(shared)) => self.demote_unless_served(shared, ctx),
            (TakeoverAction::Reclaim, Some(shared)) => self.claim_again(shared, ctx),
            (TakeoverAction::ClaimForStandby, Some(shared)) => self.claim_for_standby(shared, ctx),
            // The last four actions concern a publisher, so their path is always live.
            (TakeoverAction::Wait, _) | (_, None) => {}
        }
    }

    fn takeover_state(&self, path: &PathName, shared: Option<&PathShared>, now: Now) -> TakeoverState {
        let agreed = self.directory.ownership.standing(path);
        let Some(shared) = shared else {
            return TakeoverState { agreed, is_busy: self.claim_tracker.is_claiming(path), ..TakeoverState::default() };
        };
        let has_standbys = !shared.standbys.lock().is_empty();
        // A source that is only moving claims by itself, and the leader places those without an owner.
        let counts = |slot: &&Arc<PublisherSlot>| match agreed.owner {
            _ if !slot.is_source => true,
            OwnedBy::This => true,
            OwnedBy::Other => self.directory.is_source_standby(path),
            OwnedBy::Nobody => false,
        };
        TakeoverState {
            agreed,
            active_rank: shared.active().map(|slot| slot.rank),
            ready_rank: shared.ready(now).iter().find(counts).map(|slot| slot.rank),
            has_standbys,
            is_busy: self.has_pending_requests(shared),
            fails_back: shared.policy().life.standby_return,
        }
    }

    /// Returns the path to a better publisher on another node, once that one has been healthy long enough.
    fn fail_back(&mut self, path: &PathName, rank: u8, now: Now) {
        let waits = self.standby_paths.returning.entry(path.clone()).or_insert((rank, now));
        if waits.0 != rank {
            *waits = (rank, now);
        }
        if now.since(waits.1) >= RETURN_AFTER {
            info!(%path, "returning the path to a publisher with a better rank");
            self.standby_paths.returning.remove(path);
            self.directory.ownership.hand_over(path);
        }
    }

    /// Registers a standby of this node with the cluster.
    fn register(&mut self, path: &PathName, rank: u8, ctx: &mut Context<Self>) {
        if !self.standby_paths.pending_requests.insert(path.clone()) {
            return;
        }
        let asked = self.directory.ownership.stand_by(path, rank).into_actor(self);
        let path = path.clone();
        let answered = asked.map(move |answer, this, _| {
            this.standby_paths.pending_requests.remove(&path);
            match answer {
                Ok(()) => info!(%path, rank, "standby registered"),
                // The next check retries.
                Err(error) => debug!(%path, %error, "cannot register the standby yet"),
            }
        });
        ctx.spawn(answered);
    }

    /// Claims an unowned path for a local standby.
    fn claim_for_standby(&mut self, shared: Arc<PathShared>, ctx: &mut Context<Self>) {
        let path = shared.stream.path().clone();
        if !self.standby_paths.pending_requests.insert(path.clone()) {
            return;
        }
        let claim = self.directory.ownership.claim(&path, false).into_actor(self);
        let claimed = claim.map(move |claimed, this, ctx| {
            this.standby_paths.pending_requests.remove(&path);
            if let Ok(epoch) = claimed {
                this.assigned(shared, epoch, ctx);
            }
        });
        ctx.spawn(claimed);
    }

    /// Reclaims an unowned path that is published here. This happens if the path was handed to a node without a ready
    /// standby while the publisher was being accepted. If this node still holds the grant, its state is merely behind.
    fn claim_again(&mut self, shared: Arc<PathShared>, ctx: &mut Context<Self>) {
        let path = shared.stream.path().clone();
        if !self.standby_paths.pending_requests.insert(path.clone()) {
            return;
        }
        self.claim_tracker.begin_claim(&path, &shared.policy().life);
        let (ownership, is_pulled) = (self.directory.ownership.clone(), shared.pulled.load(Ordering::Acquire));
        let claim = {
            let path = path.clone();
            async move {
                match ownership.held(&path).await {
                    Err(_) if is_pulled => ownership.claim_source(&path, false).await,
                    Err(_) => ownership.claim(&path, false).await,
                    held => held,
                }
            }
        };
        let claimed = claim.into_actor(self).map(move |claimed, this, _| {
            this.standby_paths.pending_requests.remove(&path);
            this.claim_tracker.end_claim(&path);
            let is_there = this.directory.find(&path).is_some_and(|present| Arc::ptr_eq(&present, &shared));
            match claimed {
                Ok(epoch) if is_there && shared.active().is_some() => shared.stream.set_epoch(epoch),
                // The publisher has left in the meantime.
                Ok(_) => this.directory.ownership.let_go(&path),
                // The next check retries.
                Err(error) => debug!(%path, %error, "cannot reclaim the path yet"),
            }
        });
        ctx.spawn(claimed);
    }

    /// The log may name this node as the owner under a claim that it has given up. The path is then about to be
    /// released or handed over, and a publisher promoted now would never be notified.
    fn promote_if_held(&self, shared: Arc<PathShared>, epoch: Epoch, ctx: &mut Context<Self>) {
        let held = self.directory.ownership.held(shared.stream.path()).into_actor(self);
        ctx.spawn(held.map(move |held, this, ctx| {
            if held == Ok(epoch) && shared.active().is_none() {
                this.assigned(shared, epoch, ctx);
            }
        }));
    }

    /// The state can show another owner before the loss is reported. Only that report tells whether the publisher was
    /// replaced and must leave.
    fn demote_unless_served(&self, shared: Arc<PathShared>, ctx: &mut Context<Self>) {
        let serves = self.directory.ownership.serves(shared.stream.path()).into_actor(self);
        ctx.spawn(serves.map(move |is_served, this, ctx| {
            if !is_served && shared.active().is_some_and(|slot| slot.ended.get().is_none()) {
                this.tell(&shared, Demoted, ctx);
            }
        }));
    }

    /// Activates a standby for a path that this node now owns.
    pub(super) fn assigned(&mut self, shared: Arc<PathShared>, epoch: Epoch, ctx: &mut Context<Self>) {
        if shared.is_outdated(epoch) {
            return;
        }
        let path = shared.stream.path().clone();
        let source = shared.source_standby();
        if let Some(source) = &source {
            source.is_due.store(true, Ordering::Release);
            shared.pulled.store(true, Ordering::Release);
            self.taking_over.remove(&path);
        }
        if !self.standby_paths.pending_requests.insert(path.clone()) {
            return;
        }
        // The new epoch fences the old one off, so the old one's last units come first.
        let completed = self.complete_log(&shared, epoch).into_actor(self);
        let reached = completed.then(move |(), this, ctx| {
            shared.stream.set_epoch(epoch);
            this.host_if_owned(&path, ctx);
            this.reach(&shared).into_actor(this).map(move |before, this, ctx| {
                shared.stream.resume_after(&before, this.directory.clock.now());
                this.standby_paths.pending_requests.remove(&path);
                this.tell(&shared, ActivateStandby { epoch }, ctx);
                if source.is_some() {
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
        match self.directory.find(&path) {
            Some(shared) => self.assigned(shared, epoch, ctx),
            None => self.check_path(&path, ctx),
        }
    }
}

impl Handler<TakenOver> for Registry {
    type Result = ();

    fn handle(&mut self, TakenOver { path }: TakenOver, ctx: &mut Self::Context) {
        let Some(shared) = self.directory.find(&path) else { return };
        self.standby_paths.add(&path);
        self.watch_standbys(ctx);
        self.tell(&shared, Demoted, ctx);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_check_is_skipped_once() {
        let mut standby_paths = StandbyPaths::default();
        let mut should_check = |millis: u64| standby_paths.should_check(Now::from_micros(millis * 1000));
        assert!(should_check(50) && should_check(100) && should_check(200), "a little late");
        assert!(!should_check(900), "paused for 0.7 s");
        assert!(should_check(950) && should_check(1000));
        assert!(
            !should_check(1300) && should_check(1600) && !should_check(1900),
            "always late: every other check runs"
        );
    }
}
