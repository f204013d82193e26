//! Finds the dates of the footage that a recorder has received, but not stored. Pure; dates are Unix microseconds.

use std::ops::Range;

use weft_proto::recording::RecordingEvent;

use crate::local::GapCause;

/// Follows one unbroken wish to record: a publisher with `record: yes`, or one clip.
#[derive(Default)]
pub(super) struct GapWatch {
    /// From the end of the stored footage to the latest unit.
    unstored: Option<Range<i64>>,
    /// The start of the newest segment.
    segment_start: i64,
    /// Set from a loss until the next segment has been written.
    cause: Option<GapCause>,
}

/// The dates in some events, which are kept while those are written.
#[derive(Clone, Copy)]
pub(super) struct WrittenDates {
    first_start: Option<i64>,
    end: Option<i64>,
}

impl GapWatch {
    /// Notes a unit that should be stored.
    pub(super) fn observe(&mut self, date: i64) {
        self.unstored.get_or_insert(date..date).end = date;
    }

    /// Notes that units have been lost since the last one that was stored.
    pub(super) const fn lose(&mut self, cause: GapCause) {
        self.cause = Some(cause);
    }

    pub(super) fn dates_in(&mut self, events: &[RecordingEvent]) -> WrittenDates {
        let mut dates = WrittenDates { first_start: None, end: None };
        for event in events {
            match event {
                RecordingEvent::Begin { start, .. } => {
                    self.segment_start = start.unix_micros();
                    dates.first_start.get_or_insert(self.segment_start);
                }
                RecordingEvent::Part { duration_micros, .. } => dates.end = Some(self.segment_start + duration_micros),
                RecordingEvent::LatePart { .. } | RecordingEvent::End { .. } => {}
            }
        }
        dates
    }

    /// Notes a successful write. Returns the gap that it ends.
    pub(super) fn store(&mut self, WrittenDates { first_start, end }: WrittenDates) -> Option<(Range<i64>, GapCause)> {
        let unstored = self.unstored.as_mut()?;
        let gap = first_start.and_then(|start| Some((unstored.start..start, self.cause.take()?)));
        unstored.start = end.unwrap_or(unstored.start);
        gap
    }

    /// The gap so far, while it lasts.
    pub(super) fn open_gap(&self) -> Option<(Range<i64>, GapCause)> {
        self.unstored.clone().zip(self.cause)
    }

    /// The end of the stored footage.
    pub(super) fn stored_until(&self) -> Option<i64> {
        Some(self.unstored.as_ref()?.start)
    }
}
