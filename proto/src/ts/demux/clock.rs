//! Puts the 33-bit timestamps of a program on one continuous timeline.

use super::frames::PesTimes;

/// How far apart the timestamps of a program's streams may be, in 90 kHz ticks.
const STREAM_SKEW_MAX: u64 = 90_000;

/// Unwraps timestamps, and splices the time bases that the stream signals (section 2.4.3.5).
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ProgramTimeline {
    /// The last decode time.
    pub(super) last: Option<i64>,
    /// Counts the time bases. A PES packet belongs to the one in which it starts.
    pub(super) base: u32,
    /// Whether the current base has had no timestamp yet, so that its offset is unknown.
    pub(super) is_splicing: bool,
    offset: i64,
    previous_offset: i64,
}

impl ProgramTimeline {
    /// Starts a time base. The flag may be repeated before the first timestamp.
    pub(super) const fn begin_base(&mut self) {
        if self.last.is_some() && !self.is_splicing {
            self.base = self.base.wrapping_add(1);
            self.is_splicing = true;
            self.previous_offset = self.offset;
        }
    }

    /// Returns the PTS and DTS, unwrapped to the values nearest the previous timestamp. The first one of a base is
    /// placed at `expected`, the time at which its stream would have continued.
    pub(super) fn place(
        &mut self,
        (pts, dts): (u64, Option<u64>),
        base: u32,
        expected: impl FnOnce() -> Option<i64>,
    ) -> PesTimes {
        let decode_time = dts.unwrap_or(pts) as i64;
        if base == self.base && core::mem::take(&mut self.is_splicing) {
            // A new stream may be far from the others without any jump.
            let has_jumped = |last: &i64| decode_time.wrapping_add(self.offset).abs_diff(*last) > STREAM_SKEW_MAX;
            self.offset = expected().or(self.last.filter(has_jumped)).map_or(self.offset, |time| time - decode_time);
        }
        let offset = if base == self.base { self.offset } else { self.previous_offset };
        let near = |ticks: i64, last: i64| unwrap_near(ticks.wrapping_add(offset), last);
        let first = self.last.map_or(decode_time, |last| near(decode_time, last));
        self.last = Some(first);
        (near(pts as i64, first), dts.map(|_| first))
    }

    /// Returns the time of a timestamp without moving the timeline, or else the present time.
    pub(super) fn locate(&self, pts: Option<u64>) -> Option<i64> {
        let last = self.last?;
        Some(match pts {
            Some(pts) if !self.is_splicing => unwrap_near((pts as i64).wrapping_add(self.offset), last),
            _ => last,
        })
    }
}

/// Sign-extends the 33-bit difference.
const fn unwrap_near(ticks: i64, last: i64) -> i64 {
    last + ((ticks.wrapping_sub(last) << 31) >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flag_without_a_jump_moves_no_new_stream() {
        let mut timeline = ProgramTimeline::default();
        timeline.place((90_000, None), 0, || None);
        timeline.begin_base();
        assert_eq!(timeline.place((63_000, None), 1, || None), (63_000, None));
        timeline.begin_base();
        assert_eq!(timeline.place((9_000_000, None), 2, || None), (63_000, None));
    }

    #[test]
    fn timestamps_unwrap_at_33_bits() {
        let mut timeline = ProgramTimeline::default();
        let mut place = |pts, dts| timeline.place((pts, dts), 0, || None);
        let end = 1i64 << 33;
        assert_eq!(place(end as u64 - 3_600, Some(end as u64 - 7_200)), (end - 3_600, Some(end - 7_200)));
        assert_eq!(place(3_600, Some(0)), (end + 3_600, Some(end)));
        assert_eq!(place(end as u64 - 1, None), (end - 1, None), "audio from just before the wrap");
        assert_eq!(place(7_200, Some(3_600)), (end + 7_200, Some(end + 3_600)));
        let mut follower = ProgramTimeline { last: Some(end + 90), ..ProgramTimeline::default() };
        assert_eq!(follower.place((3, None), 0, || None), (end + 3, None));
    }
}
