//! Maps the clock of a publisher to path time. Pure.
//!
//! A publisher's first unit fixes the offset, and later intervals stay exact in ticks. A timestamp that disagrees with
//! the elapsed time is either a clock reset or an outlier. The track's next unit decides which. Until then, the unit is
//! placed at its arrival time.

use smallvec::SmallVec;
use weft_proto::media::{TrackId, Tracks, Unit};
use weft_proto::time::{ClockRate, Now};

use super::seam::Seam;

/// A timestamp has jumped if both its step and its difference from the elapsed time exceed this. Both are needed
/// because a publisher sends its backlog at once after an outage, with small steps however much time has passed.
const LEAP_MICROS: i64 = 10_000_000;

/// A track that steps back by more than this has jumped too. Reordered frames of an unparsed codec step back by less.
const STEP_BACK_MICROS: i64 = 1_000_000;

/// Audio that skips ahead of the elapsed time by more than this is believed only when its next unit agrees.
const AUDIO_SKIP_MICROS: i64 = 500_000;

/// A track that jumps to within this distance of another track's jump adopts its offset, since they share a clock.
const TOGETHER_MICROS: i64 = 2_000_000;

/// Maps one publisher's timestamps to path time.
#[derive(Clone, Debug)]
pub(super) struct TimestampMapper {
    /// Path time minus publisher time, from the track that was mapped most recently.
    offset_micros: Option<i64>,
    tracks: SmallVec<TrackOffset, 2>,
    /// The last plausible unit of any track. A track's first unit is compared with it.
    last: Option<TimeSample>,
    strays: u32,
    leaps: u32,
}

#[derive(Clone, Copy, Debug, Default)]
struct TrackOffset {
    offset_micros: i64,
    /// The offset in track ticks, so that intervals stay exact.
    offset_ticks: i64,
    last: Option<TimeSample>,
    /// A jump that the next unit has yet to confirm.
    leapt: Option<TimeSample>,
    /// The last assigned decode time, in ticks of path time.
    last_dts: Option<i64>,
    /// The size of the last step forward that was too small to be a jump, until the track returns from it.
    ahead_micros: i64,
    /// The offset before the track's clock was last set back, in case it returns.
    earlier_offset_micros: Option<i64>,
    /// Whether the last unit was audio that skipped ahead.
    has_skipped: bool,
}

/// A unit's publisher time, path time and arrival time.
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

    /// Whether `micros`, arriving at `now`, is a jump from this sample.
    fn leaps_to(self, micros: i64, now: Now) -> bool {
        let went = micros.saturating_sub(self.micros);
        let off = went.saturating_sub(self.passed_micros(now));
        went.saturating_abs() > LEAP_MICROS && off.saturating_abs() > LEAP_MICROS
    }

    /// Extrapolates the path time to `now`.
    fn path_micros_at(self, now: Now) -> i64 {
        self.path_micros.saturating_add(self.passed_micros(now))
    }
}

impl TimestampMapper {
    /// Creates a mapper without an offset.
    pub(super) fn new(tracks: usize) -> Self {
        Self {
            offset_micros: None,
            tracks: std::iter::repeat_n(TrackOffset::default(), tracks).collect(),
            last: None,
            strays: 0,
            leaps: 0,
        }
    }

    /// Creates a mapper for a standby that continues each track of the path exactly.
    pub(super) fn continuing(seam: &Seam, tracks: &Tracks) -> Self {
        let offsets = seam.tracks.iter().zip(tracks).map(|(seam, (_, track))| TrackOffset {
            offset_micros: track.clock_rate.to_micros(seam.offset),
            offset_ticks: seam.offset,
            last_dts: Some(seam.last_dts),
            ..TrackOffset::default()
        });
        Self { offset_micros: Some(seam.offset_micros), tracks: offsets.collect(), ..Self::new(0) }
    }

    /// Whether a unit has fixed the offset.
    pub(super) const fn is_tied(&self) -> bool {
        self.offset_micros.is_some()
    }

    /// Changes the tracks. `continued` has the old track that each new one continues.
    pub(super) fn rearrange(&mut self, continued: &[Option<TrackId>]) {
        let state = |old: &Option<TrackId>| old.and_then(|old| self.tracks.get(usize::from(old.0))).copied();
        self.tracks = continued.iter().map(|old| state(old).unwrap_or_default()).collect();
    }

    /// Returns the number of outlier timestamps since the last call.
    pub(super) const fn take_strays(&mut self) -> u32 {
        core::mem::replace(&mut self.strays, 0)
    }

    /// Returns the number of jumps since the last call, both outliers and clock resets.
    pub(super) const fn take_leaps(&mut self) -> u32 {
        core::mem::replace(&mut self.leaps, 0)
    }

    /// The path time of a time on the publisher's timeline, once its first unit has been placed.
    pub(super) fn path_micros(&self, own_micros: i64) -> Option<i64> {
        // Frames move by whole ticks, and a cue must keep the very tick of its frame.
        let offset_ticks = ClockRate::VIDEO.from_micros(self.offset_micros?);
        Some(own_micros.saturating_add(ClockRate::VIDEO.to_micros(offset_ticks)))
    }

    /// Like [`Self::place`], for timestamps that another path has mapped already. Their steps are true, whenever they arrive.
    pub(super) fn shift(&mut self, unit: &mut Unit, rate: ClockRate, may_go_back: bool, first: impl FnOnce() -> i64) {
        let offset = *self.offset_micros.get_or_insert_with(|| first().saturating_sub(rate.to_micros(unit.dts)));
        if let Some(track) = self.tracks.get_mut(usize::from(unit.track.0)) {
            if may_go_back {
                track.last_dts = None;
            }
            track.give(unit, unit.dts.saturating_add(rate.from_micros(offset)), unit.pts.saturating_sub(unit.dts));
        }
    }

    /// Rewrites a unit's timestamps to path time. `first` gives the path time of the publisher's first unit.
    pub(super) fn place(
        &mut self,
        unit: &mut Unit,
        (rate, is_audio): (ClockRate, bool),
        now: Now,
        first: impl FnOnce() -> i64,
    ) {
        let micros = rate.to_micros(unit.dts);
        let offset = *self.offset_micros.get_or_insert_with(|| first().saturating_sub(micros));
        let last = self.last;
        let Some(track) = self.tracks.get_mut(usize::from(unit.track.0)) else { return };
        if track.last_dts.is_none() {
            track.set(offset, rate);
        }
        let shift = unit.pts.saturating_sub(unit.dts);
        if track.returns_to_earlier_clock(micros, rate, now) {
            self.offset_micros = Some(track.offset_micros);
        }
        if let Some(arrived) = track.doubts_skip(micros, now).filter(|_| is_audio) {
            return track.give(unit, rate.from_micros(arrived), shift);
        }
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
                    track.remap(offset, rate);
                } else if let Some(leapt) = confirmed {
                    track.remap(leapt.path_micros.saturating_sub(leapt.micros), rate);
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

    /// Changes the offset after a clock reset.
    fn remap(&mut self, offset_micros: i64, rate: ClockRate) {
        self.earlier_offset_micros = Some(self.offset_micros).filter(|earlier| *earlier < offset_micros);
        self.set(offset_micros, rate);
    }

    /// Undoes a step back if `micros` continues the clock from before it, as after some frames of another sender. The
    /// step forward would otherwise be believed, and leave this track ahead of the others.
    fn returns_to_earlier_clock(&mut self, micros: i64, rate: ClockRate, now: Now) -> bool {
        let (Some(last), Some(earlier)) = (self.last, self.earlier_offset_micros) else { return false };
        let is_on_time = |offset: i64| {
            offset.saturating_add(micros).saturating_sub(last.path_micros_at(now)).saturating_abs()
                < STEP_BACK_MICROS / 2
        };
        if !is_on_time(earlier) || is_on_time(self.offset_micros) {
            return false;
        }
        self.set(earlier, rate);
        self.earlier_offset_micros = None;
        self.last = Some(TimeSample { micros, path_micros: earlier.saturating_add(micros), at: now });
        true
    }

    /// Returns the arrival in path time of the first unit that skips ahead. If its timestamp were a stray one, it would
    /// hold back all others until they have reached it.
    fn doubts_skip(&mut self, micros: i64, now: Now) -> Option<i64> {
        let skips = |last: &TimeSample| {
            let ahead = micros.saturating_sub(last.micros).saturating_sub(last.passed_micros(now));
            ahead > AUDIO_SKIP_MICROS && !last.leaps_to(micros, now)
        };
        let last = self.last.filter(skips).filter(|_| !self.has_skipped);
        self.has_skipped = last.is_some();
        last.map(|last| last.path_micros_at(now).max(last.path_micros + 1_000))
    }

    /// Whether the track's clock was set back. Returning from a step forward does not count, because remapping the
    /// track would leave it ahead of the others permanently.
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

    /// Assigns the timestamps, keeping the track's decode times monotonic.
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

    /// Returns the path time of a unit, with the first unit at 0. All values are in microseconds.
    fn place(timestamps: &mut TimestampMapper, track: u8, timestamp: i64, arrives: i64) -> i64 {
        let mut unit = unit(track, rate(track).from_micros(timestamp), true, 1);
        timestamps.place(&mut unit, (rate(track), track == 1), Now::from_micros((SECOND + arrives) as u64), || 0);
        rate(track).to_micros(unit.dts)
    }

    #[test]
    fn outlier_is_placed_at_arrival() {
        let mut timestamps = TimestampMapper::new(2);
        for n in 0..500 {
            let at = n * 40_000;
            let stray = match n {
                100 => 3_600 * SECOND,
                200 => -3_600 * SECOND,
                _ => at,
            };
            assert_eq!(place(&mut timestamps, 0, stray, at), at, "video {n}");
            assert_eq!(place(&mut timestamps, 1, at, at), at, "audio {n}");
        }
        assert_eq!((timestamps.take_strays(), timestamps.take_strays()), (2, 0));
    }

    #[test]
    fn sparse_track_is_no_jump() {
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
    fn clock_reset_keeps_tracks_in_sync() {
        let mut timestamps = TimestampMapper::new(2);
        for n in 0..200 {
            let at = n * 40_000;
            // The publisher's clock goes back a day. The audio follows three frames after the video.
            let of = |from: i64| if n < from { at + 86_400 * SECOND } else { at };
            assert_eq!(place(&mut timestamps, 0, of(100), at), at, "video {n}");
            let audio = place(&mut timestamps, 1, of(103), at + 9_000);
            assert!((audio - at).abs() <= 9_000, "audio {n}");
            assert!(n < 106 || audio == at, "audio {n} is back in sync: {audio}");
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
    fn frames_of_an_earlier_clock_keep_tracks_in_sync() {
        let mut timestamps = TimestampMapper::new(2);
        for n in 0..200 {
            let at = n * 40_000;
            let video = if (100..103).contains(&n) { at - 3_600_000 } else { at };
            assert_eq!(place(&mut timestamps, 0, video, at), at, "video {n}");
            assert_eq!(place(&mut timestamps, 1, at, at), at, "audio {n}");
        }
    }

    #[test]
    fn stray_audio_holds_nothing_back() {
        let mut timestamps = TimestampMapper::new(2);
        for n in 0..400 {
            // One unit is 5 s ahead, and later 3 s are really missing.
            let (at, gap) = (n * 20_000, if n < 300 { 0 } else { 3 * SECOND });
            let placed = place(&mut timestamps, 1, at + if n == 100 { 5 * SECOND } else { gap }, at);
            assert_eq!(placed, if n == 300 { at } else { at + gap }, "unit {n}");
        }
    }

    #[test]
    fn initial_outlier_affects_only_itself() {
        let mut timestamps = TimestampMapper::new(2);
        place(&mut timestamps, 1, 0, 0);
        for n in 1..100 {
            let (at, clock) = (n * 40_000, 900_000 * SECOND);
            let times = (place(&mut timestamps, 0, clock + at, at), place(&mut timestamps, 1, clock + at, at));
            assert!(n < 3 || times == (at, at), "{n}: {times:?}");
        }
    }

    #[test]
    fn message_keeps_the_tick_of_its_frame() {
        let rate = ClockRate::VIDEO;
        // Nine ticks are 100 microseconds, so these are all the ways in which the two can be rounded.
        for (first_micros, ticks) in (0..100).flat_map(|micros| (0..9).map(move |ticks| (micros, ticks))) {
            let (mut timestamps, mut frame) = (TimestampMapper::new(1), unit(0, ticks, true, 1));
            timestamps.place(&mut frame, (rate, false), Now::default(), || first_micros);
            for later in 0..9 {
                let message = timestamps.path_micros(rate.to_micros(ticks + later)).unwrap();
                assert_eq!(rate.from_micros(message), frame.pts + later, "{first_micros} µs, tick {ticks} + {later}");
            }
        }
    }

    #[test]
    fn backlog_keeps_its_timestamps() {
        let mut timestamps = TimestampMapper::new(1);
        for n in 0..1_000 {
            let at = n * 40_000;
            let arrives = if (100..900).contains(&n) { 36 * SECOND } else { at };
            assert_eq!(place(&mut timestamps, 0, at, arrives), at);
        }
    }
}
