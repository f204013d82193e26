//! Decides which of a recorder's segments hold units of a protected event or interval.

use std::ops::Range;

use weft_proto::recording::RecordingEvent;
use weft_proto::time::WallClock;

use crate::intervals::overlap;

/// An unprotected unit that is dated this much before a protected one shows that the clock was set back.
const CLOCK_STEP_MICROS: i64 = 30_000_000;

/// The protection state of one recorder.
#[derive(Default)]
pub(super) struct ProtectedSegments {
    /// The date of the latest unit of a protected event.
    until_micros: Option<i64>,
    /// The start of the newest segment.
    newest: Option<WallClock>,
    /// The same, unless it has been marked.
    unmarked: Option<WallClock>,
    was_protected: bool,
    /// The protected interval for which the newest segment has been marked.
    marked_for: Option<Range<i64>>,
}

impl ProtectedSegments {
    /// Notes a unit that is being recorded.
    pub(super) fn observe(&mut self, date_micros: i64, is_protected: bool) {
        // The mark of an earlier event may have been removed since.
        if !std::mem::replace(&mut self.was_protected, is_protected) && is_protected {
            self.unmarked = self.newest;
        }
        let until = self.until_micros.filter(|until| until.saturating_sub(date_micros) < CLOCK_STEP_MICROS);
        self.until_micros = until.max(is_protected.then_some(date_micros));
    }

    /// Returns the starts of the segments to mark once these events have been written. The protected intervals are those
    /// of now, so that one which has just ended leaves no mark behind.
    pub(super) fn due(&mut self, events: &[RecordingEvent], intervals: &[Range<i64>]) -> Vec<WallClock> {
        let (until, mut due) = (self.until_micros, Vec::new());
        let is_due = |start: &mut WallClock| until.is_some_and(|until| start.unix_micros() <= until);
        for event in events {
            if let RecordingEvent::Begin { start, .. } = event {
                self.newest = Some(*start);
                self.unmarked = self.newest;
                self.marked_for = None;
            }
            if let (RecordingEvent::Part { duration_micros, .. }, Some(start)) = (event, self.newest) {
                let end = start.unix_micros().saturating_add(*duration_micros);
                let interval = intervals.iter().find(|it| overlap(it, &(start.unix_micros()..end)));
                if interval != self.marked_for.as_ref() {
                    self.marked_for = interval.cloned();
                    due.extend(interval.map(|_| start));
                }
            }
            due.extend(self.unmarked.take_if(is_due));
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn segments_with_protected_units_are_due() {
        let at = WallClock::from_unix_micros;
        let begin = |micros| RecordingEvent::Begin { start: at(micros), header: Bytes::new() };
        let end = || RecordingEvent::End { duration_micros: 10 };
        let mut segments = ProtectedSegments::default();
        segments.observe(15, false);
        assert_eq!(segments.due(&[begin(0), end(), begin(10)], &[]), []);
        segments.observe(21, true);
        segments.observe(35, false);
        assert_eq!(segments.due(&[end()], &[]), [at(10)]);
        assert_eq!(segments.due(&[begin(20), end(), begin(30)], &[]), [at(20)]);
        segments.observe(-2 * CLOCK_STEP_MICROS, false);
        assert_eq!(segments.due(&[end(), begin(-2 * CLOCK_STEP_MICROS)], &[]), []);
        for _ in 0..2 {
            segments.observe(-CLOCK_STEP_MICROS, true);
            segments.observe(-CLOCK_STEP_MICROS, false);
            assert_eq!(segments.due(&[end()], &[]), [at(-2 * CLOCK_STEP_MICROS)]);
        }
    }

    #[test]
    fn each_interval_marks_a_segment_once() {
        let start = WallClock::from_unix_micros(0);
        let part = |duration_micros| [RecordingEvent::Part { bytes: Bytes::new(), duration_micros }];
        let intervals = [10..20, 15..40];
        let mut segments = ProtectedSegments::default();
        assert_eq!(segments.due(&[RecordingEvent::Begin { start, header: Bytes::new() }], &intervals), []);
        assert_eq!([10, 11, 25].map(|end| segments.due(&part(end), &intervals).len()), [0, 1, 0]);
        assert_eq!(segments.due(&part(26), &intervals[1..]), [start]);
        assert_eq!(segments.due(&part(27), &[]), []);
    }
}
