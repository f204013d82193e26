//! A reader's place in a log: the start rule, the skip rule (`skip`), pacing of a burst. Pure.

mod replay;
mod skip;

use std::sync::Arc;
use std::time::Duration;

use weft_proto::media::TrackId;
use weft_proto::time::{ClockRate, Now};

use self::replay::Replay;
use super::entry::Entry;
use super::log::{EntryPoint, Log};
use super::start::{BURST, Join, Start, StartLimits, TimeCompression, Times};
use crate::limits::BATCH_UNITS_MAX;
use crate::metrics::SkipReason;

/// One unit on its way to one reader.
#[derive(Clone, Debug)]
pub struct Delivery {
    /// The unit in its place.
    pub entry: Arc<Entry>,
    /// Times are not the true ones but compressed.
    pub squeeze: Option<TimeCompression>,
    /// What is added to true times, microseconds.
    pub shift_micros: i64,
}

impl Delivery {
    /// Whether the unit's track has units that depend on earlier ones, as pictures do.
    pub fn is_dependent(&self) -> bool {
        is_dependent(&self.entry)
    }

    /// When this reader is to present the unit, in ticks of the track's clock.
    pub fn pts(&self, rate: ClockRate) -> i64 {
        self.time(self.entry.unit.pts, rate)
    }

    /// When this reader is to decode the unit, in ticks of the track's clock.
    pub fn dts(&self, rate: ClockRate) -> i64 {
        self.time(self.entry.unit.dts, rate)
    }

    fn time(&self, ticks: i64, rate: ClockRate) -> i64 {
        // The same for all units of a group: their distances stay exact.
        self.squeeze.map_or(ticks, |squeeze| squeeze.ticks(ticks, rate)) + rate.from_micros(self.shift_micros)
    }
}

/// What a read left.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadState {
    /// There is more to read at once.
    pub more: bool,
    /// The burst is paced: read again at this time.
    pub resume_at: Option<Now>,
    /// The reader waits for a random access point: the publisher should make one if it can.
    pub keyframe_wanted: bool,
}

/// A waiting unit older than this is left out if nobody refers to it.
const DISCARD_LAG: Duration = Duration::from_millis(500);

/// Bytes of a paced burst that may go out at once. A default socket buffer of 208 KB holds about 90 packets of 1,400
/// bytes with the kernel's bookkeeping; 32 KB are 24 packets, which leaves room for what is still unread.
const PACE_BURST_BYTES: u64 = 32 << 10;

/// A reader's place.
#[derive(Debug)]
pub struct Cursor {
    join: Join,
    limits: StartLimits,
    begun: bool,
    next: u64,
    /// What depends on nothing was given up to this index, which is ahead of `next` where there was no room for pictures.
    ahead: u64,
    /// Entries before this index belong to the burst that a join or a skip began.
    burst_end: u64,
    /// Since when the reader goes on from where it was brought to last: what was kept before has not waited for it before that.
    joined_at: Now,
    squeeze: Option<TimeCompression>,
    /// The newest group is shown again.
    replay: Option<Replay>,
    /// Sound before this is left out, microseconds of path time.
    audio_from: i64,
    /// Up to where sound was given, as the reader has its times.
    audio_given: i64,
    /// Sound was given ahead of what is compressed: it goes on with its true times.
    audio_is_true: bool,
    /// Bit per track: units are left out until a random access point.
    waiting: u32,
    generation: u32,
    skipped: u64,
    tokens: u64,
    paced_at: Now,
}

impl Cursor {
    /// A cursor that begins at its first read.
    pub fn new(join: Join, limits: StartLimits) -> Self {
        let is_open = matches!(join.times, Times::Replayed(how) if how.whole != Duration::MAX);
        Self {
            join: if is_open { join.beginning(limits.beginning) } else { join },
            limits,
            begun: false,
            next: 0,
            ahead: 0,
            burst_end: 0,
            joined_at: Now::from_micros(0),
            squeeze: None,
            replay: None,
            audio_from: i64::MIN,
            audio_given: i64::MIN,
            audio_is_true: false,
            waiting: 0,
            generation: 0,
            skipped: 0,
            tokens: PACE_BURST_BYTES,
            paced_at: Now::from_micros(0),
        }
    }

    /// Units that this reader was not given although it was there, since the last call.
    pub const fn take_skipped(&mut self) -> u64 {
        core::mem::replace(&mut self.skipped, 0)
    }

    /// How many entries before `head` are still to be read; `None` while `given` belongs to a burst or replay, which is old on purpose.
    pub(crate) fn backlog(&self, given: &Entry, head: u64) -> Option<u64> {
        (self.replay.is_none() && given.arrived >= self.joined_at).then(|| head.saturating_sub(self.next))
    }

    /// Takes up to a batch of what comes next. `room`: where it is known, bytes of what depends on earlier units that
    /// the link to the reader has room for; what crosses that is given whole.
    pub fn read(&mut self, log: &Log, now: Now, room: Option<usize>, out: &mut Vec<Delivery>) -> ReadState {
        let mut state = ReadState::default();
        let mut left = room;
        if !self.begun && self.awaits_group(log, now) {
            return state;
        }
        if !self.begun {
            self.begin(log, now);
            state.keyframe_wanted = self.waiting != 0;
        } else {
            self.leave_replay(log, now);
            state.keyframe_wanted = self.skip(log, now, room.is_some(), out);
        }
        for entry in log.from(self.next) {
            if out.len() >= BATCH_UNITS_MAX {
                state.more = true;
                break;
            }
            if self.next < self.ahead && !is_dependent(entry) {
                self.next += 1;
                continue;
            }
            if left == Some(0) && is_dependent(entry) {
                state.more = true;
                break;
            }
            if let Some(at) = self.hold_for_replay(entry, now).or_else(|| self.hold_for_pace(entry, now)) {
                state.resume_at = Some(at);
                break;
            }
            self.next += 1;
            if self.admits(entry, now) {
                if let Some(left) = left.as_mut().filter(|_| is_dependent(entry)) {
                    *left = left.saturating_sub(entry.unit.payload.len());
                }
                out.push(self.delivery(entry));
            }
        }
        state
    }

    /// Takes of what comes next only what depends on nothing: sound goes on while there is no room for pictures, which wait.
    pub fn read_independent(&mut self, log: &Log, out: &mut Vec<Delivery>) -> ReadState {
        let more = self.begun && self.give_independent(log, log.head(), BATCH_UNITS_MAX, out);
        ReadState { more, ..ReadState::default() }
    }

    /// Gives what depends on nothing up to an index, and no more than so many units. Whether there is more.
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
            if !is_dependent(entry) && !self.is_before_burst(entry) {
                out.push(self.delivery(entry));
            }
        }
        false
    }

    fn delivery(&mut self, entry: &Arc<Entry>) -> Delivery {
        let squeeze = self.compression_of(entry).filter(|squeeze| squeeze.covers(entry.dts_micros));
        Delivery { entry: entry.clone(), squeeze, shift_micros: self.replayed(entry) }
    }

    /// What compresses the times of an entry.
    fn compression_of(&self, entry: &Entry) -> Option<TimeCompression> {
        self.squeeze.filter(|_| is_dependent(entry) || !self.audio_is_true)
    }

    /// The group to begin with is on its way from another node.
    fn awaits_group(&self, log: &Log, now: Now) -> bool {
        self.join.from == Start::NewestGroup && log.entry_point().is_none() && log.expected(now).is_some()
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
        match log.entry_point() {
            Some(point) if self.fits(log, point, now) => self.start_at(log, point.index, now),
            _ => self.start_live(log, now),
        }
    }

    fn fits(&self, log: &Log, point: EntryPoint, now: Now) -> bool {
        let age = log.live_micros(now).unwrap_or(point.dts_micros) - point.dts_micros;
        // What is not sent in a burst may be of any size.
        self.join.times != Times::Squeezed
            || (point.bytes <= self.limits.bytes_max && age <= self.limits.age_max.as_micros() as i64)
    }

    fn start_live(&mut self, log: &Log, now: Now) {
        self.next = log.head();
        self.wait_for_group(log, now);
    }

    /// Leaves out what depends on earlier units until a random access point.
    fn wait_for_group(&mut self, log: &Log, now: Now) {
        self.burst_end = self.next;
        self.joined_at = now;
        (self.squeeze, self.replay) = (None, None);
        self.waiting = log.from(log.head().saturating_sub(1)).next().map_or(0, |last| dependent_tracks(last));
    }

    fn start_at(&mut self, log: &Log, index: u64, now: Now) {
        self.next = index.max(log.first());
        self.joined_at = now;
        self.begin_burst(log, now);
        let Some(first) = log.get(self.next) else { return };
        // Only the track that the entry point belongs to can begin right there.
        self.waiting = dependent_tracks(first) & !bit(first.unit.track);
        if first.unit.random_access {
            self.generation = first.generation;
        }
    }

    /// What is kept from here on is a burst: it is paced, and its times end at the live edge.
    fn begin_burst(&mut self, log: &Log, now: Now) {
        self.audio_is_true = self.ahead > self.next;
        self.burst_end = log.head();
        self.tokens = PACE_BURST_BYTES;
        self.paced_at = now;
        match (self.join.times, log.get(self.next)) {
            (Times::Squeezed, Some(first)) => self.compress_burst(log, first.dts_micros, now),
            (Times::Replayed(how), _) => self.begin_replay(log, how, now),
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

    /// Whether this reader gets the entry. Leaves out what cannot be decoded yet and what a late reader can do without.
    fn admits(&mut self, entry: &Entry, now: Now) -> bool {
        if entry.generation != self.generation {
            // A publisher begins each dependent track with a random access point: nothing to wait for.
            self.generation = entry.generation;
            self.waiting = 0;
            self.squeeze = self.squeeze.filter(|squeeze| squeeze.covers(entry.dts_micros));
        }
        let track = bit(entry.unit.track);
        if self.waiting & track != 0 {
            if !entry.unit.random_access {
                return false;
            }
            self.waiting &= !track;
        }
        if !is_dependent(entry) && self.is_before_burst(entry) {
            return false;
        }
        let late = self.next > self.burst_end && now.since(entry.arrived) > DISCARD_LAG;
        if late && entry.unit.discardable && self.join.times != Times::True && self.replay.is_none() {
            self.skipped += SkipReason::Discardable.count(1);
            return false;
        }
        true
    }

    /// Whether sound is older than what this reader gets of it.
    fn is_before_burst(&self, entry: &Entry) -> bool {
        entry.dts_micros < self.audio_from
            || self.compression_of(entry).is_some_and(|squeeze| entry.dts_micros < squeeze.audio_from())
    }

    /// Spends the pace's tokens on a unit of the burst, or says when there will be enough.
    fn hold_for_pace(&mut self, entry: &Entry, now: Now) -> Option<Now> {
        let pace = u64::from(self.join.pace?.max(1));
        if self.next >= self.burst_end && !self.squeeze.is_some_and(|squeeze| squeeze.covers(entry.dts_micros)) {
            return None;
        }
        let earned = u64::try_from(now.since(self.paced_at).as_micros()).unwrap_or(u64::MAX).saturating_mul(pace);
        self.tokens = self.tokens.saturating_add(earned / 1_000_000).min(PACE_BURST_BYTES);
        self.paced_at = now;
        // A unit larger than the bucket goes when the bucket is full; the debt is paid before the next.
        let cost = (entry.unit.payload.len() as u64).min(PACE_BURST_BYTES);
        if self.tokens < cost {
            let wait = (cost - self.tokens) * 1_000_000 / pace + 1;
            return Some(now.after(Duration::from_micros(wait)));
        }
        self.tokens -= cost;
        None
    }
}

const fn bit(track: TrackId) -> u32 {
    1u32 << (track.0 & 31)
}

/// Whether the unit's track has units that depend on earlier ones.
fn is_dependent(entry: &Entry) -> bool {
    entry.tracks.get(entry.unit.track).is_some_and(|track| track.codec.has_dependent_units())
}

/// Bit per track whose units depend on earlier ones.
fn dependent_tracks(entry: &Entry) -> u32 {
    entry.tracks.iter().filter(|(_, track)| track.codec.has_dependent_units()).fold(0, |bits, (id, _)| bits | bit(id))
}

#[cfg(test)]
mod tests;
