//! One SRT connection on the datagram loop: feeds the state machine, and moves media between it and the fabric.

use std::io;
use std::num::NonZeroU8;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tracing::info;
use weft_cluster::path::EndReason;
use weft_cluster::{Publication, PublishError};
use weft_media::egress::ts::TsReader;
use weft_media::ingress::ts::{TsIngress, TsIngressError};
use weft_proto::id::PathName;
use weft_proto::media::Tracks;
use weft_proto::srt::{IncomingCall, Rejection, SrtConnection};
use weft_proto::time::Now;
use weft_serve::io::worker::Worker;
use weft_serve::io::worker::admission::AdmissionGuard;
use weft_serve::io::worker::udp::Datagram;
use weft_serve::pull::labels;
use weft_serve::session::SessionEnd;
use weft_serve::session::datagram_loop::{DatagramSession, Flow};
use weft_serve::session::permit::Role;
use weft_serve::session::reading::Reading;
use weft_serve::session::registry::{Registration, SessionCounters, SessionRecord};

use super::api::{KIND, LinkDetails};
use super::budget::BufferShare;
use super::calls::{CallRoute, SrtArrival};
use super::outlet::Outlet;
use super::server::SrtServer;

/// One connection.
pub(super) struct Session {
    pub(super) activity: Activity,
    pub(super) flow: Flow<Self>,
    pub(super) record: Registration<LinkDetails>,
    pub(super) server: Arc<SrtServer>,
    pub(super) worker: Rc<Worker>,
    pub(super) call: Box<IncomingCall>,
    pub(super) route: CallRoute,
    /// The requested role and path, for the log.
    pub(super) requested: (Role, String),
    /// Set once the passphrase is verified. It stays silent until the call is accepted.
    pub(super) link: Option<SrtConnection>,
    /// When to accept a reader that still waits for its stream.
    pub(super) accept_at: Option<Now>,
    /// The response to the call if the session ends now.
    pub(super) rejection: Rejection,
    pub(super) idle_timeout: Duration,
    is_accepted: bool,
    outlet: Outlet,
    admitted: AdmissionGuard,
}

/// The connection's role.
pub(super) enum Activity {
    /// The call is being decided.
    Idle,
    Playing(Box<Player>),
    Publishing(Box<Publisher>),
}

pub(super) struct Player {
    pub(super) reading: Reading,
    pub(super) muxed: TsReader,
}

pub(super) struct Publisher {
    pub(super) path: PathName,
    pub(super) standby: Option<NonZeroU8>,
    pub(super) ingress: TsIngress,
    pub(super) is_claiming: bool,
    pub(super) share: BufferShare,
}

impl Session {
    pub(super) fn new(
        server: Arc<SrtServer>,
        worker: Rc<Worker>,
        call: Box<IncomingCall>,
        route: CallRoute,
        outlet: Outlet,
        admitted: AdmissionGuard,
    ) -> Self {
        let record = server.sessions.add(SessionRecord::new(&KIND, outlet.peer, LinkDetails::default()));
        Self {
            activity: Activity::Idle,
            flow: Flow::new(server.services.clone(), record.clone(), route.inbox.clone()).with_connect_hook(),
            record,
            server,
            worker,
            call,
            route,
            requested: (Role::Reader, String::new()),
            link: None,
            accept_at: None,
            rejection: Rejection::CLOSED,
            idle_timeout: Duration::ZERO,
            is_accepted: false,
            outlet,
            admitted,
        }
    }

    /// Completes the handshake, unless that has happened already.
    pub(super) fn accept(&mut self) {
        let Some(link) = self.link.as_mut().filter(|_| !self.is_accepted) else { return };
        link.respond(self.flow.now());
        (self.is_accepted, self.accept_at) = (true, None);
        self.admitted.establish();
    }

    /// Publishes the payloads that are due, and claims the path once the tracks are known.
    fn advance(&mut self, now: Now) -> Result<(), SessionEnd> {
        let Some(link) = &mut self.link else { return Ok(()) };
        let Activity::Publishing(publisher) = &mut self.activity else {
            return if link.is_closed() { Err(SessionEnd::Closed) } else { Ok(()) };
        };
        while let Some(payload) = link.poll_payload(now) {
            publisher.ingress.push(&payload, now);
        }
        let tracks = publisher.ingress.advance(now).map_err(|error| match error {
            TsIngressError::Replaced => SessionEnd::Fabric(EndReason::Replaced),
            error => SessionEnd::Failed(error.to_string()),
        })?;
        if let Some(tracks) = tracks {
            publisher.is_claiming = true;
            let (fabric, info, claimed) = (self.flow.services.fabric.clone(), self.record.info(), tracks.clone());
            let (path, standby) = (publisher.path.clone(), publisher.standby);
            let claim = async move { fabric.publish_as(path, info, claimed, standby).await };
            self.flow.defer(claim, move |session, claimed| session.on_claimed(claimed, &tracks));
        }
        if link.is_closed() && !publisher.is_claiming {
            publisher.ingress.finish(now);
            return Err(SessionEnd::Closed);
        }
        Ok(())
    }

    fn on_claimed(&mut self, claimed: Result<Publication, PublishError>, tracks: &Tracks) -> Result<(), SessionEnd> {
        let publication = claimed.map_err(|error| self.refuse(&error.into()))?;
        let (path, session, peer) = (publication.path(), self.record.id, self.record.peer);
        info!(%path, %session, %peer, protocol = KIND.protocol, tracks = %labels(tracks), user = self.record.user(), "publisher joined");
        if let Activity::Publishing(publisher) = &mut self.activity {
            publisher.ingress.begin(publication);
            publisher.is_claiming = false;
        }
        self.advance(self.flow.now())
    }
}

impl DatagramSession for Session {
    type Tag = SrtArrival;

    fn flow(&mut self) -> &mut Flow<Self> {
        &mut self.flow
    }

    fn on_datagram(&mut self, datagram: Datagram<SrtArrival>, now: Now) -> Result<(), SessionEnd> {
        match (self.link.as_mut().filter(|_| self.is_accepted), datagram.tag) {
            (Some(link), SrtArrival::Packet) => link.handle_datagram(&datagram.bytes, now),
            (Some(link), SrtArrival::Conclusion) => link.respond(now),
            (None, _) => {}
        }
        Ok(())
    }

    fn flush(&mut self, now: Now) -> Result<(), SessionEnd> {
        self.advance(now)
    }

    fn poll_transmit(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Some(link) = self.link.as_mut().filter(|_| self.is_accepted) else { return Poll::Ready(Ok(())) };
        let sent = self.outlet.poll_send(link, self.flow.now(), cx);
        if self.outlet.sent_bytes > 0 {
            SessionCounters::add(&self.record.counters.outbound_bytes, std::mem::take(&mut self.outlet.sent_bytes));
        }
        ready!(sent)?;
        if let (Activity::Playing(player), false) = (&mut self.activity, link.has_queued()) {
            player.reading.note_written();
        }
        Poll::Ready(Ok(()))
    }

    fn publication(&mut self) -> Option<&mut Publication> {
        if let Activity::Publishing(publisher) = &mut self.activity { publisher.ingress.publication() } else { None }
    }

    fn reading(&mut self) -> Option<&mut Reading> {
        if let Activity::Playing(player) = &mut self.activity { Some(&mut player.reading) } else { None }
    }

    fn poll_media(&mut self, cx: &Context<'_>) -> Poll<Result<(), SessionEnd>> {
        let (Activity::Playing(player), Some(link)) = (&mut self.activity, &mut self.link) else {
            return Poll::Pending;
        };
        if link.is_backlogged() || !player.reading.poll_readable(cx) {
            return Poll::Pending;
        }
        let batch = player.reading.read();
        let now = self.flow.now();
        let mut bytes = 0;
        for delivery in &batch {
            let Some(packets) = player.muxed.packets(delivery) else { continue };
            link.send(&packets, delivery.entry.dts_micros, now);
            bytes += packets.len();
        }
        player.reading.recycle(batch);
        player.reading.subscription.count_sent(bytes);
        Poll::Ready(Ok(()))
    }

    /// SRT has no redirect and many encoders do not reconnect, so clients stay until the drain's deadline.
    fn on_drain(&mut self) -> Result<(), SessionEnd> {
        Ok(())
    }

    fn next_timeout(&self) -> Option<Now> {
        // While the socket is full, overdue packets must not keep the timer firing.
        let is_running = |link: &&SrtConnection| self.is_accepted && !link.is_closed() && !self.flow.is_blocked();
        let link = self.link.as_ref().filter(is_running).map(SrtConnection::next_timeout);
        let ingress = match &self.activity {
            Activity::Publishing(publisher) => publisher.ingress.next_timeout(),
            _ => None,
        };
        [self.accept_at, link, ingress].into_iter().flatten().min()
    }

    fn on_timeout(&mut self, now: Now) -> Result<(), SessionEnd> {
        if self.accept_at.is_some_and(|at| at <= now) {
            self.accept();
        }
        self.advance(now)
    }

    fn check_idle(&mut self, now: Now) -> Result<(), SessionEnd> {
        let Some(link) = self.link.as_ref().filter(|_| self.is_accepted) else { return Ok(()) };
        let stats = link.stats();
        self.record.details.update(&stats, now);
        if now.since(link.heard_at()) > self.idle_timeout {
            return Err(SessionEnd::TimedOut("no packets from the client"));
        }
        if let Activity::Playing(player) = &mut self.activity {
            player.reading.allow_delay(self.flow.services.config.load().merge_write);
        }
        let Activity::Publishing(publisher) = &mut self.activity else { return Ok(()) };
        if now.since(publisher.ingress.last_media()) > self.idle_timeout + stats.latency {
            return Err(SessionEnd::TimedOut("no media in the publisher's MPEG-TS"));
        }
        if !publisher.share.hold(stats.buffered.bytes as usize + publisher.ingress.buffered_bytes()) {
            return Err(SessionEnd::Failed("the node's SRT buffers are full: lower the latency".into()));
        }
        Ok(())
    }

    fn on_close(&mut self) {
        let now = self.flow.now();
        self.route.end(self.rejection, now);
        match self.link.as_mut().filter(|_| self.is_accepted) {
            Some(link) => self.outlet.close(link, now),
            None => self.outlet.send(&self.call.reject(self.rejection)),
        }
    }
}
