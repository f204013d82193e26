//! Finds the pauses of a publisher that are left out of segments. The [`Stamper`](super::marks::Stamper) asks for each leading unit.
//!
//! A pause inside a segment raises the playlist's targets, and players stay behind by its length. After a discontinuity they do not,
//! but a browser shows nothing until the next keyframe. So a pause in the middle of a group is left out only where groups are short.

/// A unit that comes so many times later than usual comes after a pause.
pub(super) const PAUSE_UNITS: i64 = 8;

/// A shorter time without units is not worth a discontinuity, microseconds.
pub(crate) const PAUSE_MICROS_MIN: i64 = 500_000;

/// The longest wait for a keyframe that is worth it, microseconds: the 2 s that encoders are usually set to, and jitter.
const GROUP_MICROS_MAX: i64 = 2_500_000;

/// What it has seen of a stream. Times are microseconds.
#[derive(Clone, Debug)]
pub(super) struct PauseDetector {
    /// Time between the last two leading units.
    step: Option<i64>,
    /// From when to when the other tracks last ran without a pause.
    others: Option<(i64, i64)>,
    /// When the open group began.
    keyframe: Option<i64>,
    /// How long the one before it was.
    group: Option<i64>,
}

impl PauseDetector {
    pub(super) const fn new() -> Self {
        Self { step: None, others: None, keyframe: None, group: None }
    }

    /// Notes a unit of a track that does not lead: a picture that stands while the sound goes on is no pause.
    pub(super) fn note_other(&mut self, dts_micros: i64) {
        let running = self.others.filter(|(_, to)| dts_micros.saturating_sub(*to) < PAUSE_MICROS_MIN);
        self.others = Some(running.map_or((dts_micros, dts_micros), |(from, to)| (from, to.max(dts_micros))));
    }

    /// Notes a leading unit at which decoding may start.
    pub(super) fn note_keyframe(&mut self, dts_micros: i64) {
        self.group = self.keyframe.replace(dts_micros).map(|before| dts_micros.saturating_sub(before));
    }

    /// Whether the leading unit at `dts_micros`, `step` after the one before, ends a pause that is left out.
    pub(super) fn resumes(&mut self, dts_micros: i64, step: i64, random_access: bool) -> bool {
        let usual = self.step.replace(step);
        let is_late = usual.is_some_and(|usual| step > usual.saturating_mul(PAUSE_UNITS).max(PAUSE_MICROS_MIN));
        let middle = dts_micros - step / 2;
        let all_paused = is_late && self.others.is_none_or(|(from, to)| !(from..=to).contains(&middle));
        all_paused && (random_access || self.has_short_groups(dts_micros - step))
    }

    /// By the last whole group, and by the open one up to `end_micros`.
    fn has_short_groups(&self, end_micros: i64) -> bool {
        let longest = self.group.zip(self.keyframe).map(|(group, start)| group.max(end_micros.saturating_sub(start)));
        longest.is_some_and(|longest| longest <= GROUP_MICROS_MAX)
    }
}
