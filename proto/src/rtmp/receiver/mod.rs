//! A publisher's messages as tracks and units.
//!
//! First the tracks are gathered: from metadata, configuration records, first frames, within [`GATHER`]. Then
//! [`Receiver::begin`] fixes them, and units come out. A track that shows up later, or becomes another one, makes the
//! receiver ask for a new beginning.

mod clock;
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
use track::InboundTrack;

/// How long tracks are waited for that metadata announces, or that may come without it, after the first frame.
pub const GATHER: Duration = Duration::from_secs(1);

/// A publisher on its way in.
#[derive(Debug, Default)]
pub struct Receiver {
    inputs: Vec<InboundTrack>,
    /// What metadata announces.
    announced: SmallVec<[(Kind, u8); 2]>,
    unwrapper: TimestampUnwrapper,
    held: VecDeque<BufferedUnit>,
    held_bytes: usize,
    first_frame_at: Option<Now>,
    running: bool,
    stale: bool,
    dropped: u32,
    /// Codecs that are left out, as they are named; each once.
    foreign: SmallVec<[(Kind, TagCodec); 2]>,
    told: usize,
    metadata_changed: bool,
}

/// A unit, and the codec where it changes with it.
#[derive(Debug)]
pub struct ReceivedUnit {
    /// The unit, its times in the publisher's own time.
    pub unit: Unit,
    /// The track's codec, where it is not what it was.
    pub codec: Option<Codec>,
}

#[derive(Debug)]
struct BufferedUnit {
    input: usize,
    unit: Unit,
    codec: Option<Codec>,
}

/// Why a message is left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReceiverError {
    /// A message that is no tag.
    #[error("media: {0}")]
    Tag(#[from] TagError),
    /// Metadata that cannot be read.
    #[error("metadata: {0}")]
    Metadata(#[from] AmfError),
}

impl Receiver {
    /// A publisher that has sent nothing.
    pub fn new() -> Self {
        Self::default()
    }

    /// Takes media. A message that cannot be read is left out and counted in [`Self::take_dropped`]. The error says why; the
    /// publisher goes on, for its chunks are whole, and the next message begins where it should.
    pub fn media(&mut self, media: MediaMessage, now: Now) -> Result<(), ReceiverError> {
        // Those in an aggregate are counted one by one.
        let is_one = !matches!(media, MediaMessage::Aggregate(..));
        let parsed = self.message(media, now);
        self.dropped += u32::from(is_one && parsed.is_err());
        parsed
    }

    fn message(&mut self, media: MediaMessage, now: Now) -> Result<(), ReceiverError> {
        match media {
            MediaMessage::Audio(timestamp, body) => self.tags(timestamp, Kind::Audio, tag::read_audio(body)?, now),
            MediaMessage::Video(timestamp, body) => self.tags(timestamp, Kind::Video, tag::read_video(body)?, now),
            MediaMessage::Data(_, body) => self.data(&body)?,
            MediaMessage::Aggregate(timestamp, body) => self.aggregate(timestamp, body, now)?,
        }
        Ok(())
    }

    /// Whether the tracks are known, as far as they will be.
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
            self.announced.iter().all(|(kind, number)| seen(*kind, *number) || self.leaves_out(*kind))
        };
        complete && expected || now.since(first_at) >= GATHER || self.is_full()
    }

    /// When [`Self::is_ready`] turns true by itself.
    pub fn deadline(&self) -> Option<Now> {
        self.first_frame_at.filter(|_| !self.running).map(|at| at.after(GATHER))
    }

    /// Fixes the tracks, video first; `None` when there is none.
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
        self.metadata_changed = self.inputs.iter().any(|input| input.metadata.is_some());
        Some(tracks)
    }

    /// The next unit; none before [`Self::begin`], nor while a new beginning is wanted.
    pub fn take(&mut self) -> Option<ReceivedUnit> {
        while self.running {
            let BufferedUnit { input, mut unit, codec } = self.held.pop_front()?;
            self.held_bytes -= unit.payload.len();
            // A unit of a track that was not known in time.
            let Some(id) = self.inputs[input].id else { continue };
            unit.track = id;
            return Some(ReceivedUnit { unit, codec });
        }
        None
    }

    /// Whether tracks are not what [`Self::begin`] said: end that publication, and gather again. Units wait until then.
    pub fn take_stale(&mut self) -> bool {
        if self.running && self.stale {
            self.running = false;
            return true;
        }
        false
    }

    /// Messages and frames since the last call of which nothing could be made.
    pub const fn take_dropped(&mut self) -> u32 {
        core::mem::replace(&mut self.dropped, 0)
    }

    /// A codec that is left out and has not been told yet.
    pub fn take_foreign(&mut self) -> Option<TagCodec> {
        let (_, codec) = *self.foreign.get(self.told)?;
        self.told += 1;
        Some(codec)
    }

    /// What the publisher says of its pictures (HDR), by track, where it changed since the last call.
    pub fn take_metadata(&mut self) -> Option<Vec<(TrackId, Bytes)>> {
        if !self.running || !core::mem::take(&mut self.metadata_changed) {
            return None;
        }
        Some(self.inputs.iter().filter_map(|input| Some((input.id?, input.metadata.clone()?))).collect())
    }

    fn leaves_out(&self, kind: Kind) -> bool {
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
            // Known too late, or no more what it was.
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
            // Frames before the first keyframe of an unknown codec are no damage.
            self.dropped += u32::from(before);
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
        self.held.push_back(BufferedUnit { input: at, unit, codec: parsed.codec });
    }

    fn input_for(&mut self, kind: Kind, number: u8, codec: TagCodec) -> Option<usize> {
        let known = self.inputs.iter().position(|input| (input.kind, input.number) == (kind, number));
        match known {
            Some(at) => {
                if self.inputs[at].tag_codec != codec {
                    // Another codec from here on: what is held of the old one goes with it.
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

    fn data(&mut self, body: &MessageBody) -> Result<(), ReceiverError> {
        if body.len() > RTMP_METADATA_BYTES_MAX {
            return Ok(());
        }
        let bytes = body.to_bytes();
        let mut reader = amf0::AmfReader::new(&bytes);
        // Other data (captions, cue points, a player's own) is nobody's but the sender's.
        if bytes.is_empty() || reader.value()?.as_str() != Some("onMetaData") {
            return Ok(());
        }
        let mut values = Vec::new();
        while !reader.is_empty() {
            values.push(reader.value()?);
        }
        self.announced = tag::announced(&values);
        Ok(())
    }

    /// FLV tags with their headers (RTMP 1.0 section 7.1.6); their times move so that the first has the message's. One
    /// that cannot be read leaves the others alone; the first error is told.
    fn aggregate(&mut self, timestamp: u32, mut body: MessageBody, now: Now) -> Result<(), ReceiverError> {
        /// Kind, length, timestamp with its high byte behind, stream id.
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
