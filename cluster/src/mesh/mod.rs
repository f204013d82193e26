//! The connections between nodes: sockets, QUIC, TLS, the lifeline.
//!
//! Each pair of nodes has one control connection (QUIC; `control` makes it, `table` decides which one of several is kept,
//! `calls` uses it, `join` is for those who have no
//! certificate yet) and one lifeline (`lifeline`: TLS over TCP, on which nothing is ever sent: its end is the message). All
//! of it runs on the cluster thread's runtime, and ends when that is dropped, without a word, as a killed process does;
//! [`Mesh::leave`] is the orderly way.

mod address_book;
mod calls;
mod control;
mod discovery;
pub mod faults;
mod handshake_limiter;
mod hello;
mod join;
mod lifeline;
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
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use quinn::Connection;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc, watch};
use weft_proto::wire::control::{ControlRequest, ControlResponse, Signal};
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::hello::{ClusterId, ConnectionPurpose, Hello};

use self::faults::{FaultDirection, Faults};
use self::handshake_limiter::HandshakeLimiter;
use self::join::JoinRateLimiter;
use self::refusal::{CloseReason, RefusalLog};
use self::status::MeshCounters;
use self::table::Displaced;
pub(crate) use self::table::PeerTable;
use crate::identity::TlsIdentity;
use crate::limits::{ANSWERS_BYTES_MAX, CALLS_BYTES_MAX, INCOMING_MAX, JOINS_WAITING_MAX};

pub(crate) use self::control::resolve;
#[cfg(test)]
pub(crate) use self::control::{Backoff, HELLO_DEADLINE, IDLE_MILLIS};
pub(crate) use self::hello::{read_body, read_head};
pub use self::queries::IncomingQuery;
pub(crate) use self::sockets::bind_udp;
#[cfg(test)]
pub(crate) use self::table::DialAction;

pub use self::address_book::AddressBook;
pub use self::join::{IncomingJoin, JoinError, JoinedCluster, join, renew};
pub use self::refusal::ConnectionRefusal;
pub use self::status::{LinkStatus, MeshCounts, PeerStatus};
pub use self::transport::{CallError, Incoming, NullTransport, PeerAddress, Transport};

/// What a node's mesh is made of.
#[derive(Clone, Debug)]
pub struct MeshConfig {
    /// Where it listens: UDP and TCP. With port 0 the system chooses.
    pub bind: SocketAddr,
    /// Who the node is.
    pub identity: TlsIdentity,
    /// Of which cluster.
    pub cluster: ClusterId,
    /// Counts the node's starts.
    pub incarnation: u64,
    /// The lowest and the highest level that it speaks.
    pub levels: (u32, u32),
    /// Of its program, for people.
    pub version: String,
    /// The faults that are injected into its sockets; none where that is not enabled.
    pub faults: Option<Faults>,
}

/// What comes out of the mesh.
#[derive(Debug)]
pub struct MeshOutput {
    /// What other nodes ask and tell.
    pub incoming: mpsc::Receiver<Incoming>,
    /// What a person or the parts above must know. Said again as long as it is so.
    pub notices: mpsc::Receiver<MeshAlert>,
    /// Nodes that want to join.
    pub joins: mpsc::Receiver<IncomingJoin>,
}

/// Something that is wrong and that the mesh cannot mend.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MeshAlert {
    /// Another process has this node's id and certificate, and has just connected to this one.
    Twin {
        /// Where it is.
        address: SocketAddr,
        /// Which incarnation it says it is.
        incarnation: u64,
    },
    /// A peer does not talk to this process, because it knows a later one of this node
    /// ([`ConnectionRefusal::OlderIncarnation`]) or is connected to another one ([`ConnectionRefusal::SecondProcess`]).
    Superseded {
        /// The peer.
        by: NodeId,
        /// What it said.
        refusal: ConnectionRefusal,
    },
    /// A peer, which has proven to be one, knows that this node was removed from the cluster.
    Removed {
        /// The peer.
        by: NodeId,
    },
}

/// The connections of this node to all others. Cheap to clone.
#[derive(Clone)]
pub struct Mesh(Arc<Shared>);

struct Shared {
    /// What this node says of itself; which cluster it is in, and its incarnation, may change.
    me: RwLock<Hello>,
    address: SocketAddr,
    runtime: Handle,
    endpoint: quinn::Endpoint,
    clients: ClientConfigs,
    table: Mutex<PeerTable<Connection>>,
    /// Says that something in the table has changed.
    changed: watch::Sender<()>,
    /// When links were taken into use, by their numbers.
    since: Mutex<BTreeMap<u64, Instant>>,
    /// Where members were found: they are dialed there, and are no strangers.
    address_book: AddressBook,
    faults: Option<Faults>,
    incoming: mpsc::Sender<Incoming>,
    notices: mpsc::Sender<MeshAlert>,
    joins: mpsc::Sender<IncomingJoin>,
    join_limiter: JoinRateLimiter,
    handshakes: HandshakeLimiter,
    refusal_log: RefusalLog,
    counts: MeshCounters,
    /// Where queries go, once somebody answers them.
    queries: Mutex<Option<mpsc::Sender<IncomingQuery>>>,
    /// KiB of large requests that may still be read.
    request_memory: Semaphore,
    /// The same for large answers, so that neither waits for the other: a node that reads answers has to answer, too.
    answer_memory: Semaphore,
}

/// How others are dialed.
struct ClientConfigs {
    member: quinn::ClientConfig,
    anyone: quinn::ClientConfig,
    lifeline: tokio_rustls::TlsConnector,
}

impl Mesh {
    /// Opens the sockets and begins to listen. To be called on the runtime on which all of it is to run.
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
            anyone: control::client(&config.identity, tls::ServerAuth::Any)?,
            lifeline: lifeline::connector(&config.identity)?,
        };
        let acceptor = lifeline::acceptor(&config.identity)?;
        let (incoming, incoming_out) = mpsc::channel(INCOMING_MAX);
        let (notices, notices_out) = mpsc::channel(NOTICES_MAX);
        let (joins, joins_out) = mpsc::channel(JOINS_WAITING_MAX);
        let shared = Arc::new(Shared {
            address: sockets.address,
            runtime: Handle::current(),
            endpoint: control::endpoint(&config.identity, sockets.udp, config.faults.clone())?,
            faults: config.faults,
            clients,
            table: Mutex::new(PeerTable::new(me.clone())),
            me: RwLock::new(me),
            changed: watch::Sender::new(()),
            since: Mutex::default(),
            address_book: AddressBook::default(),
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
        shared.runtime.spawn(control::listen(shared.clone()));
        shared.runtime.spawn(lifeline::listen(shared.clone(), listener, acceptor));
        Ok((Self(shared), MeshOutput { incoming: incoming_out, notices: notices_out, joins: joins_out }))
    }

    /// Where it listens.
    pub fn address(&self) -> SocketAddr {
        self.0.address
    }

    /// Finds out who is at an address, without being connected to it: for nodes that are to form a cluster and know only
    /// where the others are. It must have a certificate of this node's authority.
    pub async fn acquaint(&self, address: &str) -> Result<Hello, ConnectionRefusal> {
        control::acquaint(&self.0, address).await.map(|(hello, _)| hello)
    }

    /// Members that do not answer are looked for at these addresses too, for as long as the mesh lives.
    pub fn discover_from(&self, seeds: Vec<String>) {
        if !seeds.is_empty() {
            self.0.runtime.spawn(discovery::follow(self.0.clone(), seeds));
        }
    }

    /// Ends the connections of those that are not known to be members. Who is one comes back at once.
    pub fn dismiss_guests(&self) {
        let left = self.0.table.lock().dismiss_guests();
        self.0.end(left, CloseReason::Done);
    }

    /// Where other nodes are.
    pub fn address_book(&self) -> &AddressBook {
        &self.0.address_book
    }

    /// The node is in this cluster from now on. Connections of before are of none, and there are none.
    pub fn set_cluster(&self, cluster: ClusterId) {
        self.change(|me| me.cluster = cluster);
    }

    fn change(&self, change: impl Fn(&mut Hello)) {
        change(&mut self.0.me.write());
        self.0.table.lock().change(change);
    }

    /// Leaves in an orderly way: all peers get a goodbye, no lifeline is cut. Afterwards nothing goes in or out any more.
    pub async fn leave(&self) {
        let left = self.0.table.lock().clear();
        self.0.changed.send_replace(());
        self.0.end(left, CloseReason::Leaving);
        // The last packets need a moment, and lost ones are not waited for.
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
        let link = self.0.table.lock().link(to).map(|link| link.connection.clone());
        calls::call(&self.0, link, request, within)
    }

    fn signal(&self, to: NodeId, signal: Signal) {
        let link = self.0.table.lock().link(to).map(|link| link.connection.clone());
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
            // It is lost, as it may be: the connection has just ended, or the signal is too large for the path.
            tracing::debug!(%to, "cannot send a control datagram");
        }
    }

    fn set_peers(&self, peers: BTreeMap<NodeId, PeerAddress>) {
        let members: BTreeSet<NodeId> = peers.keys().copied().collect();
        let (added, left) = self.0.table.lock().set_peers(peers);
        self.0.address_book.keep(&members);
        self.0.end(left, CloseReason::Done);
        for node in added {
            self.0.runtime.spawn(control::keep(self.0.clone(), node));
            self.0.runtime.spawn(lifeline::keep(self.0.clone(), node));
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

    fn set_incarnation(&self, incarnation: u64) {
        self.change(|me| me.incarnation = incarnation);
    }
}

impl Shared {
    /// Ends what is left of peers, in an orderly way.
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

    /// What is said of this node on a connection.
    fn hello(&self, purpose: ConnectionPurpose) -> Hello {
        Hello { purpose, ..self.me.read().clone() }
    }

    /// Notes where a member is, as its name says.
    fn found(&self, node: NodeId, addresses: Vec<SocketAddr>) {
        if let Some(faults) = &self.faults {
            faults.found(node, addresses.iter().copied());
        }
        self.address_book.named(node, addresses);
    }

    /// Notes where a peer came from, or was reached. Its name may say more.
    fn met(&self, node: NodeId, address: SocketAddr) {
        if let Some(faults) = &self.faults {
            faults.found(node, [address]);
        }
        self.address_book.met(node, address);
    }

    /// Waits while a partition is injected that keeps a node's packets from going this way.
    async fn passable(&self, node: NodeId, direction: FaultDirection) {
        if let Some(faults) = &self.faults {
            faults.passable(node, direction).await;
        }
    }

    fn notice(&self, notice: MeshAlert) {
        // Nobody listens, or they have enough to do with those that they have: it will be said again.
        let _ = self.notices.try_send(notice);
    }
}

const NOTICES_MAX: usize = 16;
const LEAVE_DEADLINE: Duration = Duration::from_millis(500);
