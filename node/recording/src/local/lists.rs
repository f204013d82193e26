//! Lists this node's segments, in pages that are limited in size and in time. Blocks.

use std::fs;
use std::io;
use std::ops::Range;
use std::time::Instant;

use tracing::debug;
use weft_proto::id::PathName;
use weft_proto::recording::{SegmentSummary, is_copy};
use weft_proto::wire::recording::{ListedSegment, ListedStart, StartsCursor};

use super::index::{SegmentPage, SegmentSelection};
use super::{LocalFiles, Places, protection};
use crate::files::{FoundSegment, NAME_ERROR_MICROS};
use crate::holder::{OverlapQuery, PAGE_TIME, Paged, PathStarts, SEGMENT_MARGIN_MICROS};
use crate::limits::{RECORDING_PAGE_SEGMENTS_MAX, RECORDING_PAGE_STARTS_MAX};

/// The limits of one response.
#[derive(Clone, Copy)]
pub(super) struct PageBounds {
    limit: usize,
    deadline: Instant,
}

impl PageBounds {
    pub(super) fn of_segments(limit: usize) -> Self {
        Self { limit: limit.clamp(1, RECORDING_PAGE_SEGMENTS_MAX), deadline: Instant::now() + PAGE_TIME }
    }

    pub(super) fn of_starts() -> Self {
        Self { limit: RECORDING_PAGE_STARTS_MAX, deadline: Instant::now() + PAGE_TIME }
    }

    const fn select(self, starts: Range<i64>) -> SegmentSelection {
        SegmentSelection { starts, earlier: 0, limit: self.limit, deadline: Some(self.deadline) }
    }

    fn is_over(self) -> bool {
        self.deadline <= Instant::now()
    }

    /// Maps the segments of a page until the time is up, and at least one that is not before `from`.
    fn map<T>(self, page: SegmentPage, from: i64, mut map: impl FnMut(FoundSegment) -> Option<T>) -> Paged<T> {
        let (mut items, mut last) = (Vec::new(), None);
        for segment in page.segments {
            let start = segment.start.unix_micros();
            if last.is_some_and(|last| (from..start).contains(&last)) && self.is_over() {
                return (items, Some(start));
            }
            last = Some(start);
            items.extend(map(segment));
        }
        (items, page.next)
    }
}

impl LocalFiles {
    /// Lists the starts of all paths from the cursor to `last` inclusive.
    pub(super) fn starts(
        &self,
        places: &Places,
        cursor: &StartsCursor,
        last: &PathName,
        mut bounds: PageBounds,
    ) -> io::Result<Paged<PathStarts, StartsCursor>> {
        let is_single = cursor.path == *last;
        let paths = if is_single { [last.clone()].into() } else { self.paths(places) };
        let mut all = Vec::new();
        for path in paths.into_iter().filter(|path| (&cursor.path..=last).contains(&path)) {
            let from_micros = if path == cursor.path { cursor.from_micros } else { i64::MIN };
            if !all.is_empty() && (bounds.limit == 0 || bounds.is_over()) {
                return Ok((all, Some(StartsCursor { path, from_micros })));
            }
            let page = match self.page(places, &path, &bounds.select(from_micros..i64::MAX)) {
                // An unreadable folder does not affect the other paths.
                Err(_) if !is_single => continue,
                page => page?,
            };
            if !page.segments.is_empty() {
                let start =
                    |it: &FoundSegment| ListedStart { micros: it.start.unix_micros(), is_copy: is_copy(&it.file) };
                all.push((path.clone(), page.segments.iter().map(start).collect()));
                bounds.limit = bounds.limit.saturating_sub(page.segments.len());
            }
            if let Some(from_micros) = page.next {
                return Ok((all, Some(StartsCursor { path, from_micros })));
            }
        }
        Ok((all, None))
    }

    /// Describes the segments that may overlap an interval. Files that cannot be read are left out, and become gaps.
    pub(super) fn summaries(
        &self,
        places: &Places,
        query: &OverlapQuery,
        bounds: PageBounds,
    ) -> io::Result<Paged<SegmentSummary>> {
        let path = &query.path;
        let selection = overlapping(places, query, bounds);
        let summarize = |segment: FoundSegment| {
            let file = segment.file.clone();
            let summary =
                self.index.summary(segment).inspect_err(|error| debug!(%path, file, "segment left out: {error}"));
            summary.ok().filter(|summary| summary.duration_micros > 0)
        };
        Ok(bounds.map(self.page(places, path, &selection)?, selection.starts.start, summarize))
    }

    /// Lists the segments that start in an interval, whether or not they can be played.
    pub(super) fn segments(
        &self,
        places: &Places,
        path: &PathName,
        starts: Range<i64>,
        bounds: PageBounds,
    ) -> io::Result<Paged<ListedSegment>> {
        let list = |segment: FoundSegment| {
            let (start_micros, bytes) = (segment.start.unix_micros(), fs::metadata(&segment.file).ok()?.len());
            let (is_protected, is_copy) = (protection::is_protected(&segment.file), is_copy(&segment.file));
            let duration_micros = self.index.summary(segment).ok().map(|summary| summary.duration_micros);
            Some(ListedSegment { start_micros, duration_micros, bytes, is_protected, is_copy })
        };
        let from = starts.start;
        Ok(bounds.map(self.page(places, path, &bounds.select(starts))?, from, list))
    }

    /// Protects the segments that overlap an interval, or ends their protection. Returns their starts.
    pub(super) fn protect(
        &self,
        places: &Places,
        query: &OverlapQuery,
        is_protected: bool,
        bounds: PageBounds,
    ) -> io::Result<Paged<i64>> {
        let OverlapQuery { path, interval, .. } = query;
        let selection = overlapping(places, query, bounds);
        let change = |segment: FoundSegment| {
            let start = segment.start.unix_micros();
            let overlaps =
                start < interval.end && (start >= interval.start || self.end_of(segment.clone())? > interval.start);
            let template = places.template_of_file(path, &segment.file)?;
            overlaps.then(|| self.set_protected(template, &segment.file, is_protected).map(|()| start))
        };
        let (starts, next) = bounds.map(self.page(places, path, &selection)?, selection.starts.start, change);
        Ok((starts.into_iter().collect::<io::Result<_>>()?, next))
    }

    /// The end of a segment. For one without a readable header, the time of its last write stands in.
    fn end_of(&self, mut segment: FoundSegment) -> Option<i64> {
        match self.index.summary(segment.clone()) {
            Ok(summary) => Some(summary.end_micros()),
            Err(_) => segment.date_by_last_write().ok().map(|()| segment.start.unix_micros()),
        }
    }
}

/// Selects the segments that may overlap an interval, from the cursor on.
fn overlapping(
    places: &Places,
    OverlapQuery { path, interval, cursor, .. }: &OverlapQuery,
    bounds: PageBounds,
) -> SegmentSelection {
    // Segments overlap after a date jump, so the last one before the interval need not be the one that covers it.
    let duration = places.config.record(path).options.segment_duration.as_micros() as i64;
    let first = interval.start.saturating_sub(duration + SEGMENT_MARGIN_MICROS);
    let from = cursor.unwrap_or(first);
    // Earlier segments may have been recorded with a longer `recordSegmentDuration`.
    let earlier = if from == first { 2 } else { 0 };
    SegmentSelection { earlier, ..bounds.select(from..interval.end.saturating_add(NAME_ERROR_MICROS)) }
}
