//! A clip: the samples of a span that make an interval, with times that count from its start.
//!
//! An interval seldom begins at a keyframe. The pictures from the keyframe before it are its *pre-roll*: they are decoded, not shown.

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
    /// A track is so far behind the end that no other will bring more.
    is_past_end: bool,
    preroll_bytes: usize,
}

/// A sample of a clip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClipSample {
    /// Which segment has it, as the caller counts them.
    pub segment: usize,
    /// Its place in that file, and its times in the clip.
    pub sample: Sample,
}

/// Bytes to copy out of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileRange {
    /// As in [`ClipSample`].
    pub segment: usize,
    /// Where they begin.
    pub offset: u64,
    /// How many.
    pub length: u64,
}

#[derive(Debug)]
struct ClipTrack {
    rate: ClockRate,
    is_video: bool,
    preroll: Vec<ClipSample>,
    /// Of the last sample that was given out.
    last_dts: Option<i64>,
    has_ended: bool,
}

/// Times further from the clip's start are damaged: a year. Within it, no sum of ticks overflows.
const DISTANCE_MICROS_MAX: i64 = 366 * 86_400_000_000;

impl Clip {
    /// A clip for a plain MP4 file: the pre-roll keeps its negative times, for an edit list to hide.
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

    /// A clip for fragments, whose players may ignore edit lists: each picture of the pre-roll lasts one tick from time zero on.
    pub fn fragmented(tracks: &[TrackEntry], duration_micros: i64) -> Self {
        Self { squeezes_preroll: true, ..Self::plain(tracks, duration_micros) }
    }

    /// Takes the next fragment, of a segment that begins `shift_micros` after the clip. Returns what is sent now, sorted by track.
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

    /// Whether later fragments have nothing for it.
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

/// The bytes of these samples in their order, with neighbours joined.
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

/// Keeps the orders of decoding and of presentation. Pictures that are presented after the start keep that time.
fn squeeze(preroll: &mut [ClipSample]) {
    let mut presented: Vec<i64> = preroll.iter().map(|hidden| hidden.sample.pts).collect();
    presented.sort_unstable();
    for (dts, ClipSample { sample, .. }) in (0..).zip(preroll) {
        let rank = presented.partition_point(|pts| *pts < sample.pts) as i64;
        (sample.dts, sample.pts) = (dts, sample.pts.max(rank));
    }
}
