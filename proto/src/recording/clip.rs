//! Selects the samples of a span that cover an interval, with timestamps relative to its start.
//!
//! An interval rarely starts at a keyframe. The frames since the previous keyframe are its *pre-roll*, which is decoded
//! but not shown. If the next frame is far away, as on a still screen, the last of them is shown from the start.

use super::TRACK_LAG_MICROS_MAX;
use crate::limits::{MP4_SAMPLES_MAX, RECORDING_PART_BYTES_MAX};
use crate::mp4::{Sample, TrackEntry};
use crate::time::ClockRate;

/// Selects samples, fragment by fragment.
#[derive(Debug)]
pub struct Clip {
    tracks: Vec<ClipTrack>,
    duration_micros: i64,
    preroll_times: PrerollTimes,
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

/// The timestamps that the pre-roll gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PrerollTimes {
    Hidden,
    Squeezed,
    Unchanged,
}

#[derive(Debug)]
struct ClipTrack {
    rate: ClockRate,
    is_video: bool,
    preroll: Vec<ClipSample>,
    /// The decode time of the last selected sample.
    last_dts: Option<i64>,
    /// The latest presentation time of a selected sample.
    last_pts: i64,
    /// The same at the start of this run. Its frames are shown after that.
    pts_floor: i64,
    /// The decode times at which this run begins, and the next takes over.
    run_start: i64,
    run_end: i64,
    awaits_keyframe: bool,
    has_ended: bool,
}

/// If the first frame comes later than this, the frame before the start is shown until then.
const STILL_MICROS_MIN: i64 = 100_000;

/// How much earlier the same sample can be in another run, because the position of each file is rounded on its own.
const ROUNDING_TICKS: i64 = 1;

/// A sender report, the start of the file and the start of the clip are each rounded to a tick.
const START_TOLERANCE_TICKS: i64 = 3;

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
            last_pts: i64::MIN,
            pts_floor: i64::MIN,
            run_start: i64::MIN,
            run_end: i64::MAX,
            awaits_keyframe: true,
            has_ended: false,
        };
        let (tracks, duration_micros) =
            (tracks.iter().map(track).collect(), duration_micros.clamp(0, DISTANCE_MICROS_MAX));
        Self { tracks, duration_micros, preroll_times: PrerollTimes::Hidden, is_past_end: false, preroll_bytes: 0 }
    }

    /// Creates a clip for fragmented MP4, whose players may ignore edit lists. Each pre-roll frame lasts one tick.
    pub fn fragmented(tracks: &[TrackEntry], duration_micros: i64) -> Self {
        Self { preroll_times: PrerollTimes::Squeezed, ..Self::plain(tracks, duration_micros) }
    }

    /// Creates a clip for a replay, which shows the pre-roll at its own times.
    pub fn replayed(tracks: &[TrackEntry], duration_micros: i64) -> Self {
        Self { preroll_times: PrerollTimes::Unchanged, ..Self::plain(tracks, duration_micros) }
    }

    /// Announces the segments of another recorder. `next` has the first samples of the run after it, if there is one,
    /// and that run's position in the clip. Each track ends where that run continues it.
    pub fn begin_run(&mut self, next: Option<(&[Sample], i64)>) {
        for (index, track) in self.tracks.iter_mut().enumerate() {
            (track.pts_floor, track.awaits_keyframe) = (track.last_pts, true);
            track.run_end = next.map_or(i64::MAX, |(samples, shift_micros)| {
                let first = samples.iter().find(|sample| sample.track == index).map_or(0, |sample| sample.dts);
                first.saturating_add(track.ticks(shift_micros) - ROUNDING_TICKS)
            });
        }
    }

    /// Applies the [floors](super::PlacedSegment::floor_micros) of the run that has been announced, and of the next.
    pub fn set_floors(&mut self, own_micros: Option<i64>, next_micros: Option<i64>) {
        for track in &mut self.tracks {
            track.run_start = own_micros.map_or(i64::MIN, |micros| track.ticks(micros));
            track.run_end = next_micros.map_or(track.run_end, |micros| track.ticks(micros));
        }
    }

    /// Returns the samples to send from the next fragment, by track. Its segment starts `shift_micros` after the clip.
    pub fn select(&mut self, segment: usize, shift_micros: i64, samples: Vec<Sample>) -> Vec<ClipSample> {
        let (mut selected, mut is_past_start) = (Vec::new(), false);
        for mut sample in samples {
            let Some(track) = self.tracks.get_mut(sample.track) else { continue };
            let shift = track.ticks(shift_micros);
            (sample.dts, sample.pts) = (sample.dts.saturating_add(shift), sample.pts.saturating_add(shift));
            // A frame's date may have been rounded on its way to the client, who must still get that frame.
            if (-START_TOLERANCE_TICKS..0).contains(&sample.pts) && track.is_video {
                (sample.dts, sample.pts) = (sample.dts - sample.pts, 0);
            }
            if !(track.run_start..track.run_end).contains(&sample.dts) {
                continue;
            }
            is_past_start |= sample.dts >= track.ticks(TRACK_LAG_MICROS_MAX);
            if sample.dts >= track.ticks(self.duration_micros) {
                track.has_ended = true;
                self.is_past_end |= sample.dts >= track.rate.from_micros(self.duration_micros + TRACK_LAG_MICROS_MAX);
            } else if !track.has_ended && sample.dts >= track.ticks(-DISTANCE_MICROS_MAX) {
                self.take(ClipSample { segment, sample }, &mut selected);
            }
        }
        if is_past_start {
            selected.append(&mut self.release_stills(TRACK_LAG_MICROS_MAX));
        }
        selected.sort_by_key(|selected| selected.sample.track);
        selected
    }

    /// Whether no later fragment can contribute samples.
    pub fn is_complete(&self) -> bool {
        self.is_past_end || self.tracks.iter().all(|track| track.has_ended)
    }

    /// The time up to which all tracks have been selected, if more fragments are still being written. A clip that ends
    /// there is complete.
    pub fn settled_micros(&self) -> i64 {
        let reached = self.tracks.iter().map(|track| track.last_dts.map_or(0, |dts| track.rate.to_micros(dts)));
        let (slowest, fastest) = (reached.clone().min().unwrap_or(0), reached.max().unwrap_or(0));
        slowest.max(fastest - TRACK_LAG_MICROS_MAX)
    }

    /// Returns the remaining samples after the last fragment: the pre-roll of video without a frame in the interval.
    pub fn finish(&mut self) -> Vec<ClipSample> {
        self.release_stills(self.duration_micros)
    }

    fn release_stills(&mut self, until_micros: i64) -> Vec<ClipSample> {
        let mut selected = Vec::new();
        for track in &mut self.tracks {
            let until = track.ticks(until_micros.min(self.duration_micros));
            track.release_preroll(Some(until), self.preroll_times, &mut selected);
        }
        selected
    }

    fn take(&mut self, mut next: ClipSample, selected: &mut Vec<ClipSample>) {
        let (track, sample) = (&mut self.tracks[next.sample.track], &mut next.sample);
        if track.is_video && track.awaits_keyframe && !sample.is_sync {
            return;
        }
        track.awaits_keyframe = false;
        if track.last_dts.is_none() {
            let still_until = Some(sample.dts).filter(|dts| *dts > track.ticks(STILL_MICROS_MIN));
            let is_too_long = track.preroll.len() >= MP4_SAMPLES_MAX
                || self.preroll_bytes + sample.size as usize > RECORDING_PART_BYTES_MAX;
            if (sample.is_sync && still_until.is_none()) || is_too_long {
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
            track.release_preroll(still_until, self.preroll_times, selected);
        }
        // Audio that returned very late after a long gap overlaps the silence before it.
        if !track.is_video && Some(sample.dts.saturating_add(sample.duration.into())) <= track.last_dts {
            return;
        }
        if let Some(last) = track.last_dts.filter(|last| sample.dts <= *last) {
            (sample.dts, sample.pts) = (last + 1, sample.pts.max(last + 1));
        }
        if sample.pts <= track.pts_floor {
            track.pts_floor += 1;
            sample.pts = track.pts_floor;
        }
        (track.last_dts, track.last_pts) = (Some(sample.dts), track.last_pts.max(sample.pts));
        selected.push(next);
    }
}

impl ClipTrack {
    fn ticks(&self, micros: i64) -> i64 {
        self.rate.from_micros(micros.clamp(-DISTANCE_MICROS_MAX, DISTANCE_MICROS_MAX))
    }

    /// Selects the pre-roll. With `still_until`, its newest frame is shown from zero up to that time.
    fn release_preroll(&mut self, still_until: Option<i64>, times: PrerollTimes, selected: &mut Vec<ClipSample>) {
        let Some(newest) = self.preroll.iter().map(|hidden| hidden.sample.pts).max() else { return };
        if times == PrerollTimes::Squeezed {
            squeeze(&mut self.preroll);
        } else if times == PrerollTimes::Hidden && still_until.is_some() && newest < 0 {
            for ClipSample { sample, .. } in &mut self.preroll {
                (sample.dts, sample.pts) = (sample.dts - newest, sample.pts - newest);
            }
        }
        if let Some((ClipSample { sample, .. }, until)) = self.preroll.last_mut().zip(still_until) {
            sample.duration = u32::try_from((until - sample.dts).max(1)).unwrap_or(u32::MAX);
        }
        self.last_dts = self.preroll.last().map(|hidden| hidden.sample.dts);
        selected.append(&mut self.preroll);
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
