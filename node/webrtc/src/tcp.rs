//! ICE over TCP, for networks that block UDP (RFC 6544). The client connects, and each packet has a length prefix (RFC
//! 4571).
//!
//! A connection is another candidate pair of a session. The username in its first connectivity check identifies the
//! session.

use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tracing::debug;
use weft_cluster::metrics::LatencySample;
use weft_proto::webrtc::ice::{CandidatePair, LocalEndpoint};
use weft_proto::webrtc::stun;
use weft_serve::io::worker::accept;
use weft_serve::io::worker::admission::{AdmissionGuard, LoginStage, PortAudience};

use super::mux::IceTarget;
use super::server::LocalServer;

/// Capacity of the write queue. Further packets are dropped, as on any network.
const QUEUE_MAX: usize = 512;

/// Idle timeout. Connectivity checks arrive every few seconds.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Bytes read at once.
const CHUNK_BYTES: usize = 16 << 10;

/// Size of the length prefix.
const LENGTH_BYTES: usize = 2;

/// Maximum packet size, well above that of any real media packet.
const PACKET_BYTES_MAX: usize = 4096;

/// An entry in a connection's write queue.
#[derive(Debug)]
pub(super) enum IceTcpWrite {
    Packet(Bytes),
    /// Measures the latency of the preceding packets.
    Sample(LatencySample),
}

/// Accepts connections until the next reload.
pub(crate) async fn accept(local_server: Rc<LocalServer>, listener: accept::ListenSocket) -> io::Result<()> {
    let admission = local_server.server.services.admission.clone();
    let serve = |stream, peer, admitted| serve(local_server.clone(), stream, peer, admitted);
    accept::connections("WebRTC media", PortAudience::Public, listener, admission, serve).await
}

async fn serve(local_server: Rc<LocalServer>, stream: TcpStream, peer: SocketAddr, admitted: AdmissionGuard) {
    let (queue, queued) = mpsc::channel(QUEUE_MAX);
    let id = local_server.server.mux.connect(queue);
    let write_timeout = local_server.server.services.config.load().write_timeout;
    let mut incoming = IceTcpConnection {
        local_server,
        id,
        pair: CandidatePair { from: LocalEndpoint::Tcp(id), to: peer },
        session: None,
        admitted,
    };
    let (reading, writing) = stream.into_split();
    // Keep reading while writes are blocked, so that checks are still handled.
    let ended = tokio::select! {
        ended = incoming.read(reading) => ended,
        ended = write(writing, queued, write_timeout) => ended,
    };
    if let Err(error) = ended {
        debug!(%peer, "WebRTC connection ended: {error}");
    }
}

async fn write(mut stream: OwnedWriteHalf, mut queued: mpsc::Receiver<IceTcpWrite>, limit: Duration) -> io::Result<()> {
    while let Some(next) = queued.recv().await {
        let packet = match next {
            IceTcpWrite::Packet(packet) => packet,
            IceTcpWrite::Sample(sample) => {
                sample.finish();
                continue;
            }
        };
        let length = u16::try_from(packet.len()).map_err(io::Error::other)?;
        timeout(limit, async {
            stream.write_all(&length.to_be_bytes()).await?;
            stream.write_all(&packet).await
        })
        .await??;
    }
    Ok(())
}

struct IceTcpConnection {
    local_server: Rc<LocalServer>,
    /// Its id in the mux.
    id: u64,
    pair: CandidatePair,
    /// The session that it belongs to, once a check has named it.
    session: Option<IceTarget>,
    admitted: AdmissionGuard,
}

impl Drop for IceTcpConnection {
    /// Also runs when the connection has to make way, which aborts its task.
    fn drop(&mut self) {
        self.local_server.server.mux.disconnect(self.id);
    }
}

impl IceTcpConnection {
    async fn read(&mut self, mut stream: OwnedReadHalf) -> io::Result<()> {
        let mut buffer = BytesMut::new();
        loop {
            buffer.reserve(CHUNK_BYTES);
            if timeout(IDLE_TIMEOUT, stream.read_buf(&mut buffer)).await?? == 0 {
                return Ok(());
            }
            self.admitted.set_stage(LoginStage::Talking);
            self.take(&mut buffer)?;
        }
    }

    /// Delivers complete packets to their session. A packet without a session closes the connection.
    fn take(&mut self, buffer: &mut BytesMut) -> io::Result<()> {
        while let Some(length) = buffer.first_chunk().map(|length| usize::from(u16::from_be_bytes(*length))) {
            if length > PACKET_BYTES_MAX {
                return Err(io::ErrorKind::InvalidData.into());
            }
            if buffer.len() < LENGTH_BYTES + length {
                break;
            }
            let frame = buffer.split_to(LENGTH_BYTES + length);
            let packet = &frame[LENGTH_BYTES..];
            if self.session.is_none() && stun::is_stun(packet) {
                self.session = self.local_server.server.mux.named(packet);
            }
            let session = self.session.as_ref().filter(|session| !session.inbox.is_closed());
            session.ok_or(io::ErrorKind::InvalidData)?.inbox.deliver(self.pair, packet);
        }
        // A client that has completed DTLS no longer counts as half open.
        if self.session.as_ref().is_some_and(|session| session.is_established.load(Ordering::Relaxed)) {
            self.admitted.establish();
        }
        Ok(())
    }
}
