//! Connection status for the API and metrics.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use quinn::Connection;
use weft_proto::wire::entry::NodeId;

use super::Mesh;
use super::refusal::ConnectionRefusal;
use super::shared::MeshCounters;
use super::sockets::canonical;
use super::table::PeerLink;

/// A peer and the connection to it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct PeerStatus {
    /// The peer's id.
    pub node: NodeId,
    /// The peer's advertised address.
    pub address: String,
    /// The connection, if there is one.
    pub link: Option<LinkStatus>,
    /// Whether the lifeline is up.
    pub lifeline: bool,
}

/// An established control connection.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LinkStatus {
    /// The incarnation of the connected process.
    pub incarnation: u64,
    /// How long the connection has been up.
    pub connected: Duration,
    /// The negotiated protocol level.
    pub level: u32,
    /// Whether this node dialed the connection.
    pub dialed: bool,
    /// The peer's socket address.
    pub remote: SocketAddr,
    /// The current round-trip time estimate.
    pub rtt: Duration,
    /// Bytes in UDP payloads, sent and received.
    pub bytes: (u64, u64),
    /// Packets sent, and packets presumed lost.
    pub packets: (u64, u64),
}

/// Counts of events since startup that are not reported elsewhere.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MeshCounts {
    /// Connections established, including reconnections.
    pub links: u64,
    /// Signals that were dropped because the cluster thread was too slow.
    pub signals_dropped: u64,
    /// Signals of an unknown kind.
    pub signals_unknown: u64,
    /// Calls that were answered with "busy" because the cluster thread was too slow.
    pub calls_busy: u64,
    /// Calls of an unknown kind.
    pub calls_unknown: u64,
}

impl Mesh {
    /// Returns the current status of all peers.
    pub fn peers(&self) -> Vec<PeerStatus> {
        let (table, since) = (self.0.table.lock(), self.0.since.lock());
        let status = |link: &PeerLink<Connection>| {
            let stats = link.connection.stats();
            LinkStatus {
                incarnation: link.incarnation,
                connected: since.get(&link.serial).map(Instant::elapsed).unwrap_or_default(),
                level: link.level,
                dialed: link.dialed,
                remote: canonical(link.connection.remote_address()),
                rtt: stats.path.rtt,
                bytes: (stats.udp_tx.bytes, stats.udp_rx.bytes),
                packets: (stats.path.sent_packets, stats.path.lost_packets),
            }
        };
        let peers = table.peers().map(|(node, peer, link, lifeline)| PeerStatus {
            node,
            address: peer.address.clone(),
            link: link.map(status),
            lifeline,
        });
        peers.collect()
    }

    /// Whether any peer has a control connection.
    pub(crate) fn has_link(&self) -> bool {
        self.0.table.lock().peers().any(|(_, _, link, _)| link.is_some())
    }

    /// Returns the number of refusals since startup, by reason.
    pub fn refusals(&self) -> BTreeMap<ConnectionRefusal, u64> {
        self.0.refusal_log.counts()
    }

    /// Returns the event counts since startup.
    pub fn counts(&self) -> MeshCounts {
        let MeshCounters { links, signals_dropped, signals_unknown, calls_busy, calls_unknown } = &self.0.counts;
        let read = |count: &AtomicU64| count.load(Ordering::Relaxed);
        MeshCounts {
            links: read(links),
            signals_dropped: read(signals_dropped),
            signals_unknown: read(signals_unknown),
            calls_busy: read(calls_busy),
            calls_unknown: read(calls_unknown),
        }
    }
}
