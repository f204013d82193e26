//! Decides which node takes a path over, by comparing the committed state of the path with this node's publishers.
//! Pure. The registry evaluates it several times a second.
//!
//! An action may fail. The state then stays the same, so the next evaluation returns the same action.

use weft_proto::id::Epoch;

use super::registry_core::PathView;
use crate::failpoints::NO_DEMOTION;
use crate::ownership::{OwnedBy, PathOwnership};

/// The next action of a node for a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TakeoverAction {
    /// Do nothing.
    Wait,
    /// Keep the active publisher and cancel any pending failback.
    KeepPublishing,
    /// Hand the path to another node's standby of this rank, once that has been registered for long enough.
    FailBack(u8),
    /// Make the best standby of this node the active publisher, if the node holds the path under this epoch.
    Promote(Epoch),
    /// Give the path to the next node that has a standby, if there is one.
    HandOver,
    /// Make the active publisher a standby.
    Demote,
    /// Claim the path for the active publisher.
    Reclaim,
    /// Claim the path for a standby.
    ClaimForStandby,
    /// Register a standby of this rank with the cluster.
    Register(u8),
    /// Tell the cluster that this node has no standby that is ready.
    Unregister,
}

impl PathView {
    /// Decides the next action.
    pub(crate) fn action(&self) -> TakeoverAction {
        let PathOwnership { owner, epoch, registered, is_next, best_elsewhere } = self.agreed;
        let is_first = is_next || best_elsewhere.is_none();
        match (owner, self.active_rank, self.ready_rank) {
            (OwnedBy::This, Some(active), _) => match best_elsewhere {
                Some(rank) if self.fails_back && rank < active => TakeoverAction::FailBack(rank),
                _ => TakeoverAction::KeepPublishing,
            },
            (OwnedBy::This, None, _) if self.has_pending => TakeoverAction::Wait,
            (OwnedBy::This, None, Some(_)) => TakeoverAction::Promote(epoch),
            (OwnedBy::This, None, None) => TakeoverAction::HandOver,
            // The publisher missed the ownership change while it was being accepted.
            (OwnedBy::Other, Some(_), _) if !NO_DEMOTION.is_on() => TakeoverAction::Demote,
            (OwnedBy::Other, None, Some(rank)) if registered != Some(rank) => TakeoverAction::Register(rank),
            (OwnedBy::Nobody, Some(_), _) if !self.has_pending => TakeoverAction::Reclaim,
            (OwnedBy::Nobody, None, Some(_)) if is_first => TakeoverAction::ClaimForStandby,
            (_, _, None) if registered.is_some() => TakeoverAction::Unregister,
            _ => TakeoverAction::Wait,
        }
    }

    /// Whether the path has to be checked again even if nothing else happens to it.
    pub(crate) fn needs_watching(&self) -> bool {
        let publishes_unowned = self.agreed.owner != OwnedBy::This && self.active_rank.is_some();
        self.has_pending || self.has_standbys || publishes_unowned
    }
}

#[cfg(test)]
mod tests {
    use super::OwnedBy::{Nobody, Other, This};
    use super::TakeoverAction::*;
    use super::*;

    fn state(owner: OwnedBy, active_rank: Option<u8>, ready_rank: Option<u8>) -> PathView {
        let agreed = PathOwnership { owner, epoch: Epoch(7), ..PathOwnership::default() };
        PathView { agreed, active_rank, ready_rank, has_standbys: ready_rank.is_some(), ..Default::default() }
    }

    #[test]
    fn action_for_each_state() {
        // Owner, active publisher, ready standby, action when idle, action when busy.
        let cases = [
            (This, Some(0), None, KeepPublishing, KeepPublishing),
            (This, Some(0), Some(5), KeepPublishing, KeepPublishing),
            (This, None, Some(5), Promote(Epoch(7)), Wait),
            (This, None, None, HandOver, Wait),
            (Other, Some(0), None, Demote, Demote),
            (Other, Some(0), Some(5), Demote, Demote),
            (Other, None, Some(5), Register(5), Register(5)),
            (Other, None, None, Wait, Wait),
            (Nobody, Some(0), None, Reclaim, Wait),
            (Nobody, Some(0), Some(5), Reclaim, Wait),
            (Nobody, None, Some(5), ClaimForStandby, ClaimForStandby),
            (Nobody, None, None, Wait, Wait),
        ];
        for (owner, active, ready, when_idle, when_busy) in cases {
            let idle = state(owner, active, ready);
            let busy = PathView { has_pending: true, ..idle };
            assert_eq!([idle.action(), busy.action()], [when_idle, when_busy], "{idle:?}");
        }
    }

    #[test]
    fn registration_follows_best_ready_standby() {
        let actions = [Some(5), Some(3), None].map(|ready| {
            let mut state = state(Other, None, ready);
            state.agreed.registered = Some(5);
            state.action()
        });
        assert_eq!(actions, [Wait, Register(3), Unregister]);
    }

    #[test]
    fn only_next_node_claims_unowned_path() {
        let mut state = state(Nobody, None, Some(5));
        state.agreed.best_elsewhere = Some(5);
        assert_eq!(state.action(), Wait);
        state.agreed.is_next = true;
        assert_eq!(state.action(), ClaimForStandby);
    }

    #[test]
    fn failback_requires_setting_and_better_rank() {
        let actions = [(true, 4), (true, 5), (false, 4)].map(|(fails_back, rank)| {
            let mut state = PathView { fails_back, ..state(This, Some(5), None) };
            state.agreed.best_elsewhere = Some(rank);
            state.action()
        });
        assert_eq!(actions, [FailBack(4), KeepPublishing, KeepPublishing]);
    }

    #[test]
    fn unsettled_paths_are_watched() {
        assert!(!state(This, Some(0), None).needs_watching());
        assert!(state(Nobody, Some(0), None).needs_watching());
        assert!(state(Other, Some(0), None).needs_watching(), "once demoted it has to be registered");
        assert!(state(Other, None, Some(5)).needs_watching());
        assert!(PathView { has_pending: true, ..state(This, None, None) }.needs_watching());
    }
}
