//! Dials and accepts control connections.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use quinn::Runtime as _;
use quinn::crypto::rustls::HandshakeData;
use quinn::{
    ClientConfig, Connection, ConnectionError, Endpoint, EndpointConfig, IdleTimeout, RecvStream, SendStream,
    ServerConfig, TokioRuntime, TransportConfig, VarInt,
};
use rand::{Rng, RngExt as _};
use tokio::time::timeout;
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::hello::{ClusterId, ConnectionPurpose, Hello, HelloMessage};

use super::address_book::ADDRESSES_MAX;
use super::faults::{self, Faults};
use super::handshake_limiter::{AddressTrust, HandshakePermit};
use super::hello::read_hello;
use super::refusal::{CloseReason, ConnectionRefusal};
use super::sockets::canonical;
use super::table::{DialAction, PeerLink};
use super::tls::{self, CONTROL_PROTOCOLS, ClientAuth, JOIN_PROTOCOL, ServerAuth};
use super::{MeshAlert, Shared, calls, check_in, join};
use crate::backoff::Backoff;
use crate::congestion::LiveControllerFactory;
use crate::identity::{TlsIdentity, server_name};
use crate::limits::{CALLS_PER_PEER_MAX, HANDSHAKE_DEADLINE, HANDSHAKES_UNPROVEN_MAX};
use crate::task::spawn_on;

/// Builds the QUIC configuration for dialing other nodes.
pub(super) fn client(identity: &TlsIdentity, servers: ServerAuth) -> io::Result<ClientConfig> {
    let config = tls::client(identity, servers, CONTROL_PROTOCOLS).and_then(tls::quic_client);
    let mut config = ClientConfig::new(config.map_err(io::Error::other)?);
    config.transport_config(transport());
    Ok(config)
}

/// Like [`client`] for an edge on a metered line. Its heartbeats keep the connection alive.
pub(super) fn metered_client(identity: &TlsIdentity) -> io::Result<ClientConfig> {
    let mut config = client(identity, ServerAuth::Dialed)?;
    config.transport_config(transport_with(Some(METERED_KEEP_ALIVE), METERED_IDLE_MILLIS));
    Ok(config)
}

/// Creates the endpoint, which listens and dials on the same socket.
pub(super) fn endpoint(identity: &TlsIdentity, socket: UdpSocket, faults: Option<Faults>) -> io::Result<Endpoint> {
    let protocols = [CONTROL_PROTOCOLS, &[JOIN_PROTOCOL]].concat();
    let server = tls::server(identity, ClientAuth::Any, &protocols).and_then(tls::quic_server);
    let mut server = ServerConfig::with_crypto(server.map_err(io::Error::other)?);
    // The dialer sets the pace: it keeps the connection alive, and the shorter of the two timeouts applies.
    server.transport_config(transport_with(None, METERED_IDLE_MILLIS));
    // Nodes reconnect too rarely to gain from address tokens, and quinn warns about those that come back out of order.
    server.validation_token.sent(0);
    server.incoming_buffer_size(FIRST_WINDOW_BYTES.into()).incoming_buffer_size_total(UNACCEPTED_BYTES_MAX);
    let socket = TokioRuntime.wrap_udp_socket(socket)?;
    let socket = match faults {
        Some(faults) => faults::wrap(socket, faults),
        None => socket,
    };
    Endpoint::new_with_abstract_socket(EndpointConfig::default(), Some(server), socket, Arc::new(TokioRuntime))
}

/// Initial transport limits: one stream and little memory. They are raised once the peer is authenticated.
pub(super) fn transport() -> Arc<TransportConfig> {
    transport_with(Some(KEEP_ALIVE), IDLE_MILLIS)
}

fn transport_with(keep_alive: Option<Duration>, idle_millis: u32) -> Arc<TransportConfig> {
    let mut transport = TransportConfig::default();
    transport
        .congestion_controller_factory(Arc::new(LiveControllerFactory::CONTROL))
        .keep_alive_interval(keep_alive)
        .max_idle_timeout(Some(IdleTimeout::from(VarInt::from_u32(idle_millis))))
        .initial_rtt(INITIAL_RTT)
        .max_concurrent_uni_streams(VarInt::from_u32(0))
        .max_concurrent_bidi_streams(VarInt::from_u32(1))
        .stream_receive_window(VarInt::from_u32(STREAM_WINDOW_BYTES))
        .receive_window(VarInt::from_u32(FIRST_WINDOW_BYTES))
        .datagram_receive_buffer_size(Some(DATAGRAM_BUFFER_BYTES))
        .datagram_send_buffer_size(DATAGRAM_BUFFER_BYTES);
    Arc::new(transport)
}

/// Accepts connections until the endpoint is closed or fails.
pub(super) async fn listen(shared: Arc<Shared>) {
    while let Some(incoming) = shared.endpoint.accept().await {
        let from = canonical(incoming.remote_address());
        let is_proven = incoming.remote_address_validated();
        if !is_proven && shared.handshakes.len() >= HANDSHAKES_UNPROVEN_MAX && incoming.may_retry() {
            // Only fails if a retry is not allowed, which was ruled out above.
            let _ = incoming.retry();
            continue;
        }
        let trust = if is_proven { shared.address_book.trust(from) } else { AddressTrust::Stranger };
        let Some(permit) = shared.handshakes.enter(from.ip(), trust) else {
            shared.refusal_log.note(ConnectionRefusal::TooMany, from, "control");
            incoming.refuse();
            continue;
        };
        spawn_on(&shared.runtime, handle_incoming(shared.clone(), incoming, from, permit));
    }
    if !shared.has_left.load(Ordering::Relaxed) {
        shared.port_failure.raise("control");
    }
}

async fn handle_incoming(shared: Arc<Shared>, incoming: quinn::Incoming, from: SocketAddr, permit: HandshakePermit) {
    let connection = match incoming.accept() {
        Ok(connecting) => timeout(HANDSHAKE_DEADLINE, connecting).await,
        Err(error) => Ok(Err(error)),
    };
    let connection = match connection {
        Ok(Ok(connection)) => connection,
        Ok(Err(error)) => return shared.refusal_log.note(ConnectionRefusal::of_handshake(&error), from, "control"),
        Err(_) => return shared.refusal_log.note(ConnectionRefusal::Deadline, from, "control"),
    };
    let met = if protocol_of(&connection).as_deref() == Some(JOIN_PROTOCOL.as_bytes()) {
        join::handle_request(&shared, &connection, from).await.map(|()| None)
    } else {
        let met = timeout(HANDSHAKE_DEADLINE, accept_peer(&shared, &connection, from)).await;
        met.unwrap_or(Err(ConnectionRefusal::Deadline))
    };
    drop(permit);
    match met {
        Ok(Some((node, link))) => run(shared, node, link).await,
        Ok(None) => {}
        // The dialer closed the connection, because another one won or because it refuses this node.
        Err(_) if matches!(connection.close_reason(), Some(ConnectionError::ApplicationClosed(_))) => {}
        Err(refusal) => {
            // A newly formed cluster dials nodes that are about to join it, so this refusal is expected.
            let is_ordinary = refusal == ConnectionRefusal::Cluster && shared.me.read().cluster == ClusterId::NONE;
            if !is_ordinary && !shared.table.lock().is_leaving() {
                shared.refusal_log.note(refusal, from, "control");
            }
            refusal.close(&connection);
        }
    }
}

/// Returns the protocol negotiated through ALPN (RFC 7301).
fn protocol_of(connection: &Connection) -> Option<Vec<u8>> {
    connection.handshake_data()?.downcast::<HandshakeData>().ok()?.protocol
}

/// Runs the accepting side of the hello exchange. Returns the link if one was established.
async fn accept_peer(
    shared: &Arc<Shared>,
    connection: &Connection,
    from: SocketAddr,
) -> Result<Option<(NodeId, PeerLink<Connection>)>, ConnectionRefusal> {
    let certified = tls::peer_of(connection).ok_or(ConnectionRefusal::NoCertificate)?;
    let (mut answer, mut first) = connection.accept_bi().await.map_err(|_| ConnectionRefusal::BadHello)?;
    let hello = read_hello(&mut first).await?;
    if hello.purpose == ConnectionPurpose::Acquaintance {
        let own = shared.hello(ConnectionPurpose::Acquaintance);
        own.common_level(&hello).ok_or(ConnectionRefusal::Level)?;
        send_hello(&mut answer, &own).await?;
        check_in::serve(shared, (certified, from), &mut answer, &mut first).await;
        connection.closed().await;
        return Ok(None);
    }
    // Nobody dials an edge, so this could only be another, stolen one.
    if shared.is_edge {
        return Err(ConnectionRefusal::NotAMember);
    }
    if hello.purpose != ConnectionPurpose::Control {
        return Err(ConnectionRefusal::BadHello);
    }
    let heard = shared.table.lock().on_hello(certified, &hello);
    if heard == Err(ConnectionRefusal::OwnId) && hello.process != shared.me.read().process {
        shared.notice(MeshAlert::Twin { address: from, incarnation: hello.incarnation });
    }
    let attempt = heard?;
    let confirmed = async {
        send_hello(&mut answer, &shared.hello(ConnectionPurpose::Control)).await?;
        first.read_to_end(0).await.map_err(|_| ConnectionRefusal::BadHello)
    };
    let installed = match confirmed.await {
        Ok(_) => shared.table.lock().confirmed(certified, attempt, &hello, connection.clone()),
        // The dialer abandoned this connection because another one won.
        Err(_) => None,
    };
    let Some((link, before)) = installed else {
        shared.table.lock().unconfirmed(certified, attempt);
        shared.changed.send_replace(());
        CloseReason::Done.close(connection);
        return Ok(None);
    };
    if let Some(before) = before {
        CloseReason::Replaced.close(&before.connection);
    }
    Ok(Some((certified, link)))
}

async fn send_hello(to: &mut SendStream, hello: &Hello) -> Result<(), ConnectionRefusal> {
    to.write_all(&HelloMessage::Hello(hello.clone()).encode()).await.map_err(|_| ConnectionRefusal::Handshake)
}

/// Serves a connection until it closes.
async fn run(shared: Arc<Shared>, node: NodeId, link: PeerLink<Connection>) {
    let connection = &link.connection;
    shared.counts.links.fetch_add(1, Ordering::Relaxed);
    connection.set_max_concurrent_bi_streams(VarInt::from_u32(CALLS_PER_PEER_MAX));
    connection.set_receive_window(VarInt::from_u32(WINDOW_BYTES));
    shared.changed.send_replace(());
    let remote = canonical(connection.remote_address());
    shared.met(node, remote);
    tracing::info!(%node, incarnation = link.incarnation, %remote, dialed = link.dialed, "peer connected");
    shared.since.lock().insert(link.serial, Instant::now());
    let serving = calls::serve(&shared, node, connection);
    let error = faults::with_resets(shared.faults.as_ref(), node, connection, serving).await;
    shared.since.lock().remove(&link.serial);
    let was_in_use = shared.table.lock().lost(node, link.serial);
    shared.changed.send_replace(());
    if CloseReason::Leaving.is(&error) {
        calls::goodbye(&shared, node, link.incarnation).await;
    }
    if was_in_use {
        tracing::info!(%node, incarnation = link.incarnation, %error, "peer disconnected");
    }
}

/// Maintains the connection to a node for as long as it is a peer.
pub(super) async fn keep(shared: Arc<Shared>, node: NodeId) {
    let mut changes = shared.changed.subscribe();
    let mut backoff =
        DialBackoff { is_metered: shared.is_metered(), ..DialBackoff::between(shared.me.read().node, node) };
    loop {
        changes.borrow_and_update();
        let next = shared.table.lock().next(node);
        let (attempt, address) = match next {
            DialAction::Dial { attempt, address } => (attempt, address),
            DialAction::Stop => return,
            DialAction::Wait => {
                if changes.changed().await.is_err() {
                    return;
                }
                continue;
            }
        };
        let incarnation = shared.me.read().incarnation;
        let dialed = dial(&shared, node, attempt, &address, backoff.patience()).await;
        backoff.set_refused(shared.is_edge && dialed.as_ref().is_err_and(|refusal| refusal.is_definite()));
        match dialed {
            Ok(Some(link)) => {
                backoff.reset();
                spawn_on(&shared.runtime, run(shared.clone(), node, link));
            }
            // The peer's own attempt won, or this node refuses the peer.
            Ok(None) => {}
            Err(refusal) => {
                if backoff.should_log() && refusal != ConnectionRefusal::Simultaneous {
                    tracing::info!(%node, %address, %refusal, "peer not reachable, retrying{}", refusal.hint());
                }
                // The peer may have learned of this very process's next incarnation meanwhile.
                let is_current = incarnation == shared.me.read().incarnation;
                if is_current
                    && matches!(refusal, ConnectionRefusal::OlderIncarnation | ConnectionRefusal::SecondProcess)
                {
                    shared.notice(MeshAlert::Superseded { by: node, refusal });
                }
                if refusal == ConnectionRefusal::Removed {
                    shared.notice(MeshAlert::Removed { by: node });
                }
            }
        }
        shared.table.lock().gave_up(node, attempt);
        let _ = timeout(backoff.next(), shared.redial.notified()).await;
    }
}

/// Runs the dialing side of the hello exchange. Returns `None` if an inbound connection won or this node refuses the
/// peer. Only the peer's refusals are errors, because a node exits when it is told that it was removed.
async fn dial(
    shared: &Arc<Shared>,
    node: NodeId,
    attempt: u64,
    address: &str,
    patience: Duration,
) -> Result<Option<PeerLink<Connection>>, ConnectionRefusal> {
    let name = server_name(node);
    let found = shared.locate(node, address, patience).await;
    let config = if shared.is_metered() { &shared.clients.metered } else { &shared.clients.member };
    let connection = reach(&shared.endpoint, config, &found, &name, patience).await?;
    if !shared.table.lock().may_send_hello(node, attempt) {
        CloseReason::Done.close(&connection);
        return Ok(None);
    }
    let greeted = timeout(HELLO_DEADLINE, greet(&connection, &shared.hello(ConnectionPurpose::Control))).await;
    let (hello, mut first, _answers) = greeted.unwrap_or(Err(ConnectionRefusal::Deadline)).inspect_err(|refusal| {
        refusal.close(&connection);
    })?;
    let link = shared.table.lock().greeted(node, attempt, &hello, connection.clone());
    match link {
        Ok(link) => {
            // Fails if the connection has just closed, which is detected elsewhere.
            let _ = first.finish();
            Ok(Some(link))
        }
        Err(Some(refusal)) => {
            refusal.close(&connection);
            shared.refusal_log.note(refusal, canonical(connection.remote_address()), "control, dialed");
            Ok(None)
        }
        Err(None) => {
            CloseReason::Done.close(&connection);
            Ok(None)
        }
    }
}

/// Connects to the first address that responds, waiting up to `patience` for each one's first packets.
pub(super) async fn reach(
    endpoint: &Endpoint,
    config: &ClientConfig,
    addresses: &[SocketAddr],
    name: &str,
    patience: Duration,
) -> Result<Connection, ConnectionRefusal> {
    let mut last = ConnectionRefusal::Deadline;
    for address in addresses {
        let Ok(mut connecting) = endpoint.connect_with(config.clone(), *address, name) else { continue };
        let handshake = async {
            let heard = timeout(patience, connecting.handshake_data()).await.map(|data| data.map(drop));
            match heard {
                Ok(Ok(())) => Some(connecting.await),
                Ok(Err(error)) => Some(Err(error)),
                Err(_) => None,
            }
        };
        match timeout(HELLO_DEADLINE, handshake).await {
            Ok(Some(Ok(connection))) => return Ok(connection),
            Ok(Some(Err(error))) => last = ConnectionRefusal::of_handshake(&error),
            Ok(None) | Err(_) => {}
        }
    }
    Err(last)
}

/// Sends our hello and reads the peer's.
pub(super) async fn greet(
    connection: &Connection,
    mine: &Hello,
) -> Result<(Hello, SendStream, RecvStream), ConnectionRefusal> {
    // If the peer closed the connection, its close code explains the failure.
    let why = |refusal| match connection.close_reason() {
        Some(error) => ConnectionRefusal::from_close(&error).unwrap_or_else(|| ConnectionRefusal::of_handshake(&error)),
        None => refusal,
    };
    let (mut first, mut answers) = connection.open_bi().await.map_err(|_| why(ConnectionRefusal::Handshake))?;
    send_hello(&mut first, mine).await.map_err(why)?;
    let hello = read_hello(&mut answers).await.map_err(why)?;
    Ok((hello, first, answers))
}

/// Identifies the node at an address. Also returns the resolved address that responded.
pub(super) async fn acquaint(shared: &Arc<Shared>, address: &str) -> Result<(Hello, SocketAddr), ConnectionRefusal> {
    let found = resolve(address, HELLO_DEADLINE).await;
    // TLS requires a server name, but the verifier uses the name in the certificate instead.
    let connection = reach(&shared.endpoint, &shared.clients.anyone, &found, "node", HELLO_DEADLINE).await?;
    identify(shared, &connection).await
}

/// Exchanges hellos on a new connection, and closes it.
pub(super) async fn identify(
    shared: &Shared,
    connection: &Connection,
) -> Result<(Hello, SocketAddr), ConnectionRefusal> {
    let greeted = timeout(HELLO_DEADLINE, greet(connection, &shared.hello(ConnectionPurpose::Acquaintance))).await;
    let is_named = |hello: &Hello| tls::peer_of(connection) == Some(hello.node);
    let hello = greeted.unwrap_or(Err(ConnectionRefusal::Deadline)).map(|(hello, ..)| hello);
    CloseReason::Done.close(connection);
    let at = canonical(connection.remote_address());
    hello.and_then(|hello| if is_named(&hello) { Ok((hello, at)) } else { Err(ConnectionRefusal::Certificate) })
}

/// Resolves an address. Returns an empty list if the lookup fails or takes longer than `patience`.
pub(crate) async fn resolve(address: &str, patience: Duration) -> Vec<SocketAddr> {
    match timeout(patience, tokio::net::lookup_host(address)).await {
        Ok(Ok(found)) => found.take(ADDRESSES_MAX).collect(),
        Ok(Err(_)) | Err(_) => Vec::new(),
    }
}

impl Shared {
    /// Returns a peer's resolved addresses, and those at which it was seen. The name is resolved every time, because a
    /// node may restart at another address. A DNS outage or a wrong name must not separate nodes that can reach each
    /// other.
    async fn locate(&self, node: NodeId, address: &str, patience: Duration) -> Vec<SocketAddr> {
        let found = resolve(address, patience).await;
        if !found.is_empty() {
            self.found(node, found.into_iter().map(canonical).collect());
        }
        let mut addresses = self.address_book.of(node);
        let mut heard = self.topology.read().heard_at(node);
        heard.retain(|address| !addresses.contains(address));
        // Each dead address costs a timeout, so those that other nodes confirm come right after the first.
        let at = addresses.len().min(1);
        addresses.splice(at..at, heard.into_iter().take(ADDRESSES_MAX));
        addresses
    }
}

/// Delay between dial attempts. It doubles up to 250 ms, with jitter so that nodes do not retry in lockstep.
/// An edge that is refused again and again waits up to a minute, because each handshake costs 10 KB of its data plan.
#[derive(Debug, Default)]
pub(crate) struct DialBackoff {
    attempts: u32,
    /// Offsets which attempts use the long timeout.
    phase: u32,
    /// The consecutive attempts that the peer has refused.
    refusals: u32,
    is_metered: bool,
}

impl DialBackoff {
    /// Staggers the long timeouts of the two ends, which lose a connection at the same moment. If their long attempts
    /// coincided, neither would notice for over a second that the network is back.
    fn between(own: NodeId, peer: NodeId) -> Self {
        Self { phase: if own < peer { LONG_TIMEOUT_EVERY / 2 } else { 0 }, ..Self::default() }
    }

    pub(crate) fn reset(&mut self) {
        self.attempts = 0;
    }

    /// Records whether the last attempt ended with a refusal that the next one will probably get too.
    fn set_refused(&mut self, is_refused: bool) {
        self.refusals = if is_refused { self.refusals.saturating_add(1) } else { 0 };
    }

    /// Returns how long the next attempt waits for the peer's first message. QUIC retransmits a lost first packet with
    /// exponential backoff, so a fresh attempt connects sooner once a broken link recovers. An occasional attempt waits
    /// longer, for peers with a very high round-trip time.
    pub(crate) fn patience(&self) -> Duration {
        if (self.attempts + self.phase) % LONG_TIMEOUT_EVERY == LONG_TIMEOUT_EVERY - 1 {
            HELLO_DEADLINE
        } else {
            FIRST_PACKET_TIMEOUT
        }
    }

    /// Whether the failures should be logged now. The first attempts may simply be too early: a joining node is dialed
    /// before it has stored its certificate.
    fn should_log(&self) -> bool {
        self.attempts == QUIET_ATTEMPTS
    }

    /// Like [`Self::patience`], and counts the attempt, for a caller that has its own delays.
    pub(crate) fn take_patience(&mut self) -> Duration {
        let patience = self.patience();
        self.attempts = self.attempts.saturating_add(1);
        patience
    }

    pub(super) fn next(&mut self) -> Duration {
        self.draw(&mut rand::rng())
    }

    /// Returns the next delay, with jitter from `random`.
    pub(crate) fn draw(&mut self, random: &mut impl Rng) -> Duration {
        let last = if self.is_metered { METERED_RETRY_LAST } else { RETRY_LAST };
        let usual = Backoff::new(RETRY_FIRST, last).delay_after(self.attempts);
        let late_refusals = self.refusals.saturating_sub(QUICK_REFUSALS);
        let longest = Backoff::new(usual, REFUSED_RETRY_LAST).delay_after(late_refusals);
        self.attempts = self.attempts.saturating_add(1);
        longest.mul_f64(random.random_range(0.5..1.0))
    }
}

/// A dead peer is detected after three intervals.
const KEEP_ALIVE: Duration = Duration::from_secs(1);
pub(crate) const IDLE_MILLIS: u32 = 3000;

/// Shorter than the 30 s for which some routers remember a UDP flow.
const METERED_KEEP_ALIVE: Duration = Duration::from_secs(10);
pub(crate) const METERED_IDLE_MILLIS: u32 = 20_000;
const METERED_RETRY_LAST: Duration = Duration::from_secs(8);
/// Nodes are rarely further apart. A lost first packet is retransmitted after three times this value.
const INITIAL_RTT: Duration = Duration::from_millis(50);
/// Time limit for the TLS handshake with one address, and for the hello exchange.
pub(crate) const HELLO_DEADLINE: Duration = Duration::from_secs(2);
const RETRY_FIRST: Duration = Duration::from_millis(50);
const RETRY_LAST: Duration = Duration::from_millis(250);

/// These refusals are retried at once. They last longer than the peer keeps the connection of a killed process.
const QUICK_REFUSALS: u32 = 24;
const REFUSED_RETRY_LAST: Duration = Duration::from_secs(60);

/// Number of failed attempts that are not logged, covering at least two seconds.
const QUIET_ATTEMPTS: u32 = 12;
/// Covers the first packet and two retransmissions, at 0, 150 and 450 ms. The next is not due until 1,050 ms.
const FIRST_PACKET_TIMEOUT: Duration = Duration::from_millis(700);
const LONG_TIMEOUT_EVERY: u32 = 4;

/// Half a second at 16 Mbit/s, or 100 ms at 80 Mbit/s.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
/// Receive window across all streams of a peer.
const WINDOW_BYTES: u32 = 8 << 20;
/// Receive window before authentication, large enough for a hello or a join request.
const FIRST_WINDOW_BYTES: u32 = 16 << 10;
/// Buffer for packets that arrive before their connection is accepted.
const UNACCEPTED_BYTES_MAX: u64 = 4 << 20;
/// Holds about 50 signals.
const DATAGRAM_BUFFER_BYTES: usize = 64 << 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_ranges_from_25_to_250_ms() {
        let mut backoff = DialBackoff::default();
        let waits: Vec<Duration> = (0..20).map(|_| backoff.next()).collect();
        assert!((Duration::from_millis(25)..Duration::from_millis(50)).contains(&waits[0]), "{waits:?}");
        assert!(waits[10..].iter().all(|wait| *wait >= RETRY_LAST / 2 && *wait < RETRY_LAST), "{waits:?}");
        backoff.reset();
        assert!(backoff.next() < RETRY_FIRST);
    }

    #[test]
    fn lasting_refusal_backs_off_to_a_minute() {
        let mut backoff = DialBackoff::default();
        let mut wait_after = |is_refused| {
            backoff.set_refused(is_refused);
            backoff.next()
        };
        assert!((0..QUICK_REFUSALS).map(|_| wait_after(true)).all(|wait| wait < RETRY_LAST));
        let waits: Vec<Duration> = (0..100).map(|_| wait_after(true)).collect();
        assert!(waits[8..].iter().all(|wait| (REFUSED_RETRY_LAST / 2..REFUSED_RETRY_LAST).contains(wait)), "{waits:?}");
        assert!(wait_after(false) < RETRY_LAST);
    }

    #[test]
    fn long_timeouts_are_staggered() {
        let mut ends = [DialBackoff::between(NodeId(1), NodeId(2)), DialBackoff::between(NodeId(2), NodeId(1))];
        for _ in 0..2 * LONG_TIMEOUT_EVERY {
            assert!(ends.iter().any(|end| end.patience() == FIRST_PACKET_TIMEOUT));
            ends.iter_mut().for_each(|end| end.attempts += 1);
        }
    }

    #[test]
    fn every_fourth_attempt_waits_longer() {
        let mut backoff = DialBackoff::default();
        let mut patience = || {
            let patience = backoff.patience();
            backoff.next();
            patience
        };
        assert_eq!(
            [(); 5].map(|()| patience()),
            [FIRST_PACKET_TIMEOUT, FIRST_PACKET_TIMEOUT, FIRST_PACKET_TIMEOUT, HELLO_DEADLINE, FIRST_PACKET_TIMEOUT]
        );
    }
}
