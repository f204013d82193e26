//! The connections between nodes: sockets, QUIC, TLS, the lifeline.
//!
//! Each pair of nodes has one QUIC control connection and one lifeline. `control` establishes the control connection,
//! `table` decides which of several to keep, and `calls` uses it. `forwarding` passes calls through a third node.
//! `join` serves nodes that have no certificate yet, and `check_in` edges that have no incarnation. The
//! `lifeline` is a silent TLS connection over TCP whose only purpose is to signal the peer's death by closing.
//! All of them use the state in `shared`, the settings in `quic` and the first steps in `dial`.
//!
//! Everything runs on the cluster thread's runtime. Dropping the runtime ends the mesh abruptly, like a killed process;
//! [`Mesh::leave`] shuts it down gracefully.

mod address_book;
mod calls;
mod check_in;
mod control;
mod dial;
mod dial_backoff;
mod discovery;
pub mod faults;
mod forwarding;
mod handshake_limiter;
mod hello;
mod incoming;
mod join;
mod join_limiter;
mod lifeline;
mod overtime;
mod port_failure;
mod probe;
mod queries;
mod quic;
mod refusal;
mod shared;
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

use self::faults::Faults;
use self::handshake_limiter::HandshakeLimiter;
use self::join_limiter::JoinRateLimiter;
use self::refusal::{CloseReason, RefusalLog};
use self::shared::{ClientConfigs, MeshCounters, Shared};
use self::sockets::canonical;
use self::table::PeerLink;
pub(crate) use self::table::PeerTable;
use crate::identity::TlsIdentity;
use crate::limits::{ANSWERS_BYTES_MAX, CALLS_BYTES_MAX, INCOMING_MAX, JOINS_WAITING_MAX};
use crate::task::spawn_on;
use crate::topology::Topology;

#[cfg(test)]
pub(crate) use self::dial::HELLO_DEADLINE;
pub(crate) use self::dial::resolve;
pub(crate) use self::dial_backoff::DialBackoff;
#[cfg(test)]
pub(crate) use self::forwarding::is_forwardable;
pub(crate) use self::hello::{read_body, read_head};
pub(crate) use self::join::renew_as;
#[cfg(test)]
pub(crate) use self::quic::{IDLE_MILLIS, METERED_IDLE_MILLIS};
pub(crate) use self::sockets::bind_udp;
#[cfg(test)]
pub(crate) use self::table::DialAction;

pub use self::address_book::AddressBook;
pub use self::incoming::{IncomingJoin, IncomingQuery};
pub use self::join::{JoinError, JoinedCluster, join, renew};
pub use self::lifeline::{TCP_ONLY, responds_on_tcp};
pub use self::port_failure::PortFailure;
pub use self::refusal::ConnectionRefusal;
pub use self::shared::MeshAlert;
pub use self::status::{LinkStatus, MeshCounts, PeerStatus};
pub(crate) use self::transport::NullTransport;
pub use self::transport::{CallError, EdgeLine, Incoming, PeerAddress, Transport};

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

/// This node's connections to all other nodes. Cheap to clone.
#[derive(Clone)]
pub struct Mesh(Arc<Shared>);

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
            member: quic::client(&config.identity, tls::ServerAuth::Dialed)?,
            metered: quic::metered_client(&config.identity)?,
            anyone: quic::client(&config.identity, tls::ServerAuth::Any)?,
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
            endpoint: quic::endpoint(&config.identity, sockets.udp, config.faults.clone())?,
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
    pub(crate) fn discover_from(&self, seeds: Vec<String>) {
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
    pub(crate) fn dismiss_guests(&self) {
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

const NOTICES_MAX: usize = 16;
const LEAVE_DEADLINE: Duration = Duration::from_millis(500);
