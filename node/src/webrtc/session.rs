//! One browser from its offer to its end: runs ICE, agrees on keys, and acts on what comes.

use std::convert::Infallible;
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::sync::oneshot;
use tracing::{debug, info};
use weft_cluster::path::{EndReason, PublisherEvent};
use weft_proto::media::TrackId;
use weft_proto::time::Now;
use weft_proto::webrtc::description::IceCredentials;
use weft_proto::webrtc::ice::{CandidatePair, LiteAgent};
use weft_proto::webrtc::stun;

use super::activity::Activity;
use super::candidate_pairs::{self, CandidatePairs, CheckOutcome, new_credentials};
use super::data_channels::DataChannels;
use super::dtls::{self, DtlsTransport};
use super::end::CloseReason;
use super::inbox::{IceDatagram, InboxEvent, SessionInbox};
use super::offer::PendingPublish;
use super::play::Player;
use super::record::Details;
use super::server::LocalServer;
use super::track_gatherer::TrackGatherer;
use super::transmit::Transmitter;
use crate::session::SessionTimer;
use crate::session::permit::Role;
use crate::session::record::{Registration, SessionCounters};
use crate::worker::udp::UdpPort;

/// How often sender and receiver reports go out. Browsers send theirs so often.
pub(super) const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// When the first reports follow the burst of a join, which takes 100 ms or a little more.
const FIRST_REPORT: Duration = Duration::from_millis(250);

/// A client's request to begin ICE anew.
#[derive(Debug)]
pub(super) struct IceRestart {
    /// The client's new credentials.
    pub(super) remote: IceCredentials,
    /// Takes this end's.
    pub(super) answer: oneshot::Sender<IceCredentials>,
}

/// What a session begins with.
pub(super) enum InitialActivity {
    /// It reads; which of the tracks go over data channels, under which names.
    Reading(Box<Player>, Vec<(TrackId, String)>),
    /// It is to publish.
    Publishing(Box<PendingPublish>),
}

/// What a session woke for.
enum Event {
    Restart(IceRestart),
    Pump,
    Datagrams,
    Publisher(PublisherEvent),
    Timer,
}

/// One session.
pub(super) struct Session {
    local_server: Rc<LocalServer>,
    record: Registration<Details>,
    pairs: CandidatePairs,
    dtls: DtlsTransport,
    activity: Activity,
    inbox: Arc<SessionInbox>,
    datagrams: Vec<IceDatagram>,
    /// Data channels, where there is something for them.
    channels: Option<Box<DataChannels>>,
    out: Transmitter,
    timer: SessionTimer,
    report_at: Now,
    opened_at: Now,
    blocked_since: Option<Now>,
}

/// What a session is made of.
pub(super) struct SessionParts {
    pub(super) local_server: Rc<LocalServer>,
    /// None where media goes over TCP only.
    pub(super) port: Option<Rc<UdpPort>>,
    pub(super) record: Registration<Details>,
    pub(super) ice: LiteAgent,
    pub(super) dtls: DtlsTransport,
    pub(super) begin: InitialActivity,
}

impl Session {
    /// A session that the mux finds from now on.
    pub(super) fn new(parts: SessionParts) -> Self {
        let SessionParts { local_server, port, record, ice, dtls, begin } = parts;
        let clock = local_server.server.services.fabric.clock();
        let now = clock.now();
        let inbox = record.details.inbox.clone();
        let mux = local_server.server.mux.clone();
        let pairs = CandidatePairs::new(mux.clone(), inbox.clone(), ice);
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
            inbox,
            datagrams: Vec::new(),
            channels,
            out: Transmitter::new(port, mux),
            timer: SessionTimer::new(clock),
            report_at: now.after(REPORT_INTERVAL),
            opened_at: now,
            blocked_since: None,
        }
    }

    /// Runs until the end, says why it ended, cleans up.
    pub(super) async fn run(mut self) {
        let end = match self.serve().await {
            Ok(never) => match never {},
            Err(end) => end,
        };
        self.say_goodbye(&end);
    }

    async fn serve(&mut self) -> Result<Infallible, CloseReason> {
        loop {
            self.arm();
            match poll_fn(|cx| self.poll_wake(cx)).await? {
                Event::Restart(restart) => self.on_restart(restart),
                Event::Pump => self.on_pump()?,
                Event::Datagrams => {
                    self.on_datagrams()?;
                    // Other sessions of the worker get their turn, however much there is for this one.
                    tokio::task::yield_now().await;
                }
                Event::Publisher(event) => self.on_publisher(event)?,
                Event::Timer => self.on_timer()?,
            }
            self.activity.publish_gathered(&self.local_server.server, &**self.record, self.now()).await?;
            self.flush();
        }
    }

    fn poll_wake(&mut self, cx: &mut Context<'_>) -> Poll<Result<Event, CloseReason>> {
        let drained = self.poll_drained(cx)?;
        match &mut self.activity {
            Activity::Playing(player)
                if drained && self.dtls.is_established() && player.may_read() && player.reading.poll_woken(cx) =>
            {
                return Poll::Ready(Ok(Event::Pump));
            }
            Activity::Publishing(publishing) => {
                if let Poll::Ready(event) = publishing.publication().poll_event(cx) {
                    return Poll::Ready(Ok(Event::Publisher(event)));
                }
            }
            _ => {}
        }
        if let Poll::Ready(reason) = self.record.poll_stopped(cx) {
            return Poll::Ready(Err(CloseReason::Stopped(reason)));
        }
        // First: whoever is flooded with datagrams must notice that time passes.
        if self.timer.poll(cx).is_ready() {
            return Poll::Ready(Ok(Event::Timer));
        }
        self.inbox.poll(cx, &mut self.datagrams).map(|came| {
            Ok(match came {
                InboxEvent::Restart(restart) => Event::Restart(restart),
                InboxEvent::Datagrams => Event::Datagrams,
            })
        })
    }

    /// Sends what waits. Whether nothing is left, so that more may be taken from the log.
    fn poll_drained(&mut self, cx: &mut Context<'_>) -> Result<bool, CloseReason> {
        match self.out.poll_drain(cx) {
            Poll::Ready(Ok(())) => self.blocked_since = None,
            Poll::Ready(Err(error)) => return Err(CloseReason::Broken(error)),
            Poll::Pending => {
                self.blocked_since.get_or_insert(self.local_server.server.services.fabric.clock().now());
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn on_restart(&mut self, IceRestart { remote, answer }: IceRestart) {
        let local = new_credentials();
        // Here, for requests that came at once are answered in any order.
        self.record.details.ice.lock().restart(&local, remote.clone());
        self.pairs.restart(local.clone(), remote);
        let _ = answer.send(local);
    }

    fn on_datagrams(&mut self) -> Result<(), CloseReason> {
        let now = self.now();
        let mut datagrams = core::mem::take(&mut self.datagrams);
        for IceDatagram { pair, bytes } in datagrams.drain(..) {
            SessionCounters::add(&self.counters().inbound_bytes, bytes.len());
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
        }
        self.datagrams = datagrams;
        self.activity.flush(now)
    }

    /// A connectivity check.
    fn on_check(&mut self, bytes: &Bytes, pair: CandidatePair, now: Now) -> Result<(), CloseReason> {
        // Nobody signs a keep-alive (RFC 8445 section 11), so anybody could have a stream sent on to a reader who is
        // gone: a reader's reports count instead. A publisher is sent no more than reports, and may have nothing to say
        // for longer than a candidate pair lasts.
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

    fn on_dtls(&mut self, bytes: &[u8], now: Now) -> Result<(), CloseReason> {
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

    /// Does something with the data channels, and sends what they say. What goes wrong there ends them only.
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

    /// Keys are agreed: media goes.
    fn on_established(&mut self, now: Now) {
        debug!(peer = %self.record.peer, "WebRTC session established");
        self.record.details.established.store(true, Ordering::Relaxed);
        self.inbox.prove();
        match &mut self.activity {
            Activity::Playing(player) => {
                player.begin(now);
                self.report_at = now.after(FIRST_REPORT);
                let record = &self.record;
                info!(path = record.status().path, session = %record.id, peer = %record.peer, protocol = "WebRTC", "reader joined");
            }
            Activity::Waiting(pending, gathering) => {
                let within = self.local_server.server.settings.load().track_timeout;
                *gathering = Some(TrackGatherer::new(&pending.negotiated, now, within));
            }
            Activity::Publishing(_) => {}
        }
    }

    fn on_pump(&mut self) -> Result<(), CloseReason> {
        let now = self.now();
        let counters = self.record.counters.clone();
        let Activity::Playing(player) = &mut self.activity else { return Ok(()) };
        let more = player.pump(&mut self.dtls, &mut self.out, &counters, now).ok_or(CloseReason::Reordered)?;
        if let Some(reason) = player.reading.subscription.ended() {
            return Err(CloseReason::Fabric(reason));
        }
        // There is no word for it: a browser that is sent away asks again, and is told where.
        if player.reading.subscription.take_drain() {
            return Err(CloseReason::Fabric(EndReason::Drained));
        }
        if more {
            player.reading.wake();
        }
        let messages = player.take_messages();
        if !messages.is_empty() {
            self.with_channels(now, |channels, at| {
                messages.iter().try_for_each(|(track, message)| channels.send(*track, message, at))
            });
        }
        Ok(())
    }

    fn on_publisher(&mut self, event: PublisherEvent) -> Result<(), CloseReason> {
        match event {
            PublisherEvent::Ended(reason) => Err(CloseReason::Fabric(reason)),
            PublisherEvent::Drain => Err(CloseReason::Fabric(EndReason::Drained)),
            PublisherEvent::KeyframeWanted | PublisherEvent::DemandGone => Ok(()),
        }
    }

    fn on_timer(&mut self) -> Result<(), CloseReason> {
        let now = self.now();
        let instant = self.instant(now);
        if self.dtls.next_timeout().is_some_and(|at| at <= instant) {
            self.dtls.handle_timeout(instant)?;
            self.send_dtls();
        }
        if self.channels.as_ref().and_then(|channels| channels.next_timeout()).is_some_and(|at| at <= instant) {
            self.with_channels(now, DataChannels::handle_timeout);
        }
        let counters = &self.record.counters;
        self.activity.handle_timeout((&mut self.dtls, &mut self.out), counters, now)?;
        if self.report_at <= now {
            self.report_at = now.after(REPORT_INTERVAL);
            // Nothing is added for who takes nothing.
            if self.dtls.is_established() && self.blocked_since.is_none() {
                let counters = &self.record.counters;
                self.activity.send_reports((&mut self.dtls, &mut self.out), counters, now);
            }
        }
        if self.timer.take_tick(now) {
            // A reader whose link is full is not asked for more, and must hear that it is over all the same.
            if let Some(reason) = self.activity.ended() {
                return Err(CloseReason::Fabric(reason));
            }
            if let Activity::Playing(player) = &mut self.activity {
                player.reading.report_skips(&**self.record);
            }
            self.check_timeouts(now)?;
        }
        Ok(())
    }

    fn check_timeouts(&mut self, now: Now) -> Result<(), CloseReason> {
        let (settings, config) =
            (self.local_server.server.settings.load(), self.local_server.server.services.config.load());
        if !self.dtls.is_established() && now.since(self.opened_at) > settings.handshake_timeout {
            return Err(if self.pairs.is_empty() { CloseReason::IceTimeout } else { CloseReason::NoKeys });
        }
        if !self.pairs.expire(now) {
            return Err(CloseReason::TimedOut("the client stopped responding"));
        }
        if self.blocked_since.is_some_and(|since| now.since(since) > config.write_timeout) {
            return Err(CloseReason::TimedOut("nothing can be sent to the client"));
        }
        if self.activity.received_at().is_some_and(|received_at| now.since(received_at) > config.read_timeout) {
            return Err(CloseReason::TimedOut("no data from the publisher"));
        }
        Ok(())
    }

    /// Sets the timer to the next thing that is due.
    fn arm(&mut self) {
        let clock = self.local_server.server.services.fabric.clock();
        let now = clock.now();
        let channels = self.channels.as_ref().and_then(|channels| channels.next_timeout());
        let handshake = self.dtls.next_timeout().into_iter().chain(channels).map(|at| {
            let left = at.saturating_duration_since(clock.instant(now));
            now.after(left)
        });
        self.timer.arm(self.activity.next_timeout().into_iter().chain(handshake).chain([self.report_at]));
    }

    fn flush(&mut self) {
        let Some(pair) = self.pairs.best() else { return };
        let sent = self.out.flush(pair);
        SessionCounters::add(&self.counters().outbound_bytes, sent);
    }

    /// Tells the client, if it still listens.
    fn say_goodbye(mut self, end: &CloseReason) {
        self.record.log_end(end);
        if let Activity::Playing(player) = &self.activity
            && self.dtls.is_established()
        {
            player.send_byes(&mut self.dtls, &mut self.out);
        }
        self.dtls.close(self.instant(self.now()));
        self.flush();
        self.send_dtls();
    }

    fn counters(&self) -> &SessionCounters {
        &self.record.counters
    }

    fn now(&self) -> Now {
        self.local_server.server.services.fabric.clock().now()
    }

    fn instant(&self, now: Now) -> Instant {
        self.local_server.server.services.fabric.clock().instant(now)
    }
}
