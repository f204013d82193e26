//! Maintains one allocation per TURN server, shared by all of the node's sessions. [`TurnRelay`] handles the relayed
//! data. All of these tasks run on one worker.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{UdpSocket, lookup_host};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{sleep, sleep_until, timeout};
use tracing::{debug, info, warn};
use weft_cluster::Clock;
use weft_cluster::task::spawn_local;
use weft_proto::webrtc::answer::Candidate;
use weft_proto::webrtc::server_url::{ServerKind, ServerTransport};
use weft_proto::webrtc::turn::{self, AllocationError, Event, TurnClient, TurnMessage};
use weft_serve::io::client::{Trust, dial, tls};

use super::IceServerTarget;
use crate::candidate_pairs::new_transaction;
use crate::respond::credentials;
use crate::server::WebrtcServer;
use crate::turn_relay::{TurnCommand, TurnRelay, TurnTransport};

/// Retry delay after a server did not respond or lost the allocation.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Retry delay after a refusal, which usually needs an operator to fix something.
const REFUSED_RETRY_DELAY: Duration = Duration::from_secs(30);

/// Connect timeout, including the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Socket buffer size: enough for a keyframe to a few dozen readers at once.
const SOCKET_BYTES: usize = 2 << 20;

/// Capacity of a connection's write queue. Further messages are dropped, as on any network.
const QUEUE_MAX: usize = 2048;

/// Size of the read buffer, and of the largest datagram.
const CHUNK_BYTES: usize = 64 << 10;
const DATAGRAM_BYTES_MAX: usize = 4 << 10;

/// Datagrams read before other tasks of the worker get their turn.
const READS_PER_TURN: usize = 64;

/// Maintains an allocation on each configured TURN server, forever.
pub(crate) async fn serve(webrtc: Arc<WebrtcServer>) {
    let mut target = webrtc.ice_servers.subscribe();
    let mut running: Vec<(IceServerTarget, AbortOnDrop)> = Vec::new();
    loop {
        let now = target.borrow_and_update().clone();
        running.retain(|(server, _)| now.contains(server));
        for server in now.iter().filter(|server| server.url.kind == ServerKind::Turn) {
            if !running.iter().any(|(known, _)| known == server) {
                let task = spawn_local(maintain(webrtc.clone(), server.clone()));
                running.push((server.clone(), AbortOnDrop(task)));
            }
        }
        if target.changed().await.is_err() {
            return;
        }
    }
}

/// A task that ends when this is dropped.
struct AbortOnDrop(JoinHandle<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Why an allocation ended.
struct AllocationEnd {
    why: String,
    retry_delay: Duration,
}

impl From<io::Error> for AllocationEnd {
    fn from(error: io::Error) -> Self {
        Self { why: error.to_string(), retry_delay: RETRY_DELAY }
    }
}

impl From<AllocationError> for AllocationEnd {
    fn from(failed: AllocationError) -> Self {
        let retry_delay = if matches!(failed, AllocationError::Silent | AllocationError::Code(437)) {
            RETRY_DELAY
        } else {
            REFUSED_RETRY_DELAY
        };
        Self { why: failed.to_string(), retry_delay }
    }
}

async fn maintain(webrtc: Arc<WebrtcServer>, target: IceServerTarget) {
    let mut has_warned = false;
    loop {
        let mut was_allocated = false;
        let AllocationEnd { why, retry_delay } = match connect(&webrtc, &target, &mut was_allocated).await {
            Ok(never) => match never {},
            Err(ended) => ended,
        };
        webrtc.ice_servers.settle(&target.server, Vec::new());
        let url = &target.server.url;
        // Warn once per failure, not on every retry.
        if was_allocated || !has_warned {
            warn!("TURN server {url}: {why}; will retry");
        } else {
            debug!("TURN server {url}: {why}");
        }
        has_warned = true;
        sleep(retry_delay).await;
    }
}

async fn connect(
    webrtc: &WebrtcServer,
    target: &IceServerTarget,
    was_allocated: &mut bool,
) -> Result<std::convert::Infallible, AllocationEnd> {
    let (host, port) = (target.url.host.as_str(), target.url.port);
    match target.url.transport {
        ServerTransport::Udp => {
            let address =
                lookup_host((host, port)).await?.next().ok_or_else(|| io::Error::from(io::ErrorKind::NotFound))?;
            let socket = Arc::new(udp(address)?);
            let allocation = Allocation::new(webrtc, target, TurnTransport::Udp(socket.clone()), was_allocated);
            allocation.run(TurnReadHalf::Datagrams(socket)).await
        }
        ServerTransport::Tcp => {
            let stream = timeout(CONNECT_TIMEOUT, dial(host, port)).await.map_err(io::Error::from)??;
            run_over_stream(webrtc, target, stream, was_allocated).await
        }
        ServerTransport::Tls => {
            let (connector, name) = tls::connector(&target.url.host, &Trust::System).await.map_err(io::Error::other)?;
            let connected = async { connector.connect(name, dial(host, port).await?).await };
            let stream = timeout(CONNECT_TIMEOUT, connected).await.map_err(io::Error::from)??;
            run_over_stream(webrtc, target, stream, was_allocated).await
        }
    }
}

fn udp(server: SocketAddr) -> io::Result<UdpSocket> {
    let socket = socket2::Socket::new(socket2::Domain::for_address(server), socket2::Type::DGRAM, None)?;
    // Best effort: smaller buffers still work.
    let _ = (socket.set_send_buffer_size(SOCKET_BYTES), socket.set_recv_buffer_size(SOCKET_BYTES));
    socket.set_nonblocking(true)?;
    // Connecting filters out datagrams from anyone but the server.
    socket.connect(&server.into())?;
    UdpSocket::from_std(socket.into())
}

/// Runs an allocation over a TCP or TLS connection.
async fn run_over_stream<S>(
    webrtc: &WebrtcServer,
    target: &IceServerTarget,
    stream: S,
    was_allocated: &mut bool,
) -> Result<std::convert::Infallible, AllocationEnd>
where
    S: AsyncRead + AsyncWrite + Unpin + 'static,
{
    let (reading, writing) = tokio::io::split(stream);
    let (queue, queued) = mpsc::channel(QUEUE_MAX);
    let limit = webrtc.services.config.load().write_timeout;
    let allocation = Allocation::new(webrtc, target, TurnTransport::Stream(queue), was_allocated);
    // Read and write concurrently, so that neither blocks the other.
    tokio::select! {
        ended = allocation.run(TurnReadHalf::Stream(Box::new(reading))) => ended,
        failed = write(writing, queued, limit) => Err(failed.into()),
    }
}

async fn write(mut stream: impl AsyncWrite + Unpin, mut queued: mpsc::Receiver<Bytes>, limit: Duration) -> io::Error {
    while let Some(message) = queued.recv().await {
        let written = async {
            stream.write_all(&message).await?;
            stream.flush().await
        };
        if let Err(error) = timeout(limit, written).await.map_err(io::Error::from).flatten() {
            return error;
        }
    }
    io::ErrorKind::BrokenPipe.into()
}

/// The receiving side of the transport.
enum TurnReadHalf {
    Datagrams(Arc<UdpSocket>),
    Stream(Box<dyn AsyncRead + Unpin>),
}

/// One allocation, from its request to its end.
struct Allocation<'a> {
    webrtc: &'a WebrtcServer,
    target: &'a IceServerTarget,
    clock: Clock,
    client: TurnClient,
    transport: TurnTransport,
    commands: mpsc::UnboundedSender<TurnCommand>,
    command_rx: mpsc::UnboundedReceiver<TurnCommand>,
    relay: Option<Arc<TurnRelay>>,
    was_allocated: &'a mut bool,
}

impl<'a> Allocation<'a> {
    fn new(
        webrtc: &'a WebrtcServer,
        target: &'a IceServerTarget,
        transport: TurnTransport,
        was_allocated: &'a mut bool,
    ) -> Self {
        let (user, password) = credentials(&target.server);
        let client = TurnClient::new(user, password, matches!(transport, TurnTransport::Stream(_)));
        let (commands, command_rx) = mpsc::unbounded_channel();
        Self {
            webrtc,
            target,
            clock: webrtc.services.fabric.clock(),
            client,
            transport,
            commands,
            command_rx,
            relay: None,
            was_allocated,
        }
    }

    async fn run(mut self, source: TurnReadHalf) -> Result<std::convert::Infallible, AllocationEnd> {
        let mut incoming = TurnReader { source, buffer: BytesMut::new() };
        let mut peers = self.webrtc.ice_servers.peers();
        let mut messages = Vec::new();
        peers.mark_changed();
        loop {
            let now = self.clock.now();
            self.client.handle_timeout(now, &mut new_transaction, &mut messages);
            if !messages.drain(..).all(|message| self.transport.send(&message)) {
                return Err(io::Error::from(io::ErrorKind::ConnectionRefused).into());
            }
            while let Some(event) = self.client.poll_event() {
                self.on_event(&event)?;
            }
            let relay = self.relay.clone();
            let at = self.clock.instant(self.client.next_timeout().unwrap_or(now));
            tokio::select! {
                message = incoming.next(self.webrtc, relay.as_deref()) => self.handle_input(&message?),
                Some(command) = self.command_rx.recv() => self.on_command(command)?,
                Ok(()) = peers.changed() => {
                    let target: Vec<_> = peers.borrow_and_update().keys().copied().collect();
                    self.client.permit(target, self.clock.now());
                }
                () = pin!(sleep_until(at.into())) => {}
            }
        }
    }

    fn handle_input(&mut self, message: &[u8]) {
        if let Some(TurnMessage::Message(message)) = turn::read(message) {
            self.client.handle_input(&message, self.clock.now(), &mut new_transaction);
        }
    }

    fn on_command(&mut self, command: TurnCommand) -> io::Result<()> {
        match command {
            TurnCommand::Bind(peer) => self.client.bind(peer, self.clock.now()),
            TurnCommand::Unbind(peer) => {
                self.client.unbind(peer);
                self.relay.iter().for_each(|relay| relay.unbound(peer));
            }
            TurnCommand::Ended => return Err(io::ErrorKind::ConnectionRefused.into()),
        }
        Ok(())
    }

    fn on_event(&mut self, event: &Event) -> Result<(), AllocationEnd> {
        match *event {
            Event::Allocated { relayed, mapped } => {
                info!("TURN server {}: media is relayed at {relayed}", self.target.server.url);
                let make = |number| TurnRelay::new(number, relayed, self.transport.clone(), self.commands.clone());
                self.relay = Some(self.webrtc.mux.add_relay(make));
                *self.was_allocated = true;
                self.webrtc.ice_servers.settle(&self.target.server, vec![Candidate::relayed(relayed, mapped)]);
            }
            Event::Bound(peer, channel) => self.relay.iter().for_each(|relay| relay.bound(peer, channel)),
            Event::Unbound(peer) => self.relay.iter().for_each(|relay| relay.unbound(peer)),
            Event::Refused(peer, code) => {
                debug!("TURN server {}: permission for {peer} refused (error {code})", self.target.server.url);
            }
            Event::Failed(failed) => return Err(failed.into()),
        }
        Ok(())
    }
}

impl Drop for Allocation<'_> {
    fn drop(&mut self) {
        self.relay.iter().for_each(|relay| self.webrtc.mux.remove_relay(relay.number()));
        // Best effort: lets the server free the port immediately.
        if let Some(message) = self.client.release(&new_transaction()) {
            self.transport.send(&message);
        }
    }
}

/// Reads messages from the server.
struct TurnReader {
    source: TurnReadHalf,
    buffer: BytesMut,
}

impl TurnReader {
    /// Delivers relayed data to sessions, and returns the next control message.
    async fn next(&mut self, webrtc: &WebrtcServer, relay: Option<&TurnRelay>) -> io::Result<Bytes> {
        loop {
            let mut is_empty = false;
            for _ in 0..READS_PER_TURN {
                let Some(bytes) = self.ready()? else {
                    is_empty = true;
                    break;
                };
                let message = match relay {
                    Some(relay) => relay.take(&webrtc.mux, bytes),
                    None => Some(bytes),
                };
                if let Some(message) = message {
                    return Ok(message);
                }
            }
            tokio::task::yield_now().await;
            if is_empty {
                self.more().await?;
            }
        }
    }

    /// The next message, if one is available without waiting.
    fn ready(&mut self) -> io::Result<Option<Bytes>> {
        match &self.source {
            TurnReadHalf::Datagrams(socket) => {
                if self.buffer.capacity() < DATAGRAM_BYTES_MAX {
                    self.buffer = BytesMut::with_capacity(CHUNK_BYTES);
                }
                match socket.try_recv_buf(&mut self.buffer) {
                    Ok(length) => Ok(Some(self.buffer.split_to(length).freeze())),
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
                    // The server's port is closed, so the allocation is gone.
                    Err(error) => Err(error),
                }
            }
            TurnReadHalf::Stream(_) => match turn::stream_length(&self.buffer).map_err(io::Error::other)? {
                Some(length) if self.buffer.len() >= length => Ok(Some(self.buffer.split_to(length).freeze())),
                _ => Ok(None),
            },
        }
    }

    /// Waits for more input. Cancel safe.
    async fn more(&mut self) -> io::Result<()> {
        match &mut self.source {
            TurnReadHalf::Datagrams(socket) => socket.readable().await,
            TurnReadHalf::Stream(stream) => {
                self.buffer.reserve(CHUNK_BYTES);
                match stream.read_buf(&mut self.buffer).await? {
                    0 => Err(io::ErrorKind::UnexpectedEof.into()),
                    _ => Ok(()),
                }
            }
        }
    }
}
