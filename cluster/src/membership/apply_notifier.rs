//! Notifies the member of entries that Raft has applied.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tracing::debug;
use weft_proto::id::PathName;

use super::fleet::journal::ViewJournal;
use crate::ownership::{Entry, EntryResponse, NodeId, State};
use crate::raft::{Observer, trace_failover};

/// Wakes the member when entries are applied, records the changes and forwards them to an optional observer.
pub(super) struct ApplyNotifier {
    pub(super) notify: Notify,
    id: NodeId,
    /// The incarnation this process started with.
    incarnation: u64,
    changes: Mutex<AppliedChanges>,
    pub(super) journal: Mutex<ViewJournal>,
    observer: Option<Arc<dyn Observer>>,
}

/// Changes applied since the member last checked.
#[derive(Default)]
pub(super) struct AppliedChanges {
    /// The paths that changed.
    pub(super) paths: Vec<PathName>,
    /// The member list or a member's address changed.
    pub(super) members: bool,
    /// This node's own record changed, which affects all its paths.
    pub(super) itself: bool,
}

impl AppliedChanges {
    /// Marks everything as changed.
    const fn everything() -> Self {
        Self { paths: Vec::new(), members: true, itself: true }
    }

    fn add(&mut self, node: NodeId, entry: &Entry, state: &State) {
        self.paths.extend_from_slice(state.paths().changed());
        self.members |= matches!(
            entry,
            Entry::Join { .. }
                | Entry::Remove { .. }
                | Entry::NodeUp { .. }
                | Entry::Fleet(_)
                | Entry::Pool(_)
                | Entry::RaiseLevel { .. }
        );
        self.itself |= match entry {
            Entry::NodeUp { node: subject, .. }
            | Entry::NodeDown { node: subject, .. }
            | Entry::Remove { node: subject } => *subject == node,
            _ => false,
        };
    }
}

impl ApplyNotifier {
    pub(super) fn new(id: NodeId, incarnation: u64, observer: Option<Arc<dyn Observer>>) -> Self {
        Self {
            notify: Notify::new(),
            id,
            incarnation,
            changes: Mutex::new(AppliedChanges::everything()),
            journal: Mutex::default(),
            observer,
        }
    }

    /// Records an update of an edge's view that changed these members, or with `None` a whole view.
    pub(super) fn viewed(&self, state: &State, members: Option<&[NodeId]>) {
        if let Some(observer) = &self.observer {
            observer.viewed(state);
        }
        state.paths().changed().iter().for_each(|path| log_ownership(path, state));
        let mut changes = self.changes.lock();
        changes.paths.extend_from_slice(state.paths().changed());
        changes.members |= members.is_none_or(|members| !members.is_empty());
        changes.itself |= members.is_none_or(|members| members.contains(&self.id));
        self.notify.notify_one();
    }

    /// Takes the changes accumulated since the previous call.
    pub(super) fn take(&self) -> AppliedChanges {
        std::mem::take(&mut *self.changes.lock())
    }
}

impl Observer for ApplyNotifier {
    fn applied(&self, index: u64, entry: &Entry, answer: EntryResponse, state: &State) {
        if let Some(observer) = &self.observer {
            observer.applied(index, entry, answer, state);
        }
        trace_failover((self.id, self.incarnation), index, entry, answer, state);
        state.paths().changed().iter().for_each(|path| log_ownership(path, state));
        self.changes.lock().add(self.id, entry, state);
        self.journal.lock().record(index, entry, answer, state);
        self.notify.notify_one();
    }

    fn installed(&self, state: &State) {
        if let Some(observer) = &self.observer {
            observer.installed(state);
        }
        state.paths().iter().for_each(|(path, _)| log_ownership(path, state));
        *self.changes.lock() = AppliedChanges::everything();
        self.journal.lock().restart(None);
        self.notify.notify_one();
    }
}

/// Logs a path's committed owner and epoch. The whole-system tests check the rules of ownership from these lines.
fn log_ownership(path: &PathName, state: &State) {
    let Some(record) = state.paths().get(path) else { return };
    let owner = record.owner_node().and_then(|node| state.members().get(node));
    debug!(%path, epoch = record.epoch.0, owner = owner.map(|member| member.facts.name.as_str()), "ownership committed");
}
