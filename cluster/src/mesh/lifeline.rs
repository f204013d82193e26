//! Lifelines: one TCP connection per pair of nodes, which stays silent after the TLS handshake and the hellos.
//!
//! QUIC cannot detect a killed process promptly, because nothing is left to send a close. TCP can, because the kernel
//! closes the process's sockets. A close without `close_notify` (RFC 8446 section 6.1) therefore counts as a cut and is
//! reported immediately. A close with it is orderly: the node is leaving or has a newer lifeline. A timeout is not
//! reported, because heartbeats detect that case better.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::{CertificateDer, ServerName};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_rustls::{TlsAcceptor, TlsConnector};
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::hello::{ConnectionPurpose, Hello, HelloMessage};

use super::dial::HELLO_DEADLINE;
use super::dial_backoff::DialBackoff;
use super::faults::{self, FaultDirection};
use super::handshake_limiter::{AddressTrust, HandshakePermit};
use super::hello::read_hello;
use super::refusal::ConnectionRefusal;
use super::sockets::{canonical, enable_keepalive};
use super::tls::{self, ClientAuth, LIFELINE_PROTOCOL, ServerAuth};
use super::{Incoming, Shared};
use crate::identity::{TlsIdentity, node_of, server_name};
use crate::limits::HANDSHAKE_DEADLINE;
use crate::task::spawn_on;

pub(super) fn connector(identity: &TlsIdentity) -> io::Result<TlsConnector> {
    let config = tls::client(identity, ServerAuth::Dialed, &[LIFELINE_PROTOCOL]).map_err(io::Error::other)?;
    Ok(Arc::new(config).into())
}

pub(super) fn acceptor(identity: &TlsIdentity) -> io::Result<TlsAcceptor> {
    let config = tls::server(identity, ClientAuth::Certified, &[LIFELINE_PROTOCOL]).map_err(io::Error::other)?;
    Ok(Arc::new(config).into())
}

/// Whether a process serves the TCP port at this address. The kernel also accepts connections for a frozen process, but
/// only a running one closes them.
pub async fn responds_on_tcp(address: &str) -> bool {
    let closed = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.shutdown().await?;
        stream.read(&mut [0]).await
    };
    matches!(timeout(HELLO_DEADLINE / 2, closed).await, Ok(Ok(0)))
}

/// Describes a node that [responds on TCP](responds_on_tcp) while QUIC times out. QUIC needs datagrams of 1,200 bytes (RFC
/// 9000 section 14).
pub const TCP_ONLY: &str = "answers on TCP but not on UDP, which needs an open port and an MTU of at least 1280";

/// Accepts lifeline connections forever.
pub(super) async fn listen(shared: Arc<Shared>, listener: TcpListener, acceptor: TlsAcceptor) {
    let handshakes = super::HandshakeLimiter::default();
    loop {
        let (stream, from) = match listener.accept().await {
            Ok((stream, from)) => (stream, canonical(from)),
            Err(error) => {
                // The client has gone, or file descriptors ran out. Some should be freed soon.
                tracing::debug!(%error, "cannot accept a lifeline connection");
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        // Dialers use ephemeral ports, so a member cannot be distinguished from other clients on its IP address.
        let trust = match shared.address_book.trust(from) {
            AddressTrust::Member | AddressTrust::Neighbour => AddressTrust::Neighbour,
            AddressTrust::Stranger => AddressTrust::Stranger,
        };
        match handshakes.enter(from.ip(), trust) {
            Some(permit) => {
                drop(spawn_on(
                    &shared.runtime,
                    handle_incoming(shared.clone(), acceptor.clone(), stream, from, permit),
                ));
            }
            None => shared.refusal_log.note(ConnectionRefusal::TooMany, from, "lifeline"),
        }
    }
}

async fn handle_incoming(
    shared: Arc<Shared>,
    acceptor: TlsAcceptor,
    stream: TcpStream,
    from: SocketAddr,
    permit: HandshakePermit,
) {
    let meeting = async {
        // A client that closes without sending anything only checks the port, as `weft doctor` and load balancers do.
        if !matches!(stream.peek(&mut [0]).await, Ok(1..)) {
            return Ok(None);
        }
        accept_peer(&shared, &acceptor, stream).await.map(Some)
    };
    let met = timeout(HANDSHAKE_DEADLINE, meeting).await;
    drop(permit);
    match met.unwrap_or(Err(ConnectionRefusal::Deadline)) {
        Ok(Some((hello, stream))) => hold(&shared, hello, stream).await,
        Ok(None) => {}
        Err(refusal) => shared.refusal_log.note(refusal, from, "lifeline"),
    }
}

type ServerStream = tokio_rustls::server::TlsStream<TcpStream>;

async fn accept_peer(
    shared: &Shared,
    acceptor: &TlsAcceptor,
    stream: TcpStream,
) -> Result<(Hello, ServerStream), ConnectionRefusal> {
    enable_keepalive(&stream).map_err(|_| ConnectionRefusal::Handshake)?;
    let mut stream = acceptor.accept(stream).await.map_err(|error| of_tls(&error))?;
    let certified = certified(stream.get_ref().1.peer_certificates()).ok_or(ConnectionRefusal::NoCertificate)?;
    let hello = read_hello(&mut stream).await?;
    if hello.purpose != ConnectionPurpose::Lifeline {
        return Err(ConnectionRefusal::BadHello);
    }
    shared.passable(certified, FaultDirection::In).await;
    shared.passable(certified, FaultDirection::Out).await;
    // The dialer confirms its control connection before dialing the lifeline, but the confirmation may arrive later.
    let mut changes = shared.changed.subscribe();
    let waiting = async {
        loop {
            changes.borrow_and_update();
            let allowed = shared.table.lock().may_hold(certified, &hello);
            if allowed != Err(ConnectionRefusal::NoConnection) || changes.changed().await.is_err() {
                return allowed;
            }
        }
    };
    timeout(CONNECTION_DEADLINE, waiting).await.unwrap_or(Err(ConnectionRefusal::NoConnection))?;
    let mine = HelloMessage::Hello(shared.hello(ConnectionPurpose::Lifeline)).encode();
    stream.write_all(&mine).await.map_err(|_| ConnectionRefusal::Handshake)?;
    Ok((hello, stream))
}

/// Maintains the lifeline to a node for as long as it is a peer, whenever this node dialed the control connection.
pub(super) async fn keep(shared: Arc<Shared>, node: NodeId) {
    let mut changes = shared.changed.subscribe();
    let mut backoff = DialBackoff::default();
    loop {
        changes.borrow_and_update();
        let wanted = shared.table.lock().wants_lifeline(node);
        let link = match wanted {
            Ok(Some(link)) => link,
            Ok(None) => {
                if changes.changed().await.is_err() {
                    return;
                }
                continue;
            }
            Err(()) => return,
        };
        let remote = link.connection.remote_address();
        shared.passable(node, FaultDirection::Out).await;
        shared.passable(node, FaultDirection::In).await;
        match timeout(HANDSHAKE_DEADLINE, dial(&shared, node, remote)).await {
            Ok(Ok((hello, stream))) => {
                backoff.reset();
                hold(&shared, hello, stream).await;
            }
            Ok(Err(refusal)) => tracing::debug!(%node, %remote, %refusal, "lifeline connection failed"),
            Err(_) => tracing::debug!(%node, %remote, "lifeline connection timed out"),
        }
        sleep(backoff.next()).await;
    }
}

type ClientStream = tokio_rustls::client::TlsStream<TcpStream>;

async fn dial(shared: &Shared, node: NodeId, remote: SocketAddr) -> Result<(Hello, ClientStream), ConnectionRefusal> {
    let stream = TcpStream::connect(remote).await.map_err(|_| ConnectionRefusal::Deadline)?;
    enable_keepalive(&stream).map_err(|_| ConnectionRefusal::Handshake)?;
    let name = ServerName::try_from(server_name(node)).map_err(|_| ConnectionRefusal::Handshake)?;
    let mut stream = shared.clients.lifeline.connect(name, stream).await.map_err(|error| of_tls(&error))?;
    let mine = HelloMessage::Hello(shared.hello(ConnectionPurpose::Lifeline)).encode();
    stream.write_all(&mine).await.map_err(|_| ConnectionRefusal::Handshake)?;
    // A server that refuses the lifeline logs the reason and closes without responding.
    let hello = read_hello(&mut stream).await?;
    let is_right = hello.node == node && hello.purpose == ConnectionPurpose::Lifeline;
    if is_right { Ok((hello, stream)) } else { Err(ConnectionRefusal::BadHello) }
}

/// Holds a lifeline until it ends, and reports it if it was cut.
async fn hold(shared: &Shared, hello: Hello, stream: impl AsyncRead + AsyncWrite + Unpin) {
    let Hello { node, incarnation, .. } = hello;
    let held = shared.table.lock().hold(node, &hello);
    let Some((serial, close_signal, before)) = held else { return };
    shared.changed.send_replace(());
    if let Some(before) = before {
        before.notify_one();
    }
    let end = tokio::select! {
        end = watch(stream, &close_signal) => end,
        () = faults::reset(shared.faults.as_ref(), node) => LifelineEnd::Cut,
    };
    shared.table.lock().let_go(node, serial);
    shared.changed.send_replace(());
    if end == LifelineEnd::Cut {
        // A real partition would have hidden the close, so wait until an injected one is lifted.
        shared.passable(node, FaultDirection::In).await;
        tracing::info!(%node, incarnation, "lifeline connection to a peer lost");
        // Fails when the cluster thread is shutting down.
        let _ = shared.incoming.send(Incoming::Cut { node, incarnation }).await;
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LifelineEnd {
    /// Either side closed it with `close_notify`.
    Orderly,
    /// The peer's kernel closed it.
    Cut,
    /// The network failed, or the peer sent unexpected data.
    Lost,
}

async fn watch(mut stream: impl AsyncRead + AsyncWrite + Unpin, close_signal: &Notify) -> LifelineEnd {
    let mut byte = [0];
    let read = tokio::select! {
        read = stream.read(&mut byte) => read,
        () = close_signal.notified() => {
            // If this fails, the peer is already gone.
            let _ = timeout(CLOSE_DEADLINE, stream.shutdown()).await;
            return LifelineEnd::Orderly;
        }
    };
    match read {
        Ok(0) => LifelineEnd::Orderly,
        Ok(_) => LifelineEnd::Lost,
        Err(error) => match error.kind() {
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe => {
                LifelineEnd::Cut
            }
            _ => LifelineEnd::Lost,
        },
    }
}

fn certified(chain: Option<&[CertificateDer<'_>]>) -> Option<NodeId> {
    node_of(chain?.first()?)
}

fn of_tls(error: &io::Error) -> ConnectionRefusal {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
    match inner {
        Some(rustls::Error::NoCertificatesPresented) => ConnectionRefusal::NoCertificate,
        Some(rustls::Error::InvalidCertificate(_)) => ConnectionRefusal::Certificate,
        _ => ConnectionRefusal::Handshake,
    }
}

const CONNECTION_DEADLINE: Duration = Duration::from_secs(2);
const CLOSE_DEADLINE: Duration = Duration::from_millis(200);
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
