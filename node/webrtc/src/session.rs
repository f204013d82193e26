//! One WebRTC client on the datagram loop: ICE, DTLS, then media.

use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};
use tracing::{debug, info};
use weft_cluster::Publication;
use weft_proto::media::TrackId;
use weft_proto::time::Now;
use weft_proto::webrtc::description::IceCredentials;
use weft_proto::webrtc::ice::{CandidatePair, LiteAgent};
use weft_proto::webrtc::negotiate::PublishTrack;
use weft_proto::webrtc::stun;
use weft_serve::io::worker::udp::{Datagram, UdpPort};
use weft_serve::session::SessionEnd;
use weft_serve::session::datagram_loop::{DatagramSession, Flow};
use weft_serve::session::permit::Role;
use weft_serve::session::reading::Reading;
use weft_serve::session::registry::{Registration, SessionCounters};

use super::activity::{Activity, labels};
use super::candidate_pairs::{self, CandidatePairs, CheckOutcome, new_credentials};
use super::data_channels::DataChannels;
use super::dtls::{self, DtlsError, DtlsTransport};
use super::mux::IceTarget;
use super::offer::PendingPublish;
use super::play::Player;
use super::publish::Publisher;
use super::registry::Details;
use super::server::LocalServer;
use super::track_gatherer::TrackGatherer;
use super::transmit::Transmitter;

const ICE_FAILED: &str =
    "ICE failed: the client did not reach the UDP port; check the firewall and `webrtcAdditionalHosts`";
const DTLS_TIMED_OUT: &str = "ICE connected, but the DTLS handshake timed out";
const HAS_B_FRAMES: &str = "the stream has B-frames, which browsers cannot play over WebRTC";

/// Interval of sender and receiver reports. Browsers use the same.
pub(super) const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Delay of the first periodic reports, which follow the initial burst of about 100 ms.
const FIRST_REPORT: Duration = Duration::from_millis(250);

/// A client's request for an ICE restart.
#[derive(Debug)]
pub(super) struct IceRestart {
    /// The client's new credentials.
    pub(super) remote: IceCredentials,
    /// Receives the new local credentials.
    pub(super) answer: oneshot::Sender<IceCredentials>,
}

/// The initial state of a session.
pub(super) enum InitialActivity {
    /// A reader, with its data channel tracks and their labels.
    Reading(Box<Player>, Vec<(TrackId, String)>),
    /// A publisher.
    Publishing(Box<PendingPublish>),
}

/// One session.
pub(super) struct Session {
    local_server: Rc<LocalServer>,
    record: Registration<Details>,
    pairs: CandidatePairs,
    dtls: DtlsTransport,
    activity: Activity,
    flow: Flow<Self>,
    restarts: mpsc::UnboundedReceiver<IceRestart>,
    /// Data channels, if the stream has data tracks.
    channels: Option<Box<DataChannels>>,
    out: Transmitter,
    report_at: Now,
    opened_at: Now,
}

/// The arguments of [`Session::new`].
pub(super) struct SessionParts {
    pub(super) local_server: Rc<LocalServer>,
    /// `None` if media uses TCP only.
    pub(super) port: Option<Rc<UdpPort>>,
    pub(super) record: Registration<Details>,
    pub(super) ice: LiteAgent,
    pub(super) dtls: DtlsTransport,
    pub(super) begin: InitialActivity,
}

impl Session {
    /// Creates a session and registers it with the mux.
    pub(super) fn new(parts: SessionParts) -> Self {
        let SessionParts { local_server, port, record, ice, dtls, begin } = parts;
        let target = IceTarget { inbox: Arc::default(), is_established: record.details.established.clone() };
        let flow = Flow::new(local_server.server.services.clone(), record.clone(), target.inbox.clone());
        let (now, (restart_sender, restarts)) = (flow.now(), mpsc::unbounded_channel());
        record.details.restarts.get_or_init(|| restart_sender);
        let mux = local_server.server.mux.clone();
        let pairs = CandidatePairs::new(mux.clone(), target, ice);
        let (activity, data) = match begin {
            InitialActivity::Reading(player, data) => (Activity::Playing(player), data),
            InitialActivity::Publishing(pending) => (Activity::Waiting(pending, None), Vec::new()),
        };
        let channels = (!data.is_empty()).then(|| Box::new(DataChannels::new(data, dtls.is_client())));
        Self {
            local_server,
            record,
            pairs,
            dtls,
            activity,
            flow,
            restarts,
            channels,
            out: Transmitter::new(port, mux),
            report_at: now.after(REPORT_INTERVAL),
            opened_at: now,
        }
    }

    fn on_restart(&mut self, IceRestart { remote, answer }: IceRestart) {
        let local = new_credentials();
        // Update it here, because concurrent requests are answered in any order.
        self.record.details.ice.lock().restart(&local, remote.clone());
        self.pairs.restart(local.clone(), remote);
        let _ = answer.send(local);
    }

    /// Handles a STUN message.
    fn on_check(&mut self, bytes: &Bytes, pair: CandidatePair, now: Now) -> Result<(), SessionEnd> {
        // Keep-alives are unauthenticated (RFC 8445 section 11), so anyone could keep a stream flowing to a reader that
        // has left. A reader's RTCP counts instead. A publisher only receives reports, and may be silent for longer
        // than a candidate pair lasts.
        if stun::is_indication(bytes) && self.record.role() == Some(Role::Publisher) {
            self.pairs.keep(pair, now);
        }
        let out = &self.out;
        let Some(checked) = self.pairs.handle_input(bytes, pair, now, |pair, answer| out.send(pair, answer)) else {
            return Ok(());
        };
        if let CheckOutcome::Selected(pair) = checked {
            let address = self.out.port.as_ref().and_then(|port| port.local_addr().ok());
            let (server, port) = (&self.local_server.server, address.map_or(0, |address| address.port()));
            server.mux.select_pair(pair);
            let local = server.local_candidate(pair, port);
            *self.record.details.selected_pair.lock() = Some((local, candidate_pairs::remote_candidate(pair)));
        }
        if self.pairs.is_selected() {
            self.dtls.begin(self.instant(now))?;
            self.send_dtls();
        }
        Ok(())
    }

    fn on_dtls(&mut self, bytes: &[u8], now: Now) -> Result<(), SessionEnd> {
        let heard = self.dtls.handle_input(bytes, self.instant(now));
        self.send_dtls();
        for heard in heard? {
            match heard {
                dtls::DtlsOutput::Established => self.on_established(now),
                dtls::DtlsOutput::Application(data) => {
                    self.with_channels(now, |channels, at| channels.handle_input(data, at));
                }
            }
        }
        Ok(())
    }

    /// Runs `work` on the data channels and sends their output. An error closes only the channels.
    fn with_channels(
        &mut self,
        now: Now,
        work: impl FnOnce(&mut DataChannels, Instant) -> Result<(), rtc::shared::error::Error>,
    ) {
        let instant = self.instant(now);
        let Some(channels) = &mut self.channels else { return };
        let mut done = work(channels, instant);
        while let Some(packets) = channels.poll_transmit(instant) {
            for packet in packets {
                done = done.and(self.dtls.write(&packet, instant).map_err(|error| {
                    debug!(%error, "data channels: nothing can be sent");
                    rtc::shared::error::Error::ErrConnClosed
                }));
            }
        }
        if let Err(error) = done {
            debug!(peer = %self.record.peer, %error, "data channels ended");
            self.channels = None;
        }
        self.send_dtls();
    }

    fn send_dtls(&mut self) {
        let Some(pair) = self.pairs.best() else { return };
        while let Some(datagram) = self.dtls.poll_transmit() {
            self.out.send(pair, &datagram);
        }
    }

    /// Starts media once the handshake is complete.
    fn on_established(&mut self, now: Now) {
        debug!(peer = %self.record.peer, "WebRTC session established");
        self.record.details.established.store(true, Ordering::Relaxed);
        match &mut self.activity {
            Activity::Playing(player) => {
                player.begin(now);
                self.report_at = now.after(FIRST_REPORT);
                let record = &self.record;
                info!(path = record.status().path, session = %record.id, peer = %record.peer, protocol = "WebRTC", user = record.user(), "reader joined");
            }
            Activity::Waiting(pending, gathering) => {
                let within = self.local_server.server.settings.load().track_timeout;
                *gathering = Some(TrackGatherer::new(&pending.negotiated, now, within));
            }
            Activity::Claiming(_) | Activity::Publishing(_) => {}
        }
    }

    /// Claims the path once every track has sent media, or the wait for the silent ones has timed out.
    fn claim_when_gathered(&mut self, now: Now) {
        let Activity::Waiting(pending, gatherer) = &mut self.activity else { return };
        let Some(gatherer) = gatherer.take_if(|gatherer| gatherer.is_over(now)) else { return };
        let ((tracks, silent, held), record) = (gatherer.finish(), &self.record);
        if !silent.is_empty() {
            let tracks = labels(silent.iter().map(|mapping| &mapping.track));
            info!(path = record.status().path, session = %record.id, peer = %record.peer, protocol = "WebRTC", tracks, "skipping tracks that sent no media");
        }
        debug!(path = record.status().path, session = %record.id, "WebRTC publisher is claiming its path");
        let claim = pending.publish(&tracks, self.flow.services.fabric.clone(), record.info());
        let claim = tokio::time::timeout(self.local_server.server.settings.load().handshake_timeout, claim);
        self.activity = Activity::Claiming(held);
        self.flow.defer(claim, |session, result| match result {
            Ok(Ok(publication)) => session.start_publishing(publication, tracks),
            Ok(Err(error)) => Err(SessionEnd::Failed(format!("publisher refused: {error}"))),
            Err(_) => Err(SessionEnd::TimedOut("waiting to publish to the path")),
        });
    }

    fn start_publishing(&mut self, publication: Publication, negotiated: Vec<PublishTrack>) -> Result<(), SessionEnd> {
        let (record, role) = (&self.record, if publication.is_active() { "publisher" } else { "standby" });
        let tracks = labels(negotiated.iter().map(|mapping| &mapping.track));
        info!(path = record.status().path, session = %record.id, peer = %record.peer, protocol = "WebRTC", tracks, user = record.user(), "{role} joined");
        let mut publisher = Box::new(Publisher::new(publication, negotiated, self.flow.now()));
        if let Activity::Claiming(held) = &mut self.activity {
            publisher.take_held(std::mem::take(held), &record.counters)?;
        }
        self.activity = Activity::Publishing(publisher);
        Ok(())
    }

    fn send_queued(&mut self) {
        let Some(pair) = self.pairs.best() else { return };
        let sent = self.out.flush(pair);
        if sent > 0 {
            SessionCounters::add(&self.record.counters.outbound_bytes, sent);
        }
    }

    fn instant(&self, now: Now) -> Instant {
        self.flow.services.fabric.clock().instant(now)
    }
}

impl DatagramSession for Session {
    type Tag = CandidatePair;

    fn flow(&mut self) -> &mut Flow<Self> {
        &mut self.flow
    }

    /// The first byte tells STUN, DTLS and SRTP apart (RFC 7983 section 7).
    fn on_datagram(
        &mut self,
        Datagram { tag: pair, bytes }: Datagram<CandidatePair>,
        now: Now,
    ) -> Result<(), SessionEnd> {
        match bytes.first() {
            Some(0..=3) => self.on_check(&bytes, pair, now)?,
            Some(20..=63) if self.pairs.is_proven(pair) => self.on_dtls(&bytes, now)?,
            Some(128..=191) if self.dtls.is_established() => {
                let counters = &self.record.counters;
                if self.activity.handle_input(&bytes, (&mut self.dtls, &mut self.out), counters, now) {
                    self.pairs.keep(pair, now);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn flush(&mut self, now: Now) -> Result<(), SessionEnd> {
        self.claim_when_gathered(now);
        self.send_queued();
        self.activity.flush(now)
    }

    fn poll_transmit(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.send_queued();
        self.out.poll_drain(cx)
    }

    fn publication(&mut self) -> Option<&mut Publication> {
        if let Activity::Publishing(publisher) = &mut self.activity { Some(publisher.publication()) } else { None }
    }

    fn reading(&mut self) -> Option<&mut Reading> {
        if let Activity::Playing(player) = &mut self.activity { player.reading() } else { None }
    }

    fn poll_media(&mut self, cx: &Context<'_>) -> Poll<Result<(), SessionEnd>> {
        let Activity::Playing(player) = &mut self.activity else { return Poll::Pending };
        if !self.dtls.is_established() {
            return Poll::Pending;
        }
        if let Some(timed_data) = &mut player.timed_data
            && self.channels.as_ref().is_some_and(|channels| channels.is_connected())
            && let lines = timed_data.take(cx)
            && !lines.is_empty()
        {
            self.with_channels(self.flow.now(), |channels, at| {
                lines.iter().try_for_each(|line| channels.send(TrackId::MESSAGES, line, at))
            });
            return Poll::Ready(Ok(()));
        }
        let (counters, flow) = (&self.record.counters, &self.flow);
        if player.poll_audio_feed(cx, (&mut self.dtls, &mut self.out), counters, || flow.now()) {
            return Poll::Ready(Ok(()));
        }
        if !player.poll_ready(cx) {
            return Poll::Pending;
        }
        let now = flow.now();
        player.pump(&mut self.dtls, &mut self.out, counters, now).ok_or_else(has_b_frames)?;
        let messages = player.take_messages();
        if !messages.is_empty() {
            self.with_channels(now, |channels, at| {
                messages.iter().try_for_each(|(track, message)| channels.send(*track, message, at))
            });
        }
        Poll::Ready(Ok(()))
    }

    fn poll_signaling(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        // The record holds the sender, so the channel never closes.
        let Some(restart) = ready!(self.restarts.poll_recv(cx)) else { return Poll::Pending };
        self.on_restart(restart);
        Poll::Ready(())
    }

    fn next_timeout(&self) -> Option<Now> {
        let channels = self.channels.as_ref().and_then(|channels| channels.next_timeout());
        let transport = self.dtls.next_timeout().into_iter().chain(channels).map(|at| {
            let now = self.flow.now();
            now.after(at.saturating_duration_since(self.instant(now)))
        });
        self.activity.next_timeout().into_iter().chain(transport).chain([self.report_at]).min()
    }

    fn on_timeout(&mut self, now: Now) -> Result<(), SessionEnd> {
        let instant = self.instant(now);
        if self.dtls.next_timeout().is_some_and(|at| at <= instant) {
            self.dtls.handle_timeout(instant)?;
            self.send_dtls();
        }
        if self.channels.as_ref().and_then(|channels| channels.next_timeout()).is_some_and(|at| at <= instant) {
            self.with_channels(now, DataChannels::handle_timeout);
        }
        self.claim_when_gathered(now);
        let counters = &self.record.counters;
        self.activity.handle_timeout((&mut self.dtls, &mut self.out), counters, now)?;
        if let Activity::Playing(player) = &mut self.activity {
            let transport = (&mut self.dtls, &mut self.out);
            player.adapt(transport, self.flow.is_blocked(), counters, now).ok_or_else(has_b_frames)?;
        }
        if self.report_at <= now {
            self.report_at = now.after(REPORT_INTERVAL);
            // Reports must not pile up behind a full socket.
            if self.dtls.is_established() && !self.flow.is_blocked() {
                self.activity.send_reports((&mut self.dtls, &mut self.out), counters, now);
            }
        }
        Ok(())
    }

    fn check_idle(&mut self, now: Now) -> Result<(), SessionEnd> {
        let handshake_timeout = self.local_server.server.settings.load().handshake_timeout;
        if !self.dtls.is_established() && now.since(self.opened_at) > handshake_timeout {
            return Err(SessionEnd::Failed(if self.pairs.is_empty() { ICE_FAILED } else { DTLS_TIMED_OUT }.into()));
        }
        if !self.pairs.expire(now) {
            return Err(SessionEnd::TimedOut("the client stopped responding"));
        }
        let config = self.flow.services.config.load();
        if self.activity.received_at().is_some_and(|received_at| now.since(received_at) > config.read_timeout) {
            return Err(SessionEnd::TimedOut("no data from the publisher"));
        }
        if let Activity::Playing(player) = &mut self.activity
            && self.flow.services.has_audience()
        {
            player.save_sends(config.merge_write);
        }
        Ok(())
    }

    fn on_close(&mut self) {
        if let Activity::Playing(player) = &self.activity
            && self.dtls.is_established()
        {
            player.send_byes(&mut self.dtls, &mut self.out);
        }
        self.dtls.close(self.instant(self.flow.now()));
        self.send_queued();
        self.send_dtls();
    }
}

fn has_b_frames() -> SessionEnd {
    SessionEnd::Failed(HAS_B_FRAMES.into())
}

impl From<DtlsError> for SessionEnd {
    fn from(error: DtlsError) -> Self {
        if matches!(error, DtlsError::Closed) { Self::Closed } else { Self::Failed(error.to_string()) }
    }
}
