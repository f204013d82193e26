//! Polls everything that a connection can wait for, and calls its session.

use std::future::poll_fn;
use std::io;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tracing::debug;
use weft_cluster::path::PublisherEvent;
use weft_proto::time::Now;

use super::StreamSession;
use crate::io::worker::admission::{AdmissionGuard, LoginStage};
use crate::io::worker::read_batch::ReadBatcher;
use crate::io::worker::tcp::poll_read_chunk;
use crate::limits::{
    HANDSHAKE_TIMEOUT, PUBLISHER_CHUNK_BYTES, READ_AHEAD_BYTES_MAX, REQUEST_CHUNK_BYTES, THROTTLE_RETRY_INTERVAL,
};
use crate::session::permit::Role;
use crate::session::{SessionEnd, SessionTimer};

/// How long to keep flushing output after the session ends.
const LINGER: Duration = Duration::from_millis(500);

/// How long a pending request survives a half-close. Scripts close their write half and then read the reply.
const HALF_CLOSE_GRACE: Duration = Duration::from_secs(1);

/// A session yields after this many steps in a row, so that it does not delay the worker's other clients. A frame takes
/// about two steps.
const STEPS_PER_TURN: usize = 16;

/// Runs a session over a read half and a write half, which may belong to two connections.
pub struct StreamLoop<S, R, W> {
    session: Box<S>,
    reader: R,
    writer: W,
    admitted: AdmissionGuard,
    timer: SessionTimer,
    opened_at: Now,
    /// When the client hung up while a request was pending.
    closed_at: Option<Now>,
    /// The input may hold a complete message.
    has_input: bool,
    /// The steps that remain of this turn.
    steps_left: usize,
    /// Bytes read and written that were already added to the record.
    counted: (u64, u64),
    /// Finds the socket in the read half, if it is accessible.
    socket_of: Option<fn(&R) -> &TcpStream>,
    /// Created when a client with such a socket publishes.
    batcher: Option<Box<ReadBatcher>>,
}

/// Ready when a step made progress or the session has ended.
type StepPoll = Poll<Result<(), SessionEnd>>;

impl<S: StreamSession, R: AsyncRead + Unpin, W: AsyncWrite + Unpin> StreamLoop<S, R, W> {
    /// Creates the loop for a new session.
    pub fn new(mut session: S, admitted: AdmissionGuard, reader: R, writer: W) -> Self {
        let connection = session.connection();
        debug!(peer = %connection.record.peer, "{} connection opened", connection.record.kind.protocol);
        let (timer, opened_at) = (SessionTimer::new(connection.services.fabric.clock()), connection.now());
        let session = Box::new(session);
        Self {
            session,
            reader,
            writer,
            admitted,
            timer,
            opened_at,
            closed_at: None,
            has_input: false,
            steps_left: 0,
            counted: (0, 0),
            socket_of: None,
            batcher: None,
        }
    }

    /// Lets the loop read a publisher in batches.
    #[must_use]
    pub(crate) const fn with_socket(mut self, socket_of: fn(&R) -> &TcpStream) -> Self {
        self.socket_of = Some(socket_of);
        self
    }

    /// Runs until the session ends, and logs why it did.
    pub async fn run(mut self) -> SessionEnd {
        let turn = |cx: &mut Context<'_>| {
            let outcome = self.poll_turn(cx);
            self.count_bytes();
            outcome
        };
        let end = poll_fn(turn).await;
        self.session.connection().record.log_end(&end);
        if end.needs_goodbye() {
            self.session.on_close();
        }
        // Release the path immediately, however slowly the client reads the last bytes.
        let mut write_queue = std::mem::take(&mut self.session.connection().write_queue);
        drop(self.session);
        if !matches!(end, SessionEnd::Closed | SessionEnd::Broken(_)) {
            let _ = tokio::time::timeout(LINGER, poll_fn(|cx| write_queue.poll_drain(&mut self.writer, cx))).await;
        }
        end
    }

    /// Runs steps until the session ends, has to wait, or has had its turn.
    fn poll_turn(&mut self, cx: &mut Context<'_>) -> Poll<SessionEnd> {
        self.steps_left = STEPS_PER_TURN;
        while self.steps_left > 0 {
            self.steps_left -= 1;
            if let Err(end) = ready!(self.poll_step(cx)) {
                return Poll::Ready(end);
            }
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    /// Runs the most urgent step. Input comes last, so that a client that never stops sending cannot starve the rest.
    fn poll_step(&mut self, cx: &mut Context<'_>) -> StepPoll {
        let is_drained = self.poll_write(cx)?.is_ready();
        if let Some(reason) = self.session.connection().record.stopped() {
            return Poll::Ready(Err(SessionEnd::Stopped(reason)));
        }
        self.update_admission();
        let has_acted = self.poll_timer(cx)?.is_ready()
            || self.poll_deferred(cx)?.is_ready()
            || is_drained && self.poll_media(cx)?.is_ready()
            || self.poll_publication(cx)?.is_ready()
            || self.poll_batch(cx)?.is_ready()
            || self.poll_input(cx)?.is_ready()
            || self.session.poll_receive_datagrams(cx)?.is_ready()
            || self.session.connection().record.poll_stopped(cx).is_ready();
        if has_acted { Poll::Ready(Ok(())) } else { Poll::Pending }
    }

    /// Writes pending output. Ready when nothing is left.
    fn poll_write(&mut self, cx: &mut Context<'_>) -> StepPoll {
        let datagrams = self.session.poll_send_datagrams(cx)?;
        let connection = self.session.connection();
        let before = connection.write_queue.written();
        if connection.write_queue.poll_drain(&mut self.writer, cx)?.is_ready() && datagrams.is_ready() {
            connection.blocked_since = None;
            if let Some(reading) = self.session.reading() {
                reading.note_written();
            }
            return Poll::Ready(Ok(()));
        }
        if connection.blocked_since.is_none() || connection.write_queue.written() > before {
            connection.blocked_since = Some(connection.now());
        }
        Poll::Pending
    }

    /// Reports this connection's state to admission control.
    fn update_admission(&mut self) {
        let incomplete = self.session.incomplete_bytes();
        let connection = self.session.connection();
        if connection.is_established {
            self.admitted.establish();
        } else if connection.is_waiting() {
            self.admitted.set_stage(LoginStage::Busy);
        } else if connection.read_bytes > 0 {
            self.admitted.set_stage(LoginStage::Talking);
        }
        connection.is_throttled = !self.admitted.hold(incomplete, || connection.now());
    }

    fn poll_timer(&mut self, cx: &mut Context<'_>) -> StepPoll {
        let resume_at = self.session.reading().and_then(|reading| reading.resume_at);
        let connection = self.session.connection();
        let retry_at = connection.is_throttled.then(|| connection.now().after(THROTTLE_RETRY_INTERVAL));
        self.timer.arm(self.session.next_timeout().into_iter().chain(resume_at).chain(retry_at));
        ready!(self.timer.poll(cx));
        let now = self.session.connection().now();
        if let Some(reading) = self.session.reading() {
            reading.resume(now);
        }
        self.session.on_timeout(now)?;
        if self.timer.take_tick(now) {
            self.report_skips();
            // Done here, so that a reader's start is never delayed, and a reload applies.
            let merge_write = self.session.connection().services.config.load().merge_write;
            if let Some(reading) = self.session.reading() {
                reading.allow_delay(merge_write);
            }
            // A paused or blocked reader takes no media, but must still end with its stream.
            self.check_subscription()?;
            self.check_timeouts(now)?;
        }
        Poll::Ready(Ok(()))
    }

    fn poll_deferred(&mut self, cx: &mut Context<'_>) -> StepPoll {
        let connection = self.session.connection();
        let finish = ready!(connection.deferred.poll(cx));
        let now = connection.now();
        connection.read_at = now;
        self.has_input = true;
        finish(&mut self.session)?;
        // Check here too, or a client that always has a request pending would never time out.
        Poll::Ready(self.check_handshake(now))
    }

    fn poll_media(&mut self, cx: &mut Context<'_>) -> StepPoll {
        let Some(reading) = self.session.reading() else { return self.session.poll_send_own_media(cx) };
        if !reading.poll_readable(cx) {
            return Poll::Pending;
        }
        self.session.send_media();
        Poll::Ready(self.check_subscription())
    }

    fn poll_publication(&mut self, cx: &mut Context<'_>) -> StepPoll {
        let Some(publication) = self.session.publication() else { return Poll::Pending };
        match ready!(publication.poll_event(cx)) {
            PublisherEvent::Ended(reason) => return Poll::Ready(Err(SessionEnd::Fabric(reason))),
            PublisherEvent::Drain => self.session.on_drain(Role::Publisher),
            // Encoders that push over TCP do not support keyframe requests.
            PublisherEvent::KeyframeWanted | PublisherEvent::DemandGone => {}
        }
        Poll::Ready(Ok(()))
    }

    fn poll_batch(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Some((batcher, socket_of)) = self.batcher.as_mut().zip(self.socket_of) else { return Poll::Pending };
        batcher.poll_due(cx).map(|()| batcher.release(socket_of(&self.reader)))
    }

    fn poll_input(&mut self, cx: &mut Context<'_>) -> StepPoll {
        let connection = self.session.connection();
        if connection.write_queue.is_backlogged() || connection.is_throttled {
            return Poll::Pending;
        }
        if connection.is_waiting() {
            return self.poll_hang_up(cx);
        }
        if !self.has_input {
            ready!(self.poll_read(cx))?;
            self.note_read();
        }
        let handled = self.handle_messages();
        // Even if a message has ended the session, the media before it is published.
        let flushed = self.session.flush();
        if let Some(publication) = self.session.publication() {
            publication.set_arrival_window(None);
        }
        Poll::Ready(handled.and(flushed))
    }

    fn handle_messages(&mut self) -> Result<(), SessionEnd> {
        while self.has_input && !self.session.connection().write_queue.is_backlogged() {
            self.has_input = self.session.on_message()?;
            if self.session.connection().is_waiting() {
                break;
            }
        }
        Ok(())
    }

    fn note_read(&mut self) {
        let connection = self.session.connection();
        let (clock, now) = (connection.services.fabric.clock(), connection.read_at);
        if let Some((publication, socket_of)) = self.session.publication().zip(self.socket_of) {
            let batcher = self.batcher.get_or_insert_with(|| Box::new(ReadBatcher::new(clock)));
            batcher.note_read(socket_of(&self.reader), publication, now);
        }
    }

    /// Reads a little ahead while a request is pending, only to detect a hang-up.
    fn poll_hang_up(&mut self, cx: &mut Context<'_>) -> StepPoll {
        if self.closed_at.is_some() || self.session.input().len() >= READ_AHEAD_BYTES_MAX {
            return Poll::Pending;
        }
        if ready!(self.poll_read(cx)).is_err() {
            self.closed_at = Some(self.session.connection().now());
        }
        Poll::Ready(Ok(()))
    }

    fn poll_read(&mut self, cx: &mut Context<'_>) -> StepPoll {
        let is_publishing = self.session.publication().is_some();
        let chunk = if is_publishing { PUBLISHER_CHUNK_BYTES } else { REQUEST_CHUNK_BYTES };
        let count = ready!(poll_read_chunk(&mut self.reader, cx, self.session.input(), chunk))?;
        if count == 0 {
            return Poll::Ready(Err(SessionEnd::Closed));
        }
        // After a chunk of pipelined requests, one more step writes the responses, and then the turn is over.
        if count > chunk / 2 && !is_publishing {
            self.steps_left = self.steps_left.min(1);
        }
        let connection = self.session.connection();
        connection.read_bytes += count as u64;
        connection.read_at = connection.now();
        self.has_input = true;
        Poll::Ready(Ok(()))
    }

    fn check_subscription(&mut self) -> Result<(), SessionEnd> {
        let Some(reading) = self.session.reading() else { return Ok(()) };
        if let Some(reason) = reading.subscription.ended() {
            return Err(SessionEnd::Fabric(reason));
        }
        if reading.subscription.take_drain() {
            self.session.on_drain(Role::Reader);
        }
        Ok(())
    }

    fn check_timeouts(&mut self, now: Now) -> Result<(), SessionEnd> {
        let own_timeout = self.session.write_timeout();
        let connection = self.session.connection();
        let write_timeout = own_timeout.unwrap_or_else(|| connection.services.config.load().write_timeout);
        let is_over = |since: Option<Now>, limit| since.is_some_and(|since| now.since(since) > limit);
        if is_over(self.closed_at, HALF_CLOSE_GRACE) {
            return Err(SessionEnd::Closed);
        }
        if is_over(connection.blocked_since, write_timeout) {
            return Err(SessionEnd::TimedOut("the client is not reading"));
        }
        if self.admitted.is_overdue(now) {
            return Err(SessionEnd::TimedOut("incomplete message"));
        }
        // An on-demand source may take longer to start than the idle timeout.
        if connection.is_waiting() {
            return Ok(());
        }
        self.check_handshake(now)?;
        self.session.check_idle(now)
    }

    fn check_handshake(&mut self, now: Now) -> Result<(), SessionEnd> {
        if !self.session.connection().is_established && now.since(self.opened_at) > HANDSHAKE_TIMEOUT {
            return Err(SessionEnd::TimedOut("no authorized request received"));
        }
        Ok(())
    }

    /// Brings the record's counters up to date. Any later turn may end the session's role, which bills these bytes.
    fn count_bytes(&mut self) {
        let connection = self.session.connection();
        let counters = &connection.record.counters;
        let read = connection.read_bytes;
        let written = connection.write_queue.written();
        counters.inbound_bytes.fetch_add(read - self.counted.0, Ordering::Relaxed);
        counters.outbound_bytes.fetch_add(written - self.counted.1, Ordering::Relaxed);
        self.counted = (read, written);
    }

    fn report_skips(&mut self) {
        let connection = self.session.connection();
        let record = connection.record.clone();
        let services = connection.services.clone();
        if let Some(reading) = self.session.reading() {
            reading.report_skips(&record, &services.capacity);
        }
    }
}
