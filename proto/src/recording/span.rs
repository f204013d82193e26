//! Spans: the runs of all recorders of a path, joined into stretches that play as one file.
//!
//! Runs of the same publisher are joined by path time. Where they overlap, the later one takes over at its start, because it
//! begins with a keyframe. All others are joined by date, and stay whole if they overlap: a clock may have been wrong.

use core::ops::Range;

use super::copies::{DATE_SLACK_MICROS, is_copy};
use super::run::{Run, SegmentSummary, runs};

/// How a span treats time without footage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GapPolicy {
    /// A short gap keeps its time, and a longer one ends the span.
    Stop,
    /// Gaps of any length are cut out.
    Skip,
}

/// Runs that play one after the other.
#[derive(Debug)]
pub struct Span<'a, T> {
    /// At least one.
    runs: Vec<Run<'a, T>>,
    policy: GapPolicy,
}

/// A segment's position in the clip of a span.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlacedSegment<T> {
    /// The segment.
    pub segment: T,
    /// Its time zero relative to the clip's.
    pub shift_micros: i64,
    /// Whether it is the first of its run.
    pub begins_run: bool,
    /// The time in the clip before which its run is left out. That concerns a later run which the interval's start cuts too.
    pub floor_micros: Option<i64>,
}

/// The longest gap inside a span: a failover or a quick reconnect, and the wait for the next keyframe.
const BRIDGED_GAP_MICROS: i64 = 3_000_000;

impl<T: AsRef<SegmentSummary>> Span<'_, T> {
    /// Its start and end, in Unix time.
    pub fn interval(&self) -> Range<i64> {
        self.runs[0].start_micros..self.runs.iter().map(|run| run.end_micros).fold(i64::MIN, i64::max)
    }

    /// The intervals inside it that have no footage.
    pub fn gaps(&self) -> impl Iterator<Item = Range<i64>> {
        self.seams().filter(|(gap, _)| !gap.is_empty()).map(|(gap, _)| gap)
    }

    /// The length of the footage that has the same dates as earlier footage in the span.
    pub fn overlap_micros(&self) -> i64 {
        let overlaps = self.seams().map(|(gap, end)| gap.start.min(end).saturating_sub(gap.end).max(0));
        overlaps.fold(0, i64::saturating_add)
    }

    /// For each run that is joined by date: the interval from the latest end before it to its start, and its own end.
    fn seams(&self) -> impl Iterator<Item = (Range<i64>, i64)> {
        let mut reached = i64::MIN;
        self.runs.windows(2).filter_map(move |pair| {
            reached = reached.max(pair[0].end_micros);
            (!pair[1].is_seamless).then_some((reached..pair[1].start_micros, pair[1].end_micros))
        })
    }

    /// The segment that contains its start.
    pub fn first(&self) -> &T {
        &self.runs[0].segments[0]
    }

    /// Returns its segments in reading order, and the duration of the clip.
    pub fn layout(&self) -> (Vec<PlacedSegment<T>>, i64)
    where
        T: Clone,
    {
        let (mut placed, mut position) = (Vec::<PlacedSegment<T>>::new(), 0i64);
        let mut previous_end = self.runs[0].start_micros;
        for run in &self.runs {
            if self.policy == GapPolicy::Stop {
                position = position.saturating_add(run.start_micros.saturating_sub(previous_end));
            }
            // Dates drift, so they only position the segments that contain the run's start and end.
            let (first, last) = (run.first(), run.last());
            let shift = match placed.last().filter(|_| run.is_seamless) {
                Some(before) => before.shift_micros.saturating_add(first.micros_after(before.segment.as_ref())),
                None => position.saturating_add(first.start_micros.saturating_sub(run.start_micros)),
            };
            let is_cut = !placed.is_empty() && run.start_micros > first.start_micros;
            let shift_of = |summary: &SegmentSummary| shift.saturating_add(summary.micros_after(first));
            placed.extend(run.lead_in.iter().chain(run.segments).enumerate().map(|(index, segment)| PlacedSegment {
                segment: segment.clone(),
                shift_micros: shift_of(segment.as_ref()),
                begins_run: index == 0,
                floor_micros: is_cut.then_some(position),
            }));
            position = shift_of(last).saturating_add(run.end_micros.saturating_sub(last.start_micros));
            previous_end = run.end_micros;
        }
        (placed, position)
    }
}

/// Returns the spans in an interval, oldest first. `segments` must be sorted by [`SegmentSummary::sort_key`].
/// `can_join` decides whether the tracks of two segments fit into one file.
pub fn spans<'a, T: AsRef<SegmentSummary>>(
    segments: &'a [T],
    interval: &Range<i64>,
    policy: GapPolicy,
    can_join: impl Fn(&SegmentSummary, &SegmentSummary) -> bool,
) -> Vec<Span<'a, T>> {
    let mut spans: Vec<Span<'a, T>> = Vec::new();
    for mut run in runs(segments, interval, &can_join) {
        if let Some(span) = spans.last_mut()
            && let Some(previous) = span.runs.last_mut()
            // A recorder never repeats footage. Its runs are separated by a jump of the date, or by lost footage.
            && (policy == GapPolicy::Skip
                || !is_same_recorder(previous.last(), run.first())
                || run.first().follows_cut(previous.last()))
        {
            let overlap = previous.end_micros.min(run.end_micros).saturating_sub(run.start_micros);
            let is_other_footage = overlap > DATE_SLACK_MICROS && !may_be_twins(previous.last(), run.first());
            if run.end_micros <= previous.end_micros && !is_other_footage {
                continue;
            }
            let seam = previous.seam_with(&run);
            if !is_other_footage {
                previous.truncate(seam.unwrap_or(run.start_micros));
            }
            let is_near = !is_other_footage
                && (seam.is_some() || run.start_micros.saturating_sub(previous.end_micros) <= BRIDGED_GAP_MICROS);
            if (is_near || policy == GapPolicy::Skip) && can_join(previous.last(), run.first()) {
                run.is_seamless = seam.is_some();
                span.runs.push(run);
                continue;
            }
        }
        spans.push(Span { runs: vec![run], policy });
    }
    spans
}

fn is_same_recorder(one: &SegmentSummary, other: &SegmentSummary) -> bool {
    one.link.zip(other.link).is_some_and(|(one, other)| one.stream == other.stream)
}

/// Whether two recorders may have written the same frames to these segments.
fn may_be_twins(one: &SegmentSummary, other: &SegmentSummary) -> bool {
    match one.publisher().zip(other.publisher()) {
        Some((own, others)) => own == others && !is_same_recorder(one, other),
        None => is_copy(&one.file) || is_copy(&other.file),
    }
}
