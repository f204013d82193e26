//! The cluster's members.

use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};
use weft_proto::wire::entry::{EntryRefusal, EntryResponse, MemberInfo, NodeId};

/// The lifecycle state of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum MemberState {
    /// Not started since it joined.
    Joined,
    /// Serving.
    Up,
    /// Serving, but taking no new publishers.
    Draining,
    /// Not seen by a majority.
    Down,
}

/// A node of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MemberRecord {
    /// The information that the node advertises.
    pub facts: MemberInfo,
    /// Increases on every start; 0 before the first.
    pub incarnation: u64,
    /// The member's lifecycle state.
    pub state: MemberState,
}

/// All nodes of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Members {
    members: BTreeMap<NodeId, MemberRecord>,
    /// Ids of removed nodes, which can never rejoin.
    removed: BTreeSet<NodeId>,
}

impl MemberState {
    /// Whether the member counts as running, draining or not.
    pub const fn is_running(self) -> bool {
        matches!(self, Self::Up | Self::Draining)
    }
}

impl Members {
    /// Whether a node is a member that counts as running.
    pub fn is_running(&self, node: NodeId) -> bool {
        self.get(node).is_some_and(|member| member.state.is_running())
    }

    /// Looks up a member.
    pub fn get(&self, node: NodeId) -> Option<&MemberRecord> {
        self.members.get(&node)
    }

    /// Iterates over all members, sorted by id.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (NodeId, &MemberRecord)> + Clone {
        self.members.iter().map(|(id, member)| (*id, member))
    }

    /// Replaces the ids of members in a text with their names.
    pub fn with_names(&self, text: &str) -> String {
        let named = |piece: &str| {
            let word = piece.trim_end_matches(|c: char| !c.is_ascii_alphanumeric());
            let node = NodeId(u64::from_str_radix(word, 16).ok().filter(|_| word.len() == 16)?);
            Some(self.get(node)?.facts.name.clone() + &piece[word.len()..])
        };
        let pieces = text.split_inclusive(|c: char| !c.is_ascii_alphanumeric());
        pieces.map(|piece| named(piece).unwrap_or_else(|| piece.to_owned())).collect()
    }

    /// Whether a node was removed from the cluster.
    pub fn was_removed(&self, node: NodeId) -> bool {
        self.removed.contains(&node)
    }

    /// Returns the ids of all removed nodes.
    pub const fn removed(&self) -> &BTreeSet<NodeId> {
        &self.removed
    }

    /// Returns the highest protocol level that every member supports.
    pub(crate) fn common_level(&self) -> Option<u32> {
        self.members.values().map(|member| member.facts.level).min()
    }

    /// Adds a member, unless there are `limit` already.
    pub(super) fn join(&mut self, node: NodeId, facts: &MemberInfo, limit: usize) -> EntryResponse {
        if self.members.contains_key(&node) || self.removed.contains(&node) {
            return EntryResponse::Refused(EntryRefusal::IdUsed);
        }
        if self.members.len() >= limit {
            return EntryResponse::Refused(EntryRefusal::TooMany);
        }
        let member = MemberRecord { facts: facts.clone(), incarnation: 0, state: MemberState::Joined };
        self.members.insert(node, member);
        EntryResponse::Done
    }

    /// Takes a member out without barring its id.
    pub(super) fn take(&mut self, node: NodeId) -> Option<MemberRecord> {
        self.members.remove(&node)
    }

    pub(super) fn put(&mut self, node: NodeId, member: MemberRecord) {
        self.members.insert(node, member);
    }

    pub(super) fn remove(&mut self, node: NodeId) -> EntryResponse {
        if self.members.remove(&node).is_none() {
            return EntryResponse::Refused(EntryRefusal::NotAMember);
        }
        self.removed.insert(node);
        EntryResponse::Done
    }

    // Joined | Up | Draining | Down => Up
    pub(super) fn up(&mut self, node: NodeId, incarnation: u64, facts: &MemberInfo) -> EntryResponse {
        let Some(member) = self.members.get_mut(&node) else { return EntryResponse::Refused(EntryRefusal::NotAMember) };
        if incarnation <= member.incarnation {
            return EntryResponse::Refused(EntryRefusal::OtherIncarnation);
        }
        *member = MemberRecord { facts: facts.clone(), incarnation, state: MemberState::Up };
        EntryResponse::Done
    }

    // Up | Draining => Down
    pub(super) fn down(&mut self, node: NodeId, incarnation: u64) -> EntryResponse {
        let broken = crate::failpoints::NO_INCARNATION_CHECK.is_on().then(|| self.get(node)).flatten();
        let incarnation = broken.map_or(incarnation, |member| member.incarnation);
        match self.started(node, incarnation) {
            Ok(member) => {
                member.state = MemberState::Down;
                EntryResponse::Done
            }
            Err(refusal) => EntryResponse::Refused(refusal),
        }
    }

    // Up <=> Draining
    pub(super) fn drain(&mut self, node: NodeId, incarnation: u64, drained: bool) -> EntryResponse {
        match self.started(node, incarnation) {
            Ok(member) => {
                member.state = if drained { MemberState::Draining } else { MemberState::Up };
                EntryResponse::Done
            }
            Err(refusal) => EntryResponse::Refused(refusal),
        }
    }

    /// Checks that this incarnation of the node may acquire new paths. All releases must judge an entry alike, so this does
    /// not follow the rules of [fitness](crate::fitness).
    pub(super) fn check_serving(&self, node: NodeId, incarnation: u64) -> Result<(), EntryRefusal> {
        let member = self.members.get(&node).ok_or(EntryRefusal::NotAMember)?;
        if member.incarnation != incarnation {
            return Err(EntryRefusal::OtherIncarnation);
        }
        if member.state == MemberState::Up && !member.facts.witness { Ok(()) } else { Err(EntryRefusal::NotServing) }
    }

    fn started(&mut self, node: NodeId, incarnation: u64) -> Result<&mut MemberRecord, EntryRefusal> {
        let member = self.members.get_mut(&node).ok_or(EntryRefusal::NotAMember)?;
        if member.incarnation != incarnation {
            return Err(EntryRefusal::OtherIncarnation);
        }
        match member.state {
            MemberState::Up | MemberState::Draining => Ok(member),
            MemberState::Joined | MemberState::Down => Err(EntryRefusal::NotServing),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_become_names() {
        let (mut members, known, unknown) = (Members::default(), NodeId(0xb5), NodeId(7));
        members.join(known, &MemberInfo { name: "berlin".into(), ..MemberInfo::default() }, 1);
        let text = members.with_names(&format!("{known}.1 gives b5 to {unknown}, not to {known}"));
        assert_eq!(text, format!("berlin.1 gives b5 to {unknown}, not to berlin"));
    }
}
