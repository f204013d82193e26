//! Accepts connections, subject to admission control, and serves each on this worker.

use std::future::Future;
use std::io;
use std::net::{SocketAddr, TcpListener as StdListener};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tracing::{debug, warn};

use super::admission::{Admission, AdmissionGuard};
use super::tcp::MaybeTlsStream;
use super::turns::SocketTurns;
use crate::base::limits::HANDSHAKE_TIMEOUT;
use crate::base::sys::ports::IpProtocol;

/// Pause after `accept` fails for lack of descriptors or memory. Retrying immediately would spin.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Accepts connections forever, and runs `serve` for each in its own task.
pub async fn connections<F>(
    what: &'static str,
    listener: StdListener,
    admission: Arc<Admission>,
    serve: impl Fn(TcpStream, SocketAddr, AdmissionGuard) -> F,
) -> io::Result<()>
where
    F: Future<Output = ()> + 'static,
{
    let listener = TcpListener::from_std(listener)?;
    let turns = SocketTurns::of(listener.local_addr()?, IpProtocol::Tcp);
    loop {
        let turn = turns.take().await;
        let accepted = listener.accept().await;
        drop(turn);
        match accepted {
            Ok((stream, peer)) => {
                // Report IPv4 clients of a dual-stack socket by their plain IPv4 address.
                let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
                let Some(admitted) = admission.admit(peer.ip()) else {
                    debug!(%peer, "connection refused: too many unauthenticated connections");
                    continue;
                };
                match MaybeTlsStream::tune(&stream) {
                    Ok(()) => drop(actix_rt::spawn(serve(stream, peer, admitted))),
                    Err(error) => debug!(%peer, "connection closed at once: {error}"),
                }
            }
            Err(error) => {
                warn!("cannot accept {what} connections: {error}");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Performs the TLS handshake; `None` if it fails or times out.
pub async fn handshake(tls: &TlsAcceptor, stream: TcpStream, peer: SocketAddr) -> Option<TlsStream<TcpStream>> {
    match timeout(HANDSHAKE_TIMEOUT, tls.accept(stream)).await {
        Ok(Ok(stream)) => return Some(stream),
        Ok(Err(error)) => debug!(%peer, "TLS handshake failed: {error}"),
        Err(_) => debug!(%peer, "TLS handshake timed out"),
    }
    None
}
