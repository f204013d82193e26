//! Limits the number of connections that have not authenticated yet.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::limits::{HANDSHAKES_MAX, HANDSHAKES_PER_ADDRESS_MAX};

/// How far an unauthenticated client is trusted, based on its address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AddressTrust {
    /// An unknown address.
    Stranger,
    /// A member's IP address with another port. Clients at other addresses must not be able to lock it out.
    Neighbour,
    /// A member's exact address, validated.
    Member,
}

/// Counts pending handshakes. Clones share the counts.
#[derive(Clone, Debug, Default)]
pub(super) struct HandshakeLimiter(Arc<Mutex<HandshakeCounts>>);

#[derive(Debug, Default)]
struct HandshakeCounts {
    all: usize,
    by_address: BTreeMap<IpAddr, usize>,
}

/// Reserves a slot for one handshake until it is dropped.
#[derive(Debug)]
pub(super) struct HandshakePermit {
    handshakes: HandshakeLimiter,
    address: IpAddr,
}

impl HandshakeLimiter {
    /// Returns the number of pending handshakes.
    pub(super) fn len(&self) -> usize {
        self.0.lock().all
    }

    /// Reserves a slot, or returns `None` if a limit is reached.
    pub(super) fn enter(&self, address: IpAddr, trust: AddressTrust) -> Option<HandshakePermit> {
        let mut counted = self.0.lock();
        let here = counted.by_address.get(&address).copied().unwrap_or(0);
        let is_full = match trust {
            AddressTrust::Stranger => counted.all >= HANDSHAKES_MAX || here >= HANDSHAKES_PER_ADDRESS_MAX,
            AddressTrust::Neighbour => here >= HANDSHAKES_PER_ADDRESS_MAX,
            AddressTrust::Member => false,
        };
        if is_full {
            return None;
        }
        counted.all += 1;
        counted.by_address.insert(address, here + 1);
        Some(HandshakePermit { handshakes: self.clone(), address })
    }
}

impl Drop for HandshakePermit {
    fn drop(&mut self) {
        let mut counted = self.handshakes.0.lock();
        counted.all = counted.all.saturating_sub(1);
        if let Some(here) = counted.by_address.get_mut(&self.address) {
            *here -= 1;
            if *here == 0 {
                counted.by_address.remove(&self.address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_strangers_but_admits_members() {
        let handshakes = HandshakeLimiter::default();
        let address = |n: u8| IpAddr::from([10, 0, 0, n]);
        let enter = |n: u8, trust| handshakes.enter(address(n), trust);
        let mut places: Vec<_> = (0..100).filter_map(|_| enter(1, AddressTrust::Stranger)).collect();
        assert_eq!(places.len(), HANDSHAKES_PER_ADDRESS_MAX);
        assert!(enter(1, AddressTrust::Neighbour).is_none());
        assert!(enter(1, AddressTrust::Member).is_some());
        places.extend((2..50).flat_map(|n| (0..100).filter_map(move |_| enter(n, AddressTrust::Stranger))));
        assert_eq!(places.len(), HANDSHAKES_MAX);
        assert!(enter(200, AddressTrust::Stranger).is_none());
        assert!(enter(200, AddressTrust::Neighbour).is_some());
        drop(places);
        assert_eq!((handshakes.len(), handshakes.0.lock().by_address.len()), (0, 0));
    }
}
