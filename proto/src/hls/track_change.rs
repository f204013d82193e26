//! Continues a segment whose stream has changed its tracks, until the next keyframe starts one with the new tracks.
//!
//! Unchanged tracks flow on. AAC that was replaced or has left is filled with silence, because players stall on video
//! without its audio.

use bytes::Bytes;
use smallvec::SmallVec;

use crate::bitstream::aac::{self, AudioSpecificConfig};
use crate::media::{Codec, Payload, Track, TrackId, Tracks, Unit};

/// The last decode time of each track.
pub(super) type LastTimes = SmallVec<Option<i64>, 2>;

const FRAME_SAMPLES: i64 = 1024;

/// The most silent frames for one unit, in case its timestamp has jumped.
const SILENT_FRAMES_MAX: usize = 64;

/// Translates units to the tracks of a segment.
#[derive(Debug)]
pub(super) struct TrackChange {
    segment: Tracks,
    current: Tracks,
    /// The segment's track whose place each current one has taken.
    predecessors: Vec<Option<TrackId>>,
}

impl TrackChange {
    pub(super) fn new(segment: &Tracks) -> Self {
        Self { segment: segment.clone(), current: segment.clone(), predecessors: Vec::new() }
    }

    /// Returns the segment's units for one of the stream, whose tracks are now `tracks`.
    pub(super) fn adapt(&mut self, unit: &Unit, tracks: &Tracks, start_micros: i64, last: &LastTimes) -> Vec<Unit> {
        if !self.current.is_same_list(tracks) {
            self.current = tracks.clone();
            self.predecessors = tracks.predecessors(&self.segment);
        }
        let Some(track) = tracks.get(unit.track) else { return Vec::new() };
        let (own, is_leading) = (self.predecessors[usize::from(unit.track.0)], tracks.leading() == Some(unit.track));
        let mut units = Vec::new();
        for (id, old) in &self.segment {
            if own == Some(id) && track.continues(old) {
                units.push(Unit { track: id, ..unit.clone() });
            } else if own == Some(id) || is_leading && !self.predecessors.contains(&Some(id)) {
                let from =
                    last[usize::from(id.0)].map_or(old.clock_rate.from_micros(start_micros), |dts| dts + FRAME_SAMPLES);
                let until = track.clock_rate.convert(unit.dts, old.clock_rate);
                let Some(frame) = silent_frame(old) else { continue };
                let times = (from..until).step_by(FRAME_SAMPLES as usize).take(SILENT_FRAMES_MAX);
                units.extend(times.map(|dts| silent_unit(id, dts, frame)));
            }
        }
        units
    }
}

fn silent_frame(track: &Track) -> Option<&'static [u8]> {
    let Codec::Aac(aac) = &track.codec else { return None };
    let config = AudioSpecificConfig::parse(&aac.asc).ok()?;
    let is_plain = config.object_type == aac::LOW_COMPLEXITY && i64::from(config.frame_samples) == FRAME_SAMPLES;
    (is_plain && config.channels <= 2 && track.clock_rate.hertz() == config.sample_rate)
        .then(|| aac::silent_frame(config.channels))
}

fn silent_unit(track: TrackId, dts: i64, frame: &'static [u8]) -> Unit {
    let payload = Payload::single(Bytes::from_static(frame));
    Unit { track, pts: dts, dts, captured: None, random_access: true, discardable: false, marker: false, payload }
}
