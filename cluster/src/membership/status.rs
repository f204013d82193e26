//! The cluster status reported to operators and tools.

use std::collections::BTreeSet;
use std::sync::Arc;

use weft_proto::wire::load::LoadReport;

use super::health::heartbeats::LinkClock;
use super::leader::voters::voters_wanted;
use crate::fitness::{RoleLimits, Task};
use crate::ownership::{MemberInfo, MemberState, NodeId};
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
    /// Whether it stalls so often that it loses over a tenth of its time.
    pub keeps_stalling: bool,
    /// This node's Raft state.
    pub raft_status: RaftStatus,
    /// Whether this node's copy of the state shows this process as up. If not, it is still catching up or rejoining.
    pub is_up: bool,
    /// The number of entries that this node is missing, if it has been behind for a while.
    pub behind: Option<u64>,
    /// The pairs of running nodes that should have a link for media and do not.
    pub detours: Vec<Detour>,
}

/// A missing link between two running nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Detour {
    /// The two nodes.
    pub between: (NodeId, NodeId),
    /// A node through which their media can pass, if there is one.
    pub via: Option<NodeId>,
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
    /// Whether it announced that it was stopping.
    pub has_stopped: bool,
    /// Whether it is a voter.
    pub voter: bool,
    /// The number of paths it owns.
    pub owned: usize,
    /// The round-trip time and clock offset to it.
    pub link: Option<LinkClock>,
    /// Whether it is an edge.
    pub edge: bool,
    /// The nodes that it has a link with.
    pub reaches: Vec<NodeId>,
    /// Whether the voters can dial it, if they have tried.
    pub is_dialable: Option<bool>,
    /// The node through which this node reaches it, if they have no link.
    pub via: Option<NodeId>,
    /// Whether it reports that its log is behind.
    pub is_lagging: bool,
    /// False while it reports that it cannot write its log.
    pub stores_log: bool,
    /// Its current load, if it reports to this node.
    pub load: Option<Arc<LoadReport>>,
}

impl NodeStatus {
    /// See [`Task::suits`].
    pub const fn suits(&self, task: Task) -> bool {
        let role = RoleLimits { is_witness: self.facts.witness, is_pool: self.id.is_pool(), is_edge: self.edge };
        task.check_role(role).is_ok()
    }

    /// Whether it is neither an edge nor a pool node.
    pub const fn is_core(&self) -> bool {
        !self.edge && !self.id.is_pool()
    }

    /// `voter`, `learner`, `witness`, `edge` or `pool`.
    pub const fn role(&self) -> &'static str {
        match (self.edge, self.facts.witness, self.voter) {
            (true, ..) => "edge",
            _ if self.id.is_pool() => "pool",
            (false, true, _) => "witness",
            (false, false, true) => "voter",
            (false, false, false) => "learner",
        }
    }
}

impl MemberStatus {
    /// The members without the pool nodes, which come and go.
    pub fn permanent_nodes(&self) -> impl Iterator<Item = &NodeStatus> {
        self.nodes.iter().filter(|node| !node.id.is_pool())
    }

    /// Whether the other members would have no quorum if this one stopped now.
    pub fn needs_vote_of(&self, node: NodeId) -> bool {
        let voters = &self.raft_status.voters;
        let works = |other: &&NodeStatus| other.id != node && other.voter && other.state.is_running() && !other.suspect;
        voters.contains(&node) && self.nodes.len() > 1 && self.nodes.iter().filter(works).count() <= voters.len() / 2
    }

    /// Whether a new node is about to become a voter or replace a dead node. Until then, stopping another node may lose
    /// the quorum.
    pub fn is_settling(&self, me: NodeId) -> bool {
        if me.is_pool() {
            return false;
        }
        let place = |node: &NodeStatus| (node.facts.name.clone(), node.facts.address.clone());
        let places: BTreeSet<_> = self.permanent_nodes().map(place).collect();
        let members: BTreeSet<NodeId> = self.nodes.iter().map(|node| node.id).collect();
        let votes = self.raft_status.voters.len();
        let may_vote =
            self.nodes.iter().filter(|node| node.suits(Task::Vote) && node.is_dialable != Some(false)).count();
        !members.contains(&me)
            // A removed node counts as a voter until it is replaced.
            || !self.raft_status.voters.is_subset(&members)
            || places.len() < self.permanent_nodes().count()
            || self.raft_status.changing_to.is_some()
            || votes < voters_wanted(may_vote)
    }
}
