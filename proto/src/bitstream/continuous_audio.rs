//! Keeps one audio track free of holes and overlaps, for the outputs that need that. The caller decides when to fill.

use super::silence::SilentFrame;
use crate::media::{Track, TrackId, Unit};

/// The progress of an audio track with its silence. Times are in microseconds.
#[derive(Debug)]
pub struct ContinuousAudio {
    track: Track,
    silence: SilentFrame,
    /// The end of the last frame, in ticks.
    end: Option<i64>,
    ends_with_silence: bool,
}

impl ContinuousAudio {
    /// Returns `None` if there is no silence for this track.
    pub fn new(track: &Track) -> Option<Self> {
        Some(Self { silence: SilentFrame::of(track)?, track: track.clone(), end: None, ends_with_silence: false })
    }

    /// The track that it was created for.
    pub const fn track(&self) -> &Track {
        &self.track
    }

    /// The time that the audio has reached.
    pub fn end_micros(&self) -> Option<i64> {
        self.end.map(|end| self.track.clock_rate.to_micros(end))
    }

    /// Whether no real frame has followed the last silence yet.
    pub const fn ends_with_silence(&self) -> bool {
        self.ends_with_silence
    }

    /// Leaves the time before `micros` unfilled.
    pub fn skip_to(&mut self, micros: i64) {
        self.end = self.end.max(Some(self.track.clock_rate.from_micros(micros)));
    }

    /// Appends the frames of silence that fit before `micros`.
    pub fn fill(&mut self, id: TrackId, micros: i64, out: &mut Vec<Unit>) {
        let until = self.track.clock_rate.from_micros(micros);
        let end = self.end.get_or_insert(until);
        // One tick may be lost in the conversion.
        while until.saturating_sub(*end).saturating_add(1) >= self.silence.ticks.max(2) {
            out.push(self.silence.unit(id, *end));
            *end = end.saturating_add(self.silence.ticks);
            self.ends_with_silence = true;
        }
    }

    /// Notes a real frame, and marks it as [covered](Unit::is_covered_audio) if silence has its time.
    pub fn add(&mut self, frame: &mut Unit) {
        let end = self.end.unwrap_or(frame.dts);
        if self.ends_with_silence && end.saturating_sub(frame.dts) > self.silence.ticks / 2 {
            frame.discardable = true;
            frame.marker = true;
            return;
        }
        // Some cameras give a whole burst nearly the same timestamp, so count up to a second of samples beyond it.
        let latest = frame.dts.saturating_add(self.track.clock_rate.hertz().into());
        let start = if self.ends_with_silence { frame.dts } else { end.clamp(frame.dts, latest) };
        self.end = Some(start.saturating_add(self.silence.duration_of(&self.track.codec, &frame.payload)));
        self.ends_with_silence = false;
    }
}
