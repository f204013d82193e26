//! Simulated connections. Each process dials, accepts and refuses peers as the mesh does, using the real `PeerTable`.
//!
//! A connection is a number shared by both ends. `keep_alive` stands in for QUIC's idle timeout, and a cut lifeline
//! stands in for the kernel reporting a dead process.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep, timeout};
use weft_proto::wire::check_in::{CheckIn, CheckInResponse};
use weft_proto::wire::control::Signal;
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::hello::{ClusterId, ConnectionPurpose, Hello};

use super::checker::Checker;
use super::net::Net;
use super::sites::{COPY, EDGE, node_on};
use crate::limits::HANDSHAKE_DEADLINE;
use crate::mesh::{
    ConnectionRefusal, DialAction, DialBackoff, HELLO_DEADLINE, IDLE_MILLIS, Incoming, METERED_IDLE_MILLIS,
    PeerAddress, PeerTable,
};
use crate::topology::Topology;

/// The queue size for a stopped process. Further messages are dropped, as the kernel would drop them.
const QUEUE: usize = 4096;

/// How often connections are checked. A stopped process misses its checks, which its peers detect.
const KEEP_ALIVE: Duration = Duration::from_millis(500);

/// QUIC's retransmission delay for a lost first packet. It doubles on each retry.
const FIRST_RETRY: Duration = Duration::from_millis(150);

/// A process's network endpoint. Clones share state.
#[derive(Clone)]
pub(super) struct SimEndpoint {
    pub(super) process: u64,
    events: mpsc::Sender<Incoming>,
    backlog: mpsc::UnboundedSender<ConnectAttempt>,
    peers: Arc<Mutex<Peers>>,
    /// Notified when the peer table changes.
    changed: Arc<Notify>,
    pub(super) topology: Topology,
    /// Notified when a peer reports that this node was removed.
    removed: Arc<Notify>,
}

struct Peers {
    me: Hello,
    table: PeerTable<u64>,
    /// When the process last checked its connections.
    keep_alive: Instant,
}

/// The receiving side of an endpoint.
pub(super) struct EndpointReceivers {
    pub(super) incoming: mpsc::Receiver<Incoming>,
    /// Notified when a peer reports that this node was removed.
    pub(super) removed: Arc<Notify>,
    backlog: mpsc::UnboundedReceiver<ConnectAttempt>,
}

/// An incoming connection and its hello.
struct ConnectAttempt {
    hello: Hello,
    connection: u64,
    answer: oneshot::Sender<Result<Hello, ConnectionRefusal>>,
    confirmation: oneshot::Receiver<()>,
}

impl SimEndpoint {
    pub(super) fn open(cluster: ClusterId, node: NodeId, process: u64, incarnation: u64) -> (Self, EndpointReceivers) {
        let (events, incoming) = mpsc::channel(QUEUE);
        let (backlog, backlog_rx) = mpsc::unbounded_channel();
        let me = Hello {
            purpose: ConnectionPurpose::Control,
            cluster,
            node,
            incarnation,
            process,
            level_min: 1,
            level_max: 1,
            version: String::new(),
        };
        let peers = Peers { table: PeerTable::new(me.clone()), me, keep_alive: Instant::now() };
        let (changed, removed) = (Arc::default(), Arc::<Notify>::default());
        let peers = Arc::new(Mutex::new(peers));
        let endpoint =
            Self { process, events, backlog, peers, changed, topology: Topology::default(), removed: removed.clone() };
        (endpoint, EndpointReceivers { incoming, removed, backlog: backlog_rx })
    }

    /// Delivers an event to the process. Returns false if its queue is full.
    pub(super) fn deliver(&self, event: Incoming) -> bool {
        self.events.try_send(event).is_ok()
    }

    /// The connection to a node that this process uses.
    pub(super) fn connection(&self, to: NodeId) -> Option<u64> {
        Some(self.peers.lock().table.link(to)?.connection)
    }

    /// The incarnation that another process had when it connected, if it is connected.
    pub(super) fn connected_to(&self, node: NodeId, process: u64) -> Option<u64> {
        let peers = self.peers.lock();
        peers.table.link(node).filter(|link| link.process == process).map(|link| link.incarnation)
    }

    /// Handles a closed connection.
    fn lost(&self, node: NodeId, connection: u64) {
        let mut peers = self.peers.lock();
        let serial = peers.table.link(node).filter(|link| link.connection == connection).map(|link| link.serial);
        if serial.is_some_and(|serial| peers.table.lost(node, serial)) {
            self.changed.notify_waiters();
        }
    }
}

/// A process's connection management. Its tasks run in the process and end with it.
#[derive(Clone)]
pub(super) struct SimMesh {
    pub(super) node: NodeId,
    pub(super) net: Net,
    pub(super) endpoint: SimEndpoint,
}

impl SimMesh {
    /// Starts accepting connections and detecting dead ones.
    pub(super) fn start(
        &self,
        mut receivers: EndpointReceivers,
        checker: Checker,
    ) -> (mpsc::Receiver<Incoming>, Arc<Notify>) {
        let this = self.clone();
        spawn_local(async move {
            while let Some(connecting) = receivers.backlog.recv().await {
                let (this, checker) = (this.clone(), checker.clone());
                spawn_local(async move { this.answer(connecting, &checker).await });
            }
        });
        let this = self.clone();
        spawn_local(async move { this.keep_alive().await });
        (receivers.incoming, receivers.removed)
    }

    pub(super) fn set_peers(&self, peers: BTreeMap<NodeId, PeerAddress>) {
        let (added, left) = self.endpoint.peers.lock().table.set_peers(peers);
        for link in left.into_iter().filter_map(|left| left.link) {
            self.hang_up(link.process, link.connection);
        }
        for node in added {
            let this = self.clone();
            spawn_local(async move { this.keep(node).await });
        }
        self.endpoint.changed.notify_waiters();
    }

    pub(super) fn set_removed(&self, removed: BTreeSet<NodeId>) {
        self.endpoint.peers.lock().table.set_removed(removed);
    }

    pub(super) fn set_edges(&self, edges: BTreeSet<NodeId>) {
        self.endpoint.peers.lock().table.set_edges(edges);
    }

    pub(super) fn set_incarnation(&self, incarnation: u64) {
        let mut peers = self.endpoint.peers.lock();
        peers.me.incarnation = incarnation;
        peers.table.change(|me| me.incarnation = incarnation);
    }

    /// The host that this process is connected to for a node.
    pub(super) fn host_of(&self, node: NodeId) -> NodeId {
        let copy = (node == EDGE).then(|| self.net.endpoint(COPY)).flatten();
        if copy.is_some_and(|copy| self.endpoint.connected_to(EDGE, copy.process).is_some()) { COPY } else { node }
    }

    /// Checks in at a core node.
    pub(super) async fn check_in(
        &self,
        core: NodeId,
        request: CheckIn,
        patience: Duration,
    ) -> Result<CheckInResponse, ConnectionRefusal> {
        let theirs = timeout(patience, self.reach(core)).await.map_err(|_| ConnectionRefusal::Deadline)?;
        let exchange = async {
            self.pass(self.node, core).await;
            let (reply, response) = oneshot::channel();
            let address = ([10, 0, 0, u8::from(self.node == COPY)], 8700).into();
            theirs.deliver(Incoming::CheckIn { from: node_on(self.node), address, request, reply });
            let Ok(response) = response.await else { return std::future::pending().await };
            self.pass(core, self.node).await;
            response
        };
        let mut response = timeout(HANDSHAKE_DEADLINE, exchange).await.map_err(|_| ConnectionRefusal::Deadline)?;
        if let CheckInResponse::Granted(grant) = &mut response {
            grant.cluster = theirs.peers.lock().me.cluster;
            let mut peers = self.endpoint.peers.lock();
            peers.me.cluster = grant.cluster;
            peers.table.change(|me| me.cluster = grant.cluster);
        }
        Ok(response)
    }

    /// Notifies the other end that a connection closed. The notification may be lost.
    fn hang_up(&self, process: u64, connection: u64) {
        let this = self.clone();
        spawn_local(async move {
            if let Some((node, theirs)) = this.net.endpoint_of(process)
                && this.net.carry(this.node, node, true).await
            {
                theirs.lost(node_on(this.node), connection);
            }
        });
    }

    /// Maintains the connection to a node for as long as it is a peer.
    async fn keep(&self, peer: NodeId) {
        let mut backoff = DialBackoff::default();
        loop {
            let changed = self.endpoint.changed.notified();
            let next = self.endpoint.peers.lock().table.next(peer);
            let attempt = match next {
                DialAction::Dial { attempt, .. } => attempt,
                DialAction::Wait => {
                    changed.await;
                    continue;
                }
                DialAction::Stop => return,
            };
            let incarnation = self.endpoint.peers.lock().me.incarnation;
            match self.dial(peer, attempt, backoff.patience()).await {
                Ok(true) => backoff.reset(),
                // The peer's own attempt was quicker, or this node refuses the peer.
                Ok(false) => {}
                Err(ConnectionRefusal::Removed) => self.endpoint.removed.notify_one(),
                Err(ConnectionRefusal::OlderIncarnation)
                    if incarnation == self.endpoint.peers.lock().me.incarnation =>
                {
                    self.endpoint.deliver(Incoming::Signal { from: peer, signal: Signal::Outdated(()) });
                }
                Err(_) => {}
            }
            self.endpoint.peers.lock().table.gave_up(peer, attempt);
            let pause = self.net.pause(&mut backoff);
            sleep(pause).await;
        }
    }

    /// Dials a peer. Returns whether a connection is established, or the peer's refusal.
    async fn dial(&self, peer: NodeId, attempt: u64, patience: Duration) -> Result<bool, ConnectionRefusal> {
        let reached = timeout(patience, self.reach(peer)).await;
        let theirs = reached.map_err(|_| ConnectionRefusal::Deadline)?;
        let hello = {
            let mut peers = self.endpoint.peers.lock();
            if !peers.table.may_send_hello(peer, attempt) {
                return Ok(false);
            }
            peers.me.clone()
        };
        let connection = self.net.connection();
        let (answer, answered) = oneshot::channel();
        let (confirm, confirmation) = oneshot::channel();
        let greeting = async {
            self.pass(self.node, peer).await;
            // If the process has died in the meantime, no response arrives.
            let _ = theirs.backlog.send(ConnectAttempt { hello, connection, answer, confirmation });
            let Ok(answer) = answered.await else { return std::future::pending().await };
            self.pass(peer, self.node).await;
            answer
        };
        let hello = timeout(HELLO_DEADLINE, greeting).await.unwrap_or(Err(ConnectionRefusal::Deadline))?;
        let greeted = self.endpoint.peers.lock().table.greeted(peer, attempt, &hello, connection);
        if greeted.is_err() {
            return Ok(false);
        }
        let is_in_use = self.endpoint.connection(peer) == Some(connection);
        if is_in_use {
            self.endpoint.changed.notify_waiters();
            let this = self.clone();
            spawn_local(async move {
                this.pass(this.node, peer).await;
                // Fails if the peer has stopped waiting, which the keep-alive detects.
                let _ = confirm.send(());
            });
        }
        Ok(is_in_use)
    }

    /// Simulates the TLS handshake with one round trip.
    async fn reach(&self, peer: NodeId) -> SimEndpoint {
        let mut pause = FIRST_RETRY;
        loop {
            if self.net.accepts_connections(peer)
                && self.net.carry(self.node, peer, true).await
                && let Some(endpoint) = self.net.endpoint(peer)
                && self.net.carry(peer, self.node, true).await
            {
                return endpoint;
            }
            sleep(pause).await;
            pause *= 2;
        }
    }

    /// Sends in one direction, retransmitting until it arrives.
    async fn pass(&self, from: NodeId, to: NodeId) {
        let mut pause = FIRST_RETRY;
        while !self.net.carry(from, to, true).await {
            sleep(pause).await;
            pause *= 2;
        }
    }

    /// Accepts an incoming connection.
    async fn answer(&self, connecting: ConnectAttempt, checker: &Checker) {
        let ConnectAttempt { hello, connection, answer, confirmation } = connecting;
        let from = hello.node;
        let (heard, me) = {
            let mut peers = self.endpoint.peers.lock();
            (peers.table.on_hello(from, &hello), peers.me.clone())
        };
        // If the dialer has stopped waiting, it will not confirm either.
        let _ = answer.send(heard.map(|_| me));
        let Ok(attempt) = heard else { return };
        let confirmed = matches!(timeout(HANDSHAKE_DEADLINE, confirmation).await, Ok(Ok(())));
        let mut peers = self.endpoint.peers.lock();
        let installed = confirmed.then(|| peers.table.confirmed(from, attempt, &hello, connection)).flatten();
        match installed {
            Some((_, before)) => {
                if peers.table.is_guest(from) {
                    checker.count("guest connections");
                }
                drop(peers);
                if let Some(before) = before {
                    self.hang_up(before.process, before.connection);
                }
            }
            None => {
                peers.table.unconfirmed(from, attempt);
                drop(peers);
                self.hang_up(hello.process, connection);
            }
        }
        self.endpoint.changed.notify_waiters();
    }

    /// Drops connections that have been idle for too long.
    async fn keep_alive(&self) {
        let mut heard: BTreeMap<u64, Instant> = BTreeMap::new();
        loop {
            let now = Instant::now();
            self.endpoint.peers.lock().keep_alive = now;
            let links: Vec<(NodeId, u64)> =
                self.endpoint.peers.lock().table.links().map(|(node, link)| (node, link.connection)).collect();
            heard.retain(|known, _| links.iter().any(|(_, connection)| connection == known));
            for (node, connection) in links {
                let last = heard.entry(connection).or_insert(now);
                let host = self.host_of(node);
                let is_metered = self.net.is_metered(host) || self.net.is_metered(self.node);
                let idle = Duration::from_millis(if is_metered { METERED_IDLE_MILLIS } else { IDLE_MILLIS }.into());
                let has_it = |endpoint: &SimEndpoint| {
                    endpoint.connection(node_on(self.node)) == Some(connection) && endpoint.is_awake(now)
                };
                if self.net.passes(self.node, host) && self.net.endpoint(host).as_ref().is_some_and(has_it) {
                    *last = now;
                } else if now - *last >= idle {
                    self.endpoint.lost(node, connection);
                }
            }
            sleep(KEEP_ALIVE).await;
        }
    }
}

impl SimEndpoint {
    fn is_awake(&self, now: Instant) -> bool {
        now - self.peers.lock().keep_alive <= KEEP_ALIVE * 2
    }
}
