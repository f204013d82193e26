//! Measures the traffic and link quality of a shard's connections once a second, for the API and for
//! [`super::shard_assignment`].

use std::collections::HashMap;
use std::rc::Rc;
use std::time::Duration;

use quinn::{Connection, ConnectionStats};
use weft_proto::wire::entry::NodeId;

use super::Relays;
use super::sender::RelaySender;
use super::shard::{NOT_A_MEMBER, Shard};
use crate::metrics::METRICS;

/// Statistics of a relay connection over the last second.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct RelayLink {
    /// The node at the other end.
    pub node: NodeId,
    /// The index of the worker that owns the connection.
    pub worker: usize,
    /// The direction in which media flows.
    pub way: LinkDirection,
    /// QUIC's estimate of the round-trip time.
    pub round_trip: Duration,
    /// UDP payload sent, in bits per second.
    pub sent_bits: u64,
    /// UDP payload received, in bits per second.
    pub received_bits: u64,
    /// Packets sent in the last second.
    pub packets: u64,
    /// Packets declared lost in the last second.
    pub lost: u64,
    /// The congestion window in bytes.
    pub window: u64,
    /// The path MTU discovered so far, in bytes. Only meaningful on the side that sends the media (the parent).
    pub packet_bytes: u16,
    /// Number of tracks whose next unit is waiting for space in the connection.
    pub waiting: usize,
    /// The longest current wait among those tracks.
    pub longest_wait: Duration,
}

/// The direction of media on a relay connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkDirection {
    /// From the other node to this one.
    From,
    /// To the other node.
    To,
}

/// A shard's open connections to its children.
#[derive(Default)]
pub(super) struct Children {
    next: u64,
    all: HashMap<u64, (NodeId, Connection, Rc<RelaySender>)>,
}

impl Children {
    pub(super) fn add(&mut self, node: NodeId, connection: Connection, sender: Rc<RelaySender>) -> u64 {
        self.next += 1;
        self.all.insert(self.next, (node, connection, sender));
        self.next
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(super) fn remove(&mut self, number: u64) {
        self.all.remove(&number);
    }

    /// Disconnects children that were removed from the cluster, and tells the others' senders whether they lag.
    pub(super) fn review(&self, relays: &Relays) {
        for (node, connection, sender) in self.all.values() {
            if !relays.is_member(*node) {
                connection.close(NOT_A_MEMBER.into(), b"no member");
            }
            sender.set_child_lagging(relays.0.topology.read().is_lagging(*node));
        }
    }
}

/// The previous second's counters, keyed by the connection's `stable_id`, which is unique while it is open.
type PreviousCounters = HashMap<usize, ConnectionStats>;

/// Measures once a second for the lifetime of the shard.
pub(super) async fn measure(shard: Rc<Shard>) {
    let mut before = PreviousCounters::new();
    loop {
        tokio::time::sleep(INTERVAL).await;
        shard.close_idle_metered();
        let mut now = PreviousCounters::new();
        let mut links = Vec::new();
        for (node, peer) in shard.peers.borrow().iter() {
            if let Some(connection) = peer.connection() {
                let link = measure_link(&shard, (*node, connection, None), &before, &mut now);
                links.push(link);
            }
        }
        for (node, connection, sender) in shard.children.borrow().all.values() {
            let link = measure_link(&shard, (*node, connection, Some(sender)), &before, &mut now);
            links.push(link);
        }
        before = now;
        shard.relays.measured(shard.number, links);
    }
}

fn measure_link(
    shard: &Shard,
    (node, connection, sender): (NodeId, &Connection, Option<&Rc<RelaySender>>),
    before: &PreviousCounters,
    now: &mut PreviousCounters,
) -> RelayLink {
    let stats = connection.stats();
    let id = connection.stable_id();
    let old = before.get(&id).copied().unwrap_or_default();
    now.insert(id, stats);
    METRICS.relay_sent_bytes.inc_by(stats.udp_tx.bytes.saturating_sub(old.udp_tx.bytes));
    METRICS.relay_received_bytes.inc_by(stats.udp_rx.bytes.saturating_sub(old.udp_rx.bytes));
    METRICS.relay_sent_packets.inc_by(stats.path.sent_packets.saturating_sub(old.path.sent_packets));
    METRICS.relay_lost_packets.inc_by(stats.path.lost_packets.saturating_sub(old.path.lost_packets));
    let bits = |now: u64, old: u64| now.saturating_sub(old) * 8 / INTERVAL.as_secs();
    let (waiting, longest_wait) = sender.map(|sender| sender.waiting()).unwrap_or_default();
    RelayLink {
        node,
        worker: shard.number,
        way: if sender.is_some() { LinkDirection::To } else { LinkDirection::From },
        round_trip: stats.path.rtt,
        sent_bits: bits(stats.udp_tx.bytes, old.udp_tx.bytes),
        received_bits: bits(stats.udp_rx.bytes, old.udp_rx.bytes),
        packets: stats.path.sent_packets.saturating_sub(old.path.sent_packets),
        lost: stats.path.lost_packets.saturating_sub(old.path.lost_packets),
        window: stats.path.cwnd,
        packet_bytes: stats.path.current_mtu,
        waiting,
        longest_wait,
    }
}

/// Short enough to notice a drop in bandwidth, and long enough to cover many packets.
const INTERVAL: Duration = Duration::from_secs(1);
