//! Keeps the epochs of one path in order on one node. Pure.

use weft_proto::id::Epoch;

use crate::failpoints::{NO_FENCING, NO_GRANT_GUARD};

/// The epoch of a source that an edge starts without a quorum. It is below every granted epoch, and is never relayed.
pub(crate) const LOCAL_EPOCH: Epoch = Epoch(1);

/// A path's epoch on this node. It rises with a grant to this node, or with the media of another owner.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct EpochGuard {
    current: Epoch,
    /// The epoch of the last relayed unit, or zero before the first.
    relayed: Epoch,
}

impl EpochGuard {
    pub(crate) fn new(current: Epoch) -> Self {
        Self { current, relayed: Epoch::default() }
    }

    /// The highest epoch so far. Local units get it.
    pub(crate) const fn current(self) -> Epoch {
        self.current
    }

    /// Adopts an epoch that was granted to this node. Returns false if a later owner's media has arrived first, as can
    /// happen after a partition: local units would then take that owner's positions.
    pub(crate) fn accept_grant(&mut self, grant: Epoch) -> bool {
        // The epoch of a node that is cut off is not comparable.
        if grant != LOCAL_EPOCH && grant < self.relayed && !NO_GRANT_GUARD.is_on() {
            return false;
        }
        self.current = self.current.max(grant);
        true
    }

    /// Whether relayed units of this epoch are rejected.
    pub(crate) fn is_fenced_off(self, epoch: Epoch) -> bool {
        epoch < self.current && !NO_FENCING.is_on()
    }

    /// Records that a relayed unit was appended.
    pub(crate) fn note_relayed(&mut self, epoch: Epoch) {
        self.current = self.current.max(epoch);
        self.relayed = epoch;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_owner_outdates_grants_and_media() {
        let mut guard = EpochGuard::default();
        guard.note_relayed(Epoch(9));
        assert!(!guard.accept_grant(Epoch(5)));
        assert!(guard.accept_grant(LOCAL_EPOCH));
        assert_eq!(guard.current(), Epoch(9));
        assert!(guard.is_fenced_off(Epoch(8)) && !guard.is_fenced_off(Epoch(9)));
        assert!(guard.accept_grant(Epoch(10)));
        assert!(guard.is_fenced_off(Epoch(9)));
    }

    #[test]
    fn earlier_grant_to_the_same_node_keeps_the_epoch() {
        let mut guard = EpochGuard::new(Epoch(7));
        assert!(guard.accept_grant(Epoch(6)));
        assert_eq!(guard.current(), Epoch(7));
    }
}
