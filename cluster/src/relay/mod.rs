//! Relays copy a path from another node to this one, once for all local readers.
//!
//! A relay is a reader at one end ([`parent`]) and a publisher at the other ([`upstream`]). Its log is a copy of the
//! owner's, with the same positions, timestamps and marks, so readers cannot tell the difference.
//!
//! Relays run on the workers. Each worker has a [`shard`] with its own sockets, and [`shard_assignment`] assigns each
//! path to one shard of the receiving node.

mod connect;
mod dns_cache;
mod framing;
mod link_probe;
mod links;
mod parent;
mod payloads;
mod peer;
mod port;
mod progress;
mod receiver;
mod reorder;
mod request;
mod routing;
mod scheduler;
mod sender;
mod shard;
mod shard_assignment;
mod tail;
#[cfg(test)]
mod tests;
mod track_sender;
mod tree;
mod unreachable_nodes;
mod upstream;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use parking_lot::Mutex;
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio::sync::oneshot;
use weft_proto::id::{Epoch, PathName};
use weft_proto::media::VideoSet;
use weft_proto::wire::entry::NodeId;

use self::connect::AwaitedParents;
use self::dns_cache::DnsCache;
use self::request::PendingRequest;
use self::shard::{Job, Shard};
use self::shard_assignment::ShardAssignment;
use self::unreachable_nodes::UnreachableNodes;
use self::upstream::ShardMigration;
use crate::clock::Clock;
use crate::identity::TlsIdentity;
use crate::mesh::faults::Faults;
use crate::mesh::{AddressBook, Mesh, Transport as _};

use crate::path::{Identity, PathShared, ReaderRole, RegistryHandle, RelayControl, SessionInfo};
use crate::raft::SharedState;
use crate::subscription::ReaderHandle;
use crate::topology::Topology;

pub use self::links::{LinkDirection, RelayLink};
pub(crate) use self::payloads::PayloadResponder;
pub use self::port::RelaySocket;
pub use self::request::{CallingEdge, RequestHandler};
pub(crate) use self::tail::TailResponder;
pub use self::upstream::RELAY_KIND;

/// Configuration for [`Relays::new`].
#[derive(Clone)]
pub struct RelayConfig {
    /// This node's id.
    pub me: NodeId,
    /// This node's certificate and trusted CAs.
    pub identity: TlsIdentity,
    /// The cluster's replicated state.
    pub state: SharedState,
    /// The node's clock.
    pub clock: Clock,
    /// A group older than this is dropped as soon as a newer one exists.
    pub latency_max: Duration,
    /// The faults to inject into the sockets, or `None` if fault injection is disabled.
    pub faults: Option<Faults>,
    /// Known peer addresses, in addition to those in the replicated state.
    pub address_book: AddressBook,
}

/// The relays of a node. Cheap to clone.
#[derive(Clone)]
pub struct Relays(Arc<Shared>);

struct Shared {
    me: NodeId,
    identity: TlsIdentity,
    state: SharedState,
    clock: Clock,
    latency_max: Duration,
    faults: Option<Faults>,
    registry: OnceLock<Weak<RegistryHandle>>,
    /// For asking a parent to dial back.
    mesh: Option<Mesh>,
    /// Set before the shards close their endpoints.
    is_closed: AtomicBool,
    topology: Topology,
    awaited_parents: AwaitedParents,
    /// Handlers for requests from other nodes.
    answers: Mutex<Vec<Arc<dyn RequestHandler>>>,
    progress: progress::ResponseProgress,
    shards: Mutex<Shards>,
    /// Resolved addresses of other nodes.
    names: DnsCache,
    /// Nodes whose relays cannot be reached.
    unreachable_nodes: UnreachableNodes,
    /// The latest statistics of all shards' connections.
    links: Mutex<Vec<RelayLink>>,
    /// The upstream nodes of each relayed path, starting with the owner.
    above: Mutex<HashMap<PathName, Vec<NodeId>>>,
    /// Nodes that this node suspects, and a counter of changes to the set.
    unseen: Mutex<(BTreeSet<NodeId>, u64)>,
}

/// The shards' job queues and path assignments. They share one lock, so that a path's jobs reach its shard in the order
/// in which they were decided.
#[derive(Default)]
struct Shards {
    jobs: Vec<UnboundedSender<Job>>,
    assignment: ShardAssignment,
}

impl Shards {
    fn tell(&self, shard: Option<usize>, job: Job) {
        if let Some(jobs) = shard.and_then(|shard| self.jobs.get(shard)) {
            // Only fails if the worker is gone, which means that the node is shutting down.
            let _ = jobs.send(job);
        }
    }
}

/// The parent and epoch from which a path is relayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Route {
    parent: NodeId,
    epoch: Epoch,
}

impl Relays {
    /// Creates the relays without any sockets. Add them with [`Self::open`].
    pub fn new(config: RelayConfig) -> Self {
        Self::over(config, None)
    }

    /// Like [`Self::new`]. With a mesh, the relays also reach nodes that cannot be dialed, and go round broken links.
    pub fn over(config: RelayConfig, mesh: Option<Mesh>) -> Self {
        let RelayConfig { me, identity, state, clock, latency_max, faults, address_book } = config;
        Self(Arc::new(Shared {
            me,
            identity,
            state,
            clock,
            latency_max,
            faults,
            registry: OnceLock::new(),
            topology: mesh.as_ref().map(Mesh::topology).unwrap_or_default(),
            mesh,
            is_closed: AtomicBool::new(false),
            awaited_parents: AwaitedParents::default(),
            answers: Mutex::default(),
            progress: progress::ResponseProgress::default(),
            shards: Mutex::default(),
            names: DnsCache::new(address_book),
            unreachable_nodes: UnreachableNodes::default(),
            links: Mutex::default(),
            above: Mutex::default(),
            unseen: Mutex::default(),
        }))
    }

    /// Binds the relay port and returns one handle per shard. With port 0, the OS picks the port.
    pub fn bind(address: SocketAddr, shards: usize) -> io::Result<Vec<RelaySocket>> {
        RelaySocket::bind(address, shards, crate::sys::spreads_peers())
    }

    /// Starts a shard on the current thread, which must run a `LocalSet`. The shard lives as long as the set runs.
    pub fn open(&self, socket: RelaySocket) -> io::Result<()> {
        Shard::open(self.clone(), socket).map(drop)
    }

    pub(crate) fn set_registry(&self, registry: &Arc<RegistryHandle>) {
        let _ = self.0.registry.set(Arc::downgrade(registry));
    }

    fn registry(&self) -> Option<Arc<RegistryHandle>> {
        self.0.registry.get()?.upgrade()
    }

    /// Adds a handler for requests from other nodes.
    pub(crate) fn add_answers(&self, answers: Arc<dyn RequestHandler>) {
        self.0.answers.lock().push(answers);
    }

    /// Sends a request to another node. Returns `None` if it has no response, the response exceeds `bytes_max`, or the
    /// timeout `within` expires.
    pub(crate) async fn ask(
        &self,
        node: NodeId,
        question: Vec<u8>,
        within: Duration,
        bytes_max: usize,
    ) -> Option<Bytes> {
        let answered = self.send_request(node, question, bytes_max);
        // The connection may have to be opened first.
        tokio::time::timeout(within + self.allowance(node) * 2, answered).await.ok()?.ok()?
    }

    /// Like [`Self::ask`], but `within` starts again whenever a part of a response arrives from that node.
    pub(crate) async fn transfer(
        &self,
        node: NodeId,
        question: Vec<u8>,
        within: Duration,
        bytes_max: usize,
    ) -> Option<Bytes> {
        let answered = self.send_request(node, question, bytes_max);
        self.0.progress.unless_stalled(node, within + self.allowance(node) * 2, answered).await?.ok()?
    }

    fn send_request(&self, node: NodeId, question: Vec<u8>, bytes_max: usize) -> oneshot::Receiver<Option<Bytes>> {
        let (answer, answered) = oneshot::channel();
        let shards = self.0.shards.lock();
        shards
            .tell(shards.assignment.choose_from(node), Job::Ask(PendingRequest { node, question, bytes_max, answer }));
        answered
    }

    /// Dials a child that has asked for it. All its connections leave from one shard, like those of a child that dials.
    pub(crate) fn dial_back(&self, child: NodeId) {
        let shards = self.0.shards.lock();
        shards.tell(shards.assignment.choose_from(child), Job::DialBack(child));
    }

    /// Registers a new shard. Returns its index and its job queue.
    fn open_shard(&self) -> (usize, UnboundedReceiver<Job>) {
        let (jobs, queue) = mpsc::unbounded_channel();
        let mut shards = self.0.shards.lock();
        shards.jobs.push(jobs);
        (shards.assignment.open(), queue)
    }

    /// Records the statistics of a shard's connections for the last second.
    fn measured(&self, shard: usize, links: Vec<RelayLink>) {
        let mut bits = HashMap::new();
        for link in links.iter().filter(|link| link.way == LinkDirection::From) {
            *bits.entry(link.node).or_default() += link.received_bits;
        }
        self.0.shards.lock().assignment.measured(shard, &bits);
        let mut all = self.0.links.lock();
        all.retain(|link| link.worker != shard);
        all.extend(links);
    }

    /// Returns the statistics of all relay connections for the last second.
    pub fn links(&self) -> Vec<RelayLink> {
        let mut links = self.0.links.lock().clone();
        links.sort_by_key(|link| (link.node, link.way == LinkDirection::To, link.worker));
        links
    }

    /// Returns the nodes whose relays have been unreachable for some time, with the addresses that were tried.
    pub fn unreachable(&self) -> BTreeMap<NodeId, String> {
        self.0.unreachable_nodes.warned()
    }

    /// Sets the nodes that this node suspects. Routes avoid them even before they are declared down; a false suspicion
    /// only causes a temporary detour.
    pub(crate) fn set_unseen(&self, nodes: BTreeSet<NodeId>) {
        let mut unseen = self.0.unseen.lock();
        if unseen.0 != nodes {
            *unseen = (nodes, unseen.1 + 1);
        }
    }

    /// Closes all connections at shutdown, so that peers do not have to wait for a timeout.
    pub(crate) async fn close(&self) {
        self.0.is_closed.store(true, Ordering::Relaxed);
        let closed: Vec<_> = {
            let shards = self.0.shards.lock();
            let close = |jobs: &UnboundedSender<Job>| {
                let (done, closed) = oneshot::channel();
                // A worker that is gone has no connections.
                let _ = jobs.send(Job::Close(done));
                closed
            };
            shards.jobs.iter().map(close).collect()
        };
        for closed in closed {
            let _ = closed.await;
        }
    }

    fn is_closed(&self) -> bool {
        self.0.is_closed.load(Ordering::Relaxed)
    }

    /// Records that a shard has finished with one request for the path.
    fn done(&self, path: &PathName) {
        self.0.shards.lock().assignment.done(path);
    }

    #[cfg(test)]
    fn shard_of(&self, path: &PathName) -> Option<usize> {
        self.0.shards.lock().assignment.shard_of(path)
    }

    /// Whether a path has to move to another shard now that it has this parent.
    fn must_move(&self, path: &PathName, parent: NodeId) -> bool {
        self.0.shards.lock().assignment.must_move(path, parent)
    }

    /// Moves a path to the shard that carries its new parent's paths.
    fn hand_over(&self, moving: ShardMigration) {
        let mut shards = self.0.shards.lock();
        let name = moving.path.stream.path().clone();
        match shards.assignment.move_to(&name, moving.parent) {
            Some(shard) => shards.tell(Some(shard), Job::Continue(moving)),
            None => shards.assignment.done(&name),
        }
    }

    /// Returns a node's latest known incarnation.
    fn incarnation(&self, node: NodeId) -> u64 {
        self.0.state.read().members().get(node).map_or(0, |member| member.incarnation)
    }

    fn is_member(&self, node: NodeId) -> bool {
        self.0.state.read().members().get(node).is_some()
    }

    fn is_in_scope(&self, node: NodeId, path: &PathName) -> bool {
        self.0.state.read().may_use(node, path)
    }

    /// Returns a node's relay address, which is its control port plus one.
    fn address(&self, node: NodeId) -> Option<String> {
        let state = self.0.state.read();
        let (host, port) = state.members().get(node)?.facts.address.rsplit_once(':')?;
        let port = port.parse::<u16>().ok()?.checked_add(1)?;
        Some(format!("{host}:{port}"))
    }

    /// Registers a child as a reader of a local path.
    async fn attend(&self, path: &PathName, child: NodeId, videos: VideoSet) -> Option<ReaderHandle> {
        let identity = Identity { user: String::new(), address: None };
        let info = SessionInfo { kind: RELAY_KIND, id: child.to_string(), identity };
        ReaderHandle::open(self.registry()?, path.clone(), info, ReaderRole::Relay, videos).await.ok()
    }
}

impl RelayControl for Relays {
    fn want(&self, path: Arc<PathShared>) {
        let name = path.stream.path();
        // If no other node owns the path, the shard will find that there is nothing to relay.
        let parent = self.route(name).map_or(self.0.me, |route| route.parent);
        let mut shards = self.0.shards.lock();
        let shard = shards.assignment.want(name, parent);
        shards.tell(shard, Job::Want(path));
    }

    fn forget(&self, path: &PathName) {
        let mut shards = self.0.shards.lock();
        let shard = shards.assignment.forget(path);
        shards.tell(shard, Job::Forget(path.clone()));
    }

    fn is_owner_blocked(&self, path: &PathName) -> bool {
        Self::is_owner_blocked(self, path)
    }

    fn fetch_tail(&self, path: &PathShared, epoch: Epoch) -> LocalBoxFuture<'static, ()> {
        Box::pin(tail::fetch(self.clone(), path.stream.clone(), epoch))
    }
}

impl std::fmt::Debug for Relays {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Relays").field("me", &self.0.me).finish_non_exhaustive()
    }
}
