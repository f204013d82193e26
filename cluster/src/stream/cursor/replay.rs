//! How a reader joins that must see true distances between pictures: what records, measures or transcodes, and every player whose
//! library does. It is shown the newest group as it was, from its beginning and at its own speed, and is live with the next one.
//!
//! So times are the true ones, all later by the same. When the next group begins, what is left of the old one is left out; from there on
//! times are true. The reader never knows that it was behind: it looks like a stream that began when it joined.

use std::sync::Arc;
use std::time::Duration;

use weft_proto::time::Now;

use super::super::entry::Entry;
use super::super::log::Log;
use super::super::start::{BURST, ReplayOptions};
use super::{Cursor, bit, dependent_tracks, is_dependent};

/// How far a reader that gets pictures ahead of their time begins in the past: so it has some left when the next group comes, and does
/// not have to stop.
const CUSHION_MICROS: i64 = 200_000;

/// A reader that is held back is looked after so often: a new group may have begun.
const LOOK_AGAIN: Duration = Duration::from_millis(100);

/// A group that is shown again.
#[derive(Clone, Copy, Debug)]
pub(super) struct Replay {
    /// Index of its first entry.
    group: u64,
    /// What is added to true times, microseconds.
    pub(super) shift: i64,
    /// Path time that the reader had when it began, and when that was.
    began: (i64, Now),
    /// How far ahead of its time a unit could go then.
    ahead: i64,
    /// Times of the last two pictures that were given, as the reader has them.
    given: (i64, i64),
}

impl Replay {
    /// When a unit is to be given that is decoded then, if not now. What goes ahead of its time becomes less: so nothing is left to be
    /// shown when the next group begins.
    fn holds(&self, dts_micros: i64, now: Now) -> Option<Now> {
        let (from, began) = self.began;
        let since = i64::try_from(now.since(began).as_micros()).unwrap_or(i64::MAX);
        let ahead = (self.ahead - since / 5 * 3).max(0);
        let early = dts_micros + self.shift - (from + since + ahead);
        let wait = Duration::from_micros(u64::try_from(early).ok().filter(|early| *early > 0)?);
        Some(now.after(wait.min(LOOK_AGAIN)))
    }

    /// Takes note of a picture that was given.
    const fn gave(&mut self, dts_micros: i64) {
        self.given = (self.given.1, dts_micros + self.shift);
    }

    /// What has to be added to the times of a group that begins then, so that it comes a picture after the last.
    fn shift_for(&self, dts_micros: i64) -> i64 {
        let (before, last) = self.given;
        let distance = (last - before).clamp(0, 1_000_000);
        // Half a picture nobody notices, and the reader is live.
        if last + distance / 2 <= dts_micros { 0 } else { last + distance - dts_micros }
    }
}

impl Cursor {
    /// Begins to show what is kept from here on again.
    pub(super) fn begin_replay(&mut self, log: &Log, how: ReplayOptions, now: Now) {
        self.replay = None;
        let (Some(first), Some(live)) = (log.get(self.next), log.live_micros(now)) else { return };
        let age = live - first.dts_micros;
        // A group that is given whole has sound from the live edge on: players whose clock that is are there at once.
        let is_young = Duration::from_micros(u64::try_from(age).unwrap_or(0)) <= how.whole;
        if dependent_tracks(first) == 0 || is_young && !how.whole.is_zero() {
            self.audio_from = live - BURST.as_micros() as i64;
            return;
        }
        let ahead = how.ahead.as_micros() as i64;
        let cushion = if ahead > 0 { CUSHION_MICROS } else { 0 };
        if age > cushion {
            let (shift, start) = (age - cushion, live - cushion);
            let ahead = (ahead - cushion).max(0);
            self.replay = Some(Replay { group: self.next, shift, began: (live, now), ahead, given: (start, start) });
        }
    }

    /// Goes on with the next group when that has begun: live, or almost.
    pub(super) fn leave_replay(&mut self, log: &Log, now: Now) {
        let Some(replay) = self.replay else { return };
        let Some(point) = log.entry_point().filter(|point| point.index > replay.group) else { return };
        let Some(first) = log.get(point.index) else { return };
        let shift = replay.shift_for(point.dts_micros);
        (self.next, self.burst_end, self.joined_at) = (point.index, point.index, now);
        (self.waiting, self.generation) = (dependent_tracks(first) & !bit(first.unit.track), first.generation);
        // Sound goes on where it was left: it may come before or behind the pictures of its time.
        self.audio_from = self.audio_given.saturating_sub(shift);
        let (group, began) = (point.index, (point.dts_micros, now));
        self.replay = (shift > 0).then_some(Replay { group, shift, began, ahead: shift, given: replay.given });
    }

    /// When an entry is to be given, if not now.
    pub(super) fn hold_for_replay(&self, entry: &Entry, now: Now) -> Option<Now> {
        self.replay.as_ref()?.holds(entry.dts_micros, now)
    }

    /// Takes note of what is given; says what is added to its times.
    pub(super) fn replayed(&mut self, entry: &Arc<Entry>) -> i64 {
        let shift = self.replay.map_or(0, |replay| replay.shift);
        if is_dependent(entry) {
            self.replay.iter_mut().for_each(|replay| replay.gave(entry.dts_micros));
        } else {
            self.audio_given = self.audio_given.max(entry.dts_micros + shift + 1);
        }
        shift
    }
}

#[cfg(test)]
#[path = "replay_tests.rs"]
mod tests;
