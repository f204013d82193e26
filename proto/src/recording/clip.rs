//! Selects the samples of a span that cover an interval, with timestamps relative to its start.
//!
//! An interval rarely starts at a keyframe. The frames since the previous keyframe are its *pre-roll*, which is decoded
//! but not shown.

use super::TRACK_LAG_MICROS_MAX;
use crate::limits::{MP4_SAMPLES_MAX, RECORDING_PART_BYTES_MAX};
use crate::mp4::{Sample, TrackEntry};
use crate::time::ClockRate;

/// Selects samples, fragment by fragment.
#[derive(Debug)]
pub struct Clip {
    tracks: Vec<ClipTrack>,
    duration_micros: i64,
    squeezes_preroll: bool,
    /// One track is so far past the end that no other track can have more samples.
    is_past_end: bool,
    preroll_bytes: usize,
}

/// A sample of a clip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClipSample {
    /// The caller's index of the segment that holds it.
    pub segment: usize,
    /// Its location in that file, and its timestamps in the clip.
    pub sample: Sample,
}

/// Bytes to copy out of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileRange {
    /// The caller's index of the segment.
    pub segment: usize,
    /// The offset in the file.
    pub offset: u64,
    /// The number of bytes.
    pub length: u64,
}

#[derive(Debug)]
struct ClipTrack {
    rate: ClockRate,
    is_video: bool,
    preroll: Vec<ClipSample>,
    /// The decode time of the last selected sample.
    last_dts: Option<i64>,
    has_ended: bool,
}

/// Timestamps more than a year from the clip's start are corrupt. Within that range, tick arithmetic cannot overflow.
const DISTANCE_MICROS_MAX: i64 = 366 * 86_400_000_000;

impl Clip {
    /// Creates a clip for a plain MP4 file. The pre-roll keeps its negative timestamps, and an edit list hides it.
    pub fn plain(tracks: &[TrackEntry], duration_micros: i64) -> Self {
        let track = |entry: &TrackEntry| ClipTrack {
            rate: entry.rate,
            is_video: entry.is_video,
            preroll: Vec::new(),
            last_dts: None,
            has_ended: false,
        };
        let (tracks, duration_micros) = (tracks.iter().map(track).collect(), duration_micros.min(DISTANCE_MICROS_MAX));
        Self { tracks, duration_micros, squeezes_preroll: false, is_past_end: false, preroll_bytes: 0 }
    }

    /// Creates a clip for fragmented MP4, whose players may ignore edit lists. Each pre-roll frame lasts one tick.
    pub fn fragmented(tracks: &[TrackEntry], duration_micros: i64) -> Self {
        Self { squeezes_preroll: true, ..Self::plain(tracks, duration_micros) }
    }

    /// Returns the samples to send from the next fragment, by track. Its segment starts `shift_micros` after the clip.
    pub fn select(&mut self, segment: usize, shift_micros: i64, samples: Vec<Sample>) -> Vec<ClipSample> {
        let mut selected = Vec::new();
        let shift_micros = shift_micros.clamp(-DISTANCE_MICROS_MAX, DISTANCE_MICROS_MAX);
        for mut sample in samples {
            let Some(track) = self.tracks.get_mut(sample.track) else { continue };
            let shift = track.rate.from_micros(shift_micros);
            (sample.dts, sample.pts) = (sample.dts.saturating_add(shift), sample.pts.saturating_add(shift));
            if sample.dts >= track.rate.from_micros(self.duration_micros) {
                track.has_ended = true;
                self.is_past_end |= sample.dts >= track.rate.from_micros(self.duration_micros + TRACK_LAG_MICROS_MAX);
            } else if !track.has_ended && sample.dts >= track.rate.from_micros(-DISTANCE_MICROS_MAX) {
                self.take(ClipSample { segment, sample }, &mut selected);
            }
        }
        selected.sort_by_key(|selected| selected.sample.track);
        selected
    }

    /// Whether no later fragment can contribute samples.
    pub fn is_complete(&self) -> bool {
        self.is_past_end || self.tracks.iter().all(|track| track.has_ended)
    }

    fn take(&mut self, mut next: ClipSample, selected: &mut Vec<ClipSample>) {
        let (track, sample) = (&mut self.tracks[next.sample.track], &mut next.sample);
        if track.last_dts.is_none() {
            let is_too_long = track.preroll.len() >= MP4_SAMPLES_MAX
                || self.preroll_bytes + sample.size as usize > RECORDING_PART_BYTES_MAX;
            if sample.is_sync || is_too_long {
                self.preroll_bytes -= track.preroll.drain(..).map(|hidden| hidden.sample.size as usize).sum::<usize>();
            }
            if track.is_video && !sample.is_sync && track.preroll.is_empty() {
                return;
            }
            if sample.dts < 0 {
                if track.is_video && !is_too_long {
                    self.preroll_bytes += sample.size as usize;
                    track.preroll.push(next);
                }
                return;
            }
            if self.squeezes_preroll {
                squeeze(&mut track.preroll);
            }
            track.last_dts = track.preroll.last().map(|hidden| hidden.sample.dts);
            selected.append(&mut track.preroll);
        }
        if let Some(last) = track.last_dts.filter(|last| sample.dts <= *last) {
            (sample.dts, sample.pts) = (last + 1, sample.pts.max(last + 1));
        }
        track.last_dts = Some(sample.dts);
        selected.push(next);
    }
}

impl AsRef<Sample> for ClipSample {
    fn as_ref(&self) -> &Sample {
        &self.sample
    }
}

/// Returns the byte ranges of these samples in order, merging adjacent ones.
pub fn file_ranges(samples: &[ClipSample]) -> Vec<FileRange> {
    let mut ranges: Vec<FileRange> = Vec::new();
    for &ClipSample { segment, sample: Sample { offset, size, .. } } in samples {
        match ranges.last_mut() {
            Some(last) if last.segment == segment && last.offset + last.length == offset => {
                last.length += u64::from(size);
            }
            _ => ranges.push(FileRange { segment, offset, length: size.into() }),
        }
    }
    ranges
}

/// Compresses the pre-roll, preserving decode and presentation order. Frames shown after the start keep their time.
fn squeeze(preroll: &mut [ClipSample]) {
    let mut presented: Vec<i64> = preroll.iter().map(|hidden| hidden.sample.pts).collect();
    presented.sort_unstable();
    for (dts, ClipSample { sample, .. }) in (0..).zip(preroll) {
        let rank = presented.partition_point(|pts| *pts < sample.pts) as i64;
        (sample.dts, sample.pts) = (dts, sample.pts.max(rank));
    }
}
