//! Keeps the transport's peers equal to the members.

use std::collections::BTreeMap;

use crate::membership::member::Member;
use crate::mesh::{PeerAddress, Transport};
use crate::ownership::{NodeId, State};

pub(super) type PeerAddresses = BTreeMap<NodeId, PeerAddress>;

impl<T: Transport> Member<T> {
    /// Records the peer addresses from when the cluster formed or this node joined. They are used to reach voters that
    /// are not members yet.
    pub fn remember(&self, addresses: &[(NodeId, String)]) {
        let others = addresses.iter().filter(|(node, _)| *node != self.shared.id);
        let peer =
            |(node, address): &(NodeId, String)| (*node, PeerAddress { address: address.clone(), incarnation: 0 });
        let known: BTreeMap<NodeId, PeerAddress> = others.map(peer).collect();
        let mut inner = self.shared.inner.lock();
        // An edge has not dialed them.
        if !self.is_edge() {
            inner.peers.clone_from(&known);
        }
        inner.remembered = known;
    }

    /// The addresses of the core members and of initial voters that have yet to join.
    pub fn addresses(&self) -> Vec<(NodeId, String)> {
        let mut addresses = BTreeMap::from([(self.shared.id, self.shared.facts.address.clone())]);
        let remembered = self.shared.inner.lock().remembered.clone();
        let awaited = remembered.into_iter().filter(|(node, _)| self.awaits(*node));
        addresses.extend(awaited.map(|(node, peer)| (node, peer.address)));
        let state = self.shared.consensus.state().read();
        addresses.extend(state.members().iter().map(|(node, member)| (node, member.facts.address.clone())));
        addresses.retain(|node, _| !state.is_edge(*node) && !node.is_pool());
        addresses.into_iter().collect()
    }

    /// Updates the peers and their roles.
    pub(crate) fn review_members(&self) {
        let raft_status = self.shared.consensus.raft_status();
        let state = self.shared.consensus.state().read();
        {
            let mut inner = self.shared.inner.lock();
            inner.heartbeats.set_roles(state.edges(), &raft_status.voters);
            inner
                .heartbeats
                .set_metered(state.edges().iter().copied().filter(|edge| state.is_metered(*edge)).collect());
            inner.gossip.set_edges(state.edges().clone());
            inner.voters.clone_from(&raft_status.voters);
        }
        self.shared
            .topology
            .write()
            .set_members(state.edges(), |node| node == self.id() || state.members().get(node).is_some());
        self.shared.transport.set_edges(state.edges().clone());
        let members = peers(self.shared.id, &state);
        let peers = match self.as_edge() {
            Some(edge) => edge.choose_peers(members, &state, &raft_status),
            // Keep the addresses from the join response until the log has caught up.
            None if state.members().get(self.shared.id).is_none() => return,
            None => self.with_remembered(members, &state),
        };
        let removed = state.members().removed().clone();
        drop(state);
        if peers != self.shared.inner.lock().peers {
            // Set this first: dropped peers reconnect immediately and must be told that they were removed.
            self.shared.transport.set_removed(removed);
            self.set_peers(peers);
        }
    }

    /// Adds the initial peers until their removal is committed. This node may not have applied their joins yet, and may
    /// need one of them to get those entries.
    pub(super) fn with_remembered(&self, peers: PeerAddresses, state: &State) -> PeerAddresses {
        let mut all = self.shared.inner.lock().remembered.clone();
        all.retain(|node, _| !state.members().was_removed(*node));
        all.extend(peers);
        all
    }

    fn set_peers(&self, peers: BTreeMap<NodeId, PeerAddress>) {
        let mut inner = self.shared.inner.lock();
        let gone: Vec<NodeId> = inner.peers.keys().filter(|node| !peers.contains_key(node)).copied().collect();
        gone.into_iter().for_each(|node| inner.heartbeats.forget(node));
        inner.peers.clone_from(&peers);
        drop(inner);
        self.shared.transport.set_peers(peers);
    }
}

fn peers(id: NodeId, state: &State) -> BTreeMap<NodeId, PeerAddress> {
    let others = state.members().iter().filter(|(node, _)| *node != id);
    let peer = |(node, member): (NodeId, &crate::ownership::MemberRecord)| {
        (node, PeerAddress { address: member.facts.address.clone(), incarnation: member.incarnation })
    };
    others.map(peer).collect()
}
