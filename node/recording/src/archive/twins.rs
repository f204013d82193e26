//! Shows a segment and its copies as one in lists, and finds the copies to delete with it.
//!
//! Both recorders cut at the same frames, so a copy normally begins within milliseconds of its original. One that holds
//! more than any one original is listed by itself, and deleting an original leaves it alone.

use std::collections::BTreeSet;
use std::ops::Range;

use weft_proto::recording::RecordingOptions;
use weft_proto::wire::recording::{ListedSegment, ListedStart};

use crate::holder::SEGMENT_MARGIN_MICROS;

/// The most that the dates of two nodes may differ.
const TWIN_OFFSET_MICROS_MAX: i64 = 2_000_000;

/// A segment, and the labels of the holders that have it.
pub(super) type HeldSegment = (ListedSegment, Vec<String>);

/// The tolerances for one path.
#[derive(Clone, Copy)]
pub(crate) struct TwinRule {
    start_micros: i64,
    /// Larger, because either recorder may have written one more part.
    end_micros: i64,
    segment_micros: i64,
}

impl TwinRule {
    pub(super) fn of(options: &RecordingOptions) -> Self {
        let segment_micros = options.segment_duration.as_micros() as i64;
        let start_micros = TWIN_OFFSET_MICROS_MAX.min(segment_micros / 2);
        let end_micros = TWIN_OFFSET_MICROS_MAX + options.part_duration.as_micros() as i64;
        Self { start_micros, end_micros, segment_micros }
    }

    /// The starts that the copies of a segment can have.
    pub(super) const fn starts_near(self, start_micros: i64) -> Range<i64> {
        let longest = 2 * self.segment_micros + SEGMENT_MARGIN_MICROS;
        start_micros.saturating_sub(self.start_micros)..start_micros.saturating_add(longest)
    }

    /// Whether two files begin with the same frame.
    pub(crate) const fn begin_together(self, one_micros: i64, other_micros: i64) -> bool {
        one_micros.abs_diff(other_micros) <= self.start_micros.cast_unsigned()
    }

    /// Whether `copy` is a copy of `segment`, or of a part of it.
    pub(super) fn is_copy_of(self, copy: &ListedSegment, segment: &ListedSegment) -> bool {
        let end = |it: &ListedSegment| it.start_micros.saturating_add(it.duration_micros.unwrap_or(0));
        let latest = segment.start_micros.saturating_add(self.start_micros).max(end(segment) - self.start_micros);
        copy.is_copy
            && copy.start_micros != segment.start_micros
            && (segment.start_micros.saturating_sub(self.start_micros)..latest).contains(&copy.start_micros)
            && end(copy) <= end(segment).saturating_add(self.end_micros)
    }

    /// Adds the holders of copies to their originals. `segments` are sorted by start.
    pub(super) fn merge(self, segments: impl Iterator<Item = HeldSegment>) -> Vec<HeldSegment> {
        let (copies, mut merged): (Vec<_>, Vec<_>) = segments.partition(|(segment, _)| segment.is_copy);
        let originals = merged.len();
        for (copy, holders) in copies {
            let latest = copy.start_micros.saturating_add(self.start_micros);
            let earlier = merged[..originals].partition_point(|(original, _)| original.start_micros <= latest);
            // The last of them may be the one that follows a short copy.
            match (earlier.saturating_sub(2)..earlier).rfind(|index| self.is_copy_of(&copy, &merged[*index].0)) {
                Some(index) => {
                    let (original, known) = &mut merged[index];
                    original.is_protected |= copy.is_protected;
                    let new: Vec<_> = holders.into_iter().filter(|holder| !known.contains(holder)).collect();
                    known.extend(new);
                }
                None => merged.push((copy, holders)),
            }
        }
        merged.sort_by_key(|(segment, _)| segment.start_micros);
        merged
    }

    /// Leaves out the copies that begin with an original.
    pub(super) fn merge_starts(self, starts: &[ListedStart]) -> BTreeSet<i64> {
        let originals: BTreeSet<i64> = starts.iter().filter(|it| !it.is_copy).map(|it| it.micros).collect();
        let is_own = |start: &&ListedStart| {
            let near = start.micros.saturating_sub(self.start_micros)..=start.micros.saturating_add(self.start_micros);
            !start.is_copy || originals.range(near).next().is_none()
        };
        starts.iter().filter(is_own).map(|start| start.micros).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULE: TwinRule = TwinRule { start_micros: 2, end_micros: 3, segment_micros: 100 };

    fn held(dates: Range<i64>, holder: &str) -> HeldSegment {
        let (start_micros, duration_micros) = (dates.start, Some(dates.end - dates.start));
        let segment =
            ListedSegment { start_micros, duration_micros, bytes: 1, is_protected: false, is_copy: holder != "owner" };
        (segment, vec![holder.to_owned()])
    }

    #[test]
    fn only_copies_with_more_footage_are_listed() {
        let segments = [
            held(-1..50, "b"),
            held(0..100, "owner"),
            held(45..101, "c"),
            held(100..130, "owner"),
            held(101..201, "c"),
            held(201..301, "c"),
        ];
        let merged = RULE.merge(segments.into_iter());
        let rows: Vec<_> = merged.iter().map(|(segment, holders)| (segment.start_micros, holders.join(" "))).collect();
        assert_eq!(rows, [(0, "owner b c".into()), (100, "owner".into()), (101, "c".into()), (201, "c".into())]);
    }
}
