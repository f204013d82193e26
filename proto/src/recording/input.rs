//! Prepares one track's units for recording.

use smallvec::SmallVec;

use super::RecordingFormat;
use crate::media::{Codec, Kind, Track, TrackTags, Unit};
use crate::mp4::TrackEntry;
use crate::opaque::{self, OpaqueAssembler};

/// The segmenter's state for one track.
#[derive(Debug)]
pub(super) struct TrackInput {
    /// The track as the stream describes it.
    pub(super) track: Track,
    pub(super) tags: TrackTags,
    /// The track for the file header. `None` if the format cannot carry it, its parameters are not known yet, or it has
    /// left the stream.
    pub(super) described: Option<Track>,
    /// The time of the last accepted frame, or `None` while waiting for a random access point.
    pub(super) last_micros: Option<i64>,
    /// The time of the last frame, even if that frame was dropped.
    pub(super) seen_micros: Option<i64>,
    /// The time of its first frame in the open part.
    pub(super) part_micros: Option<i64>,
    /// Whether its last frame was filled silence.
    pub(super) is_filled: bool,
    format: RecordingFormat,
    assembler: Option<OpaqueAssembler>,
}

impl TrackInput {
    pub(super) fn new(format: RecordingFormat, track: &Track) -> Self {
        // The MPEG-TS muxer assembles payloads itself.
        let assembler = OpaqueAssembler::new(track).filter(|_| format == RecordingFormat::Fmp4);
        let described = describe(format, track.clone());
        Self {
            track: track.clone(),
            tags: TrackTags::default(),
            described,
            last_micros: None,
            seen_micros: None,
            part_micros: None,
            is_filled: false,
            format,
            assembler,
        }
    }

    /// Applies new codec parameters.
    pub(super) fn update(&mut self, track: &Track) {
        if *track != self.track {
            let Self { last_micros, seen_micros, part_micros, .. } = *self;
            *self = Self { last_micros, seen_micros, part_micros, ..Self::new(self.format, track) };
        }
    }

    /// The track and its tags for the file header.
    pub(super) fn header(&self) -> Option<(Track, TrackTags)> {
        Some((self.described.clone()?, self.tags))
    }

    /// Returns the frames that this unit completes. Returns none if the track cannot be written.
    pub(super) fn frames(&mut self, unit: &Unit) -> SmallVec<Unit, 1> {
        let mut frames: SmallVec<Unit, 1> = SmallVec::new();
        match &mut self.assembler {
            None => frames.push(unit.clone()),
            Some(assembler) => {
                assembler.push(unit, |frame| frames.push(frame));
                // Keyframes supply the headers that the SDP omitted.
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

    /// Whether a file can start with this frame, or with this payload if frames are assembled later.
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
