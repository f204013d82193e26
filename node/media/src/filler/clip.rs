//! In-memory tracks that loop indefinitely with continuous timestamps.

use std::io;
use std::path::Path;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use weft_config::filler::FillerConfig;
use weft_proto::media::{Track, TrackId, TrackTags, Tracks, Unit};
use weft_proto::mp4::{Mp4Demuxer, Mp4Error};
use weft_proto::time::ClockRate;

use super::built_in;
use crate::limits::FILLER_FILE_BYTES_MAX;

/// The media that a filler plays.
pub(super) struct Clip {
    pub(super) tracks: Tracks,
    pub(super) loops: Vec<TrackLoop>,
}

/// One track of a clip.
pub(super) struct TrackLoop {
    pub(super) track: Track,
    pub(super) tags: TrackTags,
    /// In decoding order; never empty.
    pub(super) units: Vec<Unit>,
    /// The loop length, in ticks of the given clock. All tracks of a file share it so that they do not drift apart.
    pub(super) period: (i64, ClockRate),
}

/// The clips in use, so that paths with the same filler share its memory.
#[derive(Default)]
pub(super) struct ClipCache(Mutex<Vec<(FillerConfig, Weak<Clip>)>>);

/// An error loading a clip.
#[derive(Debug, thiserror::Error)]
pub(super) enum ClipError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("it is not a regular file of at most {} MB", FILLER_FILE_BYTES_MAX >> 20)]
    Size,
    #[error("it is not a complete MP4 file, or too long ({0})")]
    Format(#[from] Mp4Error),
    #[error("it has no playable track; use a codec such as H.264 or AAC")]
    NoTrack,
}

/// Minimum loop length. It bounds the bitrate of a file whose timestamps barely advance.
const PERIOD_MICROS_MIN: i64 = 40_000;

impl ClipCache {
    /// Returns the clip or an error message. Blocks while it reads a file.
    pub(super) fn load(&self, config: &FillerConfig) -> Result<Arc<Clip>, String> {
        let mut clips = self.0.lock();
        clips.retain(|(_, clip)| clip.strong_count() > 0);
        if let Some(clip) = clips.iter().find(|(known, _)| known == config).and_then(|(_, clip)| clip.upgrade()) {
            return Ok(clip);
        }
        let clip = Arc::new(match config {
            FillerConfig::File(file) => Clip::read(file)
                .map_err(|error| format!("cannot play `alwaysAvailableFile` {}: {error}", file.display()))?,
            FillerConfig::BuiltIn(codecs) => {
                Clip::new(codecs.iter().filter_map(built_in::track).collect()).map_err(|error| error.to_string())?
            }
        });
        clips.push((config.clone(), Arc::downgrade(&clip)));
        Ok(clip)
    }
}

impl Clip {
    /// Loads the supported tracks of an MP4 file, each starting at its first keyframe.
    pub(super) fn of_mp4(file: &[u8]) -> Result<Self, ClipError> {
        let mut demuxer = Mp4Demuxer::of_file(file)?;
        let mut units = vec![Vec::new(); demuxer.tracks().len()];
        for unit in std::iter::from_fn(|| demuxer.take()).map(|taken| taken.unit) {
            let track = &mut units[usize::from(unit.track.0)];
            if unit.random_access || !track.is_empty() {
                track.push(unit);
            }
        }
        let tracks = demuxer.tracks().zip(demuxer.tags()).zip(units);
        let mut loops: Vec<_> =
            tracks.filter_map(|((track, tags), units)| TrackLoop::new(track?, tags, units)).collect();
        let longest = loops.iter().map(|track| track.period).max_by_key(|(ticks, rate)| rate.to_micros(*ticks));
        let period = longest.ok_or(ClipError::NoTrack)?;
        loops.iter_mut().for_each(|track| track.period = period);
        Self::new(loops)
    }

    fn read(file: &Path) -> Result<Self, ClipError> {
        let metadata = file.metadata()?;
        if !metadata.is_file() || metadata.len() > FILLER_FILE_BYTES_MAX {
            return Err(ClipError::Size);
        }
        Self::of_mp4(&std::fs::read(file)?)
    }

    fn new(mut loops: Vec<TrackLoop>) -> Result<Self, ClipError> {
        let tracks =
            Tracks::tagged(loops.iter().map(|it| (it.track.clone(), it.tags))).map_err(|_| ClipError::NoTrack)?;
        for (id, track) in (0..).zip(&mut loops) {
            track.units.iter_mut().for_each(|unit| unit.track = TrackId(id));
        }
        Ok(Self { tracks, loops })
    }
}

impl TrackLoop {
    /// Assumes that the last unit lasts as long as the previous one, and that a lone frame lasts 200 ms.
    fn new(track: Track, tags: TrackTags, units: Vec<Unit>) -> Option<Self> {
        let rate = track.clock_rate;
        let ticks = match &units[..] {
            [] => return None,
            [_] => rate.from_micros(200_000),
            [.., previous, last] => last.dts - units[0].dts + (last.dts - previous.dts),
        };
        Some(Self { track, tags, units, period: (ticks.max(rate.from_micros(PERIOD_MICROS_MIN)), rate) })
    }

    /// Returns the decoding time in microseconds and the unit at `index` of the endless loop.
    pub(super) fn unit(&self, index: usize) -> (i64, Unit) {
        let ((period, period_rate), rate) = (self.period, self.track.clock_rate);
        let (lap, unit) = (index / self.units.len(), &self.units[index % self.units.len()]);
        let offset = period_rate.convert(period * lap as i64, rate);
        (rate.to_micros(unit.dts + offset), Unit { pts: unit.pts + offset, dts: unit.dts + offset, ..unit.clone() })
    }
}
