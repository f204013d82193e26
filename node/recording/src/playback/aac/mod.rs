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
}

impl OutputTracks {
    pub(super) fn new(stored: &[TrackEntry], audio: PlaybackAudio) -> Self {
        let output = |(index, entry): (usize, &TrackEntry)| {
            let converted = AacTrack::new(index, entry).filter(|_| audio == PlaybackAudio::Aac);
            converted.map_or_else(|| (entry.clone(), None), |(entry, track)| (entry, Some(track)))
        };
        let (entries, converted) = stored.iter().enumerate().map(output).unzip();
        Self { entries, converted }
    }

    pub(super) fn converts(&self) -> bool {
        self.converted.iter().any(Option::is_some)
    }

    /// Puts the frames on a grid through this time, before the first samples are added.
    pub(super) fn align(&mut self, micros: i64) {
        self.converted.iter_mut().flatten().for_each(|track| track.align(micros));
    }

    /// Returns the output for a fragment's samples, which are sorted by track. Converted audio lags a few frames behind.
    pub(super) fn push(&mut self, samples: &[ClipSample]) -> MediaPart {
        let mut part = MediaPart::default();
        for run in samples.chunk_by(|a, b| a.sample.track == b.sample.track) {
            match self.converted.get_mut(run[0].sample.track) {
                Some(Some(track)) => track.push(run, &mut part),
                _ => part.add_stored(run),
            }
        }
        part
    }

    /// Returns the remaining converted audio.
    pub(super) fn finish(&mut self) -> MediaPart {
        let mut part = MediaPart::default();
        self.converted.iter_mut().flatten().for_each(|track| track.flush(&mut part));
        part
    }
}
