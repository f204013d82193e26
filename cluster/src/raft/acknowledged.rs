//! Remembers how much of its log each follower has acknowledged, to notice one whose log went back.
//!
//! That happens when a node is restored from a disk snapshot. It has then forgotten entries that may count as committed,
//! and perhaps votes, so it must never be brought up to date under the same id.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use super::types::{LogId, Vote};
use crate::ownership::NodeId;

/// The acknowledgements in this node's latest term as the leader. Clones share state.
#[derive(Clone, Default)]
pub(super) struct Acknowledged(Arc<Mutex<TermAcknowledgements>>);

#[derive(Default)]
struct TermAcknowledgements {
    term: u64,
    indexes: BTreeMap<NodeId, u64>,
}

impl Acknowledged {
    /// Records that a follower has stored the log of this leader up to an entry.
    pub(super) fn note(&self, leader: &Vote, follower: NodeId, entry: Option<LogId>) {
        let mut known = self.0.lock();
        if leader.leader_id.term > known.term {
            *known = TermAcknowledgements { term: leader.leader_id.term, indexes: BTreeMap::new() };
        }
        if let Some(entry) = entry
            && leader.leader_id.term == known.term
        {
            let index = known.indexes.entry(follower).or_default();
            *index = entry.index.max(*index);
        }
    }

    /// Whether a follower has acknowledged this entry. Only another leader may make it drop the entry again.
    pub(super) fn covers(&self, leader: &Vote, follower: NodeId, entry: Option<LogId>) -> bool {
        let known = self.0.lock();
        let acknowledged = known.indexes.get(&follower).zip(entry);
        known.term == leader.leader_id.term && acknowledged.is_some_and(|(index, entry)| entry.index <= *index)
    }

    /// Forgets a node that has left the cluster.
    pub(super) fn forget(&self, follower: NodeId) {
        self.0.lock().indexes.remove(&follower);
    }
}
