//! Maps the clock of a publisher to path time. Pure.
//!
//! The first unit of a publisher fixes what its clock is behind or ahead by; from then on distances stay exact, in ticks. A timestamp
//! that goes further than time has passed is a clock that was set anew, or a stray: the next unit of its track tells. Until then the
//! unit stands where it arrived.

use smallvec::SmallVec;
use weft_proto::media::Unit;
use weft_proto::time::{ClockRate, Now};

/// A timestamp that goes further than this, and by so much further or less than time has passed, has leapt. Publishers that were cut
/// off send what they have kept at once: their timestamps go on by little, however much time has passed.
const LEAP_MICROS: i64 = 10_000_000;

/// A track that steps back by more than this has jumped too. Reordered frames of an unparsed codec step back by less.
const STEP_BACK_MICROS: i64 = 1_000_000;

/// A track that leaps to within so much of where another one has leapt belongs there: the publisher has one clock.
const TOGETHER_MICROS: i64 = 2_000_000;

/// One publisher's clock.
#[derive(Clone, Debug)]
pub(super) struct TimestampMapper {
    /// Path time less the publisher's, microseconds, as the track that was tied last has it.
    offset_micros: Option<i64>,
    tracks: SmallVec<[TrackOffset; 2]>,
    /// The last unit of any track that was where it should be: what a track's first one is held against.
    last: Option<TimeSample>,
    strays: u32,
    leaps: u32,
}

#[derive(Clone, Copy, Debug, Default)]
struct TrackOffset {
    offset_micros: i64,
    /// The same in ticks of the track's clock, so that tick distances stay exact.
    offset_ticks: i64,
    last: Option<TimeSample>,
    /// It has leapt, and the next unit tells why.
    leapt: Option<TimeSample>,
    /// The last decoding time given, in ticks of path time.
    last_dts: Option<i64>,
    /// The size of the last step forward that was too small to be a jump, until the track returns from it.
    ahead_micros: i64,
}

/// A unit's time as its publisher has it, as we do, and when it came.
#[derive(Clone, Copy, Debug)]
struct TimeSample {
    micros: i64,
    path_micros: i64,
    at: Now,
}

impl TimeSample {
    fn passed_micros(self, now: Now) -> i64 {
        i64::try_from(now.since(self.at).as_micros()).unwrap_or(i64::MAX)
    }

    /// Whether a timestamp cannot follow this one at that time.
    fn leaps_to(self, micros: i64, now: Now) -> bool {
        let went = micros.saturating_sub(self.micros);
        let off = went.saturating_sub(self.passed_micros(now));
        went.saturating_abs() > LEAP_MICROS && off.saturating_abs() > LEAP_MICROS
    }

    /// Where in path time a unit stands that comes now.
    fn path_micros_at(self, now: Now) -> i64 {
        self.path_micros.saturating_add(self.passed_micros(now))
    }
}

impl TimestampMapper {
    /// Nothing is tied yet.
    pub(super) fn new(tracks: usize) -> Self {
        Self {
            offset_micros: None,
            tracks: SmallVec::from_elem(TrackOffset::default(), tracks),
            last: None,
            strays: 0,
            leaps: 0,
        }
    }

    /// Whether a unit has fixed it.
    pub(super) const fn is_tied(&self) -> bool {
        self.offset_micros.is_some()
    }

    /// Units since the last call whose timestamps were nobody's.
    pub(super) const fn take_strays(&mut self) -> u32 {
        core::mem::replace(&mut self.strays, 0)
    }

    /// Leaps since the last call, be they strays or a clock that was set.
    pub(super) const fn take_leaps(&mut self) -> u32 {
        core::mem::replace(&mut self.leaps, 0)
    }

    /// Gives a unit its time in path time. `first`: where the first one of the publisher stands, microseconds.
    pub(super) fn place(&mut self, unit: &mut Unit, rate: ClockRate, now: Now, first: impl FnOnce() -> i64) {
        let micros = rate.to_micros(unit.dts);
        let offset = *self.offset_micros.get_or_insert_with(|| first().saturating_sub(micros));
        let last = self.last;
        let Some(track) = self.tracks.get_mut(usize::from(unit.track.0)) else { return };
        if track.last.is_none() && track.leapt.is_none() {
            track.set(offset, rate);
        }
        let shift = unit.pts.saturating_sub(unit.dts);
        let steps_back = track.steps_back(micros, now);
        let before = track.last.or(last).filter(|before| steps_back || before.leaps_to(micros, now));
        let dts = match before {
            None => {
                self.strays += u32::from(track.leapt.take().is_some());
                unit.dts.saturating_add(track.offset_ticks)
            }
            Some(before) => {
                let arrived = before.path_micros_at(now);
                let with_others = offset.saturating_add(micros).saturating_sub(arrived).saturating_abs();
                let confirmed = track.leapt.filter(|leapt| !leapt.leaps_to(micros, now));
                if offset != track.offset_micros && with_others < TOGETHER_MICROS {
                    track.set(offset, rate);
                } else if let Some(leapt) = confirmed {
                    track.set(leapt.path_micros.saturating_sub(leapt.micros), rate);
                    self.offset_micros = Some(track.offset_micros);
                } else {
                    self.strays += u32::from(track.leapt.is_some());
                    self.leaps += 1;
                    track.leapt = Some(TimeSample { micros, path_micros: arrived, at: now });
                    return track.give(unit, rate.from_micros(arrived), shift);
                }
                track.leapt = None;
                unit.dts.saturating_add(track.offset_ticks)
            }
        };
        track.give(unit, dts, shift);
        let seen = TimeSample { micros, path_micros: rate.to_micros(unit.dts), at: now };
        track.last = Some(seen);
        self.last = Some(seen);
    }
}

impl TrackOffset {
    const fn set(&mut self, offset_micros: i64, rate: ClockRate) {
        (self.offset_micros, self.offset_ticks) = (offset_micros, rate.from_micros(offset_micros));
    }

    /// Whether the track's clock was set back. Returning from a step forward does not count, because remapping the track
    /// would leave it ahead of the others permanently.
    fn steps_back(&mut self, micros: i64, now: Now) -> bool {
        let Some(last) = self.last else { return false };
        let step = micros.saturating_sub(last.micros);
        let ahead = step.saturating_sub(last.passed_micros(now));
        if ahead > STEP_BACK_MICROS / 2 && !last.leaps_to(micros, now) {
            self.ahead_micros = ahead;
        }
        if step >= -STEP_BACK_MICROS {
            return false;
        }
        step.saturating_add(core::mem::take(&mut self.ahead_micros)).saturating_abs() > STEP_BACK_MICROS
    }

    /// Decoding times of a track never go back.
    fn give(&mut self, unit: &mut Unit, dts: i64, shift: i64) {
        unit.dts = dts.max(self.last_dts.unwrap_or(i64::MIN));
        unit.pts = dts.saturating_add(shift).max(unit.dts);
        self.last_dts = Some(unit.dts);
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::unit;
    use super::*;

    const SECOND: i64 = 1_000_000;

    fn rate(track: u8) -> ClockRate {
        if track == 0 { ClockRate::VIDEO } else { ClockRate::new(48_000).unwrap() }
    }

    /// The path time of a unit with this timestamp that comes then; the first stands at 0. All in microseconds.
    fn place(timestamps: &mut TimestampMapper, track: u8, timestamp: i64, arrives: i64) -> i64 {
        let mut unit = unit(track, rate(track).from_micros(timestamp), true, 1);
        timestamps.place(&mut unit, rate(track), Now::from_micros((SECOND + arrives) as u64), || 0);
        rate(track).to_micros(unit.dts)
    }

    #[test]
    fn a_stray_stands_where_it_arrived_and_moves_nothing() {
        let mut timestamps = TimestampMapper::new(2);
        for n in 0..500 {
            let at = n * 40_000;
            let stray = match n {
                100 => 3_600 * SECOND,
                200 => -3_600 * SECOND,
                _ => at,
            };
            assert_eq!(place(&mut timestamps, 0, stray, at), at, "picture {n}");
            assert_eq!(place(&mut timestamps, 1, at, at), at, "sound {n}");
        }
        assert_eq!((timestamps.take_strays(), timestamps.take_strays()), (2, 0));
    }

    #[test]
    fn what_comes_once_a_minute_is_no_leap() {
        let mut timestamps = TimestampMapper::new(2);
        for n in 0..3_000 {
            let at = n * 100_000;
            assert_eq!(place(&mut timestamps, 0, at, at), at);
            if n % 600 == 0 {
                assert_eq!(place(&mut timestamps, 1, at, at), at, "an event");
            }
        }
        assert_eq!(timestamps.take_strays(), 0);
    }

    #[test]
    fn a_clock_that_is_set_anew_goes_on_and_keeps_the_tracks_together() {
        let mut timestamps = TimestampMapper::new(2);
        for n in 0..200 {
            let at = n * 40_000;
            // The publisher's clock is set back by a day; the sound's first timestamp of then comes after the picture's third.
            let of = |from: i64| if n < from { at + 86_400 * SECOND } else { at };
            assert_eq!(place(&mut timestamps, 0, of(100), at), at, "picture {n}");
            let sound = place(&mut timestamps, 1, of(103), at + 9_000);
            assert!((sound - at).abs() <= 9_000, "sound {n}");
            assert!(n < 106 || sound == at, "sound {n} stands beside its picture again: {sound}");
        }
        assert_eq!(timestamps.take_strays(), 0);
    }

    #[test]
    fn small_step_back_keeps_frames_apart() {
        let mut timestamps = TimestampMapper::new(2);
        for n in 0..400 {
            let at = n * 40_000;
            let timestamp = if n < 200 { at } else { at - 5 * SECOND };
            assert_eq!([0, 1].map(|track| place(&mut timestamps, track, timestamp, at)), [at; 2], "frame {n}");
        }
    }

    #[test]
    fn small_outlier_keeps_tracks_in_sync() {
        for outlier in [-5 * SECOND, 5 * SECOND] {
            let mut timestamps = TimestampMapper::new(1);
            for n in 0..400 {
                let at = n * 40_000;
                let placed = place(&mut timestamps, 0, if n == 200 { at + outlier } else { at }, at);
                assert!((200..325).contains(&n) || placed == at, "frame {n} at {placed}");
            }
        }
    }

    #[test]
    fn a_first_timestamp_that_is_a_stray_costs_nothing_but_itself() {
        let mut timestamps = TimestampMapper::new(2);
        place(&mut timestamps, 1, 0, 0);
        for n in 1..100 {
            let (at, clock) = (n * 40_000, 900_000 * SECOND);
            let times = (place(&mut timestamps, 0, clock + at, at), place(&mut timestamps, 1, clock + at, at));
            assert!(n < 3 || times == (at, at), "{n}: {times:?}");
        }
    }

    #[test]
    fn what_was_kept_while_the_link_was_cut_comes_at_once_and_keeps_its_times() {
        let mut timestamps = TimestampMapper::new(1);
        for n in 0..1_000 {
            let at = n * 40_000;
            let arrives = if (100..900).contains(&n) { 36 * SECOND } else { at };
            assert_eq!(place(&mut timestamps, 0, at, arrives), at);
        }
    }
}
