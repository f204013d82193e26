//! Between the agreement and the member: what has been agreed, and that something has.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use weft_proto::id::PathName;

use crate::ownership::{Entry, EntryResponse, NodeId, State};
use crate::raft::{Observer, trace_failover};

/// Wakes the member when something has been agreed, says what, and lets others look.
pub(super) struct ApplyNotifier {
    pub(super) notify: Notify,
    id: NodeId,
    /// The incarnation that this process began in.
    incarnation: u64,
    agreed: Mutex<AppliedChanges>,
    observer: Option<Arc<dyn Observer>>,
}

/// What has been agreed since the member looked last.
#[derive(Default)]
pub(super) struct AppliedChanges {
    /// About these paths.
    pub(super) paths: Vec<PathName>,
    /// About who belongs to the cluster, and where they are.
    pub(super) members: bool,
    /// About this node itself: all that it owns is concerned.
    pub(super) itself: bool,
}

impl AppliedChanges {
    /// As much as can be.
    const fn everything() -> Self {
        Self { paths: Vec::new(), members: true, itself: true }
    }

    fn add(&mut self, node: NodeId, entry: &Entry, state: &State) {
        self.paths.extend_from_slice(state.paths().changed());
        self.members |= matches!(entry, Entry::Join { .. } | Entry::Remove { .. } | Entry::NodeUp { .. });
        self.itself |= match entry {
            Entry::NodeUp { node: told, .. } | Entry::NodeDown { node: told, .. } | Entry::Remove { node: told } => {
                *told == node
            }
            _ => false,
        };
    }
}

impl ApplyNotifier {
    pub(super) fn new(id: NodeId, incarnation: u64, observer: Option<Arc<dyn Observer>>) -> Self {
        Self { notify: Notify::new(), id, incarnation, agreed: Mutex::new(AppliedChanges::everything()), observer }
    }

    /// What has been agreed since the last time.
    pub(super) fn take(&self) -> AppliedChanges {
        std::mem::take(&mut *self.agreed.lock())
    }
}

impl Observer for ApplyNotifier {
    fn applied(&self, index: u64, entry: &Entry, answer: EntryResponse, state: &State) {
        if let Some(observer) = &self.observer {
            observer.applied(index, entry, answer, state);
        }
        trace_failover((self.id, self.incarnation), index, entry, answer, state);
        self.agreed.lock().add(self.id, entry, state);
        self.notify.notify_one();
    }

    fn installed(&self, state: &State) {
        if let Some(observer) = &self.observer {
            observer.installed(state);
        }
        *self.agreed.lock() = AppliedChanges::everything();
        self.notify.notify_one();
    }
}
