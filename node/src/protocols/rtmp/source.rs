//! RTMP and RTMPS sources: streams that this node pulls from another server.
//!
//! `rml_rtmp` does the handshake and chunk serialization. `proto` parses incoming messages, as it does for the server.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use rml_rtmp::handshake::{Handshake, HandshakeProcessResult, PeerType};
use tracing::{info, warn};
use url::Url;
use weft_cluster::path::PublisherEvent;
use weft_proto::rtmp::message::kind;
use weft_proto::rtmp::{ChunkReader, ClientEvent, ClientMachine, LOGIN_QUESTIONS, OutboundMessage, log_in};
use weft_proto::time::Now;

use super::chunks::{CHUNK_BYTES, chunked};
use super::colors::ColorRegistry;
use super::publish::{PublishFailure, Publisher};
use super::url_parts::UrlParts;
use crate::base::limits::PUBLISHER_CHUNK_BYTES;
use crate::io::worker::tcp::{MaybeTlsStream, WriteQueue};
use crate::serve::pull::{PullContext, SourceEnd, connect, labels, login};

/// How often the read timeout is checked.
const TICK: Duration = Duration::from_secs(1);

/// The default chunk size (RTMP 1.0 section 5.4.1).
const DEFAULT_CHUNK_BYTES: u32 = 128;

/// The default RTMP port.
const RTMP_PORT: u16 = 1935;

/// The RTMPS port that streaming services use, and the default in other clients.
const RTMPS_PORT: u16 = 443;

/// The default RTMPS port of Weft and MediaMTX, tried as a fallback when the URL has no port.
const MEDIA_SERVER_PORT: u16 = 1936;

/// Timeout for port 443. If a firewall drops the packets, there must be time left for the fallback port within
/// `readTimeout` (10 s by default), which covers both.
const RTMPS_PORT_TIMEOUT: Duration = Duration::from_secs(3);

/// Pulls the stream until it ends, and returns the reason.
pub(super) async fn pull(pull: &PullContext, colors: &Arc<ColorRegistry>) -> SourceEnd {
    let begun = pull.step("no answer to play", Client::begin(pull)).await;
    match begun {
        Ok(mut client) => client.receive(pull, colors).await,
        Err(end) => end,
    }
}

/// One connection that plays one stream.
struct Client {
    socket: MaybeTlsStream,
    reader: ChunkReader,
    write_queue: WriteQueue,
    machine: ClientMachine,
    received: u64,
    events: Vec<ClientEvent>,
}

impl Client {
    /// Connects, authenticates and starts playback.
    async fn begin(pull: &PullContext) -> Result<Self, SourceEnd> {
        let url = Url::parse(&pull.url).ok();
        let found = url.as_ref().and_then(|url| Some((url, UrlParts::of(url)?)));
        let (url, parts) = found.ok_or_else(|| SourceEnd::Server("invalid URL".into()))?;
        let mut client = Self::open(pull, url, &parts).await?;
        for _ in 0..LOGIN_QUESTIONS {
            let Some(refusal) = client.play().await? else { return Ok(client) };
            let (user, password) =
                login(url).ok_or_else(|| SourceEnd::Server("the server requires a password".into()))?;
            let nonce = uuid::Uuid::new_v4().simple().to_string();
            let answer = log_in(&refusal, &user, &password, &nonce).ok_or_else(wrong_login)?;
            client = Self::open(pull, url, &parts.with_query(&answer)).await?;
        }
        client.play().await?.map_or(Ok(client), |_| Err(wrong_login()))
    }

    /// Requests the stream and waits for playback to start. Returns the server's challenge if it requires a login.
    async fn play(&mut self) -> Result<Option<String>, SourceEnd> {
        self.send(OutboundMessage::number(kind::SET_CHUNK_SIZE, CHUNK_BYTES), DEFAULT_CHUNK_BYTES);
        let connect = self.machine.connect();
        self.send(connect, CHUNK_BYTES);
        loop {
            self.take()?;
            let mut events = std::mem::take(&mut self.events).into_iter();
            while let Some(event) = events.next() {
                match event {
                    ClientEvent::Begun { .. } => {
                        // The first media may have arrived together with the response.
                        self.events = events.collect();
                        return Ok(None);
                    }
                    ClientEvent::Ended { description, .. } if log_in(&description, "", "", "").is_some() => {
                        return Ok(Some(description));
                    }
                    event => self.act(event)?,
                }
            }
            self.exchange().await?;
        }
    }

    /// Connects and completes the handshake on the first port that works.
    async fn open(pull: &PullContext, url: &Url, parts: &UrlParts) -> Result<Self, SourceEnd> {
        if url.scheme() != "rtmps" {
            return Self::open_at(pull, url, RTMP_PORT, parts).await;
        }
        if url.port().is_some() {
            return Self::open_at(pull, url, RTMPS_PORT, parts).await;
        }
        let service = tokio::time::timeout(RTMPS_PORT_TIMEOUT, Self::open_at(pull, url, RTMPS_PORT, parts)).await;
        let failed = match service.unwrap_or(Err(SourceEnd::TimedOut("no response on port 443"))) {
            Ok(client) => return Ok(client),
            Err(failed) => failed,
        };
        match Self::open_at(pull, url, MEDIA_SERVER_PORT, parts).await {
            // Both ports failed, so report the error for the standard one.
            Err(SourceEnd::Connect { .. }) => Err(failed),
            opened => opened,
        }
    }

    async fn open_at(pull: &PullContext, url: &Url, port: u16, parts: &UrlParts) -> Result<Self, SourceEnd> {
        let UrlParts { app, tc_url, key } = parts;
        let mut client = Self {
            socket: connect(pull, url, port, url.scheme() == "rtmps").await?,
            reader: ChunkReader::new(),
            write_queue: WriteQueue::default(),
            machine: ClientMachine::new(app, tc_url, key, false, true),
            received: 0,
            events: Vec::new(),
        };
        // A configured server is trusted to send media right away.
        client.reader.allow_media();
        client.run_handshake().await?;
        Ok(client)
    }

    async fn run_handshake(&mut self) -> Result<(), SourceEnd> {
        let failed = |_| SourceEnd::Server("invalid RTMP handshake from the server".into());
        let mut handshake = Handshake::new(PeerType::Client);
        self.write_queue.push(handshake.generate_outbound_p0_and_p1().map_err(failed)?.into());
        loop {
            self.exchange().await?;
            let bytes = self.reader.buffer().split();
            match handshake.process_bytes(&bytes).map_err(failed)? {
                HandshakeProcessResult::InProgress { response_bytes } => self.write_queue.push(response_bytes.into()),
                HandshakeProcessResult::Completed { response_bytes, remaining_bytes } => {
                    self.write_queue.push(response_bytes.into());
                    self.received = remaining_bytes.len() as u64;
                    self.reader.buffer().extend_from_slice(&remaining_bytes);
                    return Ok(());
                }
            }
        }
    }

    fn send(&mut self, message: OutboundMessage, chunk_bytes: u32) {
        self.write_queue.push(chunked(message, 0, chunk_bytes));
    }

    /// Writes queued data until some input has been read.
    async fn exchange(&mut self) -> Result<(), SourceEnd> {
        let (write_queue, socket, reader) = (&mut self.write_queue, &mut self.socket, &mut self.reader);
        let read = poll_fn(|cx| {
            if let Poll::Ready(Err(error)) = write_queue.poll_drain(socket.writer(), cx) {
                return Poll::Ready(Err(error));
            }
            socket.poll_read(cx, reader.buffer(), PUBLISHER_CHUNK_BYTES)
        });
        match read.await? {
            0 => Err(SourceEnd::Closed),
            count => {
                self.received += count as u64;
                Ok(())
            }
        }
    }

    /// Parses buffered input into events.
    fn take(&mut self) -> Result<(), SourceEnd> {
        let protocol = |error: String| SourceEnd::Server(format!("protocol error: {error}"));
        while let Some(message) = self.reader.next().map_err(|error| protocol(error.to_string()))? {
            self.machine.message(message, &mut self.events).map_err(|error| protocol(error.to_string()))?;
        }
        self.machine.received(self.received, &mut self.events);
        Ok(())
    }

    /// Handles events other than media.
    fn act(&mut self, event: ClientEvent) -> Result<(), SourceEnd> {
        match event {
            ClientEvent::Send(message) => self.send(message, CHUNK_BYTES),
            ClientEvent::Ended { code, description } => {
                return Err(SourceEnd::Server(format!("the server ended the stream: {code} {description}")));
            }
            // The retry reconnects to the configured URL.
            ClientEvent::Reconnect { .. } => return Err(SourceEnd::Closed),
            ClientEvent::Begun { .. } | ClientEvent::Media(_) => {}
        }
        Ok(())
    }

    async fn receive(&mut self, pull: &PullContext, colors: &Arc<ColorRegistry>) -> SourceEnd {
        let clock = pull.fabric.clock();
        let mut publishing = Publisher::pulled(pull.path.clone(), pull.info(), colors, clock.now());
        let mut heard_at = clock.now();
        loop {
            if let Err(end) = self.feed(pull, &mut publishing, clock.now()).await {
                return end;
            }
            let tick = clock.now().after(TICK);
            let due = publishing.next_timeout().map_or(tick, |due| due.min(tick));
            let due = tokio::time::Instant::now() + due.since(clock.now());
            let event = async {
                match publishing.publication() {
                    Some(publication) => publication.event().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                () = pull.stop.cancelled() => return SourceEnd::Stopped,
                event = event => {
                    if let PublisherEvent::Ended(reason) = event {
                        return SourceEnd::Fabric(reason);
                    }
                }
                exchanged = self.exchange() => {
                    if let Err(end) = exchanged {
                        return end;
                    }
                    heard_at = clock.now();
                }
                () = tokio::time::sleep_until(due) => {
                    if clock.now().since(heard_at) > pull.read_timeout {
                        return SourceEnd::TimedOut("no media");
                    }
                }
            }
        }
    }

    /// Publishes the media received so far.
    async fn feed(&mut self, pull: &PullContext, publishing: &mut Publisher, now: Now) -> Result<(), SourceEnd> {
        self.take()?;
        for event in std::mem::take(&mut self.events) {
            match event {
                ClientEvent::Media(media) => publishing.media(media, now),
                event => self.act(event)?,
            }
        }
        while let Some(codec) = publishing.take_foreign() {
            warn!(path = %pull.path, source = "rtmpSource", codec, "skipping a track: its codec is not supported");
        }
        if let Some(parse_errors) = publishing.take_parse_errors(now) {
            warn!(path = %pull.path, source = "rtmpSource", "{parse_errors}");
        }
        while let Some(tracks) = publishing.advance(now).map_err(ended)? {
            let claimed = publishing.claim(pull.fabric.clone(), tracks.clone()).await;
            publishing.begin(claimed.map_err(SourceEnd::Refused)?);
            info!(path = %pull.path, source = "rtmpSource", tracks = labels(&tracks), "source ready");
        }
        Ok(())
    }
}

fn wrong_login() -> SourceEnd {
    SourceEnd::Server("the server rejected the user or password".into())
}

fn ended(failure: PublishFailure) -> SourceEnd {
    match failure {
        PublishFailure::Replaced => SourceEnd::Fabric(weft_cluster::path::EndReason::Replaced),
        PublishFailure::TooManyTrackChanges => SourceEnd::Server("the server's tracks change too often".into()),
    }
}
