//! One RTSP connection: feeds its machine, and moves media between the client and the fabric.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::BytesMut;
use uuid::Uuid;
use weft_cluster::{Publication, ReaderHandle};
use weft_proto::rtsp::machine::ServerMachine;
use weft_proto::rtsp::{MessageReader, Response, RtspMessage, write_interleaved_header};
use weft_proto::sdp::MediaDescription;
use weft_proto::time::Now;

use super::api::{Details, ENCRYPTED, PLAIN};
use super::auth::ReaderPermit;
use super::multicast::MulticastGroup;
use super::play::{CNAME, Player};
use super::record::Publisher;
use super::server::LocalServer;
use super::udp::{PortKind, TrackPort};
use crate::limits::RTSP_SESSION_TIMEOUT;
use crate::session::SessionEnd;
use crate::session::attending::Attending;
use crate::session::permit::Role;
use crate::session::reading::Reading;
use crate::session::record::{Registration, SessionCounters, SessionRecord};
use crate::session::stream_loop::{Accepted, Connection, StreamSession};
use crate::worker::udp::{Datagram, UdpInbox};

/// How often sender and receiver reports go out (RFC 3550 section 6.2: 5 s).
pub(super) const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// When the first reports follow the burst of a join, which takes 100 ms or a little more.
const FIRST_REPORT: Duration = Duration::from_millis(250);

/// One connection.
pub(super) struct Session {
    pub(super) activity: Activity,
    pub(super) connection: Connection<Self>,
    pub(super) record: Registration<Details>,
    pub(super) local: Rc<LocalServer>,
    reader: MessageReader,
    pub(super) machine: ServerMachine,
    /// Of its Digest challenges.
    pub(super) nonce: String,
    /// Shared with the deferred work that asks for it.
    pub(super) last_permit: Rc<RefCell<Option<ReaderPermit>>>,
    /// What a publisher has announced.
    pub(super) media: Vec<MediaDescription>,
    pub(super) inbox: Arc<UdpInbox<TrackPort>>,
    /// The client's UDP ports that lead to `inbox`.
    pub(super) routes: Vec<(PortKind, SocketAddr)>,
    pub(super) group: Option<Arc<MulticastGroup>>,
    /// Counts for `maxReaders` from the first SETUP on, also during a pause.
    pub(super) place: Option<Arc<ReaderHandle>>,
    report_at: Now,
    /// Last request or datagram: the session lives.
    pub(super) alive_at: Now,
}

/// What a session does with media.
pub(super) enum Activity {
    /// Nothing.
    Idle,
    /// Reads.
    Playing(Box<Player>),
    /// Is served by the sender of a multicast group.
    Attending(Attending),
    /// Publishes.
    Recording(Box<Publisher>),
}

impl Session {
    pub(super) fn new(local: Rc<LocalServer>, accepted: Accepted) -> Self {
        let kind = if accepted.is_encrypted { &ENCRYPTED } else { &PLAIN };
        let mut record = SessionRecord::new(kind, accepted.peer, Details::default());
        record.parent = Some(Uuid::new_v4());
        let record = local.server.sessions.add(record);
        let connection = Connection::new(local.server.services.clone(), record.clone(), accepted);
        let now = connection.now();
        // What clients must show is another secret than the id that the API lists.
        let secret = || Uuid::new_v4().simple().to_string();
        Self {
            activity: Activity::Idle,
            connection,
            record,
            reader: MessageReader::new(),
            machine: ServerMachine::new(secret(), local.capabilities(accepted.is_encrypted)),
            local,
            nonce: secret(),
            last_permit: Rc::default(),
            media: Vec::new(),
            inbox: Arc::default(),
            routes: Vec::new(),
            group: None,
            place: None,
            report_at: now.after(REPORT_INTERVAL),
            alive_at: now,
        }
    }

    fn on_interleaved(&mut self, channel: u8, data: bytes::Bytes, now: Now) {
        let Some((track, is_rtcp)) = self.machine.track_of_channel(channel) else { return };
        match &mut self.activity {
            Activity::Recording(recording) => recording.packet(track, is_rtcp, data, now),
            Activity::Playing(_) if is_rtcp => self.on_receiver_report(&data),
            _ => {}
        }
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
        match &mut self.activity {
            // Nothing is added for a reader that takes nothing.
            Activity::Playing(player) if !self.connection.is_blocked() => {
                player.send_reports(&mut self.connection.write_queue, &self.record.counters);
            }
            Activity::Recording(recording) => {
                let reports = recording.reports(now, CNAME);
                reports.into_iter().for_each(|(track, packet)| self.send_receiver_rtcp(track, &packet));
            }
            _ => {}
        }
    }

    fn send_receiver_rtcp(&mut self, track: usize, packet: &[u8]) {
        let set_up = self.machine.tracks().iter().find(|set_up| set_up.track == track);
        let Some(transport) = set_up.map(|set_up| &set_up.transport) else { return };
        SessionCounters::add(&self.record.counters.outbound_rtcp, 1);
        match (transport.interleaved, transport.client_port, &self.local.udp) {
            (Some(channels), ..) => {
                if let Some(header) = write_interleaved_header(channels.rtcp, packet.len()) {
                    self.connection.write_queue.push([&header[..], packet].concat().into());
                }
            }
            (None, Some(ports), Some(udp)) => {
                // A report that does not leave now is worth nothing later.
                let _ = udp.rtcp.try_send(SocketAddr::new(self.record.peer.ip(), ports.rtcp), packet, None);
            }
            _ => {}
        }
    }

    /// Players that were given squeezed times learn the true relation of the tracks soon, not after a whole interval.
    pub(super) fn report_soon(&mut self) {
        self.report_at = self.connection.now().after(FIRST_REPORT);
    }

    pub(super) fn send(&mut self, response: &Response) {
        let mut bytes = Vec::with_capacity(512);
        response.write(&mut bytes);
        self.send_bytes(bytes);
    }

    pub(super) fn send_bytes(&mut self, bytes: Vec<u8>) {
        self.connection.write_queue.answer(bytes.into());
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
        let now = self.connection.read_at();
        match self.reader.next() {
            Ok(None) => return Ok(false),
            Ok(Some(RtspMessage::Interleaved { channel, data })) => self.on_interleaved(channel, data, now),
            Ok(Some(RtspMessage::Request(request))) => {
                self.alive_at = now;
                self.on_request(request)?;
            }
            Ok(Some(RtspMessage::Response(_))) => {}
            Err(error) => {
                self.send(&Response::new(error.status()));
                return Err(SessionEnd::Protocol(error.to_string()));
            }
        }
        Ok(true)
    }

    fn flush(&mut self) -> Result<(), SessionEnd> {
        if let Activity::Recording(recording) = &mut self.activity {
            recording.flush(self.connection.now())?;
        }
        Ok(())
    }

    fn incomplete_bytes(&self) -> usize {
        if let Activity::Recording(recording) = &self.activity { recording.begun_bytes() } else { 0 }
    }

    fn publication(&mut self) -> Option<&mut Publication> {
        if let Activity::Recording(recording) = &mut self.activity { Some(recording.publication()) } else { None }
    }

    fn reading(&mut self) -> Option<&mut Reading> {
        if let Activity::Playing(player) = &mut self.activity { Some(&mut player.reading) } else { None }
    }

    fn send_media(&mut self) {
        if let Activity::Playing(player) = &mut self.activity {
            player.pump(&mut self.connection.write_queue, &self.record.counters);
        }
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
            }
            Activity::Attending(attending) if let Some(end) = attending.ended() => return Err(end),
            Activity::Idle if let Some(reason) = self.place.as_ref().and_then(|place| place.ended()) => {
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
        match &self.activity {
            Activity::Recording(recording) => self.connection.check_publisher(recording.last_media(), now),
            // A reader over TCP shows that it lives by taking what is written.
            Activity::Playing(player) if player.is_interleaved() => Ok(()),
            _ if now.since(self.alive_at) <= RTSP_SESSION_TIMEOUT => Ok(()),
            Activity::Playing(_) | Activity::Attending(_) => {
                Err(SessionEnd::TimedOut("no keepalive request or RTCP report"))
            }
            Activity::Idle => Err(SessionEnd::TimedOut("no request")),
        }
    }

    fn poll_send_datagrams(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Activity::Playing(player) = &mut self.activity { player.poll_ready(cx) } else { Poll::Ready(Ok(())) }
    }

    fn poll_receive_datagrams(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), SessionEnd>> {
        // Packets that overtake the answer to RECORD wait in the inbox.
        if self.routes.is_empty() || self.connection.is_waiting() && matches!(self.activity, Activity::Idle) {
            return Poll::Pending;
        }
        let mut datagrams = Vec::new();
        ready!(self.inbox.poll(cx, &mut datagrams));
        let now = self.connection.now();
        self.alive_at = now;
        // Their sender cannot be made to wait.
        if self.connection.is_throttled() {
            datagrams.clear();
        }
        for Datagram { tag: (track, port), bytes } in datagrams {
            SessionCounters::add(&self.record.counters.inbound_bytes, bytes.len());
            match &mut self.activity {
                Activity::Recording(recording) => {
                    recording.packet(track, port == PortKind::Rtcp, bytes, now);
                }
                Activity::Playing(_) if port == PortKind::Rtcp => self.on_receiver_report(&bytes),
                _ => {}
            }
        }
        Poll::Ready(self.flush())
    }

    fn say_goodbye(&mut self) {
        match &mut self.activity {
            Activity::Playing(player) => player.send_byes(&mut self.connection.write_queue),
            Activity::Recording(recording) => {
                recording.byes().into_iter().for_each(|(track, packet)| self.send_receiver_rtcp(track, &packet));
            }
            // An idle session has no RTCP, and a BYE to a group would end all its members.
            Activity::Idle | Activity::Attending(_) => self.tear_down(),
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

/// An unguessable number.
pub(super) fn random_u32() -> u32 {
    Uuid::new_v4().as_u128() as u32
}
