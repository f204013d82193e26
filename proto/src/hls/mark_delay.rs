//! Gives each part of an audio playlist a frame, by letting audio overtake the mark that ends it.
//!
//! Audio arrives in bursts: ffmpeg bundles up to 0.7 s of it. A part between two bursts would be a gap, at which hls.js
//! stalls for good. So a mark is overtaken by all audio before its time, and by at least one frame. What overtakes a
//! segment's mark depends only on later units, so the segment has the same bytes wherever a node started reading.

use std::collections::VecDeque;

use smallvec::SmallVec;

use super::rendition::{Rendition, Variant};
use super::segmenter::{SegmentMessage, SegmenterInput};
use crate::id::Epoch;
use crate::media::{Marks, Tracks, Unit};

/// A mark waits for audio until one that is this much later arrives, in microseconds. Silence for absent audio comes sooner.
const DELAY_MICROS_MAX: i64 = 3_000_000;

/// The same in a segment that does not [spread its audio](crate::media::marks::SpreadsAudio), where only the audio of a
/// group is awaited.
const RELEASED_DELAY_MICROS_MAX: i64 = 1_200_000;

/// The fewest frames that overtake a segment's mark. The parts that still wait before it share them.
const SEGMENT_FRAMES: u8 = 3;

/// The most units that wait.
const HELD_UNITS_MAX: usize = 4096;

/// A unit on its way to the segmenter.
#[derive(Debug)]
pub(super) struct DelayedUnit {
    epoch: Epoch,
    unit: Unit,
    dts_micros: i64,
    marks: Option<Marks>,
    tracks: Tracks,
    pub(super) publication: u32,
    pub(super) is_omitted: bool,
    /// The message, if the unit is timed data.
    pub(super) message: Option<Box<SegmentMessage>>,
    /// For each playlist that this mark waits for, the fewest frames that have yet to overtake it.
    awaited: SmallVec<Option<u8>, 4>,
}

impl DelayedUnit {
    pub(super) const fn input(&self) -> SegmenterInput<'_> {
        let Self { epoch, unit, dts_micros, marks, tracks, .. } = self;
        SegmenterInput { epoch: *epoch, unit, dts_micros: *dts_micros, marks: *marks, tracks }
    }

    fn starts_segment(&self) -> bool {
        self.marks.is_some_and(|marks| marks.segment.is_some())
    }

    fn waits(&self) -> bool {
        self.awaited.iter().any(Option::is_some)
    }
}

/// The waiting marks, and the units behind them.
#[derive(Debug)]
pub(super) struct MarkDelay {
    variant: Variant,
    playlists: Vec<Rendition>,
    held: VecDeque<DelayedUnit>,
    /// From the latest segment's mark.
    spreads_audio: bool,
}

impl MarkDelay {
    /// Returns `None` if no rendition is an audio playlist.
    pub(super) fn new(variant: Variant, renditions: &[Rendition]) -> Option<Self> {
        let playlists: Vec<_> = renditions.iter().copied().filter(|rendition| rendition.is_audio()).collect();
        (!playlists.is_empty()).then(|| Self { variant, playlists, held: VecDeque::new(), spreads_audio: false })
    }

    /// Adds a unit, and returns those that no longer wait.
    pub(super) fn push(
        &mut self,
        input: &SegmenterInput<'_>,
        publication: u32,
        is_omitted: bool,
        message: Option<Box<SegmentMessage>>,
    ) -> Vec<DelayedUnit> {
        let SegmenterInput { epoch, unit, dts_micros, marks, tracks } = *input;
        if let Some(segment) = marks.and_then(|marks| marks.segment) {
            self.spreads_audio = segment.spreads_audio.0;
        }
        let own = self.playlists.iter().position(|playlist| playlist.carries(self.variant, tracks, unit.track));
        let awaited = self.playlists.iter().map(|it| if own.is_none() { self.frames_before(input, *it) } else { None });
        let awaited = awaited.collect();
        let new = DelayedUnit {
            epoch,
            unit: unit.clone(),
            dts_micros,
            marks,
            tracks: tracks.clone(),
            publication,
            is_omitted,
            message,
            awaited,
        };
        let is_break = marks.is_some() && !new.waits()
            || self.held.len() >= HELD_UNITS_MAX
            || self.held.front().is_some_and(|first| (first.epoch, first.publication) != (epoch, publication));
        let mut ready = if is_break { self.flush() } else { Vec::new() };
        match own {
            Some(playlist) => self.overtake(playlist, new),
            None => self.held.push_back(new),
        }
        if marks.is_some() {
            let delay_max = if self.spreads_audio { DELAY_MICROS_MAX } else { RELEASED_DELAY_MICROS_MAX };
            for playlist in 0..self.playlists.len() {
                self.release(playlist, |mark| dts_micros.saturating_sub(mark.dts_micros) > delay_max);
            }
        }
        let released = self.held.iter().take_while(|held| !held.waits()).count();
        ready.extend(self.held.drain(..released));
        ready
    }

    /// The fewest frames of a playlist that overtake this unit, if it waits for any.
    fn frames_before(&self, input: &SegmenterInput<'_>, playlist: Rendition) -> Option<u8> {
        let frames = match input.marks?.segment {
            Some(segment) if segment.discontinuity => return None,
            Some(_) => SEGMENT_FRAMES,
            None => 1,
        };
        let has_track = || input.tracks.iter().any(|(id, _)| playlist.carries(self.variant, input.tracks, id));
        let is_awaited = if self.spreads_audio { has_track() } else { matches!(playlist, Rendition::Member(_)) };
        is_awaited.then_some(frames)
    }

    /// Puts a frame before the first mark that still waits for its playlist.
    fn overtake(&mut self, playlist: usize, frame: DelayedUnit) {
        let place =
            self.release(playlist, |mark| mark.awaited[playlist] == Some(0) && mark.dts_micros <= frame.dts_micros);
        for (_, held) in self.held.range_mut(place..).enumerate().filter(|(at, held)| *at == 0 || held.starts_segment())
        {
            held.awaited[playlist] = held.awaited[playlist].map(|frames| frames.saturating_sub(1));
        }
        self.held.insert(place, frame);
    }

    /// Ends the wait for a playlist up to the first mark that is not due, and returns that mark's place. A segment's mark
    /// does not wait for earlier ones.
    fn release(&mut self, playlist: usize, is_due: impl Fn(&DelayedUnit) -> bool) -> usize {
        let start = self.held.iter().rposition(|held| held.starts_segment() && is_due(held)).unwrap_or(0);
        let more = self.held.range(start..).take_while(|held| held.awaited[playlist].is_none() || is_due(held)).count();
        self.held.range_mut(..start + more).for_each(|held| held.awaited[playlist] = None);
        start + more
    }

    /// Returns all units.
    pub(super) fn flush(&mut self) -> Vec<DelayedUnit> {
        self.held.drain(..).collect()
    }
}
