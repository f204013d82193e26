//! The cluster status reported to operators and tools.

use std::collections::BTreeSet;

use weft_proto::time::Now;

use super::heartbeats::LinkClock;
use super::member::{Inner, Member};
use super::voters::voters_wanted;
use crate::liveness::PeerHealth;
use crate::mesh::Transport;
use crate::ownership::{MemberInfo, MemberState, NodeId, State};
use crate::raft::RaftStatus;

/// This node's view of the cluster.
#[derive(Clone, Debug)]
pub struct MemberStatus {
    /// Whether this node reaches a majority of the voters and a leader. Without a quorum, running streams continue and
    /// new claims wait.
    pub quorum: bool,
    /// The members.
    pub nodes: Vec<NodeStatus>,
    /// The cluster's protocol level.
    pub level: u32,
    /// How often this node has stalled.
    pub interruptions: u64,
    /// This node's Raft state.
    pub raft_status: RaftStatus,
}

/// This node's view of one member.
#[derive(Clone, Debug)]
pub struct NodeStatus {
    /// The member's id.
    pub id: NodeId,
    /// The information it advertises.
    pub facts: MemberInfo,
    /// Its current incarnation.
    pub incarnation: u64,
    /// Its committed state.
    pub state: MemberState,
    /// Whether it is suspected of having failed.
    pub suspect: bool,
    /// Whether it is a voter.
    pub voter: bool,
    /// The number of paths it owns.
    pub owned: usize,
    /// The round-trip time and clock offset to it.
    pub link: Option<LinkClock>,
}

impl MemberStatus {
    /// Whether a new node is about to become a voter or replace a dead node. Until then, stopping another node may lose
    /// the quorum.
    pub fn is_settling(&self, me: NodeId) -> bool {
        let place = |node: &NodeStatus| (node.facts.name.clone(), node.facts.address.clone());
        let places: BTreeSet<_> = self.nodes.iter().map(place).collect();
        let members: BTreeSet<NodeId> = self.nodes.iter().map(|node| node.id).collect();
        let votes = self.raft_status.voters.len();
        !members.contains(&me)
            // A removed node counts as a voter until it is replaced.
            || !self.raft_status.voters.is_subset(&members)
            || places.len() < self.nodes.len()
            || self.raft_status.changing_to.is_some()
            || votes < voters_wanted(self.nodes.len())
    }
}

impl<T: Transport> Member<T> {
    /// Returns this node's view of the cluster.
    pub fn status(&self) -> MemberStatus {
        let now = self.now();
        let raft_status = self.shared.consensus.raft_status();
        let state = self.shared.consensus.state().read();
        let inner = self.shared.inner.lock();
        let quorum = self.reaches_quorum(&raft_status, &state, &inner, now);
        let is_suspect = |id: NodeId, incarnation: u64| {
            // A verdict needs a quorum. Without one, use the local view to show which voters are missing.
            let is_missing = id != self.shared.id && !inner.heartbeats.lives(id, incarnation, now);
            (!quorum && is_missing && raft_status.voters.contains(&id))
                || inner.heartbeats.verdict(id, incarnation, &raft_status.voters, now) != PeerHealth::Alive
        };
        let node = |(id, member): (NodeId, &crate::ownership::MemberRecord)| NodeStatus {
            id,
            facts: member.facts.clone(),
            incarnation: member.incarnation,
            state: member.state,
            suspect: is_suspect(id, member.incarnation),
            voter: raft_status.voters.contains(&id),
            owned: state.paths().owned_count(id),
            link: inner.heartbeats.link(id),
        };
        MemberStatus {
            quorum,
            nodes: state.members().iter().map(node).collect(),
            level: state.level(),
            interruptions: inner.heartbeats.interruptions(),
            raft_status,
        }
    }

    /// Whether there is a leader and a majority of the voters was heard from recently.
    pub(super) fn reaches_quorum(&self, raft_status: &RaftStatus, state: &State, inner: &Inner, now: Now) -> bool {
        let heard = |id: &&NodeId| {
            let member = state.members().get(**id);
            **id == self.shared.id || member.is_some_and(|member| inner.heartbeats.lives(**id, member.incarnation, now))
        };
        let reach = raft_status.voters.iter().filter(heard).count();
        let takes_part = raft_status.stopped.is_none() && raft_status.stalled.is_none();
        raft_status.leader.is_some() && takes_part && reach > raft_status.voters.len() / 2
    }
}
