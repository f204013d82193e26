//! Runs: segments that one recorder wrote without a break.

use core::cmp::Reverse;
use core::ops::Range;

use bincode::{Decode, Encode};

use super::TRACK_LAG_MICROS_MAX;
use super::copies::POSITION_SLACK_MICROS;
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

/// Consecutive segments of one recorder, limited to a requested interval.
#[derive(Debug)]
pub struct Run<'a, T> {
    /// The segments just before `segments`. If the video lagged, they hold the first audio of the run.
    pub lead_in: &'a [T],
    /// At least one segment, in order.
    pub segments: &'a [T],
    /// The start, in Unix time.
    pub start_micros: i64,
    /// The end, in Unix time.
    pub end_micros: i64,
    /// Whether it continues the previous run of its span by path time, with no frame missing.
    pub(super) is_seamless: bool,
}

/// Unlinked segments continue each other if the gap or overlap is at most this.
const MEET_MICROS: u64 = 1_000_000;

/// Linked segments continue each other unless the date jumps by more than this between them. Drift stays below it.
const LINKED_MEET_MICROS: u64 = 5_000_000;

/// A segment may end this much before the next one in the stream's time, because its tracks end at different times.
const HOLE_MICROS_MAX: i64 = 1_000_000;

/// Recorders of one publisher whose dates differ by more than this are joined by date, like any others.
const SKEW_MICROS_MAX: u64 = 10_000_000;

impl SegmentSummary {
    /// The order that [`runs`] expects. It keeps the segments of a run together even if the dates of two runs overlap.
    pub fn sort_key(&self) -> impl Ord + use<> {
        (self.link.map(|link| (link.stream, link.number)), self.start_micros)
    }

    /// The end, in Unix time.
    pub const fn end_micros(&self) -> i64 {
        self.start_micros.saturating_add(self.duration_micros)
    }

    /// The offset from `first` in the same run. Prefers the stream's timeline, because the wall clock drifts from it.
    pub fn micros_after(&self, first: &Self) -> i64 {
        match self.link.zip(first.link) {
            Some((own, first)) => own.dts_micros.saturating_sub(first.dts_micros),
            None => self.start_micros.saturating_sub(first.start_micros),
        }
    }

    /// Whether it is the next segment after one that has lost its end.
    pub(super) fn follows_cut(&self, previous: &Self) -> bool {
        let is_next = self.link.zip(previous.link).is_some_and(|(link, previous)| link.follows(&previous));
        is_next && self.micros_after(previous).saturating_sub(previous.duration_micros) > HOLE_MICROS_MAX
    }

    fn continues(&self, previous: &Self) -> bool {
        let gap_micros = self.start_micros.abs_diff(previous.end_micros());
        match (&self.link, &previous.link) {
            (Some(link), Some(before)) => {
                link.follows(before) && gap_micros <= LINKED_MEET_MICROS && !self.follows_cut(previous)
            }
            (None, None) => gap_micros <= MEET_MICROS,
            _ => false,
        }
    }
}

impl<'a, T: AsRef<SegmentSummary>> Run<'a, T> {
    /// Its first segment after the lead-in.
    pub fn first(&self) -> &'a SegmentSummary {
        self.segments[0].as_ref()
    }

    /// Its last segment.
    pub fn last(&self) -> &'a SegmentSummary {
        self.segments[self.segments.len() - 1].as_ref()
    }

    /// If `next` is another recorder's run of the same publisher and no frame is missing between the two, returns its
    /// start in the dates of this run.
    pub(super) fn seam_with(&self, next: &Self) -> Option<i64> {
        let (last, first) = (self.last(), next.first());
        let (own, other) = last.link.zip(first.link)?;
        let start_micros = last.start_micros.saturating_add(first.micros_after(last));
        let is_same_footage = own.stream != other.stream
            && last.publisher() == first.publisher()
            && start_micros.abs_diff(next.start_micros) <= SKEW_MICROS_MAX;
        let meets = start_micros <= self.end_micros.saturating_add(POSITION_SLACK_MICROS);
        (is_same_footage && meets).then_some(start_micros.max(self.start_micros))
    }

    /// Drops everything from this time on, which must not be before its start.
    pub(super) fn truncate(&mut self, end_micros: i64) {
        self.end_micros = self.end_micros.min(end_micros);
        let last = self.segments.iter().rposition(|segment| segment.as_ref().start_micros < self.end_micros);
        self.segments = &self.segments[..=last.unwrap_or(0)];
    }
}

/// Returns the runs in an interval, oldest first, and the longer first if two start together. `segments` must be
/// sorted by [`SegmentSummary::sort_key`]. A run also ends between two segments that `can_join` rejects.
pub fn runs<'a, T: AsRef<SegmentSummary>>(
    segments: &'a [T],
    interval: &Range<i64>,
    can_join: impl Fn(&SegmentSummary, &SegmentSummary) -> bool,
) -> Vec<Run<'a, T>> {
    let limited = |run: &'a [T]| {
        let first = run.iter().position(|segment| segment.as_ref().end_micros() > interval.start)?;
        let last = run.iter().rposition(|segment| segment.as_ref().start_micros < interval.end)?;
        let segments = run.get(first..=last)?;
        let start_micros = segments.first()?.as_ref().start_micros.max(interval.start);
        let end_micros = segments.last()?.as_ref().end_micros().min(interval.end);
        let lead_in_from = start_micros.saturating_sub(TRACK_LAG_MICROS_MAX);
        let lead_in = &run[run[..first].partition_point(|it| it.as_ref().end_micros() <= lead_in_from)..first];
        (start_micros < end_micros).then_some(Run { lead_in, segments, start_micros, end_micros, is_seamless: false })
    };
    let continues = |previous: &T, next: &T| {
        next.as_ref().continues(previous.as_ref()) && can_join(previous.as_ref(), next.as_ref())
    };
    let mut runs: Vec<_> = segments.chunk_by(continues).filter_map(limited).collect();
    runs.sort_by_key(|run| (run.start_micros, Reverse(run.end_micros)));
    runs
}
