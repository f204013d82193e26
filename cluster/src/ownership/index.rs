//! Indexes paths by owner and by standby node, and tracks unowned paths, to avoid full scans. [`Paths`](super::Paths)
//! updates the index on every change.

use std::collections::{BTreeMap, BTreeSet};

use weft_proto::id::PathName;
use weft_proto::wire::entry::NodeId;

use super::record::PathRecord;

/// Path names grouped by owner, by standby node, and by having no owner.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct PathIndex {
    owned: BTreeMap<NodeId, BTreeSet<PathName>>,
    awaited: BTreeMap<NodeId, BTreeSet<PathName>>,
    idle: BTreeSet<PathName>,
}

impl PathIndex {
    /// Builds the index from all paths.
    pub(super) fn of<'a>(paths: impl IntoIterator<Item = (&'a PathName, &'a PathRecord)>) -> Self {
        let mut index = Self::default();
        paths.into_iter().for_each(|(path, ownership)| index.add(path, ownership));
        index
    }

    /// Adds the entries for a path's record.
    pub(super) fn add(&mut self, path: &PathName, ownership: &PathRecord) {
        match ownership.owner_node() {
            Some(node) => drop(self.owned.entry(node).or_default().insert(path.clone())),
            None => drop(self.idle.insert(path.clone())),
        }
        for standby in &ownership.standbys {
            self.awaited.entry(standby.claim.node).or_default().insert(path.clone());
        }
    }

    /// Removes the entries for a path's record.
    pub(super) fn remove(&mut self, path: &PathName, ownership: &PathRecord) {
        match ownership.owner_node() {
            Some(node) => take(&mut self.owned, node, path),
            None => drop(self.idle.remove(path)),
        }
        for standby in &ownership.standbys {
            take(&mut self.awaited, standby.claim.node, path);
        }
    }

    /// Returns the paths that a node owns, sorted by name.
    pub(super) fn owned_by(&self, node: NodeId) -> impl Iterator<Item = &PathName> {
        self.owned.get(&node).into_iter().flatten()
    }

    /// Returns the number of paths that a node owns.
    pub(super) fn count(&self, node: NodeId) -> usize {
        self.owned.get(&node).map_or(0, BTreeSet::len)
    }

    /// Returns the paths for which a node has a standby.
    pub(super) fn awaited_by(&self, node: NodeId) -> impl Iterator<Item = &PathName> {
        self.awaited.get(&node).into_iter().flatten()
    }

    /// Returns the paths that have standbys, once per standby node.
    pub(super) fn awaited(&self) -> impl Iterator<Item = &PathName> {
        self.awaited.values().flatten()
    }

    /// Returns the paths that have no owner.
    pub(super) fn idle(&self) -> impl Iterator<Item = &PathName> {
        self.idle.iter()
    }
}

/// Removes a path from a node's set. Empty sets are dropped, because nodes come and go.
fn take(sets: &mut BTreeMap<NodeId, BTreeSet<PathName>>, node: NodeId, path: &PathName) {
    if let Some(set) = sets.get_mut(&node) {
        set.remove(path);
        if set.is_empty() {
            sets.remove(&node);
        }
    }
}
