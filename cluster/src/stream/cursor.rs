//! A reader's position in a log, with the start rule, the skip rule (`skip`) and burst pacing. Pure.

mod probed;
mod skip;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use weft_proto::media::{PlacedMessage, VideoSet};
use weft_proto::time::{ClockRate, Now};

use super::entry::Entry;
use super::log::{EntryPoint, Log};
use super::start::{BURST, Join, Start, StartLimits, StartMode, TimeCompression, Times};
use crate::limits::BATCH_UNITS_MAX;
use crate::metrics::SkipReason;

/// A unit as delivered to one reader.
#[derive(Clone, Debug)]
pub struct Delivery {
    /// The log entry.
    pub entry: Arc<Entry>,
    /// The compression to apply to its timestamps, if any.
    pub squeeze: Option<TimeCompression>,
}

impl Delivery {
    /// Whether the unit's track uses inter-frame prediction, as video does.
    pub fn is_dependent(&self) -> bool {
        self.entry.is_dependent()
    }

    /// The presentation time for this reader, in track ticks.
    pub fn pts(&self, rate: ClockRate) -> i64 {
        self.time(self.entry.unit.pts, rate)
    }

    /// The decode time for this reader, in track ticks.
    pub fn dts(&self, rate: ClockRate) -> i64 {
        self.time(self.entry.unit.dts, rate)
    }

    /// The message of timed data that it holds, if it does, with the time of its frame for this reader.
    pub fn message(&self) -> Option<PlacedMessage> {
        let mut placed = self.entry.placed_message()?;
        placed.micros = self.squeeze.map_or(placed.micros, |squeeze| squeeze.micros(placed.micros));
        Some(placed)
    }

    /// The time of a [placed](Self::message) message on a track whose timestamps must increase. One that is dated far
    /// ahead would take all later ones with it.
    pub fn document_micros(&self, placed: &PlacedMessage) -> i64 {
        placed.micros.min(self.dts(ClockRate::MICROS).saturating_add(DOCUMENT_LEAD_MICROS_MAX))
    }

    fn time(&self, ticks: i64, rate: ClockRate) -> i64 {
        self.squeeze.map_or(ticks, |squeeze| squeeze.ticks(ticks, rate))
    }
}

/// The state after a read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadState {
    /// More units are ready.
    pub more: bool,
    /// The burst is paced: read again at this time.
    pub resume_at: Option<Now>,
    /// The reader is waiting for a random access point, so the publisher should produce one if it can.
    pub keyframe_wanted: bool,
}

/// This allows for the frames that are shown later than they are decoded.
const DOCUMENT_LEAD_MICROS_MAX: i64 = 1_000_000;

/// A non-reference frame that has waited longer than this is dropped.
const DISCARD_LAG: Duration = Duration::from_millis(500);

/// The token bucket size for a paced burst. A default socket buffer of 208 KB holds about 90 packets of 1,400 bytes
/// including kernel overhead. 32 KB is 24 packets, which leaves space for unread data.
const PACE_BURST_BYTES: u64 = 32 << 10;

/// A reader's position in a log.
#[derive(Debug)]
pub struct Cursor {
    join: Join,
    limits: StartLimits,
    /// The tracks whose omitted payloads the reader waits for. Unless that is all, it gets the headers of the rest.
    videos: VideoSet,
    /// How far a reader with true timestamps may fall behind before it skips.
    backlog_max: Option<Duration>,
    /// This much of a unit's wait is the node's doing, and does not make the reader late.
    excused: Duration,
    /// The publisher's first batch is a backlog, so the start is chosen only after it.
    awaits_backlog: bool,
    begun: bool,
    next: u64,
    /// Independent units were delivered up to this index. It is ahead of `next` while video waits for bandwidth.
    ahead: u64,
    /// Entries before this index belong to the burst after a join or skip.
    burst_end: u64,
    /// The time of the last join or skip. Older entries count as waiting only from then.
    joined_at: Now,
    squeeze: Option<TimeCompression>,
    /// A group up to this path time is that of a publisher that has left.
    left_micros: Option<i64>,
    takes_covered_audio: bool,
    takes_messages: bool,
    /// Whether a dependent unit has been delivered.
    has_video: bool,
    /// Audio before this path time is dropped, in microseconds.
    audio_from: i64,
    /// Audio of this time is delivered nevertheless, shifted like its video.
    probed_audio: Range<i64>,
    /// Audio was delivered ahead of the compressed video, so it keeps its original timestamps.
    audio_is_true: bool,
    /// One bit per track that is waiting for a random access point.
    waiting: u32,
    /// One bit per track that has had no unit in this generation.
    unstarted: u32,
    generation: u32,
    skipped: u64,
    tokens: u64,
    paced_at: Now,
}

impl Cursor {
    /// Creates a cursor, which chooses its position at the first read.
    pub fn new(join: Join, limits: StartLimits) -> Self {
        Self {
            join,
            limits,
            videos: VideoSet::ALL,
            backlog_max: None,
            excused: Duration::ZERO,
            awaits_backlog: false,
            begun: false,
            next: 0,
            ahead: 0,
            burst_end: 0,
            joined_at: Now::from_micros(0),
            squeeze: None,
            left_micros: None,
            takes_covered_audio: false,
            takes_messages: false,
            has_video: false,
            audio_from: i64::MIN,
            probed_audio: 0..0,
            audio_is_true: false,
            waiting: 0,
            unstarted: 0,
            generation: 0,
            skipped: 0,
            tokens: PACE_BURST_BYTES,
            paced_at: Now::from_micros(0),
        }
    }

    /// Makes it a reader of only these video tracks, which can handle [omitted](Entry::is_omitted) units.
    pub(crate) const fn of_videos(self, videos: VideoSet) -> Self {
        Self { videos, ..self }
    }

    /// Sets whether the publisher starts with a backlog.
    pub(crate) const fn awaiting_backlog(self, awaits_backlog: bool) -> Self {
        Self { awaits_backlog, ..self }
    }

    /// Keeps the reader from starting with a group of a publisher that left at this path time.
    pub(crate) const fn after_publisher(self, left_micros: Option<i64>) -> Self {
        Self { left_micros, ..self }
    }

    pub(crate) const fn set_start_mode(&mut self, mode: StartMode) {
        self.limits.beginning = mode;
    }

    pub(crate) const fn take_covered_audio(&mut self) {
        self.takes_covered_audio = true;
    }

    pub(crate) const fn take_messages(&mut self) {
        self.takes_messages = true;
    }

    /// The compression of the reader's last burst.
    pub(crate) const fn squeeze(&self) -> Option<TimeCompression> {
        self.squeeze
    }

    /// Lets the reader fall behind by this much before it skips video.
    pub(crate) const fn hold_backlog(&mut self, backlog_max: Duration) {
        self.backlog_max = Some(backlog_max);
    }

    pub(crate) const fn excuse_wait(&mut self, wait: Duration) {
        self.excused = wait;
    }

    /// Returns the number of units skipped since the last call.
    pub const fn take_skipped(&mut self) -> u64 {
        core::mem::replace(&mut self.skipped, 0)
    }

    /// The index of the first unread entry, or 0 before the start is chosen.
    pub(crate) const fn next_index(&self) -> u64 {
        self.next
    }

    /// Counts the unread entries before `head`. Returns `None` if `given` is part of a burst, and so old by design.
    pub(crate) fn backlog(&self, given: &Entry, head: u64) -> Option<u64> {
        (given.arrived >= self.joined_at).then(|| head.saturating_sub(self.next))
    }

    /// Appends the next batch to `out`. `room` is the link's capacity for dependent units in bytes, if known. The unit
    /// that exceeds it is still delivered whole.
    pub fn read(&mut self, log: &Log, now: Now, room: Option<usize>, out: &mut Vec<Delivery>) -> ReadState {
        let mut state = ReadState::default();
        let mut left = room;
        let units_max = out.len() + BATCH_UNITS_MAX;
        // Recorders, forwards and muxers have no start mode.
        if !self.begun && self.join.times != Times::True {
            self.join = self.join.beginning(self.limits.beginning);
        }
        if !self.begun && self.awaits_group(log, now) {
            return state;
        }
        if !self.begun {
            self.begin(log, now);
            state.keyframe_wanted = self.waiting != 0;
        } else {
            state.keyframe_wanted = self.skip(log, now, room.is_some(), out);
        }
        out.reserve(BATCH_UNITS_MAX.min(log.head().saturating_sub(self.next) as usize));
        for entry in log.from(self.next) {
            if out.len() >= units_max {
                state.more = true;
                break;
            }
            if self.next < self.ahead && !entry.is_dependent() {
                self.follow_generation(entry);
                self.next += 1;
                continue;
            }
            if entry.is_omitted() && self.videos.needs(&entry.tracks, entry.unit.track) && log.awaits_payload(self.next)
            {
                break;
            }
            if left == Some(0) && entry.is_dependent() {
                state.more = true;
                break;
            }
            if let Some(at) = self.hold_for_pace(entry, now) {
                state.resume_at = Some(at);
                break;
            }
            let waited = now.since(log.appended_at(self.next).unwrap_or(now));
            self.next += 1;
            if self.admits(entry, waited) {
                if entry.is_dependent() {
                    self.has_video = true;
                    left = left.map(|left| left.saturating_sub(entry.unit.payload.len()));
                }
                out.push(self.delivery(entry));
            }
        }
        state
    }

    /// Reads only independent units, so that audio continues while video waits for bandwidth.
    pub fn read_independent(&mut self, log: &Log, out: &mut Vec<Delivery>) -> ReadState {
        let more = self.begun && self.give_independent(log, log.head(), out.len() + BATCH_UNITS_MAX, out);
        ReadState { more, ..ReadState::default() }
    }

    /// Delivers independent units before index `end`, until `out` has `units_max`. Returns whether more remain.
    fn give_independent(&mut self, log: &Log, end: u64, units_max: usize, out: &mut Vec<Delivery>) -> bool {
        self.ahead = self.ahead.max(self.next).max(log.first());
        for entry in log.from(self.ahead) {
            if self.ahead >= end {
                break;
            }
            if out.len() >= units_max {
                return true;
            }
            self.ahead += 1;
            if !entry.is_dependent() && !self.omits_independent(entry) {
                out.push(self.delivery(entry));
            }
        }
        false
    }

    fn delivery(&self, entry: &Arc<Entry>) -> Delivery {
        // A late message may describe a frame of a burst that is over.
        if entry.unit.is_message() {
            return Delivery { entry: entry.clone(), squeeze: self.squeeze };
        }
        let squeeze = self.compression_of(entry).filter(|squeeze| squeeze.covers(entry.dts_micros));
        Delivery { entry: entry.clone(), squeeze }
    }

    /// Returns the compression that applies to an entry.
    fn compression_of(&self, entry: &Entry) -> Option<TimeCompression> {
        let is_true_audio = self.audio_is_true && !entry.is_dependent();
        if is_true_audio && !self.probed_audio.contains(&entry.dts_micros) {
            return None;
        }
        self.squeeze
    }

    /// Whether the starting group is still in transit from another node, or from the publisher.
    fn awaits_group(&self, log: &Log, now: Now) -> bool {
        let is_on_its_way = log.expected(now).is_some() || self.awaits_backlog && log.first() == log.head();
        let is_incomplete = || log.entry_point().is_none_or(|point| self.lacks_probed_frames(log, point, now));
        self.join.from == Start::NewestGroup && is_on_its_way && is_incomplete()
    }

    fn begin(&mut self, log: &Log, now: Now) {
        self.begun = true;
        match self.join.from {
            Start::Live => self.start_live(log, now),
            Start::NewestGroup => self.start_group(log, now),
            Start::Everything => self.start_at(log, log.first(), now),
            Start::After(position) => {
                let known = log.from(log.first()).position(|entry| entry.position > position);
                match known {
                    Some(ahead) if log.get(log.first()).is_some_and(|entry| entry.position <= position) => {
                        self.start_at(log, log.first() + ahead as u64, now);
                    }
                    _ => self.start_group(log, now),
                }
            }
        }
    }

    fn start_group(&mut self, log: &Log, now: Now) {
        // A standby may have continued the group of a publisher that has left.
        let is_live = |point: EntryPoint| Some(point.dts_micros).max(log.newest_frame_micros()) > self.left_micros;
        match log.entry_point() {
            Some(point) if is_live(point) && self.fits(log, point, now) => {
                self.start_at(log, point.index, now);
            }
            _ => self.start_live(log, now),
        }
    }

    fn fits(&self, log: &Log, point: EntryPoint, now: Now) -> bool {
        let age = log.live_micros(now).unwrap_or(point.dts_micros) - point.dts_micros;
        let is_long = self.is_long_group(log, point.dts_micros, now);
        if is_long && self.join.pace.is_some() && point.bytes > probed::RECEIVE_BUFFER_BYTES {
            return false;
        }
        // The limits apply only to a compressed burst.
        let is_compressed = is_long || self.join.times == Times::Squeezed;
        !is_compressed || point.bytes <= self.limits.bytes_max && age <= self.limits.age_max.as_micros() as i64
    }

    /// A new reader also gets the rest of the current group, because its first entry begins a generation. It cannot decode
    /// that, but GStreamer lines tracks up by their first packets, and clients give up on a connection without any.
    fn start_live(&mut self, log: &Log, now: Now) {
        self.next = log.head();
        self.wait_for_group(log, now);
    }

    /// Drops dependent units until the next random access point.
    fn wait_for_group(&mut self, log: &Log, now: Now) {
        self.burst_end = self.next;
        self.joined_at = now;
        self.squeeze = None;
        self.waiting = log.from(log.head().saturating_sub(1)).next().map_or(0, |last| dependent_tracks(last));
    }

    fn start_at(&mut self, log: &Log, index: u64, now: Now) {
        self.next = index.max(log.first());
        self.joined_at = now;
        self.begin_burst(log, now);
        let Some(first) = log.get(self.next) else { return };
        // Only the entry point's own track can start immediately.
        self.waiting = dependent_tracks(first) & !bit(first);
        if first.unit.random_access {
            self.generation = first.generation;
        }
    }

    /// Treats the stored entries from here on as a burst, which is paced and ends at the live edge.
    fn begin_burst(&mut self, log: &Log, now: Now) {
        self.audio_is_true = self.ahead > self.next;
        self.burst_end = log.head();
        self.tokens = PACE_BURST_BYTES;
        self.paced_at = now;
        match (self.join.times, log.get(self.next)) {
            (Times::Squeezed, Some(first)) => self.compress_burst(log, first.dts_micros, now),
            (Times::Probed { .. }, Some(first)) => self.compress_after_probe(log, first, now),
            _ => {}
        }
    }

    fn compress_burst(&mut self, log: &Log, from_micros: i64, now: Now) {
        let Some(live) = log.live_micros(now) else { return };
        let bytes: usize = log.from(self.next).map(|entry| entry.unit.payload.len()).sum();
        let paced = self
            .join
            .pace
            .map_or(Duration::ZERO, |pace| Duration::from_micros(bytes as u64 * 1_000_000 / u64::from(pace.max(1))));
        self.squeeze = TimeCompression::new(from_micros, live, paced.max(BURST));
    }

    /// A publisher starts each dependent track with a random access point, so a new generation need not wait for one,
    /// unless a relay has lost its beginning.
    fn follow_generation(&mut self, entry: &Entry) {
        if entry.generation != self.generation {
            self.generation = entry.generation;
            self.waiting = 0;
            self.unstarted = dependent_tracks(entry);
            self.squeeze = self.squeeze.filter(|squeeze| squeeze.covers(entry.dts_micros));
        }
        if entry.missed {
            self.waiting |= self.unstarted;
        }
        if self.unstarted != 0 {
            self.unstarted &= !bit(entry);
        }
    }

    /// Whether to deliver the entry. Drops undecodable units, and non-reference frames if the reader is late.
    fn admits(&mut self, entry: &Entry, waited: Duration) -> bool {
        self.follow_generation(entry);
        if entry.is_omitted() && self.videos == VideoSet::ALL {
            self.waiting |= bit(entry);
            // A log may begin with the time when its node relayed only timed data. That is no loss of this reader.
            self.skipped += u64::from(self.has_video);
            return false;
        }
        if self.waiting != 0 && self.waiting & bit(entry) != 0 {
            if !entry.unit.random_access {
                return false;
            }
            self.waiting &= !bit(entry);
        }
        if !entry.is_dependent() && self.omits_independent(entry) {
            return false;
        }
        let late = entry.is_dependent() && self.next > self.burst_end && waited > DISCARD_LAG + self.excused;
        if late && entry.unit.discardable && self.join.times != Times::True {
            self.skipped += SkipReason::Discardable.count(1);
            return false;
        }
        true
    }

    /// Whether audio is too old for this reader, or its time was filled, or the unit is a message that it does not take.
    fn omits_independent(&self, entry: &Entry) -> bool {
        if entry.unit.is_message() {
            return !self.takes_messages;
        }
        if !self.takes_covered_audio && entry.unit.is_covered_audio(&entry.tracks) {
            return true;
        }
        let compressed_from = self.compression_of(entry).map_or(i64::MIN, |squeeze| squeeze.audio_from());
        entry.dts_micros < self.audio_from.max(compressed_from) && !self.probed_audio.contains(&entry.dts_micros)
    }

    /// Spends pacing tokens on a unit of the burst, or returns the time when there will be enough.
    fn hold_for_pace(&mut self, entry: &Entry, now: Now) -> Option<Now> {
        let pace = u64::from(self.join.pace?.max(1));
        if self.next >= self.burst_end && !self.squeeze.is_some_and(|squeeze| squeeze.covers(entry.dts_micros)) {
            return None;
        }
        let earned = u64::try_from(now.since(self.paced_at).as_micros()).unwrap_or(u64::MAX).saturating_mul(pace);
        self.tokens = self.tokens.saturating_add(earned / 1_000_000).min(PACE_BURST_BYTES);
        self.paced_at = now;
        // A unit larger than the bucket is sent once the bucket is full, and empties it.
        let cost = (entry.unit.payload.len() as u64).min(PACE_BURST_BYTES);
        if self.tokens < cost {
            let wait = (cost - self.tokens) * 1_000_000 / pace + 1;
            return Some(now.after(Duration::from_micros(wait)));
        }
        self.tokens -= cost;
        None
    }
}

/// The bit of an entry's track, or 0 if its units are independent. Only dependent tracks are counted, so that the bits
/// stay when audio tracks come and go.
fn bit(entry: &Entry) -> u32 {
    let earlier = entry.tracks.iter().take(entry.unit.track.0.into());
    u32::from(entry.is_dependent()) << earlier.filter(|(_, track)| track.codec.has_dependent_units()).count()
}

/// Returns one bit for each track with dependent units.
fn dependent_tracks(entry: &Entry) -> u32 {
    entry.tracks.iter().filter(|(_, track)| track.codec.has_dependent_units()).fold(0, |bits, _| bits << 1 | 1)
}

#[cfg(test)]
mod backlog_tests;
#[cfg(test)]
mod tests;
