//! Detects publisher pauses to cut out of segments. The [`Stamper`](super::marks::Stamper) calls it for each leading
//! unit.
//!
//! A pause inside a segment raises the playlist's targets, which delays players by its length. A discontinuity avoids
//! that, but a browser then shows nothing until the next keyframe. A mid-group pause is therefore only cut out if
//! groups are short.

/// An interval of more than this many unit durations counts as a pause.
pub(super) const PAUSE_UNITS: i64 = 8;

/// The shortest pause that is worth a discontinuity, in microseconds.
pub(crate) const PAUSE_MICROS_MIN: i64 = 500_000;

/// The longest acceptable wait for a keyframe, in microseconds: the common 2 s encoder setting plus jitter.
const GROUP_MICROS_MAX: i64 = 2_500_000;

/// Detects pauses from a stream's recent timestamps. All times are in microseconds.
#[derive(Clone, Debug)]
pub(super) struct PauseDetector {
    /// Time between the last two leading units.
    step: Option<i64>,
    /// The start and end of the latest uninterrupted run of the other tracks.
    others: Option<(i64, i64)>,
    /// When the open group began.
    keyframe: Option<i64>,
    /// The duration of the previous group.
    group: Option<i64>,
}

impl PauseDetector {
    pub(super) const fn new() -> Self {
        Self { step: None, others: None, keyframe: None, group: None }
    }

    /// Records a unit of a non-leading track, so that stalled video with continuing audio does not count as a pause.
    pub(super) fn note_other(&mut self, dts_micros: i64) {
        let running = self.others.filter(|(_, to)| dts_micros.saturating_sub(*to) < PAUSE_MICROS_MIN);
        self.others = Some(running.map_or((dts_micros, dts_micros), |(from, to)| (from, to.max(dts_micros))));
    }

    /// Records a random access point of the leading track.
    pub(super) fn note_keyframe(&mut self, dts_micros: i64) {
        self.group = self.keyframe.replace(dts_micros).map(|before| dts_micros.saturating_sub(before));
    }

    /// Whether the leading unit at `dts_micros`, `step` after the previous one, ends a pause that should be cut out.
    pub(super) fn resumes(&mut self, dts_micros: i64, step: i64, random_access: bool) -> bool {
        let usual = self.step.replace(step);
        let is_late = usual.is_some_and(|usual| step > usual.saturating_mul(PAUSE_UNITS).max(PAUSE_MICROS_MIN));
        let middle = dts_micros - step / 2;
        let all_paused = is_late && self.others.is_none_or(|(from, to)| !(from..=to).contains(&middle));
        all_paused && (random_access || self.has_short_groups(dts_micros - step))
    }

    /// Whether the last complete group, and the open one up to `end_micros`, are both short.
    fn has_short_groups(&self, end_micros: i64) -> bool {
        let longest = self.group.zip(self.keyframe).map(|(group, start)| group.max(end_micros.saturating_sub(start)));
        longest.is_some_and(|longest| longest <= GROUP_MICROS_MAX)
    }
}
