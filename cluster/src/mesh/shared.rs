//! The state that all tasks of the mesh share.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use parking_lot::{Mutex, RwLock};
use quinn::Connection;
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, mpsc, watch};
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::hello::{ConnectionPurpose, Hello};

use super::address_book::AddressBook;
use super::faults::{FaultDirection, Faults};
use super::handshake_limiter::HandshakeLimiter;
use super::incoming::{IncomingJoin, IncomingQuery};
use super::join_limiter::JoinRateLimiter;
use super::port_failure::PortFailure;
use super::refusal::ConnectionRefusal;
use super::refusal::{CloseReason, RefusalLog};
use super::table::Displaced;
use super::table::PeerTable;
use super::transport::Incoming;
use crate::topology::Topology;

/// A problem that the mesh cannot fix by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MeshAlert {
    /// Another process has this node's id and certificate, and has just connected to this one.
    Twin {
        /// The other process's address.
        address: SocketAddr,
        /// The incarnation that it claims.
        incarnation: u64,
    },
    /// A peer refuses this process because it knows a newer incarnation of this node
    /// ([`ConnectionRefusal::OlderIncarnation`]) or is connected to another process
    /// ([`ConnectionRefusal::SecondProcess`]).
    Superseded {
        /// The refusing peer.
        by: NodeId,
        /// The reason that it gave.
        refusal: ConnectionRefusal,
    },
    /// An authenticated peer reports that this node was removed from the cluster.
    Removed {
        /// The reporting peer.
        by: NodeId,
    },
}

pub(super) struct Shared {
    /// This node's hello. Its cluster id and incarnation can change.
    pub(super) me: RwLock<Hello>,
    pub(super) is_edge: bool,
    pub(super) is_metered: AtomicBool,
    pub(super) seeds: Mutex<Vec<String>>,
    /// Ends the pauses after refusals.
    pub(super) redial: Notify,
    pub(super) address: SocketAddr,
    pub(super) runtime: Handle,
    pub(super) endpoint: quinn::Endpoint,
    /// Set before the endpoint is closed on purpose.
    pub(super) has_left: AtomicBool,
    pub(super) port_failure: PortFailure,
    pub(super) clients: ClientConfigs,
    pub(super) table: Mutex<PeerTable<Connection>>,
    /// Signals changes to `table`.
    pub(super) changed: watch::Sender<()>,
    /// When each link was established, by serial number.
    pub(super) since: Mutex<BTreeMap<u64, Instant>>,
    /// Member addresses, used for dialing and to prioritize members' handshakes.
    pub(super) address_book: AddressBook,
    pub(super) topology: Topology,
    pub(super) faults: Option<Faults>,
    pub(super) incoming: mpsc::Sender<Incoming>,
    pub(super) notices: mpsc::Sender<MeshAlert>,
    pub(super) joins: mpsc::Sender<IncomingJoin>,
    pub(super) join_limiter: JoinRateLimiter,
    pub(super) handshakes: HandshakeLimiter,
    pub(super) refusal_log: RefusalLog,
    pub(super) counts: MeshCounters,
    /// Destination of queries, once a handler has registered.
    pub(super) queries: Mutex<Option<mpsc::Sender<IncomingQuery>>>,
    /// Remaining memory for reading large requests, in KiB.
    pub(super) request_memory: Semaphore,
    /// Remaining memory for large responses. Kept separate so that a node that is reading responses can still serve
    /// requests.
    pub(super) answer_memory: Semaphore,
}

/// Client configurations for dialing other nodes.
pub(super) struct ClientConfigs {
    pub(super) member: quinn::ClientConfig,
    pub(super) metered: quinn::ClientConfig,
    pub(super) anyone: quinn::ClientConfig,
    pub(super) lifeline: tokio_rustls::TlsConnector,
}

/// The atomic counters behind [`MeshCounts`](super::MeshCounts).
#[derive(Debug, Default)]
pub(super) struct MeshCounters {
    pub(super) links: AtomicU64,
    pub(super) signals_dropped: AtomicU64,
    pub(super) signals_unknown: AtomicU64,
    pub(super) calls_busy: AtomicU64,
    pub(super) calls_unknown: AtomicU64,
}

impl Shared {
    pub(super) fn change(&self, change: impl Fn(&mut Hello)) {
        change(&mut self.me.write());
        self.table.lock().change(change);
    }

    pub(super) fn is_metered(&self) -> bool {
        self.is_metered.load(Ordering::Relaxed)
    }

    /// Gracefully closes displaced connections and lifelines.
    pub(super) fn end(&self, left: Vec<Displaced<Connection>>, end: CloseReason) {
        for one in left {
            if let Some(close_signal) = one.close_signal {
                close_signal.notify_one();
            }
            if let Some(link) = one.link {
                end.close(&link.connection);
            }
        }
    }

    /// Builds this node's hello for a connection.
    pub(super) fn hello(&self, purpose: ConnectionPurpose) -> Hello {
        Hello { purpose, ..self.me.read().clone() }
    }

    /// Records the resolved addresses of a member.
    pub(super) fn found(&self, node: NodeId, addresses: Vec<SocketAddr>) {
        if let Some(faults) = &self.faults {
            faults.found(node, addresses.iter().copied());
        }
        self.address_book.named(node, addresses);
    }

    /// Records an address observed on a connection, in addition to the peer's resolved addresses.
    pub(super) fn met(&self, node: NodeId, address: SocketAddr) {
        if let Some(faults) = &self.faults {
            faults.found(node, [address]);
        }
        self.address_book.met(node, address);
    }

    /// Waits while an injected partition blocks a node's packets in this direction.
    pub(super) async fn passable(&self, node: NodeId, direction: FaultDirection) {
        if let Some(faults) = &self.faults {
            faults.passable(node, direction).await;
        }
    }

    pub(super) fn notice(&self, notice: MeshAlert) {
        // If the receiver is gone or full, drop the alert. It will be repeated.
        let _ = self.notices.try_send(notice);
    }
}
