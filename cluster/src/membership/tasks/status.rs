//! Collects this node's view of the cluster.

use weft_proto::time::Now;

use crate::fitness::Task;
use crate::liveness::PeerHealth;
use crate::membership::member::{Inner, Member};
use crate::membership::status::{Detour, MemberStatus, NodeStatus};
use crate::mesh::Transport;
use crate::ownership::{NodeId, State};
use crate::raft::RaftStatus;
use crate::topology::LinkMap;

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
