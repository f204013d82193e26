//! Remembers decided claims, so that each id is granted only once, however often or late it is proposed.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use weft_proto::wire::entry::{ClaimId, EntryRefusal, EntryResponse, NodeId};

/// The claim results of each node's current incarnation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(super) struct Claims {
    by_node: BTreeMap<NodeId, DecidedClaims>,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct DecidedClaims {
    incarnation: u64,
    answers: BTreeMap<u64, EntryResponse>,
    /// Results up to this claim number have been discarded.
    forgotten: Option<u64>,
}

impl Claims {
    /// Returns a claim's earlier result, [`EntryRefusal::Expired`] if that has been discarded, or `None` for a new
    /// claim.
    pub(super) fn decided(&self, id: ClaimId) -> Option<EntryResponse> {
        let decided = self.by_node.get(&id.node).filter(|decided| decided.incarnation == id.incarnation)?;
        let known = decided.answers.get(&id.number).copied();
        let forgotten = decided.forgotten.is_some_and(|forgotten| id.number <= forgotten);
        known.or(forgotten.then_some(EntryResponse::Refused(EntryRefusal::Expired)))
    }

    /// Stores a result, and keeps `limit` of the node's. Refusals are stored too, so that a refused claim is never granted
    /// later under the same id.
    pub(super) fn decide(&mut self, id: ClaimId, answer: EntryResponse, limit: usize) {
        let fresh = || DecidedClaims { incarnation: id.incarnation, answers: BTreeMap::new(), forgotten: None };
        let decided = self.by_node.entry(id.node).or_insert_with(fresh);
        if decided.incarnation != id.incarnation {
            *decided = fresh();
        }
        decided.answers.insert(id.number, answer);
        if decided.answers.len() > limit
            && let Some((number, _)) = decided.answers.pop_first()
            // Planned claims are part of a `NodeDown`, which has no effect if it is proposed again.
            && number < ClaimId::PLANNED
        {
            decided.forgotten = decided.forgotten.max(Some(number));
        }
    }

    /// Discards a node's results once its process has been replaced or is gone.
    pub(super) fn forget(&mut self, node: NodeId) {
        self.by_node.remove(&node);
    }
}
