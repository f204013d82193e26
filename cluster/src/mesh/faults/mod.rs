//! Network fault injection at a node's sockets. It needs no kernel support, can target a single peer, and is seeded.
//!
//! A [`Fault`] describes what happens to packets, and a [`LinkEmulator`] applies it to each one; both are pure.
//! [`Faults`] is the table of active faults that all of a node's sockets consult. Every fault has a lease and expires
//! automatically, so an abandoned experiment cannot leave a cluster broken. When fault injection is disabled, none of
//! this code is on the packet path.
//!
//! QUIC sockets are wrapped by [`wrap`]. Lifelines use TCP, whose packets cannot be intercepted. A partition stops them
//! from being established and delays the report of their loss until it is lifted, and a reset cuts them. Other faults
//! do not affect them.

mod display;
mod link;
#[cfg(test)]
mod link_test;
mod queue;
mod reset;
mod socket;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use weft_proto::time::Now;
use weft_proto::wire::entry::NodeId;

use super::sockets::canonical;
use crate::clock::Clock;
use crate::limits::{FAULT_LEASE_MAX, FAULT_LINKS_MAX, FAULTS_MAX};

pub use self::link::{Arrival, BadFault, Bandwidth, BurstLoss, Fault};
pub(crate) use self::link::{LinkEmulator, PacketArrivals};
pub(crate) use self::reset::{reset, with_resets};
pub use self::socket::wrap;

/// Selects the peers that a fault applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultTarget {
    /// All peers.
    Everyone,
    /// One node, at any of its known addresses.
    Node(NodeId),
    /// All ports of an IP address.
    Host(IpAddr),
    /// One IP address and port.
    Socket(SocketAddr),
}

/// The direction of packets, relative to this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultDirection {
    /// To this node.
    In,
    /// From this node.
    Out,
}

/// A fault that is active for a limited time.
#[derive(Clone, Debug, PartialEq)]
pub struct FaultLease {
    /// The affected peers.
    pub target: FaultTarget,
    /// The affected direction, or `None` for both.
    pub direction: Option<FaultDirection>,
    /// The impairments to apply.
    pub fault: Fault,
    /// Seeds the per-packet decisions, combined with the peer and the direction.
    pub seed: u64,
    /// When the fault expires.
    pub until: Now,
    /// Number of packets dropped, delayed, duplicated or corrupted, plus connections reset.
    pub affected: u64,
}

/// An error while adding, replacing or removing a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FaultRefused {
    /// The fault's settings are invalid.
    #[error(transparent)]
    Bad(#[from] BadFault),
    /// The maximum number of faults is already active.
    #[error("there are {FAULTS_MAX} faults already")]
    TooMany,
    /// The lease is too long.
    #[error("a fault lasts {longest} minutes at most", longest = FAULT_LEASE_MAX.as_secs() / 60)]
    TooLong,
    /// No fault has this number.
    #[error("there is no such fault")]
    Unknown,
}

/// The active faults on this node. Clones share the same table.
#[derive(Clone, Debug)]
pub struct Faults(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    clock: Clock,
    /// Lets the packet path skip the lock while the table is empty.
    is_any: AtomicBool,
    table: Mutex<FaultTable>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct FaultTable {
    last: u64,
    leases: BTreeMap<u64, ActiveFault>,
    /// The known addresses of each node.
    nodes: BTreeMap<NodeId, Vec<SocketAddr>>,
}

#[derive(Debug)]
struct ActiveFault {
    lease: FaultLease,
    links: BTreeMap<(SocketAddr, FaultDirection), LinkEmulator>,
}

impl Faults {
    /// Creates an empty table.
    pub fn new(clock: Clock) -> Self {
        let (is_any, table, changed) = (AtomicBool::new(false), Mutex::default(), Notify::new());
        Self(Arc::new(Shared { clock, is_any, table, changed }))
    }

    /// Activates a fault and returns its number.
    pub fn add(
        &self,
        target: FaultTarget,
        direction: Option<FaultDirection>,
        fault: Fault,
        seed: u64,
        lasts: Duration,
    ) -> Result<u64, FaultRefused> {
        let lease = self.lease(target, direction, fault, seed, lasts)?;
        let mut table = self.0.table.lock();
        table.expire(self.0.clock.now());
        if table.leases.len() >= FAULTS_MAX {
            return Err(FaultRefused::TooMany);
        }
        table.last += 1;
        let number = table.last;
        let way = match lease.direction {
            Some(FaultDirection::In) => "in",
            Some(FaultDirection::Out) => "out",
            None => "both",
        };
        tracing::warn!(number, target = %lease.target, way, fault = %lease.fault, seed, ?lasts, "network fault injected");
        table.leases.insert(number, ActiveFault { lease, links: BTreeMap::new() });
        drop(table);
        self.has_changed();
        Ok(number)
    }

    /// Replaces a fault and resets its per-link state.
    pub fn replace(
        &self,
        number: u64,
        target: FaultTarget,
        direction: Option<FaultDirection>,
        fault: Fault,
        seed: u64,
        lasts: Duration,
    ) -> Result<(), FaultRefused> {
        let lease = self.lease(target, direction, fault, seed, lasts)?;
        let mut table = self.0.table.lock();
        table.expire(self.0.clock.now());
        let active = table.leases.get_mut(&number).ok_or(FaultRefused::Unknown)?;
        *active = ActiveFault { lease, links: BTreeMap::new() };
        drop(table);
        self.has_changed();
        Ok(())
    }

    /// Removes a fault.
    pub fn remove(&self, number: u64) -> Result<(), FaultRefused> {
        self.0.table.lock().leases.remove(&number).ok_or(FaultRefused::Unknown)?;
        self.has_changed();
        Ok(())
    }

    /// Removes all faults.
    pub fn clear(&self) {
        self.0.table.lock().leases.clear();
        self.has_changed();
    }

    /// Returns the active faults by number.
    pub fn list(&self) -> BTreeMap<u64, FaultLease> {
        let mut table = self.0.table.lock();
        table.expire(self.0.clock.now());
        table.leases.iter().map(|(number, active)| (*number, active.lease.clone())).collect()
    }

    /// Records a node's addresses, for faults that target the node.
    pub fn found(&self, node: NodeId, addresses: impl IntoIterator<Item = SocketAddr>) {
        let mut table = self.0.table.lock();
        let known = table.nodes.entry(node).or_default();
        for address in addresses.into_iter().map(canonical) {
            known.retain(|other| *other != address);
            known.push(address);
        }
        // A node dials from new ports after every restart, so drop the oldest.
        known.drain(..known.len().saturating_sub(NODE_ADDRESSES_MAX));
    }

    /// Whether any fault may be active. Can still be true after the last one has expired, which is harmless.
    pub fn is_any(&self) -> bool {
        self.0.is_any.load(Ordering::Relaxed)
    }

    /// Applies all active faults to a packet.
    pub fn pass(&self, peer: SocketAddr, direction: FaultDirection, bytes: usize) -> PacketArrivals {
        let now = self.0.clock.now();
        let mut table = self.0.table.lock();
        table.expire(now);
        self.0.is_any.store(!table.leases.is_empty(), Ordering::Relaxed);
        table.pass(canonical(peer), direction, bytes, now)
    }

    /// Waits until no partition blocks a node's packets in this direction.
    pub(super) async fn passable(&self, node: NodeId, direction: FaultDirection) {
        while let Some(until) = self.partitioned_until(node, direction) {
            let left = until.since(self.0.clock.now());
            tokio::select! {
                () = tokio::time::sleep(left.min(RECHECK_INTERVAL)) => {}
                () = self.0.changed.notified() => {}
            }
        }
    }

    fn partitioned_until(&self, node: NodeId, direction: FaultDirection) -> Option<Now> {
        let mut table = self.0.table.lock();
        table.expire(self.0.clock.now());
        let addresses = table.nodes.get(&node).cloned().unwrap_or_default();
        let concerns = |lease: &FaultLease| {
            let is_there = addresses.iter().any(|address| table.concerns(lease.target, *address));
            lease.fault.partition
                && lease.direction.is_none_or(|one| one == direction)
                && (is_there || lease.target == FaultTarget::Node(node))
        };
        table.leases.values().map(|active| &active.lease).filter(|lease| concerns(lease)).map(|lease| lease.until).max()
    }

    fn clock(&self) -> Clock {
        self.0.clock
    }

    fn lease(
        &self,
        target: FaultTarget,
        direction: Option<FaultDirection>,
        fault: Fault,
        seed: u64,
        lasts: Duration,
    ) -> Result<FaultLease, FaultRefused> {
        fault.check()?;
        if lasts > FAULT_LEASE_MAX {
            return Err(FaultRefused::TooLong);
        }
        let target = match target {
            FaultTarget::Host(host) => FaultTarget::Host(host.to_canonical()),
            FaultTarget::Socket(address) => FaultTarget::Socket(canonical(address)),
            other => other,
        };
        Ok(FaultLease { target, direction, fault, seed, until: self.0.clock.now().after(lasts), affected: 0 })
    }

    fn has_changed(&self) {
        self.0.is_any.store(!self.0.table.lock().leases.is_empty(), Ordering::Relaxed);
        self.0.changed.notify_waiters();
    }
}

impl FaultTable {
    fn expire(&mut self, now: Now) {
        self.leases.retain(|_, active| now < active.lease.until);
    }

    fn concerns(&self, target: FaultTarget, peer: SocketAddr) -> bool {
        match target {
            FaultTarget::Everyone => true,
            FaultTarget::Node(node) => self.nodes.get(&node).is_some_and(|known| known.contains(&peer)),
            FaultTarget::Host(host) => peer.ip() == host,
            FaultTarget::Socket(address) => peer == address,
        }
    }

    /// Applies each matching fault in turn.
    fn pass(&mut self, peer: SocketAddr, direction: FaultDirection, bytes: usize, now: Now) -> PacketArrivals {
        let mut arrivals = PacketArrivals::from([Arrival { at: now, flipped_bit: None }]);
        let concerned: Vec<u64> = self
            .leases
            .iter()
            .filter(|(_, active)| active.lease.direction.is_none_or(|one| one == direction))
            .filter(|(_, active)| self.concerns(active.lease.target, peer))
            .map(|(number, _)| *number)
            .collect();
        for number in concerned {
            let Some(ActiveFault { lease, links }) = self.leases.get_mut(&number) else { continue };
            if !links.contains_key(&(peer, direction)) && links.len() >= FAULT_LINKS_MAX {
                // Leave peers beyond the limit unaffected, to keep memory bounded.
                continue;
            }
            let link = links
                .entry((peer, direction))
                .or_insert_with(|| LinkEmulator::new(lease.seed ^ mixed(peer, direction)));
            let before = std::mem::take(&mut arrivals);
            for one in before.into_iter().take(COPIES_MAX) {
                let passed = link.pass(&lease.fault, one.at, bytes);
                lease.affected += u64::from(passed[..] != [Arrival { at: one.at, flipped_bit: None }]);
                arrivals.extend(
                    passed
                        .into_iter()
                        .map(|next| Arrival { flipped_bit: next.flipped_bit.or(one.flipped_bit), ..next }),
                );
            }
        }
        arrivals
    }
}

/// Hashes a peer and a direction with FNV-1a, which is stable across releases.
fn mixed(peer: SocketAddr, direction: FaultDirection) -> u64 {
    let text = format!("{peer}{direction:?}");
    text.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

/// Maximum copies of one packet that are passed to the next fault.
const COPIES_MAX: usize = 8;
/// Allows one port per worker on a large machine, plus the listening ports.
const NODE_ADDRESSES_MAX: usize = 256;
const RECHECK_INTERVAL: Duration = Duration::from_millis(500);

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn fault_follows_node_across_restarts() {
        let faults = Faults::new(Clock::start());
        let at = |port| SocketAddr::from(([127, 0, 0, 1], port));
        (1..=1000).for_each(|port| faults.found(NodeId(1), [at(port)]));
        let add = |fault| faults.add(FaultTarget::Node(NodeId(1)), None, fault, 1, FAULT_LEASE_MAX).unwrap();
        let (harmless, partition) = (add(Fault::default()), add(Fault { partition: true, ..Fault::default() }));
        assert!(faults.pass(at(1000), FaultDirection::In, 100).is_empty());
        assert_eq!(faults.pass(at(2000), FaultDirection::In, 100).len(), 1);
        assert_eq!([harmless, partition].map(|number| faults.list()[&number].affected), [0, 1]);
    }
}
