//! One track on its way into a recording.

use smallvec::SmallVec;

use super::RecordingFormat;
use crate::media::{Codec, Kind, Track, Unit};
use crate::mp4::TrackEntry;
use crate::opaque::{self, OpaqueAssembler};

/// What the segmenter knows of a track.
#[derive(Debug)]
pub(super) struct TrackInput {
    /// As the stream has it.
    pub(super) track: Track,
    /// As a file's header has it; `None` if the format cannot carry it, and while its parameters are not known.
    pub(super) described: Option<Track>,
    /// The time of its last frame that was taken; `None` while it waits for a random access point.
    pub(super) last_micros: Option<i64>,
    /// The time of the last frame, even if that frame was dropped.
    pub(super) seen_micros: Option<i64>,
    /// The time of its first frame in the open part.
    pub(super) part_micros: Option<i64>,
    format: RecordingFormat,
    assembler: Option<OpaqueAssembler>,
}

impl TrackInput {
    pub(super) fn new(format: RecordingFormat, track: &Track) -> Self {
        // The muxer of transport streams puts payloads together by itself.
        let assembler = OpaqueAssembler::new(track).filter(|_| format == RecordingFormat::Fmp4);
        let described = describe(format, track.clone());
        Self {
            track: track.clone(),
            described,
            last_micros: None,
            seen_micros: None,
            part_micros: None,
            format,
            assembler,
        }
    }

    /// The track goes on with other parameters.
    pub(super) fn update(&mut self, track: &Track) {
        if *track != self.track {
            let Self { last_micros, seen_micros, part_micros, .. } = *self;
            *self = Self { last_micros, seen_micros, part_micros, ..Self::new(self.format, track) };
        }
    }

    /// The frames that are complete with this unit; none of a track that cannot be written.
    pub(super) fn frames(&mut self, unit: &Unit) -> SmallVec<[Unit; 1]> {
        let mut frames: SmallVec<[Unit; 1]> = SmallVec::new();
        match &mut self.assembler {
            None => frames.push(unit.clone()),
            Some(assembler) => {
                assembler.push(unit, |frame| frames.push(frame));
                // Pictures bring the headers that an SDP has left out.
                if self.track.kind() == Kind::Video && frames.iter().any(|frame| frame.random_access) {
                    self.described = describe(self.format, assembler.track(&self.track));
                }
            }
        }
        if self.described.is_none() {
            frames.clear();
        }
        frames
    }

    /// Whether a file can begin with this frame, or with this payload of a frame that is not put together here.
    pub(super) fn can_begin_with(&self, frame: &Unit) -> bool {
        match &self.track.codec {
            Codec::Opaque(config) if self.assembler.is_none() => {
                let is_first_payload = self.last_micros != Some(self.micros(frame));
                is_first_payload && opaque::begins_keyframe(config, &frame.payload).unwrap_or(true)
            }
            _ => frame.random_access,
        }
    }

    /// Whether segments wait for this track. Data tracks are too sparse for that.
    pub(super) fn is_awaited(&self) -> bool {
        self.described.is_some() && self.track.kind() != Kind::Data
    }

    /// The decoding time of one of its frames.
    pub(super) const fn micros(&self, frame: &Unit) -> i64 {
        self.track.clock_rate.to_micros(frame.dts)
    }
}

fn describe(format: RecordingFormat, track: Track) -> Option<Track> {
    let is_known = match format {
        RecordingFormat::Fmp4 => TrackEntry::of(&track).is_some(),
        RecordingFormat::Mpegts => crate::ts::carries(&track.codec),
    };
    is_known.then_some(track)
}
