//! Holds filled silence back, so that the publisher's own audio replaces it if that was only late. Other tracks pass at once.
//!
//! A file keeps the silence that remains, because players wait for every track that it announces.

use std::collections::VecDeque;

use super::TRACK_LAG_MICROS_MAX;
use crate::media::{Kind, Tracks, Unit};
use crate::mp4::natural_duration;

/// Even the silence of a long gap waits this long, because the audio that ends it may trail the video.
const WAIT_MICROS_MIN: i64 = 1_000_000;

/// Silence and audio can be on different grids, so silence that starts this much before a frame belongs to it.
const GRID_MICROS: i64 = 10_000;

/// The most that is held of a track: well over 10 s of any audio.
const UNITS_MAX: usize = 8192;

/// A queue with an item for each unit of one publisher. Times are in microseconds.
#[derive(Debug, Default)]
pub struct LateAudioQueue<T> {
    tracks: Vec<HeldTrack<T>>,
    newest: Option<i64>,
    absent_since: Option<i64>,
}

#[derive(Debug)]
struct HeldTrack<T> {
    units: VecDeque<HeldUnit<T>>,
    /// Where its late audio would continue.
    resume: Option<i64>,
}

#[derive(Debug)]
struct HeldUnit<T> {
    item: T,
    start: i64,
    is_silence: bool,
}

impl<T> LateAudioQueue<T> {
    /// Creates an empty queue.
    pub const fn new() -> Self {
        Self { tracks: Vec::new(), newest: None, absent_since: None }
    }

    /// Sets since when the stream has had silence and no audio, which may be before the queue's first unit.
    pub const fn set_absent_since(&mut self, micros: Option<i64>) {
        self.absent_since = micros;
    }

    /// Adds the next unit of the log.
    pub fn push(&mut self, unit: &Unit, tracks: &Tracks, item: T) {
        let Some(track) = tracks.get(unit.track) else { return };
        let start = track.clock_rate.to_micros(unit.dts);
        self.newest = self.newest.max(Some(start));
        let count = self.tracks.len().max(tracks.len());
        self.tracks.resize_with(count, || HeldTrack { units: VecDeque::new(), resume: None });
        let held = &mut self.tracks[usize::from(unit.track.0)];
        let is_silence = unit.is_filled_silence(tracks);
        if is_silence {
            held.resume.get_or_insert(self.absent_since.map_or(start, |since| since.min(start)));
        } else if track.kind() == Kind::Audio {
            held.resume = Some(start);
        }
        let mut place = None;
        if unit.is_covered_audio(tracks) {
            place = held.remove_silence(start, track.clock_rate.to_micros(natural_duration(track, unit).unwrap_or(0)));
        }
        held.units.insert(place.unwrap_or(held.units.len()), HeldUnit { item, start, is_silence });
    }

    /// Takes the next item of any track, unless late audio may yet replace it.
    pub fn pop(&mut self) -> Option<T> {
        let newest = self.newest?;
        let track = self.tracks.iter_mut().find(|track| track.is_ready(newest))?;
        Some(track.units.pop_front()?.item)
    }

    /// Whether it holds a unit from before this time.
    pub fn holds_before(&self, micros: i64) -> bool {
        self.tracks.iter().filter_map(|track| track.units.front()).any(|unit| unit.start < micros)
    }

    /// Takes all items.
    pub fn finish(&mut self) -> impl Iterator<Item = T> + use<T> {
        self.newest = None;
        core::mem::take(&mut self.tracks).into_iter().flat_map(|track| track.units).map(|held| held.item)
    }
}

impl<T> HeldTrack<T> {
    fn is_ready(&self, newest: i64) -> bool {
        let Some(first) = self.units.front() else { return false };
        let awaits_audio = |resume: i64| {
            let due = resume.saturating_add(TRACK_LAG_MICROS_MAX).max(first.start.saturating_add(WAIT_MICROS_MIN));
            first.start >= resume && newest <= due
        };
        !first.is_silence || self.units.len() > UNITS_MAX || !self.resume.is_some_and(awaits_audio)
    }

    /// Removes the silence that a frame replaces, and returns the frame's place in the queue.
    fn remove_silence(&mut self, start: i64, length: i64) -> Option<usize> {
        let from = start.saturating_sub(GRID_MICROS);
        let until = from.saturating_add(length.max(GRID_MICROS + 1));
        let place = self.units.iter().position(|unit| unit.is_silence && unit.start >= from)?;
        self.units.retain(|unit| !unit.is_silence || !(from..until).contains(&unit.start));
        Some(place)
    }
}
