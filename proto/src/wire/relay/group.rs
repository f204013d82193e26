//! The encoding of one track of one group on a relay stream.

use std::collections::VecDeque;
use std::num::NonZeroU64;

use bincode::{Decode, Encode};
use bytes::{Buf, Bytes};

use super::tracks::{decode_tracks, encode_tracks};
use crate::id::Epoch;
use crate::limits::{RELAY_HEAD_BYTES_MAX, TRACKS_MAX, UNIT_BYTES_MAX, UNIT_FRAMES_MAX, UNIT_SLICES_MAX};
use crate::media::marks::{PublisherTag, SpreadsAudio, Zero};
use crate::media::{DateState, Marks, PayloadBuilder, TrackId, Tracks, Unit, UnitDate};
use crate::time::WallClock;
use crate::wire::{from_bytes, from_bytes_with_rest, to_bytes};

/// The header at the start of a media stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct GroupHead {
    /// The stream on which the child subscribed.
    pub subscription: u64,
    /// The group's epoch.
    pub epoch: Epoch,
    /// The publisher's sequence number within the epoch.
    pub publication: u32,
    /// The sequence number of the group's first unit.
    pub group: u64,
    /// The track whose units follow.
    pub track: u8,
}

/// The header that precedes a unit's payload.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct UnitHead {
    /// The sequence number minus the previous unit's in this stream, or minus the group's for the first unit.
    seq_step: u64,
    /// The DTS minus the previous unit's in this stream, in ticks of the track's clock.
    dts_step: i64,
    /// PTS minus DTS.
    shift: i64,
    flags: u8,
    captured_micros: Option<i64>,
    /// The last preceding unit of each other track, unless this stream has already named it: the track ID and the
    /// distance in sequence numbers.
    after: Vec<(u8, u64)>,
    marks: Option<Marks>,
    /// The tracks, if they differ from the previous unit's.
    tracks: Option<Vec<u8>>,
    /// The length of each frame in bytes. With [`OMITTED`], the length of the payload, which does not follow.
    frames: Vec<u32>,
}

/// An extension after the header of a segment's first unit, present if the segment's date is known.
#[derive(Encode, Decode)]
struct DateExtension {
    /// The wall clock at path time zero.
    zero_micros: i64,
}

/// Follows a [`DateExtension`].
#[derive(Encode, Decode)]
struct PublisherExtension {
    publisher: NonZeroU64,
}

/// The last extension. It is present if a unit's date differs from that of the previous unit in this stream.
#[derive(Encode, Decode)]
struct UnitDateExtension {
    zero_micros: i64,
    state: DateState,
}

const RANDOM_ACCESS: u8 = 1;
const DISCARDABLE: u8 = 2;
const MARKER: u8 = 4;
const GROUP_START: u8 = 8;
const MISSED: u8 = 16;
/// Sent only to a child that has named its video tracks.
const OMITTED: u8 = 32;
const SPREADS_AUDIO: u8 = 64;

/// A unit received from another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReceivedUnit {
    /// The sequence number within the epoch.
    pub seq: u64,
    /// The unit, with timestamps in path time.
    pub unit: Unit,
    /// The marks that precede the unit.
    pub marks: Option<Marks>,
    /// The date that the owner has given it, if the sender has told.
    pub date: Option<UnitDate>,
    /// Whether the unit starts a group.
    pub group_start: bool,
    /// Whether the sender missed units before this one.
    pub missed: bool,
    /// The length of the payload if it was left out, and otherwise 0.
    pub omitted_bytes: u32,
    /// The tracks in effect.
    pub tracks: Tracks,
    /// The last preceding unit of each other track, unless this stream has already named it.
    pub after: Vec<(TrackId, u64)>,
}

/// A unit's metadata from the stream log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UnitMeta {
    /// The sequence number within the epoch.
    pub seq: u64,
    /// The marks that precede the unit.
    pub marks: Option<Marks>,
    /// The unit's date.
    pub date: Option<UnitDate>,
    /// Whether the unit starts a group.
    pub group_start: bool,
    /// Whether this node missed units before this one.
    pub missed: bool,
    /// The length of the payload if it is left out, and otherwise 0.
    pub omitted_bytes: u32,
}

/// An error while decoding a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum GroupError {
    /// A header is malformed.
    #[error("malformed relay header")]
    Head,
    /// A unit or header exceeds a size limit.
    #[error("relayed data exceeds a size limit")]
    TooLarge,
    /// A sequence number or timestamp is out of range, or the track does not exist.
    #[error("a number is out of range")]
    Range,
}

impl GroupHead {
    /// Encodes the header with its length prefix.
    pub fn encode(&self) -> Bytes {
        with_length(&to_bytes(self))
    }
}

/// Prepends a length: one byte if below 255, otherwise 255 followed by four bytes.
fn with_length(body: &[u8]) -> Bytes {
    let mut bytes = Vec::with_capacity(body.len() + 5);
    match u8::try_from(body.len()) {
        Ok(short) if short < LONG => bytes.push(short),
        _ => {
            bytes.push(LONG);
            bytes.extend_from_slice(&u32::try_from(body.len()).unwrap_or(u32::MAX).to_be_bytes());
        }
    }
    bytes.extend_from_slice(body);
    bytes.into()
}

const LONG: u8 = 255;

/// Writes the units of one track of one group.
#[derive(Clone, Debug)]
pub struct UnitWriter {
    seq: u64,
    dts: i64,
    date: Option<UnitDate>,
    tracks: Option<Tracks>,
}

impl UnitWriter {
    /// Creates a writer for the group with this number.
    pub const fn new(group: u64) -> Self {
        Self { seq: group, dts: 0, date: None, tracks: None }
    }

    /// Encodes the next unit's header; the caller sends the payload's slices after it, unless they are omitted. `after`
    /// lists the last preceding units of other tracks that this stream has not named yet.
    pub fn write(
        &mut self,
        placed: UnitMeta,
        unit: &Unit,
        tracks: &Tracks,
        after: impl IntoIterator<Item = (TrackId, u64)>,
    ) -> Bytes {
        let UnitMeta { seq, marks, date, group_start, missed, omitted_bytes } = placed;
        let flag = |is: bool, flag: u8| if is { flag } else { 0 };
        let tracks_changed = self.tracks.as_ref().is_none_or(|known| !known.is_same_list(tracks) && known != tracks);
        let head = UnitHead {
            seq_step: seq.saturating_sub(self.seq),
            dts_step: unit.dts.wrapping_sub(self.dts),
            shift: unit.pts.wrapping_sub(unit.dts),
            flags: flag(unit.random_access, RANDOM_ACCESS)
                | flag(unit.discardable, DISCARDABLE)
                | flag(unit.marker, MARKER)
                | flag(group_start, GROUP_START)
                | flag(missed, MISSED)
                | flag(marks.and_then(|marks| marks.segment).is_some_and(|it| it.spreads_audio.0), SPREADS_AUDIO)
                | flag(omitted_bytes > 0, OMITTED),
            captured_micros: unit.captured.map(WallClock::unix_micros),
            after: after.into_iter().map(|(track, other)| (track.0, seq.saturating_sub(other))).collect(),
            marks,
            tracks: tracks_changed.then(|| encode_tracks(tracks)),
            frames: match omitted_bytes {
                0 => unit.payload.frames().map(|frame| u32::try_from(frame.len()).unwrap_or(u32::MAX)).collect(),
                bytes => vec![bytes],
            },
        };
        if tracks_changed {
            self.tracks = Some(tracks.clone());
        }
        (self.seq, self.dts) = (seq, unit.dts);
        let mut bytes = to_bytes(&head);
        let segment = marks.and_then(|marks| marks.segment);
        if let Some(zero) = segment.and_then(|segment| segment.zero.wall()) {
            bytes.extend(to_bytes(&DateExtension { zero_micros: zero.unix_micros() }));
            if let Some(publisher) = segment.and_then(|segment| segment.publisher.0) {
                bytes.extend(to_bytes(&PublisherExtension { publisher }));
            }
        }
        // Extensions are known by their position, so none can follow one that is missing.
        let can_follow = segment.is_none_or(|it| it.zero.wall().is_some() && it.publisher.0.is_some());
        if let Some(UnitDate { zero, state }) = date
            && can_follow
            && core::mem::replace(&mut self.date, date) != date
        {
            bytes.extend(to_bytes(&UnitDateExtension { zero_micros: zero.unix_micros(), state }));
        }
        with_length(&bytes)
    }
}

/// Incrementally decodes one track of one group. Payloads are zero-copy slices of the received chunks.
#[derive(Debug, Default)]
pub struct GroupReader {
    chunks: VecDeque<Bytes>,
    buffered: usize,
    head: Option<GroupHead>,
    seq: u64,
    dts: i64,
    date: Option<UnitDate>,
    tracks: Option<Tracks>,
    /// The encoding of `tracks`, used to reuse the same list when an equal one arrives.
    tracks_bytes: Vec<u8>,
    open: Option<PartialRelayUnit>,
}

/// A unit whose header has been read.
#[derive(Debug)]
struct PartialRelayUnit {
    head: UnitHead,
    payload: PayloadBuilder,
    slices: usize,
    frame: usize,
    /// Bytes of the current frame that have not arrived yet.
    missing: usize,
    omitted_bytes: u32,
}

impl GroupReader {
    /// Creates a reader for a new stream.
    pub fn new() -> Self {
        Self::default()
    }

    /// Buffers a received chunk.
    pub fn push(&mut self, chunk: Bytes) {
        if !chunk.is_empty() {
            self.buffered += chunk.len();
            self.chunks.push_back(chunk);
        }
    }

    /// Returns the stream's header once it has arrived.
    pub fn head(&mut self) -> Result<Option<GroupHead>, GroupError> {
        if self.head.is_none()
            && let Some(bytes) = self.take_with_length(HEAD_BYTES_MAX)?
        {
            let head: GroupHead = from_bytes(&bytes).ok_or(GroupError::Head)?;
            self.seq = head.group;
            self.head = Some(head);
        }
        Ok(self.head)
    }

    /// Sets the tracks from the path's previous stream. If this stream carries equal tracks, that list is reused.
    pub fn expect(&mut self, tracks: &Tracks) {
        self.tracks_bytes = encode_tracks(tracks);
        self.tracks = Some(tracks.clone());
    }

    /// Returns the next unit once it is complete.
    #[expect(clippy::should_implement_trait, reason = "not an iterator: more units may follow `None`")]
    pub fn next(&mut self) -> Result<Option<ReceivedUnit>, GroupError> {
        if self.head()?.is_none() {
            return Ok(None);
        }
        if self.open.is_none() {
            let Some(bytes) = self.take_with_length(RELAY_HEAD_BYTES_MAX)? else { return Ok(None) };
            let (mut head, rest): (UnitHead, _) = from_bytes_with_rest(&bytes).ok_or(GroupError::Head)?;
            self.read_extensions(&mut head, rest);
            self.open = Some(self.begin(head)?);
        }
        if !self.fill()? {
            return Ok(None);
        }
        let Some(open) = self.open.take() else { return Ok(None) };
        self.finish(open).map(Some)
    }

    /// Whether no partial unit is buffered, so that the stream may end here.
    pub fn is_between_units(&self) -> bool {
        self.open.is_none() && self.buffered == 0
    }

    /// Reads the extensions up to the first that is missing.
    fn read_extensions(&mut self, head: &mut UnitHead, mut rest: &[u8]) -> Option<()> {
        if let Some(segment) = head.marks.as_mut().and_then(|marks| marks.segment.as_mut()) {
            segment.spreads_audio = SpreadsAudio(head.flags & SPREADS_AUDIO != 0);
            let (DateExtension { zero_micros }, after_date) = from_bytes_with_rest(rest)?;
            segment.zero = Zero::new(WallClock::from_unix_micros(zero_micros));
            let (PublisherExtension { publisher }, after_publisher) = from_bytes_with_rest(after_date)?;
            segment.publisher = PublisherTag(Some(publisher));
            rest = after_publisher;
        }
        let UnitDateExtension { zero_micros, state } = from_bytes(rest)?;
        let zero = Zero::new(WallClock::from_unix_micros(zero_micros)).wall()?;
        self.date = Some(UnitDate { zero, state });
        Some(())
    }

    fn begin(&mut self, mut head: UnitHead) -> Result<PartialRelayUnit, GroupError> {
        let bytes = head.frames.iter().fold(0usize, |sum, frame| sum.saturating_add(*frame as usize));
        if bytes > UNIT_BYTES_MAX || head.frames.len() > UNIT_FRAMES_MAX {
            return Err(GroupError::TooLarge);
        }
        if head.frames.contains(&0) {
            return Err(GroupError::Range);
        }
        if let Some(written) = head.tracks.take()
            && (self.tracks.is_none() || written != self.tracks_bytes)
        {
            self.tracks = Some(decode_tracks(&written).ok_or(GroupError::Head)?);
            self.tracks_bytes = written;
        }
        let omitted_bytes = if head.flags & OMITTED == 0 { 0 } else { head.frames.drain(..).sum() };
        let missing = head.frames.first().map_or(0, |bytes| *bytes as usize);
        Ok(PartialRelayUnit { head, payload: PayloadBuilder::default(), slices: 0, frame: 0, missing, omitted_bytes })
    }

    /// Moves buffered bytes into the open unit. Returns whether it is complete.
    fn fill(&mut self) -> Result<bool, GroupError> {
        let Some(open) = &mut self.open else { return Ok(false) };
        while open.frame < open.head.frames.len() {
            let Some(front) = self.chunks.front_mut() else { return Ok(false) };
            let slice = front.split_to(front.len().min(open.missing));
            if front.is_empty() {
                self.chunks.pop_front();
            }
            self.buffered -= slice.len();
            open.missing -= slice.len();
            open.slices += 1;
            if open.slices > UNIT_SLICES_MAX {
                return Err(GroupError::TooLarge);
            }
            open.payload.push_slice(slice);
            if open.missing == 0 {
                open.payload.end_frame();
                open.frame += 1;
                open.missing = open.head.frames.get(open.frame).map_or(0, |bytes| *bytes as usize);
            }
        }
        Ok(true)
    }

    fn finish(&mut self, open: PartialRelayUnit) -> Result<ReceivedUnit, GroupError> {
        let PartialRelayUnit { head, payload, omitted_bytes, .. } = open;
        let track = TrackId(self.head.map_or(0, |head| head.track));
        let tracks = self.tracks.clone().filter(|tracks| tracks.get(track).is_some()).ok_or(GroupError::Range)?;
        let seq = self.seq.checked_add(head.seq_step).ok_or(GroupError::Range)?;
        let dts = self.dts.checked_add(head.dts_step).ok_or(GroupError::Range)?;
        let pts = dts.checked_add(head.shift).ok_or(GroupError::Range)?;
        // The limits stay well below `i64::MAX`, so that adding two timestamps cannot overflow.
        if dts.unsigned_abs() > TIME_MAX || pts.unsigned_abs() > TIME_MAX || pts < dts || seq > SEQ_MAX {
            return Err(GroupError::Range);
        }
        let after: Option<Vec<(TrackId, u64)>> =
            head.after.iter().map(|(track, less)| Some((TrackId(*track), seq.checked_sub(*less)?))).collect();
        let after = after.ok_or(GroupError::Range)?;
        // A predecessor may be on a track that has just left the list.
        let can_exist = |track: TrackId| usize::from(track.0) < TRACKS_MAX || track == TrackId::MESSAGES;
        if after.len() > TRACKS_MAX + 1 || !after.iter().all(|(track, _)| can_exist(*track)) {
            return Err(GroupError::Range);
        }
        (self.seq, self.dts) = (seq, dts);
        let unit = Unit {
            track,
            pts,
            dts,
            captured: head.captured_micros.map(WallClock::from_unix_micros),
            random_access: head.flags & RANDOM_ACCESS != 0,
            discardable: head.flags & DISCARDABLE != 0,
            marker: head.flags & MARKER != 0,
            payload: payload.finish(),
        };
        let group_start = head.flags & GROUP_START != 0;
        let missed = head.flags & MISSED != 0;
        Ok(ReceivedUnit {
            seq,
            unit,
            marks: head.marks,
            date: self.date,
            group_start,
            missed,
            omitted_bytes,
            tracks,
            after,
        })
    }

    /// Takes a length-prefixed field once it has fully arrived.
    fn take_with_length(&mut self, longest: usize) -> Result<Option<Bytes>, GroupError> {
        let Some(first) = self.peek(0) else { return Ok(None) };
        let (width, length) = if first < LONG {
            (1, usize::from(first))
        } else {
            let mut long = [0; 4];
            for (at, byte) in long.iter_mut().enumerate() {
                let Some(found) = self.peek(1 + at) else { return Ok(None) };
                *byte = found;
            }
            (5, usize::try_from(u32::from_be_bytes(long)).unwrap_or(usize::MAX))
        };
        if length > longest {
            return Err(GroupError::TooLarge);
        }
        if self.buffered < width + length {
            return Ok(None);
        }
        self.take(width);
        Ok(Some(self.take(length)))
    }

    fn peek(&self, mut at: usize) -> Option<u8> {
        for chunk in &self.chunks {
            match chunk.get(at) {
                Some(byte) => return Some(*byte),
                None => at -= chunk.len(),
            }
        }
        None
    }

    /// Takes `length` bytes, which must be buffered. Avoids copying if they lie inside one chunk.
    fn take(&mut self, length: usize) -> Bytes {
        self.buffered -= length;
        let mut taken = Vec::new();
        while let Some(front) = self.chunks.front_mut() {
            let missing = length - taken.len();
            if taken.is_empty() && front.len() > missing {
                return front.split_to(missing);
            }
            let step = front.len().min(missing);
            taken.extend_from_slice(&front[..step]);
            front.advance(step);
            if front.is_empty() {
                self.chunks.pop_front();
            }
            if taken.len() == length {
                break;
            }
        }
        taken.into()
    }
}

/// The maximum size of a group header, which is five integers.
const HEAD_BYTES_MAX: usize = 64;
const TIME_MAX: u64 = 1 << 61;
const SEQ_MAX: u64 = 1 << 62;

#[cfg(test)]
#[path = "group_test.rs"]
mod tests;
