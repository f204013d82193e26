//! Polls everything that a datagram session can wait for, and calls the session.

use std::future::poll_fn;
use std::task::{Context, Poll, ready};

use weft_cluster::path::PublisherEvent;
use weft_proto::time::Now;

use super::DatagramSession;
use crate::io::worker::udp::Datagram;
use crate::session::registry::SessionCounters;
use crate::session::{SessionEnd, SessionTimer};

/// Runs one session.
pub struct DatagramLoop<S: DatagramSession> {
    session: S,
    timer: SessionTimer,
    /// Swapped with the inbox's queue, so that neither is allocated again.
    datagrams: Vec<Datagram<S::Tag>>,
    /// The last step handled datagrams, so the worker's other sessions run next.
    must_yield: bool,
}

/// Ready when a step made progress or the session has ended.
type DatagramStep = Poll<Result<(), SessionEnd>>;

impl<S: DatagramSession> DatagramLoop<S> {
    /// A loop for a new session.
    pub fn new(mut session: S) -> Self {
        let timer = SessionTimer::new(session.flow().services.fabric.clock());
        Self { session, timer, datagrams: Vec::new(), must_yield: false }
    }

    /// Runs until the session ends, and logs why it did.
    pub async fn run(mut self) -> SessionEnd {
        let end = loop {
            if let Err(end) = poll_fn(|cx| self.poll_step(cx)).await {
                break end;
            }
            if std::mem::take(&mut self.must_yield) {
                tokio::task::yield_now().await;
            }
        };
        self.session.flow().record.log_end(&end);
        self.session.on_close();
        end
    }

    /// Runs the most urgent step. Input comes last, so that a flood delays nothing else.
    fn poll_step(&mut self, cx: &mut Context<'_>) -> DatagramStep {
        let is_drained = self.poll_transmit(cx)?.is_ready();
        if let Poll::Ready(reason) = self.session.flow().record.poll_stopped(cx) {
            return Poll::Ready(Err(SessionEnd::Stopped(reason)));
        }
        let has_acted = self.poll_timer(cx)?.is_ready()
            || self.poll_deferred(cx)?.is_ready()
            || is_drained && self.poll_media(cx)?.is_ready()
            || self.poll_publication(cx)?.is_ready()
            || self.session.poll_signaling(cx).is_ready()
            || self.poll_input(cx)?.is_ready();
        if has_acted { Poll::Ready(Ok(())) } else { Poll::Pending }
    }

    /// Ready when nothing is left to send.
    fn poll_transmit(&mut self, cx: &mut Context<'_>) -> DatagramStep {
        let sent = self.session.poll_transmit(cx)?;
        let flow = self.session.flow();
        flow.blocked_since = sent.is_pending().then(|| flow.blocked_since.unwrap_or_else(|| flow.now()));
        sent.map(Ok)
    }

    fn poll_timer(&mut self, cx: &mut Context<'_>) -> DatagramStep {
        let resume_at = self.session.reading().and_then(|reading| reading.resume_at);
        self.timer.arm(self.session.next_timeout().into_iter().chain(resume_at));
        ready!(self.timer.poll(cx));
        let now = self.session.flow().now();
        if let Some(reading) = self.session.reading() {
            reading.resume(now);
        }
        self.session.on_timeout(now)?;
        Poll::Ready(if self.timer.take_tick(now) { self.on_tick(now) } else { Ok(()) })
    }

    fn on_tick(&mut self, now: Now) -> Result<(), SessionEnd> {
        // A blocked reader takes no media, but must still end with its stream.
        self.check_subscription()?;
        let flow = self.session.flow();
        if flow.blocked_since.is_some_and(|since| now.since(since) > flow.services.config.load().write_timeout) {
            return Err(SessionEnd::TimedOut("nothing can be sent to the client"));
        }
        let record = flow.record.clone();
        let services = flow.services.clone();
        if let Some(reading) = self.session.reading() {
            reading.report_skips(&record, &services.capacity);
        }
        self.session.check_idle(now)
    }

    fn poll_deferred(&mut self, cx: &mut Context<'_>) -> DatagramStep {
        let finish = ready!(self.session.flow().deferred.poll(cx));
        Poll::Ready(finish(&mut self.session))
    }

    fn poll_media(&mut self, cx: &Context<'_>) -> DatagramStep {
        ready!(self.session.poll_media(cx))?;
        Poll::Ready(self.check_subscription())
    }

    fn poll_publication(&mut self, cx: &mut Context<'_>) -> DatagramStep {
        let Some(publication) = self.session.publication() else { return Poll::Pending };
        Poll::Ready(match ready!(publication.poll_event(cx)) {
            PublisherEvent::Ended(reason) => Err(SessionEnd::Fabric(reason)),
            PublisherEvent::Drain => self.session.on_drain(),
            PublisherEvent::KeyframeWanted | PublisherEvent::DemandGone => Ok(()),
        })
    }

    fn poll_input(&mut self, cx: &Context<'_>) -> DatagramStep {
        let flow = self.session.flow();
        ready!(flow.inbox.poll(cx, &mut self.datagrams));
        let (now, bytes) = (flow.now(), self.datagrams.iter().map(|datagram| datagram.bytes.len()).sum());
        SessionCounters::add(&flow.record.counters.inbound_bytes, bytes);
        self.must_yield = true;
        self.datagrams.drain(..).try_for_each(|datagram| self.session.on_datagram(datagram, now))?;
        Poll::Ready(self.session.flush(now))
    }

    fn check_subscription(&mut self) -> Result<(), SessionEnd> {
        let Some(reading) = self.session.reading() else { return Ok(()) };
        match reading.subscription.ended() {
            Some(reason) => Err(SessionEnd::Fabric(reason)),
            None if reading.subscription.take_drain() => self.session.on_drain(),
            None => Ok(()),
        }
    }
}
