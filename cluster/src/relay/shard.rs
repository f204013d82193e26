//! One worker's share of the relays: its sockets, its inbound and outbound connections, and the paths that it relays.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashMap};
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use quinn::{
    ClientConfig, ConnectError, Endpoint, EndpointConfig, IdleTimeout, MtuDiscoveryConfig, Runtime as _, ServerConfig,
    TokioRuntime, TransportConfig, VarInt,
};
use tokio::sync::{Notify, Semaphore, oneshot};
use tracing::{debug, info, warn};
use weft_proto::id::PathName;
use weft_proto::wire::entry::NodeId;

use super::connect::{self, DIALED_BACK_PROTOCOL, Dialer};
use super::links::Children;
use super::parent::RedirectedChildren;
use super::peer::ParentConnection;
use super::port::RelaySocket;
use super::request::PendingRequest;
use super::sender::SubscriptionWaker;
use super::upstream::{ShardMigration, Upstream, UpstreamEnd};
use super::{Relays, links, parent};
use crate::congestion::LiveControllerFactory;
use crate::identity::TlsIdentity;
use crate::limits::{
    RELAY_CONNECTIONS_MAX, RELAY_DEADLINE, RELAY_PACKET_BYTES_MAX, RELAY_QUESTIONS_MAX, RELAY_STREAM_WINDOW,
    RELAY_STREAMS_MAX, RELAY_SUBSCRIPTIONS_MAX, RELAY_WINDOW,
};
use crate::mesh::bind_udp;
use crate::mesh::faults::{self, Faults};
use crate::mesh::tls::{self, ClientAuth, ServerAuth};
use crate::path::PathShared;
use crate::stream::{Stream, WorkerReaders, WorkerWaker};
use crate::task::spawn_local;

/// ALPN names (RFC 7301) of the supported relay protocol versions, in order of preference.
const RELAY_PROTOCOLS: &[&str] = &["weft-relay/1"];

/// The relay state of one worker.
pub(super) struct Shard {
    pub(super) relays: Relays,
    pub(super) waker: Arc<WorkerWaker>,
    /// Accepts connections from children.
    server: Endpoint,
    /// Dials parents. It has its own port, so that responses reach this shard and not another one on the shared port.
    /// Created on demand, because its receive buffer takes 13 MB of address space.
    client: RefCell<Option<Endpoint>>,
    /// The bind address for `client`.
    any: SocketAddr,
    config: ClientConfig,
    /// For connections that this node dials as the parent.
    back_config: ClientConfig,
    pub(super) peers: RefCell<HashMap<NodeId, Rc<ParentConnection>>>,
    pub(super) children: RefCell<Children>,
    pub(super) redirected: RefCell<RedirectedChildren>,
    listeners: RefCell<WorkerReaders<SubscriptionWaker>>,
    upstreams: RefCell<BTreeMap<PathName, Rc<Upstream>>>,
    /// The shard's index on this node.
    pub(super) number: usize,
    connections: Cell<usize>,
    /// Limits concurrent requests to other nodes.
    pub(super) asking: Semaphore,
    /// Notified when an upstream or a child is added.
    pub(super) has_work: Notify,
}

/// A command for a shard.
pub(super) enum Job {
    /// Start relaying a remote path that has a local reader.
    Want(Arc<PathShared>),
    /// Stop relaying a path that has no readers left.
    Forget(PathName),
    /// Send a request to another node.
    Ask(PendingRequest),
    /// Dial a child that cannot dial this node.
    DialBack(NodeId),
    /// Take over a path from another shard.
    Continue(ShardMigration),
    /// Shut down, and respond once the peers have been notified.
    Close(oneshot::Sender<()>),
}

impl Shard {
    /// Starts a shard on the current thread, which must run a `LocalSet`.
    pub(super) fn open(relays: Relays, socket: RelaySocket) -> io::Result<Rc<Self>> {
        let mut any = socket.address();
        any.set_port(0);
        let (identity, faults) = (&relays.0.identity, relays.0.faults.clone());
        let server = server_config(identity)?;
        let config = client_config(identity)?;
        // Children send little: control messages and acknowledgements.
        let server = socket.endpoint(|socket| endpoint(socket, Some(server), faults, None))?;
        let (number, mut queue) = relays.open_shard();
        let shard = Rc::new(Self {
            waker: WorkerWaker::new(),
            server,
            client: RefCell::default(),
            any,
            config,
            back_config: dial_config(identity, &[DIALED_BACK_PROTOCOL])?,
            relays,
            peers: RefCell::default(),
            children: RefCell::default(),
            redirected: RefCell::default(),
            listeners: RefCell::default(),
            upstreams: RefCell::default(),
            has_work: Notify::new(),
            number,
            connections: Cell::new(0),
            asking: Semaphore::new(RELAY_QUESTIONS_MAX),
        });
        spawn_local(shard.clone().pump());
        spawn_local(shard.clone().listen(socket));
        spawn_local(shard.clone().follow());
        spawn_local(links::measure(shard.clone()));
        if number == 0 && shard.relays.0.mesh.is_some() {
            spawn_local(super::link_probe::run(shard.clone()));
        }
        let this = shard.clone();
        spawn_local(async move {
            while let Some(job) = queue.recv().await {
                match job {
                    Job::Want(path) => this.carry(Upstream::new(path)),
                    Job::Continue(moving) => this.carry(Upstream::continued(moving)),
                    Job::Forget(path) => this.forget(&path),
                    Job::Ask(question) => drop(spawn_local(question.ask(this.clone()))),
                    Job::DialBack(child) => drop(spawn_local(this.clone().dial_back(child))),
                    Job::Close(done) => {
                        this.close().await;
                        let _ = done.send(());
                    }
                }
            }
        });
        Ok(shard)
    }

    async fn close(&self) {
        let client = self.client.borrow().clone();
        for endpoint in [Some(&self.server), client.as_ref()].into_iter().flatten() {
            endpoint.close(VarInt::from_u32(SHUTDOWN), b"the node ends");
        }
        let idle = async {
            self.server.wait_idle().await;
            if let Some(client) = &client {
                client.wait_idle().await;
            }
        };
        // Give the close frames time to go out, but do not wait for acknowledgements.
        let _ = tokio::time::timeout(CLOSE_WITHIN, idle).await;
    }

    fn carry(self: &Rc<Self>, upstream: Rc<Upstream>) {
        let name = upstream.name().clone();
        self.has_work.notify_one();
        let mut upstreams = self.upstreams.borrow_mut();
        match upstreams.get(&name) {
            Some(present) if present.carries(&upstream) => {
                // It may be about to end because the path had no owner, so recheck its route.
                present.look(&self.relays);
                return self.relays.done(&name);
            }
            // The path was closed and recreated before its old upstream ended.
            Some(former) => former.end(),
            None => {}
        }
        upstreams.insert(name.clone(), upstream.clone());
        drop(upstreams);
        let this = self.clone();
        spawn_local(async move {
            let ending = upstream.run(&this).await;
            let mut upstreams = this.upstreams.borrow_mut();
            if upstreams.get(&name).is_some_and(|present| Rc::ptr_eq(present, &upstream)) {
                upstreams.remove(&name);
            }
            drop(upstreams);
            match ending {
                UpstreamEnd::Over => this.relays.done(&name),
                UpstreamEnd::Moves(moving) => this.relays.hand_over(moving),
            }
        });
    }

    fn forget(&self, path: &PathName) {
        // Its task ends asynchronously, and a new one may start in the meantime.
        if let Some(upstream) = self.upstreams.borrow_mut().remove(path) {
            upstream.end();
        }
    }

    /// Forwards stream wake-ups to the senders.
    async fn pump(self: Rc<Self>) {
        WorkerReaders::pump(&self.listeners, &self.waker).await;
    }

    /// Wakes a subscription when its stream has new units. Under load, audio waits for the next video frame.
    pub(super) fn listen_to(&self, stream: &Arc<Stream>, listener: &Rc<SubscriptionWaker>) {
        stream.wakers().add(&self.waker);
        let mut listeners = self.listeners.borrow_mut();
        listeners.add(stream.key(), listener);
        listeners.allow_delay(stream.key(), listener, stream);
    }

    /// Undoes [`Self::listen_to`].
    pub(super) fn stop_listening(&self, stream: &Stream, listener: &Rc<SubscriptionWaker>) {
        stream.wakers().remove(&self.waker);
        self.listeners.borrow_mut().remove(stream.key(), listener);
    }

    /// Makes the upstreams recheck their routes when the routing state changes.
    async fn follow(self: Rc<Self>) {
        let mut seen = None;
        loop {
            if self.upstreams.borrow().is_empty() && self.children.borrow().is_empty() {
                self.has_work.notified().await;
            }
            tokio::time::sleep(ROUTE_POLL_INTERVAL).await;
            let routing_version = Some(self.relays.routing_version());
            if routing_version != seen {
                seen = routing_version;
                self.upstreams.borrow().values().for_each(|upstream| upstream.look(&self.relays));
                self.children.borrow().review(&self.relays);
            }
        }
    }

    async fn listen(self: Rc<Self>, socket: RelaySocket) {
        while let Some(incoming) = socket.accept(&self.server).await {
            if !incoming.remote_address_validated() && self.connections.get() >= RELAY_CONNECTIONS_MAX / 2 {
                let _ = incoming.retry();
                continue;
            }
            if self.connections.get() >= RELAY_CONNECTIONS_MAX {
                incoming.refuse();
                continue;
            }
            self.connections.set(self.connections.get() + 1);
            let this = self.clone();
            spawn_local(async move {
                this.handle_incoming(incoming).await;
                this.connections.set(this.connections.get() - 1);
            });
        }
        if let Some(mesh) = self.relays.0.mesh.as_ref().filter(|_| !self.relays.is_closed()) {
            mesh.port_failure().raise("relay");
        }
    }

    async fn handle_incoming(self: &Rc<Self>, incoming: quinn::Incoming) {
        let from = incoming.remote_address();
        let Ok(connecting) = incoming.accept() else { return };
        let Ok(Ok(connection)) = tokio::time::timeout(RELAY_DEADLINE, connecting).await else {
            debug!(%from, "relay handshake failed");
            return;
        };
        let Some(child) = tls::peer_of(&connection).filter(|node| self.relays.is_member(*node)) else {
            info!(%from, "relay connection refused: the peer is not a member of the cluster");
            return connection.close(VarInt::from_u32(NOT_A_MEMBER), b"no member");
        };
        if let Some(faults) = &self.relays.0.faults {
            faults.found(child, [from]);
        }
        match Dialer::of(&connection) {
            Dialer::Child => self.serve(connection, child).await,
            Dialer::Parent => self.relays.0.awaited_parents.arrived(child, connection),
        }
    }

    async fn dial_back(self: Rc<Self>, child: NodeId) {
        if self.connections.get() >= RELAY_CONNECTIONS_MAX {
            return;
        }
        self.connections.set(self.connections.get() + 1);
        if let Ok(Some(connection)) =
            tokio::time::timeout(RELAY_DEADLINE, connect::dial(&self, child, Dialer::Parent)).await
        {
            self.serve(connection, child).await;
        }
        self.connections.set(self.connections.get() - 1);
    }

    async fn serve(self: &Rc<Self>, connection: quinn::Connection, child: NodeId) {
        let serving = parent::serve(self, connection.clone(), child);
        faults::with_resets(self.relays.0.faults.as_ref(), child, &connection, serving).await;
    }

    /// Returns the connection to a node, dialing it on first use.
    pub(super) async fn peer(self: &Rc<Self>, node: NodeId) -> Option<Rc<ParentConnection>> {
        let known = self.peers.borrow().get(&node).filter(|peer| !peer.is_closed()).cloned();
        let incarnation = self.relays.incarnation(node);
        if let Some(peer) = known {
            if peer.incarnation() == incarnation {
                return peer.ready().await.then_some(peer);
            }
            // The old process may be dead, which only the idle timeout would detect.
            peer.retire();
        }
        let peer = ParentConnection::new(node, incarnation);
        self.peers.borrow_mut().insert(node, peer.clone());
        let (this, dialed) = (self.clone(), peer.clone());
        spawn_local(async move { dialed.run(&this).await });
        peer.ready().await.then_some(peer)
    }

    /// Closes unused connections over metered lines, because their keep-alive packets cost money.
    pub(super) fn close_idle_metered(&self) {
        let state = self.relays.0.state.read();
        let is_metered = |node| state.is_metered(node) || state.is_metered(self.relays.0.me);
        let mut peers = self.peers.borrow_mut();
        let idle = peers.extract_if(|node, peer| is_metered(*node) && peer.idle_time() >= METERED_IDLE_MAX);
        idle.for_each(|(_, peer)| peer.retire());
    }

    /// Dials an address. The dialing socket is opened on first use, and again if it has failed.
    pub(super) fn dial(&self, address: SocketAddr, name: &str, dialer: Dialer) -> Option<quinn::Connecting> {
        let config = if dialer == Dialer::Child { &self.config } else { &self.back_config };
        let connect = |client: &Endpoint| client.connect_with(config.clone(), address, name);
        let mut client = self.client.borrow_mut();
        match client.as_ref().map(connect) {
            None => {}
            Some(Err(ConnectError::EndpointStopping)) if !self.relays.is_closed() => {
                warn!("the UDP socket for relays has failed: opening another");
            }
            Some(dialed) => return dialed.ok(),
        }
        let opened = self.open_client().inspect_err(|error| warn!(%error, "cannot open a UDP socket for relays"));
        connect(client.insert(opened.ok()?)).ok()
    }

    fn open_client(&self) -> io::Result<Endpoint> {
        let faults = self.relays.0.faults.clone();
        endpoint(bind_udp(self.any, false)?, None, faults, Some(RELAY_PACKET_BYTES_MAX))
    }
}

/// Creates an endpoint. `packet_bytes` is the largest UDP payload that it accepts.
fn endpoint(
    socket: UdpSocket,
    server: Option<ServerConfig>,
    faults: Option<Faults>,
    packet_bytes: Option<u16>,
) -> io::Result<Endpoint> {
    let socket = TokioRuntime.wrap_udp_socket(socket)?;
    let socket = match faults {
        Some(faults) => faults::wrap(socket, faults),
        None => socket,
    };
    let mut config = EndpointConfig::default();
    if let Some(bytes) = packet_bytes {
        config.max_udp_payload_size(bytes).map_err(io::Error::other)?;
    }
    Endpoint::new_with_abstract_socket(config, server, socket, Arc::new(TokioRuntime))
}

pub(super) fn server_config(identity: &TlsIdentity) -> io::Result<ServerConfig> {
    let protocols = [RELAY_PROTOCOLS, &[DIALED_BACK_PROTOCOL]].concat();
    let crypto = tls::server(identity, ClientAuth::Certified, &protocols).and_then(tls::quic_server);
    let mut config = ServerConfig::with_crypto(crypto.map_err(io::Error::other)?);
    config.transport_config(transport());
    // A moved peer's packets could reach another shard. It connects again instead.
    config.migration(false);
    // As on the control port: quinn warns about address tokens that come back out of order.
    config.validation_token.sent(0);
    Ok(config)
}

pub(super) fn client_config(identity: &TlsIdentity) -> io::Result<ClientConfig> {
    dial_config(identity, RELAY_PROTOCOLS)
}

fn dial_config(identity: &TlsIdentity, protocols: &[&str]) -> io::Result<ClientConfig> {
    let crypto = tls::client(identity, ServerAuth::Dialed, protocols).and_then(tls::quic_client);
    let mut config = ClientConfig::new(crypto.map_err(io::Error::other)?);
    config.transport_config(transport());
    Ok(config)
}

fn transport() -> Arc<TransportConfig> {
    let mut transport = TransportConfig::default();
    transport
        .congestion_controller_factory(Arc::new(LiveControllerFactory::MEDIA))
        .keep_alive_interval(Some(KEEP_ALIVE))
        .max_idle_timeout(Some(IdleTimeout::from(VarInt::from_u32(IDLE_MILLIS))))
        .initial_rtt(INITIAL_RTT)
        .max_concurrent_uni_streams(VarInt::from_u32(RELAY_STREAMS_MAX))
        .max_concurrent_bidi_streams(VarInt::from_u32(RELAY_SUBSCRIPTIONS_MAX))
        .stream_receive_window(VarInt::from_u32(RELAY_STREAM_WINDOW))
        .receive_window(VarInt::from_u32(RELAY_WINDOW))
        .datagram_receive_buffer_size(None);
    let mut discovery = MtuDiscoveryConfig::default();
    // The peer's maximum UDP payload size also limits this.
    discovery.upper_bound(RELAY_PACKET_BYTES_MAX);
    transport.mtu_discovery_config(Some(discovery));
    Arc::new(transport)
}

/// How often routing changes are polled. Adds at most this much to a reader's gap when a path moves.
const ROUTE_POLL_INTERVAL: Duration = Duration::from_millis(10);
const KEEP_ALIVE: Duration = Duration::from_secs(1);
const IDLE_MILLIS: u32 = 3000;

/// Keeping a connection for this long costs as much as opening another.
const METERED_IDLE_MAX: Duration = Duration::from_secs(30);
/// Nodes are rarely further apart.
const INITIAL_RTT: Duration = Duration::from_millis(50);
/// Time allowed for the close frames to be sent.
const CLOSE_WITHIN: Duration = Duration::from_millis(20);
pub(super) const NOT_A_MEMBER: u32 = 1;
const SHUTDOWN: u32 = 5;

#[cfg(test)]
#[path = "shard_test.rs"]
mod tests;
