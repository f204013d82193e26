//! The skip rule: where a reader goes on that has fallen behind, or that has lost what it was given.

use std::sync::Arc;
use std::time::Duration;

use weft_proto::time::Now;

use super::super::entry::Entry;
use super::super::log::{EntryPoint, Log};
use super::super::start::{BURST, TimeCompression, Times};
use super::{Cursor, Delivery, is_dependent};
use crate::metrics::SkipReason;

/// A waiting unit older than this is skipped or its times compressed: a player must not fall behind for ever.
const LAG_MAX: Duration = Duration::from_secs(1);

/// The same where the link has no room, and there is nothing newer to skip to. Streams mostly have a random access
/// point every two seconds, and a link that was silent for a moment is to lose nothing; beyond that, nothing is better
/// than what is long over.
const MEASURED_LAG_MAX: Duration = Duration::from_secs(3);

impl Cursor {
    /// Looks whether the reader has fallen behind: what comes next is gone, or has waited too long. Then it goes on at
    /// a newer entry point if there is one; else from here, with its times compressed, while that is kept; else live.
    /// Where it `is_measured` what the link carries, what waits has no room there, and the reader does not catch up by
    /// itself: so it is looked at what waits in a burst too, pictures that wait far too long are left out, and sound is
    /// given up to where the reader goes on. Says whether a random access point is wanted.
    pub(super) fn skip(&mut self, log: &Log, now: Now, is_measured: bool, out: &mut Vec<Delivery>) -> bool {
        let (from, waited) = (self.next, self.waited(log, now, is_measured));
        let is_gone = from < log.first();
        if !is_gone && waited <= LAG_MAX {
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
                let pictures = log.from(from).filter(|entry| is_dependent(entry)).count();
                self.skipped += SkipReason::SlowReader.count(pictures as u64);
                self.wait_for_group(log, now);
            }
            // Who looks at times gets what waits as it is: it comes late, and is all there.
            None if from >= self.burst_end && self.join.times == Times::Squeezed => self.begin_burst(log, now),
            None => return false,
        }
        let reason = if is_gone { SkipReason::Evicted } else { SkipReason::SlowReader };
        self.skipped += reason.count(self.count_skipped(log, from));
        self.waiting != 0
    }

    /// How long what comes next has waited for this reader.
    fn waited(&self, log: &Log, now: Now, is_measured: bool) -> Duration {
        // What is shown again waits on purpose.
        let may_wait = self.join.times == Times::True || self.replay.is_some();
        let may_skip = !may_wait && (is_measured || self.next >= self.burst_end);
        let next = log.get(self.next).filter(|_| may_skip);
        next.map_or(Duration::ZERO, |entry| now.since(entry.arrived.max(self.joined_at)))
    }

    /// The reader cannot decode what it was given: goes on at the newest random access point, if that is still to come or
    /// `again`, if it was given already, and its group has no more bytes than `bytes_max`. Times go on after what was given, so
    /// what is given again has to have room before the live edge. Says whether it was done.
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

    /// Path time between what was given and the live edge.
    fn room_for_burst(&self, log: &Log, now: Now) -> Duration {
        let next = log.from(self.next).find(|entry| is_dependent(entry));
        // Within a burst what was given has compressed times.
        let given = |micros| self.squeeze.map_or(micros, |squeeze| squeeze.micros(micros));
        let room = next.zip(log.live_micros(now)).map_or(0, |(next, live)| live - given(next.dts_micros));
        Duration::from_micros(u64::try_from(room).unwrap_or(0))
    }

    /// Units from `from` to where the reader goes on that it was not given before.
    fn count_skipped(&self, log: &Log, from: u64) -> u64 {
        let kept = from.max(log.first());
        let gone = kept.min(self.next) - from;
        let is_skipped = |(index, entry): &(u64, &Arc<Entry>)| *index >= self.ahead || is_dependent(entry);
        gone + (kept..self.next).zip(log.from(kept)).filter(is_skipped).count() as u64
    }
}
