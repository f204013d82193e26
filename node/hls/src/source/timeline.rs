//! Joins timestamps across discontinuities into one continuous timeline. Performs no I/O.

/// A larger jump between discontinuities counts as a clock reset, as in the fabric.
const JUMP_MICROS: i64 = 10_000_000;

/// The assumed unit duration when it is unknown: one frame at 25 fps.
const STEP_MICROS: i64 = 40_000;

/// The number of runs to remember, because one rendition may lag behind another.
const RUNS_MAX: usize = 4;

/// Computes an offset for each run of continuous timestamps.
#[derive(Debug, Default)]
pub(super) struct Timeline {
    /// The offsets of recent runs.
    runs: Vec<(u64, i64)>,
    /// The latest output timestamp.
    latest: Option<i64>,
}

/// The timing state of one track.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TrackTiming {
    last: Option<(u64, i64)>,
    step: Option<i64>,
    shift: i64,
}

impl Timeline {
    /// Returns the offset for a timestamp. Call it in unit order; repeated calls for the same unit are harmless.
    pub(super) fn shift(&mut self, timing: &mut TrackTiming, run: u64, micros: i64) -> i64 {
        match timing.last {
            Some((same, last)) if same == run => {
                let distance = micros - last;
                if distance.abs() > JUMP_MICROS {
                    timing.shift = self.shift_of(timing, run, micros);
                } else if (1..1_000_000).contains(&distance) {
                    timing.step = Some(distance);
                }
            }
            _ => timing.shift = self.shift_of(timing, run, micros),
        }
        timing.last = Some((run, micros));
        timing.shift
    }

    /// Records the timestamp of a published unit.
    pub(super) fn record_output(&mut self, micros: i64) {
        self.latest = self.latest.max(Some(micros));
    }

    /// Reuses the offset if another track has already entered this run. The offset is checked, because a server that
    /// does not count removed discontinuities reuses their numbers.
    fn shift_of(&mut self, timing: &TrackTiming, run: u64, micros: i64) -> i64 {
        let latest = self.latest.unwrap_or(micros);
        let fits = |shift: &i64| (micros + shift - latest).abs() <= JUMP_MICROS;
        let known = self.runs.iter().rev().find(|(own, _)| *own == run).map(|(_, shift)| *shift).filter(fits);
        known.unwrap_or_else(|| self.begin(timing, run, micros))
    }

    fn begin(&mut self, timing: &TrackTiming, run: u64, micros: i64) -> i64 {
        let shift = self.latest.map_or(0, |latest| latest + timing.step.unwrap_or(STEP_MICROS) - micros);
        if self.runs.len() == RUNS_MAX {
            self.runs.remove(0);
        }
        self.runs.push((run, shift));
        shift
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the output timestamps for `times`.
    fn play(timeline: &mut Timeline, timing: &mut TrackTiming, run: u64, times: &[i64]) -> Vec<i64> {
        let one = |micros: &i64| {
            let time = micros + timeline.shift(timing, run, *micros);
            timeline.record_output(time);
            time
        };
        times.iter().map(one).collect()
    }

    #[test]
    fn continues_across_discontinuity() {
        let (mut timeline, mut video, mut audio) =
            (Timeline::default(), TrackTiming::default(), TrackTiming::default());
        assert_eq!(play(&mut timeline, &mut video, 0, &[1_000_000, 1_020_000]), [1_000_000, 1_020_000]);
        assert_eq!(play(&mut timeline, &mut audio, 0, &[1_010_000]), [1_010_000]);
        assert_eq!(play(&mut timeline, &mut video, 1, &[50_000_000, 50_020_000]), [1_040_000, 1_060_000]);
        assert_eq!(play(&mut timeline, &mut audio, 1, &[50_010_000]), [1_050_000], "the tracks stay in sync");
    }

    #[test]
    fn reused_number_gets_new_offset() {
        let (mut timeline, mut video) = (Timeline::default(), TrackTiming::default());
        play(&mut timeline, &mut video, 0, &[100_000_000, 100_020_000]);
        play(&mut timeline, &mut video, 1, &[50_000_000_000, 50_000_020_000]);
        assert_eq!(play(&mut timeline, &mut video, 0, &[50_000_040_000]), [100_080_000]);
        assert_eq!(play(&mut timeline, &mut video, 1, &[7_000_000]), [100_100_000]);
    }

    #[test]
    fn unannounced_jumps_are_removed() {
        let (mut timeline, mut video, mut audio) =
            (Timeline::default(), TrackTiming::default(), TrackTiming::default());
        play(&mut timeline, &mut video, 0, &[100_000_000, 100_020_000]);
        play(&mut timeline, &mut audio, 0, &[100_000_000, 100_020_000]);
        assert_eq!(play(&mut timeline, &mut video, 0, &[0, 20_000]), [100_040_000, 100_060_000]);
        assert_eq!(play(&mut timeline, &mut audio, 0, &[100_030_000, 10_000]), [100_030_000, 100_050_000]);
        assert_eq!(play(&mut timeline, &mut video, 0, &[5_000_000]), [105_040_000], "short gaps are preserved");
    }
}
