//! Spans: runs of segments that can be played as one file.

use core::cmp::Reverse;

use bincode::{Decode, Encode};

use super::TRACK_LAG_MICROS_MAX;
use crate::mp4::SegmentLink;

/// The metadata that playback needs before it reads a segment's samples.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SegmentSummary {
    /// The file name, as the template produces it.
    pub file: String,
    /// The start, in Unix time.
    pub start_micros: i64,
    /// The duration so far.
    pub duration_micros: i64,
    /// The link to its neighbours. Files from older MediaMTX versions have none.
    pub link: Option<SegmentLink>,
    /// See [`Movie::tracks_checksum`](crate::mp4::Movie::tracks_checksum).
    pub tracks_checksum: u32,
}

/// Consecutive segments, limited to a requested interval.
#[derive(Debug)]
pub struct Span<'a, T> {
    /// The segments just before `segments`. If the video lagged, they hold the first audio of the span.
    pub lead_in: &'a [T],
    /// At least one segment, in order.
    pub segments: &'a [T],
    /// The start, in Unix time.
    pub start_micros: i64,
    /// The end, in Unix time.
    pub end_micros: i64,
}

/// Unlinked segments continue each other if the gap or overlap is at most this.
const MEET_MICROS: u64 = 1_000_000;

/// Linked segments continue each other unless the date jumps by more than this between them. Drift stays below it.
const LINKED_MEET_MICROS: u64 = 5_000_000;

impl SegmentSummary {
    /// The order that [`spans`] expects. It keeps the segments of a run together even if the dates of two runs overlap.
    pub fn sort_key(&self) -> impl Ord + use<> {
        (self.link.map(|link| (link.stream, link.number)), self.start_micros)
    }

    /// The end, in Unix time.
    pub const fn end_micros(&self) -> i64 {
        self.start_micros.saturating_add(self.duration_micros)
    }

    /// The offset from `first` in the same span. Prefers the stream's timeline, because the wall clock drifts from it.
    pub fn micros_after(&self, first: &Self) -> i64 {
        match self.link.zip(first.link) {
            Some((own, first)) => own.dts_micros.saturating_sub(first.dts_micros),
            None => self.start_micros.saturating_sub(first.start_micros),
        }
    }

    fn continues(&self, previous: &Self) -> bool {
        let gap_micros = self.start_micros.abs_diff(previous.end_micros());
        self.tracks_checksum == previous.tracks_checksum
            && match (&self.link, &previous.link) {
                (Some(link), Some(previous)) => link.follows(previous) && gap_micros <= LINKED_MEET_MICROS,
                (None, None) => gap_micros <= MEET_MICROS,
                _ => false,
            }
    }
}

/// Returns the spans between two times, oldest first. `segments` must be sorted by [`SegmentSummary::sort_key`].
pub fn spans<T: AsRef<SegmentSummary>>(segments: &[T], from_micros: i64, to_micros: i64) -> Vec<Span<'_, T>> {
    let span = |run| {
        let run: &[T] = run;
        let first = run.iter().position(|segment| segment.as_ref().end_micros() > from_micros)?;
        let last = run.iter().rposition(|segment| segment.as_ref().start_micros < to_micros)?;
        let segments = run.get(first..=last)?;
        let start_micros = segments.first()?.as_ref().start_micros.max(from_micros);
        let end_micros = segments.last()?.as_ref().end_micros().min(to_micros);
        let lead_in_from = start_micros.saturating_sub(TRACK_LAG_MICROS_MAX);
        let lead_in = &run[run[..first].partition_point(|it| it.as_ref().end_micros() <= lead_in_from)..first];
        (start_micros < end_micros).then_some(Span { lead_in, segments, start_micros, end_micros })
    };
    let runs = segments.chunk_by(|previous, next| next.as_ref().continues(previous.as_ref()));
    let mut spans: Vec<_> = runs.filter_map(span).collect();
    spans.sort_by_key(|span| span.start_micros);
    spans
}

/// Returns the first span of an interval. If the spans of two publishers overlap there, returns the one that ends
/// later.
pub fn first_span<T: AsRef<SegmentSummary>>(segments: &[T], from_micros: i64, to_micros: i64) -> Option<Span<'_, T>> {
    spans(segments, from_micros, to_micros).into_iter().min_by_key(|span| (span.start_micros, Reverse(span.end_micros)))
}
