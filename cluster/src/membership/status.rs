//! What a node knows of its cluster, for people and their programs.

use std::collections::BTreeSet;

use weft_proto::time::Now;

use super::heartbeats::LinkClock;
use super::member::{Inner, Member};
use super::voters::voters_wanted;
use crate::liveness::PeerHealth;
use crate::mesh::Transport;
use crate::ownership::{MemberInfo, MemberState, NodeId, State};
use crate::raft::RaftStatus;

/// What this node knows of its cluster, for people and their programs.
#[derive(Clone, Debug)]
pub struct MemberStatus {
    /// Whether this node reaches a majority of the voters and a leader. Without it, running streams go on, and new claims
    /// wait.
    pub quorum: bool,
    /// The members.
    pub nodes: Vec<NodeStatus>,
    /// The level that the cluster speaks.
    pub level: u32,
    /// How often this node was late itself.
    pub interruptions: u64,
    /// Where it stands in Raft.
    pub raft_status: RaftStatus,
}

/// What this node knows of a member.
#[derive(Clone, Debug)]
pub struct NodeStatus {
    /// Which.
    pub id: NodeId,
    /// What it says of itself.
    pub facts: MemberInfo,
    /// Of its process.
    pub incarnation: u64,
    /// As agreed.
    pub state: MemberState,
    /// Observers do not see it well.
    pub suspect: bool,
    /// It votes.
    pub voter: bool,
    /// Paths that it owns.
    pub owned: usize,
    /// The link to it, and its clock.
    pub link: Option<LinkClock>,
}

impl MemberStatus {
    /// Whether a node that has come is about to get a vote, or the place of a dead one: until then the end of another node may cost the
    /// majority.
    pub fn is_settling(&self, me: NodeId) -> bool {
        let place = |node: &NodeStatus| (node.facts.name.clone(), node.facts.address.clone());
        let places: BTreeSet<_> = self.nodes.iter().map(place).collect();
        let members: BTreeSet<NodeId> = self.nodes.iter().map(|node| node.id).collect();
        let votes = self.raft_status.voters.len();
        !members.contains(&me)
            // A removed node's vote counts until another one has it.
            || !self.raft_status.voters.is_subset(&members)
            || places.len() < self.nodes.len()
            || self.raft_status.changing_to.is_some()
            || votes < voters_wanted(self.nodes.len())
    }
}

impl<T: Transport> Member<T> {
    /// What this node knows of its cluster.
    pub fn status(&self) -> MemberStatus {
        let now = self.now();
        let raft_status = self.shared.consensus.raft_status();
        let state = self.shared.consensus.state().read();
        let inner = self.shared.inner.lock();
        let quorum = self.reaches_quorum(&raft_status, &state, &inner, now);
        let is_suspect = |id: NodeId, incarnation: u64| {
            // A verdict needs voters. Where they are missing, this node's own view tells which.
            let is_missing = id != self.shared.id && !inner.heartbeats.lives(id, incarnation, now);
            (!quorum && is_missing && raft_status.voters.contains(&id))
                || inner.heartbeats.verdict(id, incarnation, &raft_status.voters, now) != PeerHealth::Lives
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

    /// Whether a majority of the voters was heard a moment ago, and somebody leads.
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
