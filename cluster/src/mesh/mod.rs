//! The connections between nodes: sockets, QUIC, TLS, the lifeline.
//!
//! Each pair of nodes has one QUIC control connection and one lifeline. `control` establishes the control connection,
//! `table` decides which of several to keep, and `calls` uses it. `forwarding` passes calls through a third node.
//! `join` serves nodes that have no certificate yet, and `check_in` edges that have no incarnation. The
//! `lifeline` is a silent TLS connection over TCP whose only purpose is to signal the peer's death by closing.
//!
//! Everything runs on the cluster thread's runtime. Dropping the runtime ends the mesh abruptly, like a killed process;
//! [`Mesh::leave`] shuts it down gracefully.

mod address_book;
mod calls;
mod check_in;
mod control;
mod discovery;
pub mod faults;
mod forwarding;
mod handshake_limiter;
mod hello;
mod join;
mod lifeline;
mod overtime;
mod port_failure;
mod probe;
mod queries;
mod refusal;
mod sockets;
mod status;
mod table;
#[cfg(test)]
mod table_test;
#[cfg(test)]
mod tests;
pub mod tls;
mod transport;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use quinn::Connection;
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, mpsc, watch};
use weft_proto::wire::check_in::{CheckIn, CheckInResponse};
use weft_proto::wire::control::{ControlRequest, ControlResponse, Signal};
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::hello::{ClusterId, ConnectionPurpose, Hello};

use self::faults::{FaultDirection, Faults};
use self::handshake_limiter::HandshakeLimiter;
use self::join::JoinRateLimiter;
use self::refusal::{CloseReason, RefusalLog};
use self::sockets::canonical;
use self::status::MeshCounters;
pub(crate) use self::table::PeerTable;
use self::table::{Displaced, PeerLink};
use crate::identity::TlsIdentity;
use crate::limits::{ANSWERS_BYTES_MAX, CALLS_BYTES_MAX, INCOMING_MAX, JOINS_WAITING_MAX};
use crate::task::spawn_on;
use crate::topology::Topology;

pub(crate) use self::control::DialBackoff;
pub(crate) use self::control::resolve;
#[cfg(test)]
pub(crate) use self::control::{HELLO_DEADLINE, IDLE_MILLIS, METERED_IDLE_MILLIS};
#[cfg(test)]
pub(crate) use self::forwarding::is_forwardable;
pub(crate) use self::hello::{read_body, read_head};
pub(crate) use self::join::renew_as;
pub use self::queries::IncomingQuery;
pub(crate) use self::sockets::bind_udp;
#[cfg(test)]
pub(crate) use self::table::DialAction;

pub use self::address_book::AddressBook;
pub use self::join::{IncomingJoin, JoinError, JoinedCluster, join, renew};
pub use self::lifeline::{TCP_ONLY, responds_on_tcp};
pub use self::port_failure::PortFailure;
pub use self::refusal::ConnectionRefusal;
pub use self::status::{LinkStatus, MeshCounts, PeerStatus};
pub use self::transport::{CallError, EdgeLine, Incoming, NullTransport, PeerAddress, Transport};

/// Configuration for [`Mesh::start`].
#[derive(Clone, Debug)]
pub struct MeshConfig {
    /// The listen address for UDP and TCP. With port 0, the OS picks one.
    pub bind: SocketAddr,
    /// The node's certificate and trusted CAs.
    pub identity: TlsIdentity,
    /// The cluster that the node belongs to.
    pub cluster: ClusterId,
    /// The node's incarnation, which increases on every start.
    pub incarnation: u64,
    /// The lowest and highest supported protocol level.
    pub levels: (u32, u32),
    /// The program version, for display.
    pub version: String,
    /// The faults to inject into the sockets, or `None` if fault injection is disabled.
    pub faults: Option<Faults>,
    /// Raised if the control port or a relay port fails.
    pub port_failure: PortFailure,
}

/// The channels on which the mesh delivers events.
#[derive(Debug)]
pub struct MeshOutput {
    /// Calls and signals from other nodes.
    pub incoming: mpsc::Receiver<Incoming>,
    /// Alerts for the operator or higher layers. They repeat for as long as the condition persists.
    pub notices: mpsc::Receiver<MeshAlert>,
    /// Requests from nodes that want to join.
    pub joins: mpsc::Receiver<IncomingJoin>,
}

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

/// This node's connections to all other nodes. Cheap to clone.
#[derive(Clone)]
pub struct Mesh(Arc<Shared>);

struct Shared {
    /// This node's hello. Its cluster id and incarnation can change.
    me: RwLock<Hello>,
    is_edge: bool,
    is_metered: AtomicBool,
    seeds: Mutex<Vec<String>>,
    /// Ends the pauses after refusals.
    redial: Notify,
    address: SocketAddr,
    runtime: Handle,
    endpoint: quinn::Endpoint,
    /// Set before the endpoint is closed on purpose.
    has_left: AtomicBool,
    port_failure: PortFailure,
    clients: ClientConfigs,
    table: Mutex<PeerTable<Connection>>,
    /// Signals changes to `table`.
    changed: watch::Sender<()>,
    /// When each link was established, by serial number.
    since: Mutex<BTreeMap<u64, Instant>>,
    /// Member addresses, used for dialing and to prioritize members' handshakes.
    address_book: AddressBook,
    topology: Topology,
    faults: Option<Faults>,
    incoming: mpsc::Sender<Incoming>,
    notices: mpsc::Sender<MeshAlert>,
    joins: mpsc::Sender<IncomingJoin>,
    join_limiter: JoinRateLimiter,
    handshakes: HandshakeLimiter,
    refusal_log: RefusalLog,
    counts: MeshCounters,
    /// Destination of queries, once a handler has registered.
    queries: Mutex<Option<mpsc::Sender<IncomingQuery>>>,
    /// Remaining memory for reading large requests, in KiB.
    request_memory: Semaphore,
    /// Remaining memory for large responses. Kept separate so that a node that is reading responses can still serve
    /// requests.
    answer_memory: Semaphore,
}

/// Client configurations for dialing other nodes.
struct ClientConfigs {
    member: quinn::ClientConfig,
    metered: quinn::ClientConfig,
    anyone: quinn::ClientConfig,
    lifeline: tokio_rustls::TlsConnector,
}

impl Mesh {
    /// Binds the sockets and starts listening. Must be called on the runtime that will run the mesh.
    pub fn start(config: MeshConfig) -> io::Result<(Self, MeshOutput)> {
        let sockets = sockets::bind(config.bind)?;
        let me = Hello {
            purpose: ConnectionPurpose::Control,
            cluster: config.cluster,
            node: config.identity.node(),
            incarnation: config.incarnation,
            process: rand::random(),
            level_min: config.levels.0,
            level_max: config.levels.1,
            version: config.version,
        };
        let clients = ClientConfigs {
            member: control::client(&config.identity, tls::ServerAuth::Dialed)?,
            metered: control::metered_client(&config.identity)?,
            anyone: control::client(&config.identity, tls::ServerAuth::Any)?,
            lifeline: lifeline::connector(&config.identity)?,
        };
        let acceptor = lifeline::acceptor(&config.identity)?;
        let (incoming, incoming_out) = mpsc::channel(INCOMING_MAX);
        let (notices, notices_out) = mpsc::channel(NOTICES_MAX);
        let (joins, joins_out) = mpsc::channel(JOINS_WAITING_MAX);
        let shared = Arc::new(Shared {
            is_edge: config.identity.is_edge(),
            is_metered: AtomicBool::new(false),
            seeds: Mutex::default(),
            redial: Notify::new(),
            address: sockets.address,
            runtime: Handle::current(),
            endpoint: control::endpoint(&config.identity, sockets.udp, config.faults.clone())?,
            has_left: AtomicBool::new(false),
            port_failure: config.port_failure,
            faults: config.faults,
            clients,
            table: Mutex::new(PeerTable::new(me.clone())),
            me: RwLock::new(me),
            changed: watch::Sender::new(()),
            since: Mutex::default(),
            address_book: AddressBook::default(),
            topology: Topology::default(),
            incoming,
            notices,
            joins,
            join_limiter: JoinRateLimiter::new(Instant::now()),
            handshakes: HandshakeLimiter::default(),
            refusal_log: RefusalLog::default(),
            counts: MeshCounters::default(),
            queries: Mutex::default(),
            request_memory: Semaphore::new(CALLS_BYTES_MAX / calls::MEMORY_UNIT),
            answer_memory: Semaphore::new(ANSWERS_BYTES_MAX / calls::MEMORY_UNIT),
        });
        let listener = tokio::net::TcpListener::from_std(sockets.tcp)?;
        spawn_on(&shared.runtime, control::listen(shared.clone()));
        spawn_on(&shared.runtime, lifeline::listen(shared.clone(), listener, acceptor));
        Ok((Self(shared), MeshOutput { incoming: incoming_out, notices: notices_out, joins: joins_out }))
    }

    /// Returns the listen address.
    pub fn address(&self) -> SocketAddr {
        self.0.address
    }

    /// Identifies the node at an address without becoming its peer. Used during bootstrap, when nodes only know each
    /// other's addresses. The node must have a certificate from this node's CA.
    pub async fn acquaint(&self, address: &str) -> Result<Hello, ConnectionRefusal> {
        control::acquaint(&self.0, address).await.map(|(hello, _)| hello)
    }

    /// Probes these addresses for unreachable members, for the lifetime of the mesh.
    pub fn discover_from(&self, seeds: Vec<String>) {
        self.0.seeds.lock().clone_from(&seeds);
        if !seeds.is_empty() {
            spawn_on(&self.0.runtime, discovery::follow(self.0.clone(), seeds));
        }
    }

    /// Sets the kind of an edge's uplink, before it connects.
    pub(crate) fn set_line(&self, line: EdgeLine) {
        self.0.is_metered.store(self.0.is_edge && line == EdgeLine::Metered, Ordering::Relaxed);
    }

    /// Whether this node is an edge that has not been let in. It must not connect to anybody.
    pub(crate) fn is_shut_out(&self) -> bool {
        self.0.is_edge && self.0.table.lock().peers().next().is_none()
    }

    /// Disconnects edges, and nodes that are not known members. Those with a valid certificate reconnect immediately.
    pub fn dismiss_guests(&self) {
        let left = self.0.table.lock().dismiss_guests();
        self.0.end(left, CloseReason::Done);
    }

    /// Dials the missing peers now, because the cause of their refusals may be gone.
    pub(crate) fn redial(&self) {
        self.0.redial.notify_waiters();
    }

    pub(crate) fn port_failure(&self) -> &PortFailure {
        &self.0.port_failure
    }

    /// Returns the known addresses of other nodes.
    pub fn address_book(&self) -> &AddressBook {
        &self.0.address_book
    }

    /// The node's cluster id.
    pub fn cluster(&self) -> ClusterId {
        self.0.me.read().cluster
    }

    /// Sets the node's cluster id. The node had no cluster before, so it has no peer connections yet.
    pub fn set_cluster(&self, cluster: ClusterId) {
        self.0.change(|me| me.cluster = cluster);
    }

    /// Shuts down gracefully: every peer gets a goodbye, and no lifeline counts as cut. The mesh is unusable
    /// afterwards.
    pub async fn leave(&self) {
        self.0.has_left.store(true, Ordering::Relaxed);
        let left = self.0.table.lock().clear();
        self.0.changed.send_replace(());
        self.0.end(left, CloseReason::Leaving);
        // Give the last packets a moment to go out, but do not wait for retransmissions.
        let _ = tokio::time::timeout(LEAVE_DEADLINE, self.0.endpoint.wait_idle()).await;
        self.0.endpoint.close(quinn::VarInt::from_u32(CloseReason::Leaving as u32), b"");
    }
}

impl fmt::Debug for Mesh {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Mesh({} at {})", self.0.me.read().node, self.0.address)
    }
}

impl Transport for Mesh {
    fn call(
        &self,
        to: NodeId,
        request: ControlRequest,
        within: Duration,
    ) -> impl Future<Output = Result<ControlResponse, CallError>> + Send {
        self.0.call(to, request, within)
    }

    fn signal(&self, to: NodeId, signal: Signal) {
        let link = self.0.connection(to);
        #[cfg(debug_assertions)]
        if let Some(connection) = &link
            && let Some(message) = weft_proto::wire::next_level::unknown_message()
        {
            // May be lost like any signal.
            let _ = connection.send_datagram(message.into());
        }
        if let Some(connection) = link
            && connection.send_datagram(signal.encode().into()).is_err()
        {
            // Signals may be lost. Either the connection has just closed, or the signal exceeds the path MTU.
            tracing::debug!(%to, "cannot send a control datagram");
        }
    }

    fn set_peers(&self, peers: BTreeMap<NodeId, PeerAddress>) {
        let members: BTreeSet<NodeId> = peers.keys().copied().collect();
        let (added, left) = self.0.table.lock().set_peers(peers);
        self.0.address_book.keep(&members);
        self.0.end(left, CloseReason::Done);
        for node in added {
            spawn_on(&self.0.runtime, control::keep(self.0.clone(), node));
            // Its keep-alive probes would cost more than all other traffic.
            if !self.0.is_metered() {
                spawn_on(&self.0.runtime, lifeline::keep(self.0.clone(), node));
            }
        }
        self.0.changed.send_replace(());
    }

    fn set_removed(&self, removed: BTreeSet<NodeId>) {
        self.0.table.lock().set_removed(removed);
    }

    fn round_trips(&self) -> BTreeMap<NodeId, Duration> {
        let table = self.0.table.lock();
        table.links().map(|(node, link)| (node, link.connection.rtt())).collect()
    }

    fn set_edges(&self, edges: BTreeSet<NodeId>) {
        self.0.table.lock().set_edges(edges);
    }

    fn topology(&self) -> Topology {
        self.0.topology.clone()
    }

    fn remote_addresses(&self) -> BTreeMap<NodeId, SocketAddr> {
        let remote =
            |(node, link): (NodeId, &PeerLink<Connection>)| (node, canonical(link.connection.remote_address()));
        let addresses: BTreeMap<_, _> = self.0.table.lock().links().map(remote).collect();
        // QUIC follows a peer to a new address without telling us.
        for (node, address) in &addresses {
            if self.0.address_book.last_met(*node) != Some(*address) {
                self.0.met(*node, *address);
            }
        }
        addresses
    }

    fn can_dial(&self, node: NodeId) -> impl Future<Output = bool> + Send {
        probe::can_dial(&self.0, node)
    }

    fn set_incarnation(&self, incarnation: u64) {
        self.0.change(|me| me.incarnation = incarnation);
        self.redial();
    }

    fn edge_line(&self) -> Option<EdgeLine> {
        self.0.is_edge.then(|| if self.0.is_metered() { EdgeLine::Metered } else { EdgeLine::Flat })
    }

    fn seeds(&self) -> Vec<String> {
        self.0.seeds.lock().clone()
    }

    async fn check_in(
        &self,
        address: &str,
        request: CheckIn,
        patience: Duration,
    ) -> Result<CheckInResponse, ConnectionRefusal> {
        check_in::ask(&self.0, address, request, patience).await
    }
}

impl Shared {
    fn change(&self, change: impl Fn(&mut Hello)) {
        change(&mut self.me.write());
        self.table.lock().change(change);
    }

    fn is_metered(&self) -> bool {
        self.is_metered.load(Ordering::Relaxed)
    }

    /// Gracefully closes displaced connections and lifelines.
    fn end(&self, left: Vec<Displaced<Connection>>, end: CloseReason) {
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
    fn hello(&self, purpose: ConnectionPurpose) -> Hello {
        Hello { purpose, ..self.me.read().clone() }
    }

    /// Records the resolved addresses of a member.
    fn found(&self, node: NodeId, addresses: Vec<SocketAddr>) {
        if let Some(faults) = &self.faults {
            faults.found(node, addresses.iter().copied());
        }
        self.address_book.named(node, addresses);
    }

    /// Records an address observed on a connection, in addition to the peer's resolved addresses.
    fn met(&self, node: NodeId, address: SocketAddr) {
        if let Some(faults) = &self.faults {
            faults.found(node, [address]);
        }
        self.address_book.met(node, address);
    }

    /// Waits while an injected partition blocks a node's packets in this direction.
    async fn passable(&self, node: NodeId, direction: FaultDirection) {
        if let Some(faults) = &self.faults {
            faults.passable(node, direction).await;
        }
    }

    fn notice(&self, notice: MeshAlert) {
        // If the receiver is gone or full, drop the alert. It will be repeated.
        let _ = self.notices.try_send(notice);
    }
}

const NOTICES_MAX: usize = 16;
const LEAVE_DEADLINE: Duration = Duration::from_millis(500);
