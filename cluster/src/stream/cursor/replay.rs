//! Starts readers that need the original frame intervals, such as recorders, analyzers, transcoders and players built
//! on their libraries. They get the newest group from its start at normal speed, and go live with the next group.
//!
//! All replayed timestamps are shifted by the same amount. When the next group starts, the rest of the old one is
//! dropped and the shift ends. To the reader, the stream appears to have started when it joined.

use std::sync::Arc;
use std::time::Duration;

use weft_proto::time::Now;

use super::super::entry::Entry;
use super::super::log::Log;
use super::super::start::{BURST, ReplayOptions};
use super::{Cursor, bit, dependent_tracks};

/// How far in the past a reader starts if it receives frames early. This keeps its buffer from running empty when the
/// next group starts.
const CUSHION_MICROS: i64 = 200_000;

/// How often a paced reader checks whether a new group has started.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A group that is being replayed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Replay {
    /// Index of its first entry.
    group: u64,
    /// The offset added to timestamps, in microseconds.
    pub(super) shift: i64,
    /// The reader's path time at the start of the replay, and the time of that start.
    began: (i64, Now),
    /// How early a unit could be sent at the start, in microseconds.
    ahead: i64,
    /// The timestamps of the last two delivered video frames, on the reader's timeline.
    given: (i64, i64),
}

impl Replay {
    /// Returns when to check again if the unit is not due yet. The allowed lead shrinks over time, so that nothing is
    /// still buffered when the next group starts.
    fn holds(&self, dts_micros: i64, now: Now) -> Option<Now> {
        let (from, began) = self.began;
        let since = i64::try_from(now.since(began).as_micros()).unwrap_or(i64::MAX);
        let ahead = (self.ahead - since / 5 * 3).max(0);
        let early = dts_micros + self.shift - (from + since + ahead);
        let wait = Duration::from_micros(u64::try_from(early).ok().filter(|early| *early > 0)?);
        Some(now.after(wait.min(POLL_INTERVAL)))
    }

    /// Records a delivered video frame.
    const fn gave(&mut self, dts_micros: i64) {
        self.given = (self.given.1, dts_micros + self.shift);
    }

    /// Returns the shift that places a group starting at `dts_micros` one frame after the last delivered frame.
    fn shift_for(&self, dts_micros: i64) -> i64 {
        let (before, last) = self.given;
        let distance = (last - before).clamp(0, 1_000_000);
        // An error of half a frame is imperceptible, and lets the reader go live.
        if last + distance / 2 <= dts_micros { 0 } else { last + distance - dts_micros }
    }
}

impl Cursor {
    /// Starts replaying from the current position.
    pub(super) fn begin_replay(&mut self, log: &Log, how: ReplayOptions, now: Now) {
        self.replay = None;
        let (Some(first), Some(live)) = (log.get(self.next), log.live_micros(now)) else { return };
        let age = live - first.dts_micros;
        // A group that is sent whole gets audio from the live edge, so players that sync to audio are live at once.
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

    /// Jumps to the next group once it has started, which is at or near the live edge.
    pub(super) fn leave_replay(&mut self, log: &Log, now: Now) {
        let Some(replay) = self.replay else { return };
        let Some(point) = log.entry_point().filter(|point| point.index > replay.group) else { return };
        let Some(first) = log.get(point.index) else { return };
        let shift = replay.shift_for(point.dts_micros);
        (self.next, self.burst_end, self.joined_at) = (point.index, point.index, now);
        (self.waiting, self.generation) = (dependent_tracks(first) & !bit(first), first.generation);
        // Audio resumes where it stopped, because it may arrive before or after the video with the same timestamp.
        self.audio_from = self.audio_given.saturating_sub(shift);
        let (group, began) = (point.index, (point.dts_micros, now));
        self.replay = (shift > 0).then_some(Replay { group, shift, began, ahead: shift, given: replay.given });
    }

    /// Returns when to check again if the entry is not due yet.
    pub(super) fn hold_for_replay(&self, entry: &Entry, now: Now) -> Option<Now> {
        self.replay.as_ref()?.holds(entry.dts_micros, now)
    }

    /// Records a delivered entry and returns the shift for its timestamps.
    pub(super) fn replayed(&mut self, entry: &Arc<Entry>) -> i64 {
        let shift = self.replay.map_or(0, |replay| replay.shift);
        if entry.is_dependent() {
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
