//! Copies: segments that a second node recorded from a relay of the same publisher.
//!
//! Two nodes date the same frame slightly differently, but agree on its path time. The recorders of one publisher
//! therefore share the first half of their stream id, and their segments are compared by path time. MPEG-TS files have
//! neither, and are compared by date.

use core::ops::Range;
use std::collections::BTreeMap;

use super::run::SegmentSummary;

/// Precedes the extension in the name of a copy. No path name contains `@`.
pub(super) const COPY_MARK: &str = "@copy";

/// The error of a segment's end in path time, which its header rounds to milliseconds.
pub(super) const POSITION_SLACK_MICROS: i64 = 5_000;

/// The difference between the dates that two nodes give a frame.
pub(super) const DATE_SLACK_MICROS: i64 = 1_000_000;

/// A random number that all recorders of one publisher share.
pub type PublisherId = [u8; 8];

/// The footage that a set of segments holds.
#[derive(Debug)]
pub struct Coverage {
    /// Sorted and disjoint. The key is `None` for segments that are compared by date.
    extents: BTreeMap<Option<PublisherId>, Vec<Range<i64>>>,
}

/// Returns the id for one uninterrupted recording of a publisher.
pub fn stream_id(publisher: PublisherId, mut random: [u8; 16]) -> [u8; 16] {
    random[..publisher.len()].copy_from_slice(&publisher);
    random
}

/// Whether a file name or object key is that of a copy.
pub fn is_copy(file: &str) -> bool {
    file.rsplit_once('.').is_some_and(|(stem, _)| stem.ends_with(COPY_MARK))
}

/// Turns a segment's name into that of a copy.
pub fn copy_name(file: &str) -> String {
    let (stem, extension) = file.rsplit_once('.').unwrap_or((file, ""));
    format!("{stem}{COPY_MARK}.{extension}")
}

/// Removes the copies that add nothing to the originals within an interval.
///
/// An original that ends after `growing_after` is assumed to be still growing. Its copy may be a part ahead, and must
/// not come and go in a growing playlist.
pub fn drop_redundant_copies<T: AsRef<SegmentSummary>>(
    segments: &mut Vec<T>,
    interval: &Range<i64>,
    growing_after: i64,
) {
    if segments.iter().any(|segment| is_copy(&segment.as_ref().file)) {
        let originals = segments.iter().map(AsRef::as_ref).filter(|segment| !is_copy(&segment.file));
        let coverage = Coverage::of(originals, growing_after);
        segments.retain(|segment| !is_copy(&segment.as_ref().file) || !coverage.includes(segment.as_ref(), interval));
    }
}

impl Coverage {
    /// Segments that end after `growing_after` are assumed to continue without end.
    pub fn of<'a>(segments: impl Iterator<Item = &'a SegmentSummary>, growing_after: i64) -> Self {
        let mut extents: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for segment in segments {
            let slack = if segment.link.is_some() { POSITION_SLACK_MICROS } else { DATE_SLACK_MICROS };
            let Range { start, end } = segment.extent(&(segment.start_micros..segment.end_micros()));
            let end = if segment.end_micros() > growing_after { i64::MAX } else { end.saturating_add(slack) };
            extents.entry(segment.publisher()).or_default().push(start.saturating_sub(slack)..end);
        }
        for extents in extents.values_mut() {
            extents.sort_unstable_by_key(|extent| extent.start);
            extents.dedup_by(|next, merged| {
                let meets = next.start <= merged.end;
                if meets {
                    merged.end = merged.end.max(next.end);
                }
                meets
            });
        }
        Self { extents }
    }

    /// Whether it holds all that a segment has in an interval, or the whole segment if that lies outside.
    pub fn includes(&self, segment: &SegmentSummary, interval: &Range<i64>) -> bool {
        let whole = segment.start_micros..segment.end_micros();
        let inside = whole.start.max(interval.start)..whole.end.min(interval.end);
        let wanted = segment.extent(if inside.is_empty() { &whole } else { &inside });
        self.extents.get(&segment.publisher()).is_some_and(|extents| {
            let earlier = &extents[..extents.partition_point(|extent| extent.start <= wanted.start)];
            earlier.last().is_some_and(|extent| wanted.end <= extent.end)
        })
    }
}

impl SegmentSummary {
    pub(super) fn publisher(&self) -> Option<PublisherId> {
        self.link?.stream.first_chunk().copied()
    }

    /// Converts dates in this segment to path time, if it has one.
    fn extent(&self, dates: &Range<i64>) -> Range<i64> {
        let origin = self.link.map_or(0, |link| self.start_micros.saturating_sub(link.dts_micros));
        dates.start.saturating_sub(origin)..dates.end.saturating_sub(origin)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{GapPolicy, spans};
    use super::*;
    use crate::mp4::SegmentLink;

    const SECOND: i64 = 1_000_000;
    const ALWAYS: Range<i64> = i64::MIN..i64::MAX;

    /// Segment `number` of a recorder, with ten seconds of path time. The copy's node is 300 ms late.
    fn segment(publisher: u8, number: i64, is_copy: bool) -> SegmentSummary {
        let (name, dts_micros) = (format!("{publisher}-{number}.mp4"), number * 10 * SECOND);
        let start_micros = 1000 * SECOND + dts_micros + if is_copy { 300_000 } else { 0 };
        let stream = stream_id([publisher; 8], [u8::from(is_copy); 16]);
        SegmentSummary {
            file: if is_copy { copy_name(&name) } else { name },
            start_micros,
            duration_micros: 10 * SECOND,
            link: Some(SegmentLink { stream, number: number as u64, dts_micros, wall_micros: start_micros }),
            tracks_checksum: 0,
        }
    }

    fn kept(mut segments: Vec<SegmentSummary>, interval: &Range<i64>, growing_after: i64) -> Vec<String> {
        drop_redundant_copies(&mut segments, interval, growing_after);
        segments.into_iter().map(|it| it.file).filter(|file| is_copy(file)).collect()
    }

    #[test]
    fn copies_only_fill_gaps() {
        let mut segments = vec![segment(1, 0, false), segment(1, 2, false), segment(2, 0, true)];
        segments.extend((0..4).map(|number| segment(1, number, true)));
        assert_eq!(kept(segments.clone(), &ALWAYS, i64::MAX), ["2-0@copy.mp4", "1-1@copy.mp4", "1-3@copy.mp4"]);
        assert_eq!(kept(segments, &ALWAYS, 1025 * SECOND), ["2-0@copy.mp4", "1-1@copy.mp4"]);
    }

    #[test]
    fn only_the_interval_must_be_covered() {
        let mut long = segment(1, 0, true);
        long.duration_micros *= 3;
        let segments = vec![segment(1, 1, false), long];
        assert!(kept(segments.clone(), &(1012 * SECOND..1018 * SECOND), i64::MAX).is_empty());
        assert_eq!(kept(segments, &(1012 * SECOND..1022 * SECOND), i64::MAX).len(), 1);
    }

    #[test]
    fn copy_joins_by_path_time() {
        let segments = [segment(1, 0, false), segment(1, 2, false), segment(1, 1, true)];
        for policy in [GapPolicy::Stop, GapPolicy::Skip] {
            let spans = spans(&segments, &ALWAYS, policy, |_, _| true);
            let (placed, duration_micros) = spans[0].layout();
            let shifts: Vec<_> = placed.iter().map(|placed| placed.shift_micros).collect();
            assert_eq!((spans.len(), shifts, duration_micros), (1, vec![0, 10 * SECOND, 20 * SECOND], 30 * SECOND));
            assert_eq!(spans[0].gaps().count(), 0);
        }
    }
}
