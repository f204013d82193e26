//! Draining a node: asking sessions to leave, counting the remaining ones, and evicting them at the deadline.

use std::sync::atomic::Ordering;

use weft_proto::id::PathName;

use super::Fabric;
use crate::path::{EndReason, PublishError, PulledSource};

/// Counts the sessions that a drain is still waiting for. Relays to other nodes are not included.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Occupants {
    /// Active publishers and standbys, excluding streams relayed from other nodes.
    pub publishers: usize,
    /// Number of viewers.
    pub readers: usize,
}

impl Fabric {
    /// Refuses new sessions and asks publishers and readers to reconnect elsewhere. Idempotent.
    pub fn drain(&self) {
        if !self.inner.draining.swap(true, Ordering::AcqRel) {
            self.inner.directory.paths.read().values().for_each(|shared| shared.set_draining(true));
        }
    }

    /// Accepts new sessions again. Readers that have not been asked to leave yet will not be.
    pub fn undrain(&self) {
        if self.inner.draining.swap(false, Ordering::AcqRel) {
            self.inner.directory.paths.read().values().for_each(|shared| shared.set_draining(false));
        }
    }

    /// Whether the node is refusing new sessions.
    pub fn is_draining(&self) -> bool {
        self.inner.draining.load(Ordering::Acquire)
    }

    /// Checks that clients may publish to this node at all.
    pub fn admits_publishers(&self) -> Result<(), PublishError> {
        if self.inner.directory.ownership.is_pool_node() {
            return Err(PublishError::PoolNode);
        }
        if self.is_draining() { Err(PublishError::Draining) } else { Ok(()) }
    }

    /// Returns the public host of another node that clients can be redirected to.
    pub fn elsewhere(&self) -> Option<String> {
        self.inner.directory.ownership.elsewhere()
    }

    /// Whether an assigned path can move to another node. A path with a filler stays while a client publishes to it.
    pub fn is_movable(&self, path: &PathName) -> bool {
        self.inner.directory.assignments.of(path) != Some(PulledSource::FILLER) || !self.is_online_here(path)
    }

    /// Counts the publishers and viewers on this node.
    pub fn occupants(&self) -> Occupants {
        let mut all = Occupants::default();
        for shared in self.inner.directory.paths.read().values() {
            all.publishers += usize::from(shared.active().is_some());
            all.publishers += shared.standbys.lock().len();
            all.readers += shared.readers.lock().values().filter(|slot| slot.role.is_viewer()).count();
        }
        all
    }

    /// Ends all remaining publishers and viewers once the drain deadline has passed.
    pub fn evict(&self) {
        for shared in self.inner.directory.paths.read().values() {
            // End standbys first, or they would take over.
            shared.standbys.lock().iter().for_each(|slot| slot.end(EndReason::Drained));
            if let Some(slot) = shared.active() {
                slot.end(EndReason::Drained);
            }
            for slot in shared.readers.lock().values().filter(|slot| slot.role.is_viewer()) {
                // If the reader has already ended, keep the original reason.
                let _ = slot.ended.set(EndReason::Drained);
            }
            shared.stream.wakers().wake();
        }
    }
}
