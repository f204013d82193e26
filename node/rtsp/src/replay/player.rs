//! Paces the items of a replay, and sends them as RTP packets.
//!
//! It keeps no log: a client that is slow or has paused is simply not read for.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::StreamExt as _;
use tokio::time::{Instant, Sleep, sleep_until};
use weft_cluster::stream::{Delivery, Entry};
use weft_proto::bitstream::h265::with_broken_link;
use weft_proto::id::{Epoch, Position};
use weft_proto::media::message::names;
use weft_proto::media::{DateState, Payload, TimedMessage, TrackId, Tracks, Unit, UnitDate};
use weft_proto::time::{ClockRate, Now, WallClock};
use weft_serve::io::worker::tcp::WriteQueue;
use weft_serve::replay::{ReplayError, ReplayItem, ReplayTimeline};
use weft_serve::session::registry::SessionCounters;
use weft_serve::view::ReplayFeed;

use super::ReplaySetup;
use crate::send::PacketSender;

/// The next batch is requested this long before it is due, which hides a slow disk or link.
const LOOKAHEAD: Duration = Duration::from_secs(2);

/// The most bytes that are queued for the socket at once, apart from the unit that crosses this limit.
const SEND_BYTES_MAX: usize = 64 << 10;

/// The wait before the BYE. Over UDP it could overtake the last packets, and clients drop what follows it.
const END_DELAY: Duration = Duration::from_millis(500);

/// Fits a UDP datagram on any usual link, also with SRTP.
const KLV_PAYLOAD_BYTES: usize = 1200;

/// The sending side of a replay. It outlasts pauses and seeks, so that sequence numbers and timestamps continue.
pub(crate) struct ReplayPlayer {
    pub(crate) sender: PacketSender,
    tracks: Tracks,
    /// The track that carries the messages named `klv`.
    klv: Option<TrackId>,
    /// The change of the date from which sender reports follow it.
    date_tolerance_micros: u64,
    timeline: ReplayTimeline,
    /// Whether the client lacks the frames before every keyframe, and whether it lacks those before the next frame.
    only_keyframes: bool,
    follows_gap: bool,
    /// The time of the last unit that was queued, and the date of time zero.
    latest: Option<(i64, WallClock)>,
    queue: VecDeque<Arc<Entry>>,
    queued: u64,
    phase: Phase,
    is_live: bool,
    is_paced: bool,
    /// When the first unit since PLAY was sent, and its time.
    started: Option<(Instant, i64)>,
    timer: Pin<Box<Sleep>>,
}

enum Phase {
    Reading(ReplayFeed),
    Paused,
    /// The feed has ended, and the queue is being sent.
    Draining(Result<(), ReplayError>),
    /// The end is announced at this time.
    Closing(Result<(), ReplayError>, Instant),
    Ended,
}

/// The result of a poll.
pub(super) enum ReplayStep {
    Continued,
    Ended(Result<(), ReplayError>),
}

impl ReplayPlayer {
    pub(super) fn new(sender: PacketSender, setup: &ReplaySetup, date_tolerance_micros: u64) -> Self {
        Self {
            sender,
            tracks: setup.tracks.clone(),
            klv: setup.klv(),
            only_keyframes: setup.only_keyframes,
            follows_gap: false,
            date_tolerance_micros,
            timeline: ReplayTimeline::default(),
            latest: None,
            queue: VecDeque::new(),
            queued: 0,
            phase: Phase::Paused,
            is_live: false,
            is_paced: true,
            started: None,
            timer: Box::pin(sleep_until(Instant::now())),
        }
    }

    /// Drops what is queued, and queues the first items of another position.
    pub(super) fn seek(&mut self, first: Vec<ReplayItem>) {
        self.pause();
        self.queue.clear();
        self.push(ReplayItem::Gap);
        first.into_iter().for_each(|item| self.push(item));
    }

    /// Sends what is queued, and then what `feed` yields.
    pub(super) fn play(&mut self, feed: ReplayFeed, is_paced: bool) {
        self.phase = Phase::Reading(feed);
        self.is_paced = is_paced;
        self.started = None;
    }

    /// Drops the feed, and with it the download or the subscription.
    pub(crate) fn pause(&mut self) {
        self.phase = Phase::Paused;
        self.is_live = false;
    }

    /// Whether it has neither paused nor ended.
    pub(crate) const fn is_playing(&self) -> bool {
        !matches!(self.phase, Phase::Paused | Phase::Ended)
    }

    /// Whether it has reached the live stream.
    pub(crate) const fn is_live(&self) -> bool {
        self.is_live
    }

    /// The time of the next frame to be shown, and its date.
    pub(super) fn position(&self) -> Option<(i64, WallClock)> {
        if let Some(entry) = self.queue.front()
            && let Some(track) = self.tracks.get(entry.unit.track)
        {
            let micros = track.clock_rate.to_micros(entry.unit.pts);
            return Some((micros, entry.date.at(micros)));
        }
        let (micros, zero) = self.latest?;
        Some((micros, UnitDate { zero, state: DateState::Firm }.at(micros)))
    }

    /// Takes one step. Call it only when all earlier packets are written.
    pub(super) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        write_queue: &mut WriteQueue,
        counters: &SessionCounters,
    ) -> Poll<ReplayStep> {
        if !self.is_playing() {
            return Poll::Pending;
        }
        let now = Instant::now();
        let due = self.take_due(now);
        if !due.is_empty() {
            self.sender.send_all(&due, write_queue, counters);
            return Poll::Ready(ReplayStep::Continued);
        }
        let needs_more = self.queue.back().is_none_or(|last| self.due_at(last, now) <= now + LOOKAHEAD);
        if let Phase::Reading(feed) = &mut self.phase
            && needs_more
            && let Poll::Ready(next) = feed.poll_next_unpin(cx)
        {
            match next {
                Some(Ok(batch)) => batch.into_iter().for_each(|item| self.push(item)),
                Some(Err(error)) => self.phase = Phase::Draining(Err(error)),
                None => self.phase = Phase::Draining(Ok(())),
            }
            return Poll::Ready(ReplayStep::Continued);
        }
        match (self.queue.front(), &self.phase) {
            (Some(next), _) => ready!(self.poll_until(self.due_at(next, now), cx)),
            (None, Phase::Draining(outcome)) => self.phase = Phase::Closing(outcome.clone(), now + END_DELAY),
            (None, Phase::Closing(outcome, at)) => {
                let outcome = outcome.clone();
                ready!(self.poll_until(*at, cx));
                self.pause();
                self.phase = Phase::Ended;
                return Poll::Ready(ReplayStep::Ended(outcome));
            }
            (None, _) => return Poll::Pending,
        }
        Poll::Ready(ReplayStep::Continued)
    }

    fn poll_until(&mut self, at: Instant, cx: &mut Context<'_>) -> Poll<()> {
        if self.timer.deadline() != at {
            self.timer.as_mut().reset(at);
        }
        self.timer.as_mut().poll(cx)
    }

    fn take_due(&mut self, now: Instant) -> Vec<Delivery> {
        let mut due = Vec::new();
        let mut bytes = 0;
        while let Some(next) = self.queue.front()
            && bytes < SEND_BYTES_MAX
            && self.due_at(next, now) <= now
        {
            self.started.get_or_insert((now, next.dts_micros));
            bytes += next.weight();
            due.extend(self.queue.pop_front().map(|entry| Delivery { entry, squeeze: None }));
        }
        due
    }

    fn due_at(&self, entry: &Entry, now: Instant) -> Instant {
        match self.started {
            Some((at, micros)) if self.is_paced => {
                at + Duration::from_micros(entry.dts_micros.saturating_sub(micros).max(0).cast_unsigned())
            }
            _ => now,
        }
    }

    fn push(&mut self, item: ReplayItem) {
        match item {
            ReplayItem::Unit { mut unit, zero } => {
                let Some(rate) = self.tracks.get(unit.track).map(|track| track.clock_rate) else { return };
                let is_leading = self.tracks.leading() == Some(unit.track);
                if self.only_keyframes || is_leading && std::mem::take(&mut self.follows_gap) {
                    unit = with_broken_link(&unit, &self.tracks);
                }
                let exact = self.timeline.place(&mut unit, rate, zero);
                let distance = |known: WallClock| known.unix_micros().abs_diff(exact.unix_micros());
                let zero = match self.latest {
                    Some((_, known)) if distance(known) <= self.date_tolerance_micros => known,
                    _ => exact,
                };
                self.latest = Some((rate.to_micros(unit.dts), zero));
                self.push_unit(unit);
            }
            ReplayItem::Message(message) => self.push_message(&message),
            ReplayItem::Gap => {
                self.follows_gap = true;
                self.timeline.note_gap();
            }
            ReplayItem::Live => self.is_live = true,
        }
    }

    fn push_message(&mut self, message: &TimedMessage) {
        let Some((micros, zero)) = self.latest else { return };
        let unit = message.to_unit(micros, false);
        if let Some(track) = self.klv.filter(|_| message.content.name == names::KLV) {
            // RFC 6597 section 4.2: the last packet of a message has the marker bit.
            let pts = ClockRate::VIDEO.from_micros(message.date.unix_micros().saturating_sub(zero.unix_micros()));
            let mut rest = message.content.payload.clone();
            while !rest.is_empty() {
                let payload = Payload::single(rest.split_to(rest.len().min(KLV_PAYLOAD_BYTES)));
                self.push_unit(Unit { track, pts, dts: pts, marker: rest.is_empty(), payload, ..unit });
            }
        }
        self.push_unit(unit);
    }

    /// Queues a unit at the latest time, in the form that the packetizer takes from a log.
    fn push_unit(&mut self, unit: Unit) {
        let Some((dts_micros, zero)) = self.latest else { return };
        self.queued += 1;
        self.queue.push_back(Arc::new(Entry {
            position: Position { epoch: Epoch(0), seq: self.queued },
            group_start: unit.random_access,
            unit,
            dts_micros,
            arrived: Now::default(),
            date: UnitDate { zero, state: DateState::Firm },
            marks: None,
            group: 0,
            generation: 0,
            publication: 0,
            missed: false,
            omitted_bytes: 0,
            is_relayed: false,
            tracks: self.tracks.clone(),
        }));
    }
}
