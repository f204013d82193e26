//! One browser from its offer to its end: finds the way, agrees on keys, and acts on what comes.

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
use weft_proto::webrtc::description::Credentials;
use weft_proto::webrtc::ice::{LiteAgent, Way};
use weft_proto::webrtc::stun;

use super::activity::Activity;
use super::data::Channels;
use super::end::End;
use super::gathering::Gathering;
use super::inbox::{Came, Datagram, Inbox};
use super::offer::Wanted;
use super::outgoing::Outgoing;
use super::playing::Playing;
use super::record::Details;
use super::secure::{self, Secure};
use super::server::LocalServer;
use super::ways::{self, Checked, Ways, new_credentials};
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
    pub(super) remote: Credentials,
    /// Takes this end's.
    pub(super) answer: oneshot::Sender<Credentials>,
}

/// What a session begins with.
pub(super) enum Begin {
    /// It reads; which of the tracks go over data channels, under which names.
    Reading(Box<Playing>, Vec<(TrackId, String)>),
    /// It is to publish.
    Publishing(Box<Wanted>),
}

/// What a session woke for.
enum Wake {
    Restart(IceRestart),
    Pump,
    Datagrams,
    Publisher(PublisherEvent),
    Timer,
}

/// One session.
pub(super) struct Session {
    site: Rc<LocalServer>,
    record: Registration<Details>,
    ways: Ways,
    secure: Secure,
    activity: Activity,
    inbox: Arc<Inbox>,
    datagrams: Vec<Datagram>,
    /// Data channels, where there is something for them.
    channels: Option<Box<Channels>>,
    out: Outgoing,
    timer: SessionTimer,
    report_at: Now,
    opened_at: Now,
    blocked_since: Option<Now>,
}

/// What a session is made of.
pub(super) struct Parts {
    pub(super) site: Rc<LocalServer>,
    /// None where media goes over TCP only.
    pub(super) port: Option<Rc<UdpPort>>,
    pub(super) record: Registration<Details>,
    pub(super) ice: LiteAgent,
    pub(super) secure: Secure,
    pub(super) begin: Begin,
}

impl Session {
    /// A session that the mux finds from now on.
    pub(super) fn new(parts: Parts) -> Self {
        let Parts { site, port, record, ice, secure, begin } = parts;
        let clock = site.server.services.fabric.clock();
        let now = clock.now();
        let inbox = record.details.inbox.clone();
        let mux = site.server.mux.clone();
        let ways = Ways::new(mux.clone(), inbox.clone(), ice);
        let (activity, data) = match begin {
            Begin::Reading(playing, data) => (Activity::Playing(playing), data),
            Begin::Publishing(wanted) => (Activity::Waiting(wanted, None), Vec::new()),
        };
        let channels = (!data.is_empty()).then(|| Box::new(Channels::new(data, secure.is_client())));
        Self {
            site,
            record,
            ways,
            secure,
            activity,
            inbox,
            datagrams: Vec::new(),
            channels,
            out: Outgoing::new(port, mux),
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

    async fn serve(&mut self) -> Result<Infallible, End> {
        loop {
            self.arm();
            match poll_fn(|cx| self.poll_wake(cx)).await? {
                Wake::Restart(restart) => self.on_restart(restart),
                Wake::Pump => self.on_pump()?,
                Wake::Datagrams => {
                    self.on_datagrams()?;
                    // Other sessions of the worker get their turn, however much there is for this one.
                    tokio::task::yield_now().await;
                }
                Wake::Publisher(event) => self.on_publisher(event)?,
                Wake::Timer => self.on_timer()?,
            }
            self.activity.publish_gathered(&self.site.server, &**self.record, self.now()).await?;
            self.flush();
        }
    }

    fn poll_wake(&mut self, cx: &mut Context<'_>) -> Poll<Result<Wake, End>> {
        let drained = self.poll_drained(cx)?;
        match &mut self.activity {
            Activity::Playing(playing)
                if drained && self.secure.is_established() && playing.may_read() && playing.reading.poll_woken(cx) =>
            {
                return Poll::Ready(Ok(Wake::Pump));
            }
            Activity::Publishing(publishing) => {
                if let Poll::Ready(event) = publishing.publication().poll_event(cx) {
                    return Poll::Ready(Ok(Wake::Publisher(event)));
                }
            }
            _ => {}
        }
        if let Poll::Ready(reason) = self.record.poll_stopped(cx) {
            return Poll::Ready(Err(End::Stopped(reason)));
        }
        // First: whoever is flooded with datagrams must notice that time passes.
        if self.timer.poll(cx).is_ready() {
            return Poll::Ready(Ok(Wake::Timer));
        }
        self.inbox.poll(cx, &mut self.datagrams).map(|came| {
            Ok(match came {
                Came::Restart(restart) => Wake::Restart(restart),
                Came::Datagrams => Wake::Datagrams,
            })
        })
    }

    /// Sends what waits. Whether nothing is left, so that more may be taken from the log.
    fn poll_drained(&mut self, cx: &mut Context<'_>) -> Result<bool, End> {
        match self.out.poll_drain(cx) {
            Poll::Ready(Ok(())) => self.blocked_since = None,
            Poll::Ready(Err(error)) => return Err(End::Broken(error)),
            Poll::Pending => {
                self.blocked_since.get_or_insert(self.site.server.services.fabric.clock().now());
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn on_restart(&mut self, IceRestart { remote, answer }: IceRestart) {
        let local = new_credentials();
        // Here, for requests that came at once are answered in any order.
        self.record.details.ice.lock().restart(&local, remote.clone());
        self.ways.restart(local.clone(), remote);
        let _ = answer.send(local);
    }

    fn on_datagrams(&mut self) -> Result<(), End> {
        let now = self.now();
        let mut datagrams = core::mem::take(&mut self.datagrams);
        for Datagram { way, bytes } in datagrams.drain(..) {
            SessionCounters::add(&self.counters().inbound_bytes, bytes.len());
            match bytes.first() {
                Some(0..=3) => self.on_check(&bytes, way, now)?,
                Some(20..=63) if self.ways.is_proven(way) => self.on_dtls(&bytes, now)?,
                Some(128..=191) if self.secure.is_established() => {
                    let counters = &self.record.counters;
                    if self.activity.hear(&bytes, (&mut self.secure, &mut self.out), counters, now) {
                        self.ways.keep(way, now);
                    }
                }
                _ => {}
            }
        }
        self.datagrams = datagrams;
        self.activity.flush(now)
    }

    /// A connectivity check.
    fn on_check(&mut self, bytes: &Bytes, way: Way, now: Now) -> Result<(), End> {
        // Nobody signs a keep-alive (RFC 8445 section 11), so anybody could have a stream sent on to a reader who is gone: a reader's
        // reports count instead. A publisher is sent no more than reports, and may have nothing to say for longer than a way lasts.
        if stun::is_indication(bytes) && self.record.role() == Some(Role::Publisher) {
            self.ways.keep(way, now);
        }
        let out = &self.out;
        let Some(checked) = self.ways.hear(bytes, way, now, |way, answer| out.send(way, answer)) else { return Ok(()) };
        if let Checked::Selected(way) = checked {
            let address = self.out.port.as_ref().and_then(|port| port.local_addr().ok());
            let (server, port) = (&self.site.server, address.map_or(0, |address| address.port()));
            server.mux.select_way(way);
            let local = server.local_candidate(way, port);
            *self.record.details.selected_pair.lock() = Some((local, ways::remote_candidate(way)));
        }
        if self.ways.is_selected() {
            self.secure.begin(self.instant(now))?;
            self.send_dtls();
        }
        Ok(())
    }

    fn on_dtls(&mut self, bytes: &[u8], now: Now) -> Result<(), End> {
        let heard = self.secure.hear(bytes, self.instant(now));
        self.send_dtls();
        for heard in heard? {
            match heard {
                secure::Heard::Established => self.on_established(now),
                secure::Heard::Application(data) => self.with_channels(now, |channels, at| channels.hear(data, at)),
            }
        }
        Ok(())
    }

    /// Does something with the data channels, and sends what they say. What goes wrong there ends them only.
    fn with_channels(
        &mut self,
        now: Now,
        work: impl FnOnce(&mut Channels, Instant) -> Result<(), rtc::shared::error::Error>,
    ) {
        let instant = self.instant(now);
        let Some(channels) = &mut self.channels else { return };
        let mut done = work(channels, instant);
        while let Some(packets) = channels.poll_transmit(instant) {
            for packet in packets {
                done = done.and(self.secure.write(&packet, instant).map_err(|error| {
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
        let Some(way) = self.ways.best() else { return };
        while let Some(datagram) = self.secure.poll_transmit() {
            self.out.send(way, &datagram);
        }
    }

    /// Keys are agreed: media goes.
    fn on_established(&mut self, now: Now) {
        debug!(peer = %self.record.peer, "WebRTC session established");
        self.record.details.established.store(true, Ordering::Relaxed);
        self.inbox.prove();
        match &mut self.activity {
            Activity::Playing(playing) => {
                playing.begin(now);
                self.report_at = now.after(FIRST_REPORT);
                let record = &self.record;
                info!(path = record.status().path, peer = %record.peer, protocol = "WebRTC", "reader joined");
            }
            Activity::Waiting(wanted, gathering) => {
                let within = self.site.server.settings.load().track_timeout;
                *gathering = Some(Gathering::new(&wanted.lines, now, within));
            }
            Activity::Publishing(_) => {}
        }
    }

    fn on_pump(&mut self) -> Result<(), End> {
        let now = self.now();
        let counters = self.record.counters.clone();
        let Activity::Playing(playing) = &mut self.activity else { return Ok(()) };
        let more = playing.pump(&mut self.secure, &mut self.out, &counters, now).ok_or(End::Reordered)?;
        if let Some(reason) = playing.reading.subscription.ended() {
            return Err(End::Fabric(reason));
        }
        // There is no word for it: a browser that is sent away asks again, and is told where.
        if playing.reading.subscription.take_drain() {
            return Err(End::Fabric(EndReason::Drained));
        }
        if more {
            playing.reading.wake();
        }
        let messages = playing.take_messages();
        if !messages.is_empty() {
            self.with_channels(now, |channels, at| {
                messages.iter().try_for_each(|(track, message)| channels.send(*track, message, at))
            });
        }
        Ok(())
    }

    fn on_publisher(&mut self, event: PublisherEvent) -> Result<(), End> {
        match event {
            PublisherEvent::Ended(reason) => Err(End::Fabric(reason)),
            PublisherEvent::Drain => Err(End::Fabric(EndReason::Drained)),
            PublisherEvent::KeyframeWanted | PublisherEvent::DemandGone => Ok(()),
        }
    }

    fn on_timer(&mut self) -> Result<(), End> {
        let now = self.now();
        let instant = self.instant(now);
        if self.secure.next_timeout().is_some_and(|at| at <= instant) {
            self.secure.handle_timeout(instant)?;
            self.send_dtls();
        }
        if self.channels.as_ref().and_then(|channels| channels.next_timeout()).is_some_and(|at| at <= instant) {
            self.with_channels(now, Channels::handle_timeout);
        }
        let counters = &self.record.counters;
        self.activity.handle_timeout((&mut self.secure, &mut self.out), counters, now)?;
        if self.report_at <= now {
            self.report_at = now.after(REPORT_INTERVAL);
            // Nothing is added for who takes nothing.
            if self.secure.is_established() && self.blocked_since.is_none() {
                let counters = &self.record.counters;
                self.activity.send_reports((&mut self.secure, &mut self.out), counters, now);
            }
        }
        if self.timer.take_tick(now) {
            // A reader whose way is full is not asked for more, and must hear that it is over all the same.
            if let Some(reason) = self.activity.ended() {
                return Err(End::Fabric(reason));
            }
            if let Activity::Playing(playing) = &mut self.activity {
                playing.reading.report_skips(&**self.record);
            }
            self.check_timeouts(now)?;
        }
        Ok(())
    }

    fn check_timeouts(&mut self, now: Now) -> Result<(), End> {
        let (settings, config) = (self.site.server.settings.load(), self.site.server.services.config.load());
        if !self.secure.is_established() && now.since(self.opened_at) > settings.handshake_timeout {
            return Err(if self.ways.is_empty() { End::NoWay } else { End::NoKeys });
        }
        if !self.ways.expire(now) {
            return Err(End::TimedOut("the client stopped responding"));
        }
        if self.blocked_since.is_some_and(|since| now.since(since) > config.write_timeout) {
            return Err(End::TimedOut("nothing can be sent to the client"));
        }
        if self.activity.heard_at().is_some_and(|heard_at| now.since(heard_at) > config.read_timeout) {
            return Err(End::TimedOut("no data from the publisher"));
        }
        Ok(())
    }

    /// Sets the timer to the next thing that is due.
    fn arm(&mut self) {
        let clock = self.site.server.services.fabric.clock();
        let now = clock.now();
        let channels = self.channels.as_ref().and_then(|channels| channels.next_timeout());
        let handshake = self.secure.next_timeout().into_iter().chain(channels).map(|at| {
            let left = at.saturating_duration_since(clock.instant(now));
            now.after(left)
        });
        self.timer.arm(self.activity.next_timeout().into_iter().chain(handshake).chain([self.report_at]));
    }

    fn flush(&mut self) {
        let Some(way) = self.ways.best() else { return };
        let sent = self.out.flush(way);
        SessionCounters::add(&self.counters().outbound_bytes, sent);
    }

    /// Tells the client, if it still listens.
    fn say_goodbye(mut self, end: &End) {
        self.record.log_end(end);
        if let Activity::Playing(playing) = &self.activity
            && self.secure.is_established()
        {
            playing.send_byes(&mut self.secure, &mut self.out);
        }
        self.secure.close(self.instant(self.now()));
        self.flush();
        self.send_dtls();
    }

    fn counters(&self) -> &SessionCounters {
        &self.record.counters
    }

    fn now(&self) -> Now {
        self.site.server.services.fabric.clock().now()
    }

    fn instant(&self, now: Now) -> Instant {
        self.site.server.services.fabric.clock().instant(now)
    }
}
