//! Accepts connections, subject to admission control, and serves each on this worker.

use std::future::Future;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener as StdListener};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::LocalBoxFuture;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tracing::{debug, warn};
use weft_base::sys::descriptors;
use weft_base::sys::local_socket::{LocalListener, LocalStream};
use weft_base::sys::ports::IpProtocol;

use super::admission::{Admission, AdmissionGuard, ClientPort, LoginStage, PortAudience};
use super::bind::BACKLOG;
use super::tcp::MaybeTlsStream;
use super::turns::SocketTurns;
use crate::limits::HANDSHAKE_TIMEOUT;

/// Pause after `accept` fails for lack of descriptors or memory. Retrying immediately would spin.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Pause while other workers close the connections that have made way.
const CLOSE_PAUSE: Duration = Duration::from_millis(1);

/// A busy worker accepts one connection for each such time that its other tasks take. A handshake costs about a
/// millisecond, so a crowd that arrives at once waits in the socket's queue, and does not delay those that are there.
const ACCEPT_INTERVAL: Duration = Duration::from_millis(4);

/// A listening socket that is served until a reload.
pub struct ListenSocket {
    /// Non-blocking.
    pub listener: StdListener,
    /// Resolves at the reload.
    pub reloaded: LocalBoxFuture<'static, SocketFate>,
}

/// Whether a listening socket stays open after a reload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SocketFate {
    /// Another task continues with its queue.
    Kept,
    /// Closing resets the connections in its queue, so they are accepted first.
    Closed,
}

/// Accepts connections until the next reload, and runs `serve` for each in its own task. That task is aborted if
/// its connection has to make way while it is half open.
pub async fn connections<F>(
    what: &'static str,
    audience: PortAudience,
    ListenSocket { listener, mut reloaded }: ListenSocket,
    admission: Arc<Admission>,
    serve: impl Fn(TcpStream, SocketAddr, AdmissionGuard) -> F,
) -> io::Result<()>
where
    F: Future<Output = ()> + 'static,
{
    let listener = TcpListener::from_std(listener)?;
    let address = listener.local_addr()?;
    let port = ClientPort { name: what, number: address.port(), audience };
    let turns = SocketTurns::of(address, IpProtocol::Tcp);
    let start = |stream: TcpStream, peer: SocketAddr| {
        // Report IPv4 clients of a dual-stack socket by their plain IPv4 address.
        let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
        if let Err(error) = MaybeTlsStream::tune(&stream) {
            return debug!(%peer, "connection closed at once: {error}");
        }
        if let Err(limit) = admission.spawn(port, peer.ip(), |admitted| serve(stream, peer, admitted)) {
            debug!(%peer, ?limit, "{what} connection refused");
        }
    };
    let mut allowance = 1;
    let fate = loop {
        if allowance == 0 {
            let yielded_at = Instant::now();
            tokio::task::yield_now().await;
            allowance = 1 + yielded_at.elapsed().as_micros() / ACCEPT_INTERVAL.as_micros();
        }
        allowance -= 1;
        let accept = async {
            // A flood could otherwise take descriptors faster than the connections that it displaces return them.
            while admission.must_pause(port) {
                tokio::time::sleep(CLOSE_PAUSE).await;
            }
            let _turn = turns.take().await;
            listener.accept().await
        };
        let accepted = tokio::select! {
            // A client that connects after a reload gets the new settings.
            biased;
            fate = &mut reloaded => break fate,
            accepted = accept => accepted,
        };
        match accepted {
            Ok((stream, peer)) => start(stream, peer),
            Err(error) => pause_after(&error, port, &admission).await,
        }
    };
    if fate == SocketFate::Closed {
        let listener = listener.into_std()?;
        for (stream, peer) in (0..BACKLOG).map_while(|_| listener.accept().ok()) {
            stream.set_nonblocking(true)?;
            start(TcpStream::from_std(stream)?, peer);
        }
    }
    Ok(())
}

/// Like [`connections`], for a Unix socket, until the future is dropped. Its clients count as loopback.
pub(crate) async fn local_connections<F>(
    what: &'static str,
    audience: PortAudience,
    listener: &LocalListener,
    admission: &Arc<Admission>,
    serve: impl Fn(LocalStream, SocketAddr, AdmissionGuard) -> F,
) where
    F: Future<Output = ()> + 'static,
{
    let port = ClientPort { name: what, number: 0, audience };
    let peer = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    loop {
        while admission.must_pause(port) {
            tokio::time::sleep(CLOSE_PAUSE).await;
        }
        match listener.accept().await {
            Ok(stream) => {
                if let Err(limit) = admission.spawn(port, peer.ip(), |admitted| serve(stream, peer, admitted)) {
                    debug!(?limit, "{what} connection refused");
                }
            }
            Err(error) => pause_after(&error, port, admission).await,
        }
        // A client's request is read before a later connection can displace it.
        tokio::task::yield_now().await;
    }
}

async fn pause_after(error: &io::Error, port: ClientPort, admission: &Admission) {
    if descriptors::are_exhausted(error) {
        admission.note_exhausted(port);
    }
    warn!("cannot accept {} connections: {error}", port.name);
    tokio::time::sleep(ACCEPT_PAUSE).await;
}

/// Waits until the client sends something or hangs up. The caller sets the deadline.
pub(crate) async fn first_byte(stream: &TcpStream, admitted: &mut AdmissionGuard) -> io::Result<()> {
    stream.peek(&mut [0]).await?;
    admitted.set_stage(LoginStage::Talking);
    Ok(())
}

/// Performs the TLS handshake; `None` if it fails or times out.
pub(crate) async fn handshake(
    tls: &TlsAcceptor,
    stream: TcpStream,
    peer: SocketAddr,
    admitted: &mut AdmissionGuard,
) -> Option<TlsStream<TcpStream>> {
    let handshake = async {
        first_byte(&stream, admitted).await?;
        tls.accept(stream).await
    };
    match timeout(HANDSHAKE_TIMEOUT, handshake).await {
        Ok(Ok(stream)) => return Some(stream),
        Ok(Err(error)) => debug!(%peer, "TLS handshake failed: {error}"),
        Err(_) => debug!(%peer, "TLS handshake timed out"),
    }
    None
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[actix::test]
    async fn queued_connections_survive_a_reload() {
        for (fate, expected) in [(SocketFate::Closed, (1, false)), (SocketFate::Kept, (0, true))] {
            let listener = StdListener::bind("127.0.0.1:0").unwrap();
            listener.set_nonblocking(true).unwrap();
            let successor = listener.try_clone().unwrap();
            let _client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            let (socket, served) = (ListenSocket { listener, reloaded: Box::pin(async move { fate }) }, Cell::new(0));
            let serve = |_, _, _| {
                served.set(served.get() + 1);
                async {}
            };
            connections("test", PortAudience::Public, socket, Arc::default(), serve).await.unwrap();
            assert_eq!((served.get(), successor.accept().is_ok()), expected, "{fate:?}");
        }
    }
}
