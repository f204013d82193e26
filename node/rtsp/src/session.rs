//! One RTSP connection: drives its state machine and moves media between the client and the fabric.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::BytesMut;
use tracing::info;
use uuid::Uuid;
use weft_cluster::{Publication, ReaderHandle};
use weft_proto::id::PathName;
use weft_proto::media::Tracks;
use weft_proto::rtsp::machine::ServerMachine;
use weft_proto::rtsp::{MessageReader, Response, RtspMessage, write_interleaved_header};
use weft_proto::sdp::MediaDescription;
use weft_proto::time::Now;
use weft_serve::io::worker::udp::{Datagram, UdpInbox};
use weft_serve::pull::labels;
use weft_serve::session::SessionEnd;
use weft_serve::session::capacity::ViewerBooking;
use weft_serve::session::permit::{Refusal, Role, standby_rank};
use weft_serve::session::reading::Reading;
use weft_serve::session::registry::{Registration, SessionCounters, SessionRecord};
use weft_serve::session::stream_loop::{Accepted, Connection, StreamSession};

use super::activity::Activity;
use super::api::{Details, ENCRYPTED, PLAIN};
use super::auth::ReaderPermit;
use super::multicast::MulticastGroup;
use super::replay::ReplaySetup;
use super::send::CNAME;
use super::server::LocalServer;
use super::srtp::SrtpTracks;
use super::tunnel::Tunnel;
use super::udp::{PortKind, TrackPort};
use crate::limits::{RTSP_REPLAY_WRITE_TIMEOUT, RTSP_SESSION_TIMEOUT};

/// The interval between sender or receiver reports (RFC 3550 section 6.2: 5 s).
pub(super) const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// The delay of the first reports, which follow the join burst. The burst takes 100 ms or slightly more.
const FIRST_REPORT: Duration = Duration::from_millis(250);

/// One connection.
pub(super) struct Session {
    pub(super) activity: Activity,
    pub(super) connection: Connection<Self>,
    pub(super) record: Registration<Details>,
    pub(super) local: Rc<LocalServer>,
    pub(super) reader: MessageReader,
    pub(super) tunnel: Tunnel,
    /// Shared with the player.
    pub(super) srtp: Rc<RefCell<SrtpTracks>>,
    /// The `KeyMgmt` header of the SETUP that is being handled.
    pub(super) offered_key: Option<String>,
    pub(super) machine: ServerMachine,
    /// The nonce for Digest challenges.
    pub(super) nonce: String,
    /// Shared with the deferred task that requests the permit.
    pub(super) last_permit: Rc<RefCell<Option<ReaderPermit>>>,
    /// The media sections that a publisher announced.
    pub(super) media: Vec<MediaDescription>,
    /// The path and the tracks that DESCRIBE gave to a reader.
    pub(super) described: Option<(PathName, Tracks)>,
    pub(super) inbox: Arc<UdpInbox<TrackPort>>,
    /// The client's UDP ports that are routed to `inbox`.
    pub(super) routes: Vec<(PortKind, SocketAddr)>,
    pub(super) group: Option<Arc<MulticastGroup>>,
    /// Counts towards `maxReaders` from the first SETUP, even while paused.
    pub(super) reader_slot: Option<Arc<ReaderHandle>>,
    /// Set instead if the session is a replay.
    pub(super) replay: Option<Rc<ReplaySetup>>,
    /// Holds a place from DESCRIBE until the first SETUP.
    pub(super) booking: Option<ViewerBooking>,
    report_at: Now,
    /// The time of the last request or datagram, for the session timeout.
    pub(super) alive_at: Now,
}

impl Session {
    pub(super) fn new(local: Rc<LocalServer>, accepted: Accepted) -> Self {
        let kind = if accepted.is_encrypted { &ENCRYPTED } else { &PLAIN };
        let mut record = SessionRecord::new(kind, accepted.peer, Details::default());
        record.parent = Some(Uuid::new_v4());
        let record = local.server.sessions.add(record);
        let connection = Connection::new(local.server.services.clone(), record.clone(), accepted);
        let now = connection.now();
        // The RTSP session id is a secret, so it differs from the id that the API lists.
        let secret = || Uuid::new_v4().simple().to_string();
        Self {
            activity: Activity::Idle,
            connection,
            record,
            reader: MessageReader::new(),
            tunnel: Tunnel::Undecided { scanned: 0 },
            srtp: Rc::default(),
            offered_key: None,
            machine: ServerMachine::new(secret(), local.capabilities(accepted.is_encrypted)),
            local,
            nonce: secret(),
            last_permit: Rc::default(),
            media: Vec::new(),
            described: None,
            inbox: Arc::default(),
            routes: Vec::new(),
            group: None,
            reader_slot: None,
            replay: None,
            booking: None,
            report_at: now.after(REPORT_INTERVAL),
            alive_at: now,
        }
    }

    fn on_interleaved(&mut self, channel: u8, data: bytes::Bytes, now: Now) {
        if let Some((track, is_rtcp)) = self.machine.track_of_channel(channel) {
            self.on_packet(track, is_rtcp, data, now);
        }
    }

    fn on_packet(&mut self, track: usize, is_rtcp: bool, bytes: bytes::Bytes, now: Now) {
        let Some(bytes) = self.srtp.borrow_mut().unprotect(track, is_rtcp, bytes) else {
            let counters = &self.record.counters;
            return SessionCounters::add(
                if is_rtcp { &counters.inbound_rtcp_in_error } else { &counters.inbound_in_error },
                1,
            );
        };
        match &mut self.activity {
            Activity::Recording(recording) => recording.packet(track, is_rtcp, bytes, now),
            Activity::Playing(_) | Activity::Replaying(_) if is_rtcp => self.on_receiver_report(&bytes),
            _ => {}
        }
    }

    /// Handles one buffered RTSP message; false if there is no complete one.
    pub(super) fn on_rtsp_message(&mut self, now: Now) -> Result<bool, SessionEnd> {
        match self.reader.next() {
            Ok(None) => return Ok(false),
            Ok(Some(RtspMessage::Interleaved { channel, data })) => self.on_interleaved(channel, data, now),
            Ok(Some(RtspMessage::Request(request))) => {
                self.alive_at = now;
                self.on_request(&request)?;
            }
            Ok(Some(RtspMessage::Response(_))) => {}
            Err(error) => {
                self.send(&Response::new(error.status()));
                return Err(SessionEnd::Protocol(error.to_string()));
            }
        }
        Ok(true)
    }

    /// Claims the path if a publisher's MPEG-TS has revealed or changed its tracks.
    fn claim_if_wanted(&mut self) {
        let Activity::Recording(recording) = &mut self.activity else { return };
        // The loop flushes again when the running request is done.
        if self.connection.is_waiting() {
            return;
        }
        let Some((path, tracks)) = recording.take_claim() else { return };
        let (fabric, info) = (self.connection.services.fabric.clone(), self.record.info());
        let (codecs, standby) = (labels(&tracks), standby_rank(&self.record.status().query));
        let work = async move { Ok::<_, Refusal>(fabric.publish_as(path, info, tracks, standby?).await?) };
        self.connection.defer(work, move |session, claimed| {
            let publication = claimed.map_err(|refusal| SessionEnd::Failed(refusal.to_string()))?;
            session.log_publisher(&publication, &codecs);
            if let Activity::Recording(recording) = &mut session.activity {
                recording.begin(publication);
            }
            Ok(())
        });
    }

    fn on_receiver_report(&self, packet: &[u8]) {
        use weft_proto::rtp::{RtcpItem, rtcp};
        let counters = &self.record.counters;
        let mut items = 0;
        for item in rtcp::parse(packet) {
            items += 1;
            if let RtcpItem::ReceiverReport { reports, .. } = item {
                let lost: i64 = reports.iter().map(|block| i64::from(block.lost)).sum();
                counters.outbound_reported_lost.store(lost.max(0) as u64, std::sync::atomic::Ordering::Relaxed);
            }
        }
        counters.saw_rtcp(items);
    }

    fn send_reports(&mut self, now: Now) {
        // Do not queue reports for a blocked reader.
        if let Some(sender) = self.activity.sender()
            && !self.connection.is_blocked()
        {
            sender.send_reports(&mut self.connection.write_queue, &self.record.counters);
        }
        if let Activity::Recording(recording) = &mut self.activity {
            let reports = recording.reports(now, CNAME);
            reports.into_iter().for_each(|(track, packet)| self.send_receiver_rtcp(track, &packet));
        }
    }

    fn send_receiver_rtcp(&mut self, track: usize, packet: &[u8]) {
        let set_up = self.machine.tracks().iter().find(|set_up| set_up.track == track);
        let Some(transport) = set_up.map(|set_up| &set_up.transport) else { return };
        let Some(packet) = self.srtp.borrow_mut().protect_rtcp(track, packet.to_vec()) else { return };
        SessionCounters::add(&self.record.counters.outbound_rtcp, 1);
        match (transport.interleaved, transport.client_port, self.local.sockets(self.connection.accepted.is_encrypted))
        {
            (Some(channels), ..) => {
                if let Some(header) = write_interleaved_header(channels.rtcp, packet.len()) {
                    self.connection.write_queue.push([&header[..], &packet].concat().into());
                }
            }
            (None, Some(ports), Some(udp)) => {
                // Drop the report if the socket is full, because it would be stale later.
                let _ = udp.rtcp.try_send(SocketAddr::new(self.record.peer.ip(), ports.rtcp), &packet, None);
            }
            _ => {}
        }
    }

    /// Schedules early reports, so that players resynchronise quickly after the join burst's compressed timestamps.
    pub(super) fn report_soon(&mut self) {
        self.report_at = self.connection.now().after(FIRST_REPORT);
    }

    pub(super) fn send(&mut self, response: &Response) {
        let mut bytes = Vec::with_capacity(512);
        response.write(&mut bytes);
        self.send_bytes(bytes);
    }

    pub(super) fn send_bytes(&mut self, bytes: Vec<u8>) {
        self.connection.write_queue.push_reply(bytes.into());
    }
}

impl StreamSession for Session {
    fn connection(&mut self) -> &mut Connection<Self> {
        &mut self.connection
    }

    fn input(&mut self) -> &mut BytesMut {
        self.tunnel.encoded_input().unwrap_or_else(|| self.reader.buffer())
    }

    fn on_message(&mut self) -> Result<bool, SessionEnd> {
        let now = self.connection.read_at();
        // Frames stay in the input until they are needed, because the loop bounds only that buffer.
        if matches!(self.tunnel, Tunnel::WebSocket(..)) && self.on_rtsp_message(now)? {
            return Ok(true);
        }
        Ok(self.unwrap_tunnel()? && self.on_rtsp_message(now)?)
    }

    fn flush(&mut self) -> Result<(), SessionEnd> {
        if let Activity::Recording(recording) = &mut self.activity {
            recording.flush(self.connection.now())?;
        }
        self.claim_if_wanted();
        Ok(())
    }

    fn incomplete_bytes(&self) -> usize {
        if let Activity::Recording(recording) = &self.activity { recording.partial_unit_bytes() } else { 0 }
    }

    fn publication(&mut self) -> Option<&mut Publication> {
        if let Activity::Recording(recording) = &mut self.activity { recording.publication() } else { None }
    }

    fn reading(&mut self) -> Option<&mut Reading> {
        if let Activity::Playing(player) = &mut self.activity { Some(&mut player.reading) } else { None }
    }

    fn send_media(&mut self) {
        if let Activity::Playing(player) = &mut self.activity {
            player.pump(&mut self.connection.write_queue, &self.record.counters);
        }
    }

    fn poll_send_own_media(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), SessionEnd>> {
        self.poll_replay(cx)
    }

    fn write_timeout(&self) -> Option<Duration> {
        let Activity::Replaying(replay) = &self.activity else { return None };
        (!replay.player.is_live()).then_some(RTSP_REPLAY_WRITE_TIMEOUT)
    }

    fn on_drain(&mut self, role: Role) {
        self.redirect(role.as_str());
    }

    fn next_timeout(&self) -> Option<Now> {
        let reorder = if let Activity::Recording(recording) = &self.activity { recording.next_timeout() } else { None };
        Some(reorder.map_or(self.report_at, |at| at.min(self.report_at)))
    }

    fn on_timeout(&mut self, now: Now) -> Result<(), SessionEnd> {
        match &mut self.activity {
            Activity::Recording(recording) => {
                recording.handle_timeout(now)?;
                recording.count();
                self.claim_if_wanted();
            }
            Activity::Attending(attending) if let Some(end) = attending.ended() => return Err(end),
            Activity::Idle
                if let Some(reason) = self.reader_slot.as_ref().and_then(|reader_slot| reader_slot.ended()) =>
            {
                return Err(SessionEnd::Fabric(reason));
            }
            _ => {}
        }
        if self.report_at <= now {
            self.report_at = now.after(REPORT_INTERVAL);
            self.send_reports(now);
        }
        Ok(())
    }

    fn check_idle(&mut self, now: Now) -> Result<(), SessionEnd> {
        if let Tunnel::Post(post) = &self.tunnel {
            return post.check_open();
        }
        // A TCP reader counts as alive as long as it accepts data.
        if self.activity.sender().is_some_and(|sender| sender.is_interleaved()) {
            return Ok(());
        }
        match &self.activity {
            Activity::Recording(recording) => self.connection.check_publisher(recording.last_media(), now),
            _ if now.since(self.alive_at) <= RTSP_SESSION_TIMEOUT => Ok(()),
            Activity::Playing(_) | Activity::Replaying(_) | Activity::Attending(_) => {
                Err(SessionEnd::TimedOut("no keepalive request or RTCP report"))
            }
            Activity::Idle => Err(SessionEnd::TimedOut("no request")),
        }
    }

    fn poll_send_datagrams(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.activity.sender().map_or(Poll::Ready(Ok(())), |sender| sender.poll_ready(cx))
    }

    fn poll_receive_datagrams(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), SessionEnd>> {
        // The POST connection is the second input of an HTTP tunnel, which has no UDP.
        if matches!(self.tunnel, Tunnel::Get(_)) {
            return self.poll_posted(cx);
        }
        // Packets that arrive before the RECORD response is sent wait in the inbox.
        if self.routes.is_empty() || self.connection.is_waiting() && matches!(self.activity, Activity::Idle) {
            return Poll::Pending;
        }
        let mut datagrams = Vec::new();
        ready!(self.inbox.poll(cx, &mut datagrams));
        let now = self.connection.now();
        self.alive_at = now;
        // UDP has no backpressure, so drop the datagrams.
        if self.connection.is_throttled() {
            datagrams.clear();
        }
        for Datagram { tag: (track, port), bytes } in datagrams {
            SessionCounters::add(&self.record.counters.inbound_bytes, bytes.len());
            self.on_packet(track, port == PortKind::Rtcp, bytes, now);
        }
        Poll::Ready(self.flush())
    }

    fn on_close(&mut self) {
        // A BYE would tell the client that it has all of the interval.
        if let Activity::Replaying(replay) = &self.activity
            && replay.player.is_playing()
        {
            return info!(path = self.machine.path(), session = %self.record.id, "replay stopped before its end");
        }
        if let Some(sender) = self.activity.sender() {
            return sender.send_byes(&mut self.connection.write_queue);
        }
        match &mut self.activity {
            Activity::Recording(recording) => {
                recording.byes().into_iter().for_each(|(track, packet)| self.send_receiver_rtcp(track, &packet));
            }
            // An idle session has no RTCP, and a BYE to a group would disconnect all its members.
            _ => self.tear_down(),
        }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        for (port, address) in &self.routes {
            self.local.server.routers.of(*port).remove(*address, &self.inbox);
        }
    }
}

/// Returns an unpredictable random number.
pub(super) fn random_u32() -> u32 {
    Uuid::new_v4().as_u128() as u32
}
