//! Keeps a window's segments consecutive: handles overlaps, missing segments and discontinuities.
//!
//! A partitioned node may have continued with a publisher that the others lost, and listed segments under numbers that
//! belong to another epoch elsewhere. Those segments stay. The majority's segments follow after a discontinuity, once
//! their numbers and timestamps have passed the local ones, so that neither goes backwards.

use super::super::file::MediaFile;
use super::segment::DiscontinuityCount;
use super::{Segment, Window};
use crate::id::Epoch;
use crate::media::SegmentMark;
use crate::media::marks::Zero;
use crate::time::WallClock;

/// The allowed overlap when the same publisher continues in a new epoch. The interrupted segment's end is only an
/// estimate, because its last unit's duration is copied from the previous unit.
const SAME_PUBLISHER_OVERLAP_MICROS: i64 = 100_000;

/// The allowed overlap when the publisher may have changed; timestamps must not go backwards.
const NEW_PUBLISHER_OVERLAP_MICROS: i64 = 5_000;

/// The maximum number of discontinuities between two segments. Publishers do not change more often within a window.
const BREAKS_MAX: u64 = 64;

/// The minimum duration of a gap, which must not be empty.
const GAP_MICROS_MIN: i64 = 1_000;

impl Window {
    /// Whether this node already listed another epoch's segment for this number or time. Players keep what they have
    /// seen, so the majority's segments must resume after it.
    pub(super) fn conflicts_with_listed(&self, epoch: Epoch, mark: SegmentMark, start_micros: i64) -> bool {
        let Some(last) = self.segments.back().filter(|last| last.id != MediaFile::epoch_id(epoch)) else {
            return false;
        };
        if last.duration_micros.is_none() {
            return false;
        }
        match last.mark.number.checked_sub(mark.number) {
            Some(_) => true,
            None => start_micros + allowed_overlap(last.mark, mark) < last.end_micros(),
        }
    }

    /// The number that the owner should skip to, if the majority's segments are so far behind the listed ones that waiting
    /// for them would take too long.
    pub fn awaited_number(&self) -> Option<u64> {
        let last = self.segments.back()?.mark.number;
        (last.checked_sub(self.conflicting?)? >= self.limits.listed as u64).then_some(last + 1)
    }

    /// Prepares for the segment with this mark by adding placeholders for skipped numbers, or resets the window if too
    /// many were skipped. Returns the index of the first new segment.
    pub(super) fn reach(&mut self, epoch: Epoch, mark: SegmentMark, start_micros: i64) -> usize {
        let known = self.segments.len();
        let Some(last) = self.segments.back_mut() else { return 0 };
        if last.duration_micros.is_none() {
            // Its end was lost, too.
            last.broken = true;
            last.guessed = true;
            last.duration_micros = Some((start_micros - last.start_micros).max(0));
        }
        let (id, before, from_micros) = (last.id, last.mark, last.end_micros());
        let Some(missing) = mark.number.checked_sub(before.number + 1) else { return self.reset() };
        let unseen = mark.discontinuities.saturating_sub(before.discontinuities + u64::from(mark.discontinuity));
        let listed = self.limits.listed as u64;
        if missing > listed || unseen > missing + listed {
            return self.reset();
        }
        for n in 0..missing {
            let mark = SegmentMark {
                number: before.number + 1 + n,
                discontinuities: before.discontinuities + unseen.min(n + 1),
                // A partitioned node may have reached the same discontinuity count in another epoch.
                discontinuity: n < unseen.max(u64::from(id != MediaFile::epoch_id(epoch))),
                independent: true,
                target_seconds: before.target_seconds,
                zero: before.zero,
                spreads_audio: before.spreads_audio,
                publisher: before.publisher,
            };
            let missing = Segment::empty(id, mark, from_micros);
            self.segments.push_back(Segment { broken: true, guessed: true, duration_micros: Some(0), ..missing });
        }
        known
    }

    /// Resets the window, because the next segment does not continue it.
    fn reset(&mut self) -> usize {
        self.before = self.segments.back().map(|last| last.place.discontinuities);
        self.segments.clear();
        (self.first_listed, self.next_listed) = (0, u64::MAX);
        0
    }

    /// Recomputes the discontinuity counts, starting at index `first`.
    pub(super) fn count_discontinuities_from(&mut self, first: usize) {
        self.spread();
        for at in first..self.segments.len() {
            let segment = &self.segments[at];
            let place = match at.checked_sub(1) {
                Some(before) => segment.discontinuities_after(&self.segments[before]),
                None => DiscontinuityCount::first(segment.mark, self.before.take()),
            };
            self.segments[at].place = place;
        }
        self.date_placeholders();
    }

    /// Dates the placeholders so that dates jump only at a discontinuity. Their neighbours may disagree about the wall
    /// clock at path time zero, because an owner corrects it with each segment.
    fn date_placeholders(&mut self) {
        let known: Vec<usize> = (0..self.segments.len()).filter(|at| self.segments[*at].tracks.is_some()).collect();
        for pair in known.windows(2) {
            let (before, next) = (pair[0], pair[1]);
            let (from, to) = (self.segments[before].mark.zero, self.segments[next].mark.zero);
            let first_break = (before + 1..=next).find(|at| self.segments[*at].place.breaks > 0);
            for (at, segment) in (before + 1..).zip(self.segments.range_mut(before + 1..next)) {
                segment.mark.zero = match first_break {
                    Some(first_break) if at < first_break => from,
                    Some(_) => to,
                    None => interpolate(from, to, at - before, next - before),
                };
            }
        }
    }

    /// Divides each unaccounted time span evenly among the segments whose duration is unknown.
    fn spread(&mut self) {
        let longest = i64::from(self.target_seconds) * 1_000_000 + 499_999;
        let mut at = 0;
        while let Some(first) = self.segments.get(at) {
            // The start of a segment that began on this node is known.
            let is_unknown = |(n, one): &(usize, &Segment)| one.guessed && (*n == 0 || one.tracks.is_none());
            let count = self.segments.range(at..).enumerate().take_while(is_unknown).count();
            let Some(next) = self.segments.get(at + count).filter(|_| count > 0) else {
                at += 1;
                continue;
            };
            let before = at.checked_sub(1).map(|before| self.segments[before].end_micros());
            let from_micros = before.filter(|_| first.tracks.is_none()).unwrap_or(first.start_micros);
            let each = (next.start_micros - from_micros) / count as i64;
            let each = each.min(longest).max(GAP_MICROS_MIN);
            // Time beyond their maximum duration goes before the placeholders, so that it lies at their discontinuity.
            let placeholders_from = from_micros.max(next.start_micros - each * count as i64);
            for (n, segment) in (0..).zip(self.segments.range_mut(at..at + count)) {
                if segment.tracks.is_none() {
                    segment.start_micros = placeholders_from + each * n;
                }
                segment.duration_micros = Some(each);
            }
            at += count;
        }
    }

    /// Whether a segment's time span fits between the known neighbours of index `at`. If not, this node listed other
    /// media for that time.
    pub(super) fn fits(&self, at: usize, segment: &Segment) -> bool {
        let mut earlier = self.segments.range(..at).rev();
        let earlier = earlier.find_map(|before| match (before.guessed, &before.tracks) {
            (false, _) => Some(before.end_micros() - allowed_overlap(before.mark, segment.mark)),
            (true, Some(_)) => Some(before.start_micros),
            (true, None) => None,
        });
        let mut later = self.segments.range(at + 1..);
        let later = later.find(|after| !after.guessed || after.tracks.is_some());
        let later = later.map(|after| after.start_micros + allowed_overlap(segment.mark, after.mark));
        earlier.is_none_or(|end| end <= segment.start_micros) && later.is_none_or(|start| segment.end_micros() <= start)
    }

    /// Returns the index from which all nodes list the same segments. That is after the last point where this node
    /// lacks an epoch's first segments, because it listed others under their numbers.
    pub(super) fn common_from(&self) -> usize {
        let known = |at: &usize| self.segments[*at].tracks.is_some();
        let mut joints = (1..self.segments.len()).rev().filter(known).filter(|at| {
            let (before, segment) = (&self.segments[at - 1], &self.segments[*at]);
            let is_torn = segment.place.breaks > 0 || before.tracks.is_none();
            before.id != segment.id && !segment.mark.discontinuity && is_torn
        });
        joints.next().unwrap_or(0)
    }
}

/// Returns the value after `step` of `steps` equal steps between two stamps.
fn interpolate(from: Zero, to: Zero, step: usize, steps: usize) -> Zero {
    let (Some(start), Some(end)) = (from.wall(), to.wall()) else { return from };
    let each = (end.unix_micros() - start.unix_micros()) / steps as i64;
    Zero::new(WallClock::from_unix_micros(start.unix_micros() + each * step as i64))
}

const fn allowed_overlap(before: SegmentMark, next: SegmentMark) -> i64 {
    let may_continue = before.discontinuities == next.discontinuities && !next.independent;
    if may_continue { SAME_PUBLISHER_OVERLAP_MICROS } else { NEW_PUBLISHER_OVERLAP_MICROS }
}

impl Segment {
    fn discontinuities_after(&self, before: &Self) -> DiscontinuityCount {
        let is_other = before.id != self.id && before.tracks.is_some() && self.tracks.is_some();
        // An owner that reclaims its path continues with the same publisher.
        let continues = self.mark.discontinuities == before.mark.discontinuities
            && !before.guessed
            && (before.end_micros() - self.start_micros).abs() <= allowed_overlap(before.mark, self.mark);
        let torn = self.mark.discontinuity || is_other && !continues;
        let known = before.place.discontinuities;
        // Each discontinuity is a playlist line, so cap the count that a peer can claim.
        let discontinuities = self.mark.discontinuities.min(known + BREAKS_MAX).max(known + u64::from(torn));
        DiscontinuityCount { discontinuities, breaks: discontinuities - before.place.discontinuities }
    }
}

impl DiscontinuityCount {
    /// Returns the count for a window's first segment. `before` is the count before the window was reset, if it was.
    fn first(mark: SegmentMark, before: Option<u64>) -> Self {
        let breaks = u64::from(mark.discontinuity || before.is_some());
        let discontinuities = before.map_or(0, |before| before + 1).max(mark.discontinuities);
        Self { discontinuities, breaks: breaks.min(discontinuities) }
    }
}
