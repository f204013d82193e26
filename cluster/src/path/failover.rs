//! Publishers that wait: how the registry keeps what the cluster knows of them true.
//!
//! The registry looks several times a second at each path for which somebody waits, here or elsewhere, and compares: what is
//! agreed is to be what is so. A lost answer, a node that was thought dead, a path that nobody owns any more: all are found
//! by the next look.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use actix::prelude::*;
use tracing::{debug, info};
use weft_proto::id::{Epoch, PathName};
use weft_proto::time::Now;

use super::registry::Registry;
use super::shared::PathShared;
use super::standby_switch::{ActivateStandby, Demoted, FailoverTick, RETURN_AFTER};
use super::takeover::{TakeoverAction, TakeoverState};

/// How often all that wait are looked at. A stall is noticed so much later at the most.
const LOOK: Duration = Duration::from_millis(50);

/// A look that comes so much too late finds everybody silent: this node was held up, and what its publishers sent meanwhile is still to
/// be read. The next look counts.
const HELD_UP: Duration = Duration::from_millis(150);

/// The paths for which somebody waits on this node, as the registry goes about it.
#[derive(Debug, Default)]
pub(super) struct StandbyPaths {
    /// Publishers of this node wait for these, or did a moment ago.
    paths: BTreeSet<PathName>,
    /// Something is being asked of the cluster about these.
    asking: BTreeSet<PathName>,
    /// Since when somebody better than the active publisher waits elsewhere, and with which rank.
    returning: BTreeMap<PathName, (u8, Now)>,
    /// When was looked last, and whether that did not count.
    looked: Option<(Now, bool)>,
}

impl StandbyPaths {
    /// Somebody waits for the path.
    pub(super) fn add(&mut self, path: &PathName) {
        self.paths.insert(path.clone());
    }

    /// Whether a look now counts: of those that come too late in a row, every second one does.
    fn may_look(&mut self, now: Now) -> bool {
        let is_late = |(before, was_skipped): (Now, bool)| !was_skipped && now.since(before) > LOOK + HELD_UP;
        let is_skipped = self.looked.is_some_and(is_late);
        self.looked = Some((now, is_skipped));
        !is_skipped
    }
}

/// Nobody here can take over: whoever waits on another node is to have the path.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct HandOver {
    pub(crate) path: PathName,
}

/// The cluster has given the path to this node, for a publisher that waits here.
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
    /// Begins to look after those that wait.
    pub(super) fn guard(ctx: &mut Context<Self>) {
        ctx.run_interval(LOOK, Self::look);
    }

    fn look(&mut self, ctx: &mut Context<Self>) {
        if !self.standby_paths.may_look(self.directory.clock.now()) {
            return;
        }
        let awaited = self.directory.ownership.awaited();
        let paths: BTreeSet<PathName> = self.standby_paths.paths.iter().chain(&awaited).cloned().collect();
        self.standby_paths.returning.retain(|path, _| paths.contains(path));
        for path in paths {
            self.look_at(&path, ctx);
        }
    }

    /// Does what [`TakeoverState::action`] says about a path, which may not be live here any more.
    fn look_at(&mut self, path: &PathName, ctx: &mut Context<Self>) {
        let (shared, now) = (self.directory.find(path), self.directory.clock.now());
        let state = self.takeover_state(path, shared.as_deref(), now);
        if let Some(shared) = &shared {
            self.tell(shared, FailoverTick, ctx);
        }
        if !state.needs_watching() {
            self.standby_paths.paths.remove(path);
        }
        match (state.action(), shared) {
            (TakeoverAction::KeepPublishing, _) => drop(self.standby_paths.returning.remove(path)),
            (TakeoverAction::FailBack(rank), _) => self.give_back(path, rank, now),
            (TakeoverAction::HandOver, _) => self.directory.ownership.hand_over(path),
            (TakeoverAction::Register(rank), _) => self.register(path, rank, ctx),
            (TakeoverAction::Unregister, _) => self.directory.ownership.stand_down(path),
            (TakeoverAction::Promote(epoch), Some(shared)) => self.promote_if_held(shared, epoch, ctx),
            (TakeoverAction::Demote, Some(shared)) => self.tell(&shared, Demoted, ctx),
            (TakeoverAction::Reclaim, Some(shared)) => self.claim_again(shared, ctx),
            (TakeoverAction::ClaimForStandby, Some(shared)) => self.claim_for_standby(shared, ctx),
            // The last four are about a publisher, so their path is live.
            (TakeoverAction::Wait, _) | (_, None) => {}
        }
    }

    fn takeover_state(&self, path: &PathName, shared: Option<&PathShared>, now: Now) -> TakeoverState {
        let agreed = self.directory.ownership.standing(path);
        let Some(shared) = shared else {
            return TakeoverState { agreed, is_busy: self.claim_tracker.is_claiming(path), ..TakeoverState::default() };
        };
        let has_standbys = !shared.standbys.lock().is_empty();
        TakeoverState {
            agreed,
            active_rank: shared.active().map(|slot| slot.rank),
            ready_rank: shared.ready(now).first().map(|slot| slot.rank),
            has_standbys,
            is_busy: self.is_awaiting(shared),
            fails_back: shared.policy().life.standby_return,
        }
    }

    /// The path goes back to a better publisher on another node, once that has been well for long enough.
    fn give_back(&mut self, path: &PathName, rank: u8, now: Now) {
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

    /// Lets the cluster know that a publisher of this node waits.
    fn register(&mut self, path: &PathName, rank: u8, ctx: &mut Context<Self>) {
        if !self.standby_paths.asking.insert(path.clone()) {
            return;
        }
        let asked = self.directory.ownership.stand_by(path, rank).into_actor(self);
        let path = path.clone();
        let answered = asked.map(move |answer, this, _| {
            this.standby_paths.asking.remove(&path);
            match answer {
                Ok(()) => info!(%path, rank, "standby registered"),
                // Seen again with the next look.
                Err(error) => debug!(%path, %error, "cannot register the standby yet"),
            }
        });
        ctx.spawn(answered);
    }

    /// A path that nobody owns any more becomes this node's, for a publisher that waits.
    fn claim_for_standby(&mut self, shared: Arc<PathShared>, ctx: &mut Context<Self>) {
        let path = shared.stream.path().clone();
        if !self.standby_paths.asking.insert(path.clone()) {
            return;
        }
        let claim = self.directory.ownership.claim(&path, false).into_actor(self);
        let claimed = claim.map(move |claimed, this, ctx| {
            this.standby_paths.asking.remove(&path);
            if let Ok(epoch) = claimed {
                this.assigned(shared, epoch, ctx);
            }
        });
        ctx.spawn(claimed);
    }

    /// A path that is published here is nobody's: it was given to another node, which had nothing to give, while its publisher
    /// was let in. Where this node was granted the path, what it has read is only not that far yet.
    fn claim_again(&mut self, shared: Arc<PathShared>, ctx: &mut Context<Self>) {
        let path = shared.stream.path().clone();
        if !self.standby_paths.asking.insert(path.clone()) {
            return;
        }
        self.claim_tracker.ask(&path, &shared.policy().life);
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
            this.standby_paths.asking.remove(&path);
            this.claim_tracker.answered(&path);
            let is_there = this.directory.find(&path).is_some_and(|present| Arc::ptr_eq(&present, &shared));
            match claimed {
                Ok(epoch) if is_there && shared.active().is_some() => shared.stream.set_epoch(epoch),
                // The publisher has left meanwhile.
                Ok(_) => this.directory.ownership.let_go(&path),
                // Seen again with the next look.
                Err(error) => debug!(%path, %error, "cannot reclaim the path yet"),
            }
        });
        ctx.spawn(claimed);
    }

    /// The log may name this node as the owner under a claim that it has given up. Then the path is about to be released or handed
    /// over, and a publisher that was promoted now would never be told.
    fn promote_if_held(&self, shared: Arc<PathShared>, epoch: Epoch, ctx: &mut Context<Self>) {
        let held = self.directory.ownership.held(shared.stream.path()).into_actor(self);
        ctx.spawn(held.map(move |held, this, ctx| {
            if held == Ok(epoch) && shared.active().is_none() {
                this.assigned(shared, epoch, ctx);
            }
        }));
    }

    /// The path is this node's, and one of its publishers that wait is to have it.
    fn assigned(&mut self, shared: Arc<PathShared>, epoch: Epoch, ctx: &mut Context<Self>) {
        if !self.standby_paths.asking.insert(shared.stream.path().clone()) {
            return;
        }
        shared.stream.set_epoch(epoch);
        self.host_if_owned(shared.stream.path(), ctx);
        let reaching = self.reach(&shared);
        let reached = reaching.into_actor(self).map(move |before, this, ctx| {
            shared.stream.go_on_after(&before, this.directory.clock.now());
            this.standby_paths.asking.remove(shared.stream.path());
            this.tell(&shared, ActivateStandby, ctx);
        });
        ctx.spawn(reached);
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
            None => self.look_at(&path, ctx),
        }
    }
}

impl Handler<TakenOver> for Registry {
    type Result = ();

    fn handle(&mut self, TakenOver { path }: TakenOver, ctx: &mut Self::Context) {
        let Some(shared) = self.directory.find(&path) else { return };
        self.standby_paths.add(&path);
        self.tell(&shared, Demoted, ctx);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_was_held_up_reads_before_it_judges() {
        let mut standby_paths = StandbyPaths::default();
        let mut may_look = |millis: u64| standby_paths.may_look(Now::from_micros(millis * 1000));
        assert!(may_look(50) && may_look(100) && may_look(200), "a little late");
        assert!(!may_look(900), "held up for 0.7 s");
        assert!(may_look(950) && may_look(1000));
        assert!(!may_look(1300) && may_look(1600) && !may_look(1900), "always late: it is looked all the same");
    }
}
