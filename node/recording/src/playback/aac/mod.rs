//! `audio=aac`: replaces the PCM tracks of a download or a chunk by AAC.
//!
//! All frames have one size, so the layout of a response follows from the sample tables alone, as it does without
//! conversion. `track` lays the frames out in blocks, and `block` encodes one when its bytes are sent. Blocks are
//! independent, so any node can serve any range. `lead_in` finds the audio before a chunk of a playlist.

mod block;
mod lead_in;
#[cfg(test)]
mod tests;
mod track;

use std::ops::Range;

use weft_proto::mp4::TrackEntry;
use weft_proto::recording::ClipSample;

pub(super) use self::block::{AacBlock, BlockReader};
pub(super) use self::lead_in::LeadIn;
use self::track::AacTrack;
use super::body::MediaPart;
use super::query::PlaybackAudio;

/// The samples in an AAC frame.
const FRAME_SAMPLES: i64 = 1024;

/// Turns stored samples into the samples of a response.
pub(super) struct OutputTracks {
    pub(super) entries: Vec<TrackEntry>,
    /// `None` for a track that is copied.
    converted: Vec<Option<AacTrack>>,
    /// Silence keeps up with the video. Chunks have none, because they must agree on their borders.
    follows_video: bool,
}

impl OutputTracks {
    pub(super) fn new(stored: &[TrackEntry], audio: PlaybackAudio) -> Self {
        let output = |(index, entry): (usize, &TrackEntry)| {
            let converted = AacTrack::new(index, entry).filter(|_| audio == PlaybackAudio::Aac);
            converted.map_or_else(|| (entry.clone(), None), |(entry, track)| (entry, Some(track)))
        };
        let (entries, converted) = stored.iter().enumerate().map(output).unzip();
        Self { entries, converted, follows_video: true }
    }

    pub(super) fn converts(&self) -> bool {
        self.converted.iter().any(Option::is_some)
    }

    /// Puts the frames of a chunk on a grid through this time, before the first samples are added.
    pub(super) fn align(&mut self, micros: i64) {
        self.follows_video = false;
        self.converted.iter_mut().flatten().for_each(|track| track.align(micros));
    }

    /// Returns the output for a fragment's samples, which are sorted by track. Converted audio lags a few frames behind.
    pub(super) fn push(&mut self, samples: &[ClipSample]) -> MediaPart {
        let mut part = MediaPart::default();
        let video_micros = self.video_span(samples);
        for (index, track) in self.converted.iter_mut().enumerate() {
            let from = |index| samples.partition_point(|clip| clip.sample.track < index);
            let run = &samples[from(index)..from(index + 1)];
            match track {
                Some(track) => {
                    if let Some(span) = &video_micros {
                        track.follow_video(span, run.first(), &mut part);
                    }
                    track.push(run, &mut part);
                }
                None => part.add_stored(run),
            }
        }
        part
    }

    /// The time of the video among these samples in microseconds, if silence follows it.
    fn video_span(&self, samples: &[ClipSample]) -> Option<Range<i64>> {
        if !self.follows_video {
            return None;
        }
        let video = self.entries.iter().position(|entry| entry.is_video)?;
        let frames = samples.iter().filter(|clip| clip.sample.track == video);
        let mut times = frames.map(|clip| self.entries[video].rate.to_micros(clip.sample.dts));
        let first = times.next()?;
        Some(first..times.next_back().unwrap_or(first))
    }

    /// Returns the remaining converted audio.
    pub(super) fn finish(&mut self) -> MediaPart {
        let mut part = MediaPart::default();
        self.converted.iter_mut().flatten().for_each(|track| track.flush(&mut part));
        part
    }
}
