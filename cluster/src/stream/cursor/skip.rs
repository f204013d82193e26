//! The skip rule: where a reader resumes after it has fallen behind or lost packets.

use std::sync::Arc;
use std::time::Duration;

use weft_proto::time::Now;

use super::super::entry::Entry;
use super::super::log::{EntryPoint, Log};
use super::super::start::{BURST, TimeCompression, Times};
use super::{Cursor, Delivery};
use crate::metrics::SkipReason;

/// A unit that has waited longer than this is skipped or compressed, so that a player does not stay behind.
const LAG_MAX: Duration = Duration::from_secs(1);

/// The limit on a congested link when there is no newer group to skip to. Most streams have a keyframe every two
/// seconds, and a brief stall should lose nothing. Beyond this, stale video is worse than none.
const MEASURED_LAG_MAX: Duration = Duration::from_secs(3);

impl Cursor {
    /// Handles a reader whose next unit was evicted or has waited too long. The reader resumes at a newer entry point
    /// if there is one, else at its position with compressed timestamps if that is still stored, else at the live edge.
    ///
    /// If the link's capacity `is_measured`, the reader cannot catch up by itself. Bursts are then checked too, stale
    /// video is dropped, and audio is delivered up to the new position. Returns whether a keyframe is needed.
    pub(super) fn skip(&mut self, log: &Log, now: Now, is_measured: bool, out: &mut Vec<Delivery>) -> bool {
        let (from, waited) = (self.next, self.waited(log, now, is_measured));
        let is_gone = from < log.first();
        if !is_gone && waited <= self.backlog_max.unwrap_or(LAG_MAX + self.excused) {
            return false;
        }
        let newer = log.entry_point().filter(|point| point.index > from && self.fits(log, *point, now));
        if is_measured && (is_gone || newer.is_some()) {
            let end = newer.map_or(log.head(), |point| point.index);
            self.give_independent(log, end, usize::MAX, out);
        }
        match newer {
            Some(point) => self.start_at(log, point.index, now),
            None if is_gone => self.start_live(log, now),
            None if is_measured && waited > MEASURED_LAG_MAX => {
                let video_frames = log.from(from).filter(|entry| entry.is_dependent()).count();
                self.skipped += SkipReason::SlowReader.count(video_frames as u64);
                self.wait_for_group(log, now);
            }
            // Readers that rely on timestamps get the backlog unchanged: late, but complete.
            None if from >= self.burst_end && self.join.times == Times::Squeezed => self.begin_burst(log, now),
            None => return false,
        }
        let reason = if is_gone { SkipReason::Evicted } else { SkipReason::SlowReader };
        self.skipped += reason.count(self.count_skipped(log, from));
        self.waiting != 0
    }

    /// Returns how long the next unit has waited for this reader.
    fn waited(&self, log: &Log, now: Now, is_measured: bool) -> Duration {
        let may_wait = self.join.times == Times::True && self.backlog_max.is_none();
        let may_skip = !may_wait && (is_measured || self.next >= self.burst_end);
        match log.appended_at(self.next) {
            Some(appended_at) if may_skip => now.since(appended_at.max(self.joined_at)),
            _ => Duration::ZERO,
        }
    }

    /// Recovers a reader that cannot decode its stream, by resuming at the newest random access point. One that was
    /// already delivered is used only if `again` is set and there is time before the live edge, because timestamps must
    /// keep increasing. The group must not exceed `bytes_max`. Returns whether the cursor moved.
    pub fn repair(&mut self, log: &Log, now: Now, again: bool, bytes_max: usize) -> bool {
        let from = self.next;
        let newest = log.from(log.head().saturating_sub(1)).next().map(|entry| entry.generation);
        let is_right = |point: &EntryPoint| {
            let is_newest = log.get(point.index).map(|entry| entry.generation) == newest;
            let is_wanted = again && is_newest || point.index >= from;
            self.begun && is_wanted && point.bytes <= bytes_max && self.fits(log, *point, now)
        };
        let Some(point) = log.entry_point().filter(is_right) else { return false };
        let room = self.room_for_burst(log, now);
        if point.index < from && room < BURST {
            return false;
        }
        self.ahead = self.ahead.max(from);
        self.start_at(log, point.index, now);
        if point.index < from {
            self.squeeze = log.live_micros(now).and_then(|live| TimeCompression::new(point.dts_micros, live, room));
        } else {
            self.skipped += SkipReason::Repair.count(self.count_skipped(log, from));
        }
        true
    }

    /// Returns the path time between the last delivered frame and the live edge.
    fn room_for_burst(&self, log: &Log, now: Now) -> Duration {
        let next = log.from(self.next).find(|entry| entry.is_dependent());
        // Within a burst, the delivered timestamps are compressed.
        let given = |micros| self.squeeze.map_or(micros, |squeeze| squeeze.micros(micros));
        let room = next.zip(log.live_micros(now)).map_or(0, |(next, live)| live - given(next.dts_micros));
        Duration::from_micros(u64::try_from(room).unwrap_or(0))
    }

    /// Counts the undelivered units between `from` and the new position.
    fn count_skipped(&self, log: &Log, from: u64) -> u64 {
        let kept = from.max(log.first());
        let gone = kept.min(self.next) - from;
        let is_skipped = |(index, entry): &(u64, &Arc<Entry>)| {
            (*index >= self.ahead || entry.is_dependent()) && (self.takes_messages || !entry.unit.is_message())
        };
        gone + (kept..self.next).zip(log.from(kept)).filter(is_skipped).count() as u64
    }
}
