//! Decides which of a recorder's segments hold units of a protected event.

use weft_proto::recording::RecordingEvent;
use weft_proto::time::WallClock;

/// An unprotected unit that is dated this much before a protected one shows that the clock was set back.
const CLOCK_STEP_MICROS: i64 = 30_000_000;

/// The protection state of one recorder.
#[derive(Default)]
pub(super) struct ProtectedSegments {
    /// The date of the latest protected unit.
    until_micros: Option<i64>,
    /// The start of the open segment, unless it has been marked.
    unmarked: Option<WallClock>,
}

impl ProtectedSegments {
    /// Notes a unit that is being recorded.
    pub(super) fn observe(&mut self, date_micros: i64, is_protected: bool) {
        let until = self.until_micros.filter(|until| until.saturating_sub(date_micros) < CLOCK_STEP_MICROS);
        self.until_micros = until.max(Some(date_micros).filter(|_| is_protected));
    }

    /// Returns the starts of the segments to mark once these events have been written.
    pub(super) fn due(&mut self, events: &[RecordingEvent]) -> Vec<WallClock> {
        let (until, mut due) = (self.until_micros, Vec::new());
        let is_due = |start: &mut WallClock| until.is_some_and(|until| start.unix_micros() <= until);
        for event in events {
            if let RecordingEvent::Begin { start, .. } = event {
                self.unmarked = Some(*start);
            }
            due.extend(self.unmarked.take_if(is_due));
            if let RecordingEvent::End { .. } = event {
                self.unmarked = None;
            }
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
        assert_eq!(segments.due(&[begin(0), end(), begin(10)]), []);
        segments.observe(21, true);
        segments.observe(35, false);
        assert_eq!(segments.due(&[end()]), [at(10)]);
        assert_eq!(segments.due(&[begin(20), end(), begin(30)]), [at(20)]);
        segments.observe(-2 * CLOCK_STEP_MICROS, false);
        assert_eq!(segments.due(&[end(), begin(-2 * CLOCK_STEP_MICROS)]), []);
    }
}
