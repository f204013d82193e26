//! The cluster status reported to operators and tools.

use std::collections::BTreeSet;
use std::sync::Arc;

use weft_proto::time::Now;
use weft_proto::wire::load::LoadReport;

use super::health::heartbeats::LinkClock;
use super::leader::voters::voters_wanted;
use super::member::{Inner, Member};
use crate::fitness::{RoleLimits, Task};
use crate::liveness::PeerHealth;
use crate::mesh::Transport;
use crate::ownership::{MemberInfo, MemberState, NodeId, State};
use crate::raft::RaftStatus;
use crate::topology::LinkMap;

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

impl<T: Transport> Member<T> {
    /// Returns this node's view of the cluster.
    pub fn status(&self) -> MemberStatus {
        let (now, is_up) = (self.now(), self.is_up());
        let raft_status = self.shared.consensus.raft_status();
        let state = self.shared.consensus.state().read();
        let inner = self.shared.inner.lock();
        let quorum = self.reaches_quorum(&raft_status, &state, &inner, now);
        let map = self.shared.topology.read();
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
            has_stopped: inner.heartbeats.has_stopped(id, member.incarnation),
            voter: raft_status.voters.contains(&id),
            owned: state.paths().owned_count(id),
            link: inner.heartbeats.link(id),
            edge: state.is_edge(id),
            reaches: map
                .linked(id, state.members().iter().map(|(other, _)| other))
                .filter(|other| state.members().is_running(id) && state.members().is_running(*other))
                .collect(),
            is_dialable: map.is_dialable(id),
            via: map.via(self.id(), id),
            is_lagging: map.is_lagging(id) && state.members().is_running(id),
            stores_log: if id == self.id() {
                raft_status.stalled.is_none()
            } else {
                !self.shared.fitness.is_log_stalled(id)
            },
            load: self.shared.loads.of(id).filter(|_| state.members().is_running(id)),
        };
        MemberStatus {
            quorum,
            nodes: state.members().iter().map(node).collect(),
            level: state.level(),
            interruptions: inner.heartbeats.interruptions(),
            keeps_stalling: inner.heartbeats.keeps_stalling(now),
            is_up,
            behind: inner.lag.behind(raft_status.applied.unwrap_or(0)),
            detours: detours(&state, &raft_status, &map),
            raft_status,
        }
    }

    /// Whether there is a leader and a majority of the voters was heard from recently.
    pub(super) fn reaches_quorum(&self, raft_status: &RaftStatus, state: &State, inner: &Inner, now: Now) -> bool {
        let takes_part = raft_status.stopped.is_none() && raft_status.stalled.is_none();
        raft_status.leader.is_some() && takes_part && self.hears_majority(raft_status, state, inner, now)
    }

    /// Whether a majority of the voters is alive, as seen from this node.
    pub(super) fn hears_majority(&self, raft_status: &RaftStatus, state: &State, inner: &Inner, now: Now) -> bool {
        let heard = |id: &&NodeId| {
            let member = state.members().get(**id);
            **id == self.shared.id || member.is_some_and(|member| inner.heartbeats.lives(**id, member.incarnation, now))
        };
        raft_status.voters.iter().filter(heard).count() > raft_status.voters.len() / 2
    }
}

/// The running nodes that carry media.
fn media_nodes(state: &State) -> impl Iterator<Item = NodeId> + Clone {
    state
        .members()
        .iter()
        .filter(|(node, _)| state.members().is_running(*node) && Task::Relay.suits(state, *node))
        .map(|(node, _)| node)
}

fn media_via(state: &State, map: &LinkMap, a: NodeId, b: NodeId) -> Option<NodeId> {
    media_nodes(state).find(|node| Task::Own.is_open_to(state, *node) && map.may_relay(*node, a, b))
}

fn detours(state: &State, raft_status: &RaftStatus, map: &LinkMap) -> Vec<Detour> {
    // An edge only has links with the voters.
    let is_expected = |a, b| !state.is_edge(a) || raft_status.voters.contains(&b);
    let all: Vec<NodeId> = media_nodes(state).collect();
    let voters: Vec<NodeId> = all.iter().copied().filter(|node| raft_status.voters.contains(node)).collect();
    let partners = |a| if state.is_edge(a) { &voters } else { &all };
    let pairs = all.iter().flat_map(|&a| partners(a).iter().filter(move |b| a < **b).map(move |&b| (a, b)));
    let missing = pairs.filter(|(a, b)| is_expected(*b, *a) && !map.carries_media(*a, *b));
    missing.map(|(a, b)| Detour { between: (a, b), via: media_via(state, map, a, b) }).collect()
}
