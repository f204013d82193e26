//! An edge's own duties: its tick, and choosing its peers.

use tracing::{info, warn};
use weft_proto::time::Now;

use super::peers::PeerAddresses;
use crate::membership::in_role::EdgeMember;
use crate::mesh::Transport;
use crate::ownership::{NodeId, State};
use crate::raft::RaftStatus;

impl<T: Transport> EdgeMember<T> {
    pub(crate) fn tick(&self, has_quorum: bool, now: Now) {
        let was_offline = self.is_offline();
        self.review_outage(has_quorum && self.is_up(), now);
        if was_offline != self.is_offline() {
            if was_offline {
                info!("this edge is connected to its cluster again");
            } else {
                warn!("this edge is cut off from its cluster: local sources and viewers continue");
            }
            self.review_members();
        }
        self.review_view(now);
    }

    /// Reduces the other `members` to those that an edge connects to: the voters, once it is admitted.
    pub(crate) fn choose_peers(
        &self,
        mut members: PeerAddresses,
        state: &State,
        raft_status: &RaftStatus,
    ) -> PeerAddresses {
        members.retain(|node, _| state.is_core(*node));
        if self.role.view.lock().is_current() {
            self.shared.inner.lock().remembered.clone_from(&members);
        } else {
            // The check-in knows better, above all after a recovery.
            members.clear();
        }
        if !self.is_admitted() {
            return PeerAddresses::new();
        }
        let mut peers = self.with_remembered(members, state);
        let tries_all = raft_status.voters.is_empty();
        peers.retain(|node, _| !state.is_edge(*node) && (tries_all || raft_status.voters.contains(node)));
        peers
    }

    /// Replaces the addresses that an edge tries, with those of the current core members.
    pub(crate) fn relearn(&self, addresses: &[(NodeId, String)]) {
        self.remember(addresses);
        self.role.standing.lock().retry();
        self.review_members();
    }

    /// Every address of a core node that an edge knows, the latest first.
    pub(crate) fn core_addresses(&self) -> Vec<(NodeId, String)> {
        let remembered = self.shared.inner.lock().remembered.clone();
        let mut addresses: Vec<_> = remembered.into_iter().map(|(node, peer)| (node, peer.address)).collect();
        let others = self.addresses().into_iter().filter(|known| known.0 != self.id() && !addresses.contains(known));
        addresses.extend(others.collect::<Vec<_>>());
        addresses
    }

    /// Warns if an edge's configuration has another name or zone than it joined with.
    pub(crate) fn warn_if_renamed(&self) {
        let state = self.consensus().state().read();
        let Some(joined) = state.members().get(self.id()).filter(|_| state.is_edge(self.id())) else { return };
        if (&joined.facts.name, &joined.facts.zone) != (&self.shared.facts.name, &self.shared.facts.zone) {
            warn!(
                name = joined.facts.name,
                zone = joined.facts.zone,
                "an edge keeps the name and zone that it joined with: to change them, remove it and join it again"
            );
        }
    }
}
