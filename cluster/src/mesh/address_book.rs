//! Peer addresses, both resolved from host names and observed on connections.
//!
//! The two kinds are stored separately, so that a bad name (one that does not resolve, or an address that has changed
//! since it was committed) cannot separate nodes that have found each other by other means.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use weft_proto::wire::entry::NodeId;

use super::handshake_limiter::AddressTrust;

/// The known addresses of all peers. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub struct AddressBook(Arc<Mutex<BTreeMap<NodeId, KnownAddresses>>>);

#[derive(Debug, Default)]
struct KnownAddresses {
    /// The latest result of resolving the node's name.
    named: Vec<SocketAddr>,
    /// Addresses observed on inbound or outbound connections, newest first.
    met: Vec<SocketAddr>,
}

/// Maximum resolved addresses per node, and also the maximum observed addresses.
pub(super) const ADDRESSES_MAX: usize = 4;

impl KnownAddresses {
    fn all(&self) -> impl Iterator<Item = SocketAddr> {
        let elsewhere = self.met.iter().filter(|address| !self.named.contains(address));
        self.named.iter().chain(elsewhere).copied()
    }
}

impl AddressBook {
    /// Returns a node's candidate addresses, most likely first.
    pub fn of(&self, node: NodeId) -> Vec<SocketAddr> {
        self.0.lock().get(&node).map(|place| place.all().collect()).unwrap_or_default()
    }

    /// Returns the address at which a node was last seen.
    pub(crate) fn last_met(&self, node: NodeId) -> Option<SocketAddr> {
        self.0.lock().get(&node)?.met.first().copied()
    }

    /// Like [`Self::of`], but starts where the node was last seen. That suits a node that is connected.
    pub(crate) fn nearest_first(&self, node: NodeId) -> Vec<SocketAddr> {
        let (mut addresses, last) = (self.of(node), self.last_met(node));
        addresses.sort_by_key(|address| Some(*address) != last);
        addresses
    }

    /// Records the addresses that a node's name currently resolves to.
    pub(super) fn named(&self, node: NodeId, addresses: Vec<SocketAddr>) {
        self.0.lock().entry(node).or_default().named = addresses;
    }

    /// Records an address observed on a connection to or from a node.
    pub(crate) fn met(&self, node: NodeId, address: SocketAddr) {
        let mut places = self.0.lock();
        // Addresses get reassigned, so remove this one from any other node.
        for (_, place) in places.iter_mut().filter(|(other, _)| **other != node) {
            place.named.retain(|one| *one != address);
            place.met.retain(|one| *one != address);
        }
        let met = &mut places.entry(node).or_default().met;
        met.retain(|one| *one != address);
        met.insert(0, address);
        met.truncate(ADDRESSES_MAX);
    }

    /// Removes all nodes except `members`.
    pub(super) fn keep(&self, members: &BTreeSet<NodeId>) {
        self.0.lock().retain(|node, _| members.contains(node));
    }

    /// Classifies a source address by how well it matches the members' addresses.
    pub(super) fn trust(&self, from: SocketAddr) -> AddressTrust {
        let places = self.0.lock();
        let all = || places.values().flat_map(KnownAddresses::all);
        if all().any(|address| address == from) {
            AddressTrust::Member
        } else if all().any(|address| address.ip() == from.ip()) {
            AddressTrust::Neighbour
        } else {
            AddressTrust::Stranger
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(port: u16) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], port))
    }

    #[test]
    fn wrong_name_keeps_observed_addresses() {
        let known = AddressBook::default();
        known.named(NodeId(1), vec![at(1)]);
        known.met(NodeId(1), at(2));
        known.met(NodeId(1), at(1));
        assert_eq!(known.of(NodeId(1)), [at(1), at(2)]);
        known.named(NodeId(1), Vec::new());
        assert_eq!(known.of(NodeId(1)), [at(1), at(2)], "newest first");
        assert_eq!(known.of(NodeId(2)), []);
    }

    #[test]
    fn addresses_are_exclusive_and_bounded() {
        let known = AddressBook::default();
        known.named(NodeId(1), vec![at(1)]);
        known.met(NodeId(2), at(1));
        assert_eq!((known.of(NodeId(1)), known.of(NodeId(2))), (vec![], vec![at(1)]));
        (10..30).for_each(|port| known.met(NodeId(2), at(port)));
        assert_eq!(known.of(NodeId(2)), [29, 28, 27, 26].map(at));
        known.keep(&BTreeSet::from([NodeId(1)]));
        assert_eq!(known.of(NodeId(2)), []);
    }
}
