//! Accepts connections, subject to admission control, and serves each on this worker.

use std::future::Future;
use std::io;
use std::net::{SocketAddr, TcpListener as StdListener};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::LocalBoxFuture;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tracing::{debug, warn};
use weft_base::sys::ports::IpProtocol;
use weft_cluster::task::spawn_local;

use super::admission::{Admission, AdmissionGuard};
use super::bind::BACKLOG;
use super::tcp::MaybeTlsStream;
use super::turns::SocketTurns;
use crate::limits::HANDSHAKE_TIMEOUT;

/// Pause after `accept` fails for lack of descriptors or memory. Retrying immediately would spin.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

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

/// Accepts connections until the next reload, and runs `serve` for each in its own task.
pub async fn connections<F>(
    what: &'static str,
    ListenSocket { listener, mut reloaded }: ListenSocket,
    admission: Arc<Admission>,
    serve: impl Fn(TcpStream, SocketAddr, AdmissionGuard) -> F,
) -> io::Result<()>
where
    F: Future<Output = ()> + 'static,
{
    let listener = TcpListener::from_std(listener)?;
    let turns = SocketTurns::of(listener.local_addr()?, IpProtocol::Tcp);
    let start = |stream: TcpStream, peer: SocketAddr| {
        // Report IPv4 clients of a dual-stack socket by their plain IPv4 address.
        let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
        let Some(admitted) = admission.admit(peer.ip()) else {
            return debug!(%peer, "connection refused: too many unauthenticated connections");
        };
        match MaybeTlsStream::tune(&stream) {
            Ok(()) => drop(spawn_local(serve(stream, peer, admitted))),
            Err(error) => debug!(%peer, "connection closed at once: {error}"),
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
            Err(error) => {
                warn!("cannot accept {what} connections: {error}");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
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

/// Performs the TLS handshake; `None` if it fails or times out.
pub(crate) async fn handshake(tls: &TlsAcceptor, stream: TcpStream, peer: SocketAddr) -> Option<TlsStream<TcpStream>> {
    match timeout(HANDSHAKE_TIMEOUT, tls.accept(stream)).await {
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
            connections("test", socket, Arc::default(), serve).await.unwrap();
            assert_eq!((served.get(), successor.accept().is_ok()), expected, "{fate:?}");
        }
    }
}
