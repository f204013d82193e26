//! One RTMP connection: runs the handshake, parses chunks, and executes the state machine's actions.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use rml_rtmp::handshake::{Handshake, HandshakeProcessResult, PeerType};
use tracing::{info, warn};
use weft_cluster::path::EndReason;
use weft_cluster::{Publication, PublishError};
use weft_media::ingress::flv::{FlvIngress, FlvIngressError};
use weft_proto::media::Tracks;
use weft_proto::rtmp::message::kind::SET_CHUNK_SIZE;
use weft_proto::rtmp::{Action, ChunkReader, OutboundMessage, RejectReason, ServerMachine};
use weft_proto::time::Now;
use weft_serve::io::worker::Worker;
use weft_serve::pull::labels;
use weft_serve::session::SessionEnd;
use weft_serve::session::permit::Role;
use weft_serve::session::reading::Reading;
use weft_serve::session::registry::{Registration, SessionRecord};
use weft_serve::session::stream_loop::{Accepted, Connection, StreamSession};

use super::api::{ENCRYPTED, PLAIN};
use super::chunks::{CHUNK_BYTES, chunked};
use super::play::Player;
use super::request::status_of;
use super::server::RtmpServer;

/// The default chunk size (RTMP 1.0 section 5.4.1).
const DEFAULT_CHUNK_BYTES: u32 = 128;

/// How long a connection may stay idle after it stops publishing or reading.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// One connection.
pub(super) struct Session {
    pub(super) activity: Activity,
    pub(super) connection: Connection<Self>,
    pub(super) record: Registration<()>,
    pub(super) server: Arc<RtmpServer>,
    pub(super) worker: Rc<Worker>,
    /// `None` once the handshake is complete.
    handshake: Option<Box<Handshake>>,
    pub(super) reader: ChunkReader,
    pub(super) machine: ServerMachine,
    /// Pending actions from the state machine, in reverse order.
    actions: Vec<Action>,
    chunk_bytes: u32,
}

/// The connection's current role.
pub(super) enum Activity {
    /// Neither reading nor publishing.
    Idle,
    /// Reading a stream.
    Playing(Box<Player>),
    /// Publishing a stream.
    Publishing(Box<FlvIngress>),
}

impl Session {
    pub(super) fn new(server: Arc<RtmpServer>, worker: Rc<Worker>, accepted: Accepted) -> Self {
        let kind = if accepted.is_encrypted { &ENCRYPTED } else { &PLAIN };
        let record = server.sessions.add(SessionRecord::new(kind, accepted.peer, ()));
        Self {
            activity: Activity::Idle,
            connection: Connection::new(server.services.clone(), record.clone(), accepted),
            record,
            server,
            worker,
            handshake: Some(Box::new(Handshake::new(PeerType::Server))),
            reader: ChunkReader::new(),
            machine: ServerMachine::new(),
            actions: Vec::new(),
            chunk_bytes: DEFAULT_CHUNK_BYTES,
        }
    }

    /// Advances the handshake and returns whether it is complete.
    fn run_handshake(&mut self) -> Result<bool, SessionEnd> {
        let Some(handshake) = &mut self.handshake else { return Ok(true) };
        let mut arrived = self.reader.buffer().split();
        if arrived.is_empty() {
            return Ok(false);
        }
        let is_first = self.connection.read_bytes() == arrived.len() as u64;
        if let Some(first) = arrived.first_mut().filter(|_| is_first) {
            super::version::normalize(first);
        }
        let (response, rest) = match handshake.process_bytes(&arrived) {
            Ok(HandshakeProcessResult::InProgress { response_bytes }) => (response_bytes, None),
            Ok(HandshakeProcessResult::Completed { response_bytes, remaining_bytes }) => {
                (response_bytes, Some(remaining_bytes))
            }
            Err(error) => return Err(SessionEnd::Protocol(format!("handshake: {error}"))),
        };
        self.connection.write_queue.push(response.into());
        let Some(rest) = rest else { return Ok(false) };
        self.handshake = None;
        self.reader.buffer().extend_from_slice(&rest);
        Ok(true)
    }

    fn act(&mut self, action: Action) -> Result<(), SessionEnd> {
        match (action, &mut self.activity) {
            (Action::Send(message), _) => self.send(message),
            (Action::SetChunkSize, _) => {
                self.send(OutboundMessage::number(SET_CHUNK_SIZE, CHUNK_BYTES));
                self.chunk_bytes = CHUNK_BYTES;
            }
            (Action::Publish { pending, path, query }, _) => self.publish(pending, path, query),
            (Action::Play { pending, path, query }, _) => self.play(pending, path, query),
            (Action::Media(media), Activity::Publishing(publishing)) => {
                publishing.media(media, self.connection.read_at());
            }
            (Action::Pause(on), Activity::Playing(player)) => player.reading.set_paused(on),
            (Action::Stop, Activity::Playing(_) | Activity::Publishing(_)) => self.stop()?,
            (Action::Media(_) | Action::Pause(_) | Action::Stop, _) => {}
        }
        Ok(())
    }

    /// Stops publishing or reading. The client may start again on the same connection.
    fn stop(&mut self) -> Result<(), SessionEnd> {
        // Publish the media received so far, even if that requires claiming the path first.
        self.advance()?;
        if self.connection.is_waiting() {
            self.actions.push(Action::Stop);
            return Ok(());
        }
        self.record.log_end(SessionEnd::Closed);
        self.record.set_role(None);
        self.activity = Activity::Idle;
        Ok(())
    }

    /// Publishes what is ready, and claims the path once the tracks are known.
    fn advance(&mut self) -> Result<(), SessionEnd> {
        let Activity::Publishing(publishing) = &mut self.activity else { return Ok(()) };
        if self.connection.is_waiting() {
            return Ok(());
        }
        let (now, peer, protocol) = (self.connection.now(), self.record.peer, self.record.kind.protocol);
        while let Some(codec) = publishing.take_foreign() {
            warn!(path = %publishing.path(), session = %self.record.id, %peer, codec, "skipping a track: its codec is not supported");
        }
        if let Some(parse_errors) = publishing.take_parse_errors() {
            warn!(path = %publishing.path(), session = %self.record.id, %peer, protocol, "{parse_errors}");
        }
        match publishing.advance(now) {
            Ok(Some(tracks)) => {
                let claim = publishing.claim(self.connection.services.fabric.clone(), tracks.clone());
                self.connection.defer(claim, move |session, claimed| session.on_claimed(claimed, &tracks));
                Ok(())
            }
            Ok(None) => Ok(()),
            Err(FlvIngressError::Replaced) => Err(SessionEnd::Fabric(EndReason::Replaced)),
            Err(FlvIngressError::TooManyTrackChanges) => {
                Err(SessionEnd::Protocol("the tracks change too often".to_owned()))
            }
        }
    }

    fn on_claimed(&mut self, claimed: Result<Publication, PublishError>, tracks: &Tracks) -> Result<(), SessionEnd> {
        let (peer, protocol) = (self.record.peer, self.record.kind.protocol);
        let publication = claimed.map_err(|error| {
            info!(path = self.record.status().path, session = %self.record.id, %peer, protocol, "publisher refused: {error}");
            self.end_stream(Some(status_of(&error.into())));
            SessionEnd::Refused
        })?;
        info!(path = %publication.path(), session = %self.record.id, %peer, protocol, tracks = %labels(tracks), user = self.record.user(), "publisher joined");
        if let Activity::Publishing(publishing) = &mut self.activity {
            publishing.begin(publication);
        }
        self.advance()
    }

    /// Tells the client that its stream is over.
    fn end_stream(&mut self, refusal: Option<RejectReason>) {
        let mut actions = Vec::new();
        self.machine.end(refusal, &mut actions);
        self.send_all(actions);
    }

    pub(super) fn send(&mut self, message: OutboundMessage) {
        self.connection.write_queue.push_reply(chunked(message, 0, self.chunk_bytes));
    }

    pub(super) fn send_all(&mut self, actions: Vec<Action>) {
        for action in actions {
            if let Action::Send(message) = action {
                self.send(message);
            }
        }
    }
}

impl StreamSession for Session {
    fn connection(&mut self) -> &mut Connection<Self> {
        &mut self.connection
    }

    fn input(&mut self) -> &mut BytesMut {
        self.reader.buffer()
    }

    fn on_message(&mut self) -> Result<bool, SessionEnd> {
        if self.handshake.is_some() {
            return self.run_handshake();
        }
        if let Some(action) = self.actions.pop() {
            return self.act(action).map(|()| true);
        }
        let message = self.reader.next().map_err(|error| SessionEnd::Protocol(error.to_string()))?;
        let Some(message) = message else { return Ok(false) };
        if let Err(error) = self.machine.message(message, &mut self.actions) {
            let final_actions = std::mem::take(&mut self.actions);
            self.send_all(final_actions);
            return Err(SessionEnd::Protocol(error.to_string()));
        }
        if self.machine.take_connect() {
            self.challenge()?;
        }
        self.actions.reverse();
        Ok(true)
    }

    fn flush(&mut self) -> Result<(), SessionEnd> {
        if self.handshake.is_none() {
            let mut acknowledgement = Vec::new();
            self.machine.received(self.connection.read_bytes(), &mut acknowledgement);
            self.send_all(acknowledgement);
        }
        self.advance()
    }

    fn incomplete_bytes(&self) -> usize {
        self.reader.unfinished_bytes()
    }

    fn publication(&mut self) -> Option<&mut Publication> {
        if let Activity::Publishing(publishing) = &mut self.activity { publishing.publication() } else { None }
    }

    fn reading(&mut self) -> Option<&mut Reading> {
        if let Activity::Playing(player) = &mut self.activity { Some(&mut player.reading) } else { None }
    }

    fn send_media(&mut self) {
        if let Activity::Playing(player) = &mut self.activity {
            player.pump(&mut self.connection.write_queue);
        }
    }

    /// Sends a reconnect request if the client has advertised support for it.
    fn on_drain(&mut self, role: Role) {
        let (who, mut actions) = (role.as_str(), Vec::new());
        let elsewhere = self.connection.elsewhere();
        if self.machine.ask_to_reconnect(elsewhere.as_deref(), &mut actions) {
            let (path, protocol) = (self.record.status().path, self.record.kind.protocol);
            info!(path, session = %self.record.id, peer = %self.record.peer, protocol, "{who} asked to reconnect");
        }
        self.send_all(actions);
    }

    fn next_timeout(&self) -> Option<Now> {
        match &self.activity {
            Activity::Publishing(publishing) if !self.connection.is_waiting() => publishing.next_timeout(),
            _ => None,
        }
    }

    fn on_timeout(&mut self, _: Now) -> Result<(), SessionEnd> {
        self.advance()
    }

    fn check_idle(&mut self, now: Now) -> Result<(), SessionEnd> {
        let heard_at = self.connection.read_at();
        let publishing = match &self.activity {
            Activity::Publishing(publishing) => publishing,
            Activity::Idle if now.since(heard_at) > IDLE_TIMEOUT => return Err(SessionEnd::TimedOut("no request")),
            _ => return Ok(()),
        };
        self.connection.check_publisher(heard_at, now)?;
        let limit = self.connection.services.config.load().read_timeout;
        if publishing.waits_since().is_some_and(|since| now.since(since) > limit) {
            let (peer, protocol) = (self.record.peer, self.record.kind.protocol);
            info!(path = %publishing.path(), session = %self.record.id, %peer, protocol, "publisher refused: none of its tracks can be read");
            self.end_stream(Some(RejectReason::NoTracks));
            return Err(SessionEnd::Refused);
        }
        Ok(())
    }

    fn on_close(&mut self) {
        self.end_stream(None);
    }
}
