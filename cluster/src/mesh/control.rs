//! Dials and accepts control connections.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use quinn::crypto::rustls::HandshakeData;
use quinn::{Connection, ConnectionError, VarInt};
use tokio::time::timeout;
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::hello::{ClusterId, ConnectionPurpose, Hello};

use super::address_book::ADDRESSES_MAX;
use super::dial::{HELLO_DEADLINE, greet, reach, resolve, send_hello};
use super::dial_backoff::DialBackoff;
use super::faults::{self};
use super::handshake_limiter::{AddressTrust, HandshakePermit};
use super::hello::read_hello;
use super::refusal::{CloseReason, ConnectionRefusal};
use super::shared::{MeshAlert, Shared};
use super::sockets::canonical;
use super::table::{DialAction, PeerLink};
use super::tls::{self, JOIN_PROTOCOL};
use super::{calls, check_in, join};
use crate::identity::server_name;
use crate::limits::{CALLS_PER_PEER_MAX, HANDSHAKE_DEADLINE, HANDSHAKES_UNPROVEN_MAX};
use crate::task::spawn_on;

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

/// Receive window across all streams of a peer.
const WINDOW_BYTES: u32 = 8 << 20;
