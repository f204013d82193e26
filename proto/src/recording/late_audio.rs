//! Holds a recording back at filled silence, so that the publisher's own audio replaces it if that was only late.
//!
//! A file keeps the silence that remains, because players wait for every track that it announces.

use std::collections::VecDeque;

use super::TRACK_LAG_MICROS_MAX;
use crate::media::{Kind, TrackId, Tracks, Unit};
use crate::mp4::natural_duration;

/// Even the silence of a long gap waits this long, because the audio that ends it may trail the video.
const WAIT_MICROS_MIN: i64 = 1_000_000;

/// Silence and audio can be on different grids, so silence that starts this much before a frame belongs to it.
const GRID_MICROS: i64 = 10_000;

/// The most that is held: 10 s at 50 Mbit/s, and of ten tracks.
const BYTES_MAX: usize = 64 << 20;
const UNITS_MAX: usize = 8192;

/// A queue with an item for each unit of one publisher. Times are in microseconds.
#[derive(Debug, Default)]
pub struct LateAudioQueue<T> {
    held: VecDeque<HeldUnit<T>>,
    bytes: usize,
    /// Where each track's late audio would continue.
    resumes: Vec<Option<i64>>,
    newest: Option<i64>,
    absent_since: Option<i64>,
}

#[derive(Debug)]
struct HeldUnit<T> {
    item: T,
    bytes: usize,
    /// The track and the start, if it is silence.
    silence: Option<(TrackId, i64)>,
}

impl<T> LateAudioQueue<T> {
    /// Creates an empty queue.
    pub const fn new() -> Self {
        Self { held: VecDeque::new(), bytes: 0, resumes: Vec::new(), newest: None, absent_since: None }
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
        self.resumes.resize(tracks.len(), None);
        let mut resume = self.resumes[usize::from(unit.track.0)];
        let is_silence = unit.is_filled_silence(tracks);
        let mut place = None;
        if is_silence {
            resume.get_or_insert(self.absent_since.map_or(start, |since| since.min(start)));
        } else if track.kind() == Kind::Audio {
            resume = Some(start);
        }
        self.resumes[usize::from(unit.track.0)] = resume;
        if unit.is_covered_audio(tracks) {
            let length = track.clock_rate.to_micros(natural_duration(track, unit).unwrap_or(0));
            place = self.remove_silence(unit.track, start, length);
        }
        let held = HeldUnit { item, bytes: unit.payload.len(), silence: is_silence.then_some((unit.track, start)) };
        self.bytes += held.bytes;
        self.held.insert(place.unwrap_or(self.held.len()), held);
    }

    /// Takes the next item, unless late audio may yet replace it.
    pub fn pop(&mut self) -> Option<T> {
        let is_full = self.bytes > BYTES_MAX || self.held.len() > UNITS_MAX;
        if !is_full && self.held.front()?.silence.is_some_and(|(track, start)| self.awaits_audio(track, start)) {
            return None;
        }
        self.remove(0)
    }

    /// Takes all items.
    pub fn finish(&mut self) -> impl Iterator<Item = T> + use<T> {
        core::mem::replace(self, Self::new()).held.into_iter().map(|held| held.item)
    }

    fn awaits_audio(&self, track: TrackId, silence: i64) -> bool {
        let Some(&Some(resume)) = self.resumes.get(usize::from(track.0)) else { return false };
        let due = resume.saturating_add(TRACK_LAG_MICROS_MAX).max(silence.saturating_add(WAIT_MICROS_MIN));
        silence >= resume && self.newest <= Some(due)
    }

    /// Removes the silence that a frame replaces, and returns the frame's place in the queue.
    fn remove_silence(&mut self, track: TrackId, start: i64, length: i64) -> Option<usize> {
        let from = start.saturating_sub(GRID_MICROS);
        let until = from.saturating_add(length.max(GRID_MICROS + 1));
        let later = |(index, held): (usize, &HeldUnit<T>)| {
            let (id, at) = held.silence?;
            (id == track && at >= from).then_some((index, at))
        };
        let mut place = None;
        while let Some((index, at)) = self.held.iter().enumerate().find_map(later) {
            place.get_or_insert(index);
            if at >= until {
                break;
            }
            self.remove(index);
        }
        place
    }

    fn remove(&mut self, index: usize) -> Option<T> {
        let held = self.held.remove(index)?;
        self.bytes -= held.bytes;
        Some(held.item)
    }
}
