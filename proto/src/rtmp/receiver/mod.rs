//! Converts a publisher's messages into tracks and units.
//!
//! The receiver first discovers the tracks from metadata, configuration records and initial frames, for at most
//! [`GATHER`]. [`Receiver::begin`] then finalizes the track list, and units become available. If a track appears later
//! or changes its codec, the list must be finalized again.

mod clock;
mod cues;
mod nals;
mod track;

use std::collections::VecDeque;

use core::time::Duration;

use bytes::Bytes;
use smallvec::SmallVec;

use super::MediaMessage;
use super::amf0::AmfError;
use super::message::kind;
use super::tag::{self, Tag, TagCodec, TagError, TagPacket, Tags};
use crate::limits::{RTMP_HELD_UNITS_MAX, RTMP_METADATA_BYTES_MAX, TRACKS_MAX, UNIT_BYTES_MAX};
use crate::media::{Codec, Kind, Track, TrackId, Tracks, Unit};
use crate::rtmp::{MessageBody, amf0};
use crate::time::Now;
use clock::TimestampUnwrapper;
pub use cues::{Cue, CueContent};
use track::InboundTrack;

/// How long to wait after the first frame for the remaining tracks, whether or not the metadata announced them.
pub const GATHER: Duration = Duration::from_secs(1);

/// The cues that may wait for the tracks.
const CUES_HELD_MAX: usize = 64;

/// The receive state of one publisher.
#[derive(Debug, Default)]
pub struct Receiver {
    inputs: Vec<InboundTrack>,
    /// The tracks announced in the metadata.
    announced: SmallVec<(Kind, u8), 2>,
    unwrapper: TimestampUnwrapper,
    held: VecDeque<BufferedUnit>,
    held_bytes: usize,
    first_frame_at: Option<Now>,
    running: bool,
    stale: bool,
    dropped: u32,
    /// The unsupported codecs seen so far, without duplicates.
    foreign: SmallVec<(Kind, TagCodec), 2>,
    reported: usize,
    metadata_changed: bool,
    cues: Vec<Cue>,
}

/// A unit and any codec change that takes effect with it.
#[derive(Debug)]
pub struct ReceivedUnit {
    /// The unit, with timestamps on the publisher's timeline.
    pub unit: Unit,
    /// The track's new codec, if it changed.
    pub codec: Option<Codec>,
}

#[derive(Debug)]
struct BufferedUnit {
    input: usize,
    unit: Unit,
    codec: Option<Codec>,
    /// It arrived after the tracks had changed, so it waits for the next [`Receiver::begin`].
    awaits_tracks: bool,
}

/// The reason a message was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReceiverError {
    /// The message is not a valid tag.
    #[error("media: {0}")]
    Tag(#[from] TagError),
    /// The metadata cannot be decoded.
    #[error("metadata: {0}")]
    Metadata(#[from] AmfError),
}

impl Receiver {
    /// Creates a receiver with no tracks.
    pub fn new() -> Self {
        Self::default()
    }

    /// Handles a media message. A malformed message is dropped and counted in [`Self::take_dropped`]. The error is not
    /// fatal: the chunk framing is intact, so the next message can still be read.
    pub fn media(&mut self, media: MediaMessage, now: Now) -> Result<(), ReceiverError> {
        // The messages inside an aggregate are counted individually.
        let is_single = !matches!(media, MediaMessage::Aggregate(..));
        let parsed = self.message(media, now);
        self.dropped += u32::from(is_single && parsed.is_err());
        parsed
    }

    fn message(&mut self, media: MediaMessage, now: Now) -> Result<(), ReceiverError> {
        match media {
            MediaMessage::Audio(timestamp, body) => self.tags(timestamp, Kind::Audio, tag::read_audio(body)?, now),
            MediaMessage::Video(timestamp, body) => self.tags(timestamp, Kind::Video, tag::read_video(body)?, now),
            MediaMessage::Data(timestamp, body) => self.data(timestamp, &body)?,
            MediaMessage::Aggregate(timestamp, body) => self.aggregate(timestamp, body, now)?,
        }
        Ok(())
    }

    /// Whether track discovery has finished or timed out.
    pub fn is_ready(&self, now: Now) -> bool {
        let Some(first_at) = self.first_frame_at.filter(|_| !self.running) else { return false };
        if !self.inputs.iter().any(|input| input.track().is_some()) {
            return false;
        }
        let complete = self.inputs.iter().all(|input| input.track().is_some());
        let seen = |kind, number| self.inputs.iter().any(|input| (input.kind, input.number) == (kind, number));
        let expected = if self.announced.is_empty() {
            seen(Kind::Video, 0) && seen(Kind::Audio, 0)
        } else {
            self.announced.iter().all(|(kind, number)| seen(*kind, *number) || self.has_unsupported(*kind))
        };
        complete && expected || now.since(first_at) >= GATHER || self.is_full()
    }

    /// Returns the time at which track discovery times out; see [`Self::is_ready`].
    pub fn deadline(&self) -> Option<Now> {
        self.first_frame_at.filter(|_| !self.running).map(|at| at.after(GATHER))
    }

    /// Finalizes the track list, with video first. Returns `None` if there are no tracks.
    pub fn begin(&mut self) -> Option<Tracks> {
        let mut order: Vec<usize> = (0..self.inputs.len()).filter(|at| self.inputs[*at].track().is_some()).collect();
        order.sort_by_key(|at| (self.inputs[*at].kind != Kind::Video, self.inputs[*at].number));
        let tracks: Vec<Track> = order.iter().filter_map(|at| self.inputs[*at].track()).collect();
        let tracks = Tracks::new(tracks).ok()?;
        self.inputs.iter_mut().for_each(|input| (input.id, input.replaced) = (None, false));
        for (id, at) in (0..).zip(order) {
            self.inputs[at].id = Some(TrackId(id));
        }
        (self.running, self.stale) = (true, false);
        self.held.iter_mut().for_each(|held| held.awaits_tracks = false);
        self.metadata_changed = self.inputs.iter().any(|input| input.metadata.is_some());
        Some(tracks)
    }

    /// Returns the next unit. Returns `None` before [`Self::begin`] and while a change of the tracks is pending.
    pub fn take(&mut self) -> Option<ReceivedUnit> {
        while self.running && !(self.stale && self.held.front()?.awaits_tracks) {
            let BufferedUnit { input, mut unit, codec, .. } = self.held.pop_front()?;
            self.held_bytes -= unit.payload.len();
            // Skip units of tracks that were discovered too late.
            let Some(id) = self.inputs[input].id else { continue };
            unit.track = id;
            return Some(ReceivedUnit { unit, codec });
        }
        None
    }

    /// Whether the tracks have changed since [`Self::begin`]. If so, the caller must begin again, after it has
    /// taken the earlier units. Later ones are buffered.
    pub fn take_stale(&mut self) -> bool {
        if self.running && self.stale {
            self.running = false;
            return true;
        }
        false
    }

    /// Returns the number of messages and frames dropped since the last call.
    pub const fn take_dropped(&mut self) -> u32 {
        core::mem::replace(&mut self.dropped, 0)
    }

    /// Returns the next unsupported codec that has not been reported yet.
    pub fn take_foreign(&mut self) -> Option<TagCodec> {
        let (_, codec) = *self.foreign.get(self.reported)?;
        self.reported += 1;
        Some(codec)
    }

    /// Returns the video metadata (HDR) of each track, if any of it changed since the last call.
    pub fn take_metadata(&mut self) -> Option<Vec<(TrackId, Bytes)>> {
        if !self.running || !core::mem::take(&mut self.metadata_changed) {
            return None;
        }
        Some(self.inputs.iter().filter_map(|input| Some((input.id?, input.metadata.clone()?))).collect())
    }

    /// Returns the timed data that has arrived since the last call.
    pub fn take_cues(&mut self) -> Vec<Cue> {
        core::mem::take(&mut self.cues)
    }

    fn has_unsupported(&self, kind: Kind) -> bool {
        self.foreign.iter().any(|(foreign, _)| *foreign == kind)
    }

    fn is_full(&self) -> bool {
        self.held.len() >= RTMP_HELD_UNITS_MAX || self.held_bytes >= UNIT_BYTES_MAX
    }

    fn tags(&mut self, timestamp: u32, kind: Kind, tags: Tags, now: Now) {
        let millis = self.unwrapper.millis(timestamp);
        for Tag { track, codec, nanos, packet } in tags {
            if matches!(codec, TagCodec::Foreign(_) | TagCodec::Old(_)) {
                if !self.foreign.contains(&(kind, codec)) && self.foreign.len() < TRACKS_MAX {
                    self.foreign.push((kind, codec));
                }
                continue;
            }
            let Some(at) = self.input_for(kind, track, codec) else { continue };
            match packet {
                TagPacket::Config(record) => {
                    if !self.inputs[at].configure(&record) {
                        self.dropped += 1;
                    }
                }
                TagPacket::Channels(channels) => self.inputs[at].set_channels(channels),
                TagPacket::Frame { composition_millis, data } => {
                    let micros = millis.saturating_mul(1_000) + i64::from(nanos / 1_000);
                    self.frame(at, micros, i64::from(composition_millis) * 1_000, data, now);
                }
                TagPacket::Metadata(values) => {
                    let metadata = Some(amf0::write_all(&values));
                    self.metadata_changed |= self.inputs[at].metadata != metadata;
                    self.inputs[at].metadata = metadata;
                }
                TagPacket::Nothing => {}
            }
            let input = &self.inputs[at];
            // Restart if the track was replaced or discovered late.
            self.stale |= self.running && (input.replaced || input.id.is_none() && input.track().is_some());
        }
    }

    fn frame(&mut self, at: usize, micros: i64, composition_micros: i64, data: MessageBody, now: Now) {
        if data.is_empty() {
            return;
        }
        let input = &mut self.inputs[at];
        let before = input.track().is_some();
        let Some(parsed) = input.frame(data) else {
            // Frames that arrive before the codec parameters are known do not count as dropped.
            self.dropped += u32::from(before && !input.awaits_picture());
            return;
        };
        let (pts, dts) = input.times(micros, composition_micros, &parsed.payload);
        self.first_frame_at.get_or_insert(now);
        if self.is_full() {
            self.dropped += 1;
            return;
        }
        self.held_bytes += parsed.payload.len();
        let unit = Unit {
            track: TrackId(0),
            pts,
            dts,
            captured: None,
            random_access: parsed.random_access,
            discardable: parsed.discardable,
            marker: false,
            payload: parsed.payload,
        };
        let awaits_tracks = self.stale || self.inputs[at].id.is_none();
        self.held.push_back(BufferedUnit { input: at, unit, codec: parsed.codec, awaits_tracks });
    }

    fn input_for(&mut self, kind: Kind, number: u8, codec: TagCodec) -> Option<usize> {
        let known = self.inputs.iter().position(|input| (input.kind, input.number) == (kind, number));
        match known {
            Some(at) => {
                if self.inputs[at].tag_codec != codec {
                    // The codec changed, so discard the units buffered for the old one.
                    let id = self.inputs[at].id;
                    self.held.retain(|held| held.input != at);
                    self.held_bytes = self.held.iter().map(|held| held.unit.payload.len()).sum();
                    self.inputs[at] = InboundTrack::new(kind, number, codec);
                    self.inputs[at].replaced = id.is_some();
                    self.stale |= self.running && id.is_some();
                }
                Some(at)
            }
            None if self.inputs.len() == TRACKS_MAX => None,
            None => {
                self.inputs.push(InboundTrack::new(kind, number, codec));
                Some(self.inputs.len() - 1)
            }
        }
    }

    fn data(&mut self, timestamp: u32, body: &MessageBody) -> Result<(), ReceiverError> {
        if body.len() > RTMP_METADATA_BYTES_MAX {
            return Ok(());
        }
        let bytes = body.to_bytes();
        let mut reader = amf0::AmfReader::new(&bytes);
        if bytes.is_empty() {
            return Ok(());
        }
        let name = reader.value()?;
        let name = name.as_str().unwrap_or_default();
        if name != "onMetaData" {
            if let Some(content) = CueContent::read(name, &mut reader)?
                && self.cues.len() < CUES_HELD_MAX
            {
                // A wrong timestamp here must not affect those of the media.
                let mut unwrapper = self.unwrapper;
                let micros = unwrapper.millis(timestamp).saturating_mul(1_000);
                self.cues.push(Cue { micros, content });
            }
            return Ok(());
        }
        let mut values = Vec::new();
        while !reader.is_empty() {
            values.push(reader.value()?);
        }
        self.announced = tag::announced(&values);
        Ok(())
    }

    /// Splits an aggregate into FLV tags (RTMP 1.0 section 7.1.6). Timestamps are shifted so that the first tag has the
    /// timestamp of the message. A malformed tag does not affect the others; the first error is returned.
    fn aggregate(&mut self, timestamp: u32, mut body: MessageBody, now: Now) -> Result<(), ReceiverError> {
        /// Type, length, timestamp (high byte last) and stream id.
        const HEADER_BYTES: usize = 11;
        const BACK_POINTER_BYTES: usize = 4;
        let (mut shift, mut parsed) = (None, Ok(()));
        while let Some(header) = body.array::<HEADER_BYTES>() {
            let length = u32::from_be_bytes([0, header[1], header[2], header[3]]) as usize;
            let own = u32::from_be_bytes([header[7], header[4], header[5], header[6]]);
            let Some(part) = body.split_to(length) else {
                self.dropped += 1;
                return parsed.and(Err(TagError::Ended.into()));
            };
            let at = own.wrapping_add(*shift.get_or_insert(timestamp.wrapping_sub(own)));
            parsed = parsed.and(match header[0] {
                kind::AUDIO => self.media(MediaMessage::Audio(at, part), now),
                kind::VIDEO => self.media(MediaMessage::Video(at, part), now),
                kind::DATA => self.media(MediaMessage::Data(at, part), now),
                _ => Ok(()),
            });
            body.split_to(BACK_POINTER_BYTES.min(body.len()));
        }
        parsed
    }
}

#[cfg(test)]
mod tests;
