//! Keeps the tags of SCTE-35 cues with their segments, and beyond them for as long as a break runs.

use super::super::date_range::DateRange;
use super::super::segmenter::SpliceCue;
use super::{Segment, Window};
use crate::media::PlacedMessage;
use crate::time::WallClock;

/// The most tags of one segment, and the most that outlast theirs. Further cues are only in the segments themselves.
const DATE_RANGES_MAX: usize = 16;

impl Window {
    /// Makes the first segment list the breaks that these messages began, if they have not ended by then.
    #[must_use]
    pub fn with_earlier_messages(self, messages: &[PlacedMessage]) -> Self {
        Self { earlier_cues: messages.iter().filter_map(SpliceCue::of).collect(), ..self }
    }

    /// Gives the segment that has just begun the tags of the earlier cues.
    pub(super) fn resume_breaks(&mut self) {
        let Some(first) = self.segments.back_mut() else { return };
        let mut ranges = Vec::new();
        for cue in std::mem::take(&mut self.earlier_cues) {
            let date = first.date_at(cue.micros).unwrap_or(cue.date);
            let range = DateRange::new(&cue.section, date, &Vec::from_iter(&ranges));
            ranges.extend(range);
        }
        let all = Vec::from_iter(&ranges);
        let Some(start) = first.date_at(first.start_micros) else { return };
        let running = ranges.iter().filter(|range| range.lasts_beyond(start, &all));
        first.date_ranges.extend(running.take(DATE_RANGES_MAX).cloned());
    }

    /// Returns the tags of earlier segments that still concern this one or a later one.
    pub(in crate::hls) fn date_ranges_before(&self, segment: &Segment) -> Vec<&DateRange> {
        let earlier = self.segments.iter().take_while(|earlier| earlier.mark.number < segment.mark.number);
        let mut ranges: Vec<_> = earlier.flat_map(|earlier| &earlier.date_ranges).collect();
        if !ranges.is_empty() {
            let all = self.date_ranges();
            let start = segment.date_at(segment.start_micros);
            ranges.retain(|range| start.is_some_and(|start| range.lasts_beyond(start, &all)));
            ranges.drain(..ranges.len().saturating_sub(DATE_RANGES_MAX));
        }
        ranges
    }

    pub(super) fn add_splice(&mut self, cue: &SpliceCue) {
        // The date must fit those of the playlist, which follow a correction only slowly.
        let date = self.segments.back().and_then(|open| open.date_at(cue.micros)).unwrap_or(cue.date);
        let range = DateRange::new(&cue.section, date, &self.date_ranges());
        if let Some(open) = self.open_mut().filter(|open| open.date_ranges.len() < DATE_RANGES_MAX) {
            open.date_ranges.extend(range);
        }
    }

    /// Removes the oldest segment. The next one inherits the tags that outlast it.
    pub(super) fn pop_oldest(&mut self) -> Option<Segment> {
        if let Some(next) = self.segments.get(1) {
            let inherited: Vec<_> = self.date_ranges_before(next).into_iter().cloned().collect();
            self.segments[1].date_ranges.splice(..0, inherited);
        }
        self.segments.pop_front()
    }

    pub(super) fn drop_oldest(&mut self, count: usize) {
        for _ in 0..count {
            self.pop_oldest();
        }
    }

    fn date_ranges(&self) -> Vec<&DateRange> {
        self.segments.iter().flat_map(|segment| &segment.date_ranges).collect()
    }
}

impl Segment {
    fn date_at(&self, micros: i64) -> Option<WallClock> {
        Some(WallClock::from_unix_micros(self.mark.zero.wall()?.unix_micros().saturating_add(micros)))
    }
}
