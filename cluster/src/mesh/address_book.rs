//! Where other nodes are: where their names say, and where they were met.
//!
//! The two are kept apart. A name that is wrong (a host name that nobody answers for, an address that has changed since it
//! was agreed) must not part nodes that have found each other otherwise.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use weft_proto::wire::entry::NodeId;

use super::handshake_limiter::AddressTrust;

/// What is known of all other nodes. Cheap to clone; clones know the same.
#[derive(Clone, Debug, Default)]
pub struct AddressBook(Arc<Mutex<BTreeMap<NodeId, KnownAddresses>>>);

#[derive(Debug, Default)]
struct KnownAddresses {
    /// What its name said last.
    named: Vec<SocketAddr>,
    /// Where it was reached, or came from; the newest first.
    met: Vec<SocketAddr>,
}

/// Addresses that are tried of one node: as many by name, and as many where it was met.
pub(super) const ADDRESSES_MAX: usize = 4;

impl KnownAddresses {
    fn all(&self) -> impl Iterator<Item = SocketAddr> {
        let elsewhere = self.met.iter().filter(|address| !self.named.contains(address));
        self.named.iter().chain(elsewhere).copied()
    }
}

impl AddressBook {
    /// Where a node may be, the likeliest first.
    pub fn of(&self, node: NodeId) -> Vec<SocketAddr> {
        self.0.lock().get(&node).map(|place| place.all().collect()).unwrap_or_default()
    }

    /// Notes what a node's name says now.
    pub(super) fn named(&self, node: NodeId, addresses: Vec<SocketAddr>) {
        self.0.lock().entry(node).or_default().named = addresses;
    }

    /// Notes where a node was reached, or came from.
    pub(crate) fn met(&self, node: NodeId, address: SocketAddr) {
        let mut places = self.0.lock();
        // Who was there before is not: addresses go from one machine to the next.
        for (_, place) in places.iter_mut().filter(|(other, _)| **other != node) {
            place.named.retain(|one| *one != address);
            place.met.retain(|one| *one != address);
        }
        let met = &mut places.entry(node).or_default().met;
        met.retain(|one| *one != address);
        met.insert(0, address);
        met.truncate(ADDRESSES_MAX);
    }

    /// Forgets all but these.
    pub(super) fn keep(&self, members: &BTreeSet<NodeId>) {
        self.0.lock().retain(|node, _| members.contains(node));
    }

    /// What an address says about who comes from there.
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
    fn a_name_that_is_wrong_hides_nobody_who_was_met() {
        let known = AddressBook::default();
        known.named(NodeId(1), vec![at(1)]);
        known.met(NodeId(1), at(2));
        known.met(NodeId(1), at(1));
        assert_eq!(known.of(NodeId(1)), [at(1), at(2)]);
        known.named(NodeId(1), Vec::new());
        assert_eq!(known.of(NodeId(1)), [at(1), at(2)], "the newest first");
        assert_eq!(known.of(NodeId(2)), []);
    }

    #[test]
    fn an_address_is_one_nodes_and_few_are_kept() {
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
