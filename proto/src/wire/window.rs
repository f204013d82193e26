//! HLS requests between nodes: for a path's window, one segment, one file or converted audio.
//!
//! Requests and responses travel over relay connections, which do not interpret them. A response with media consists of
//! a length, a header of that length, and the bodies that the header lists, in order.

use bincode::{Decode, Encode};
use bytes::{BufMut as _, Bytes, BytesMut};

use super::group::AlignmentRequest;
use super::relay::{decode_tracks, encode_tracks};
use super::{from_bytes, from_bytes_with_rest, messages, to_bytes};
use crate::hls::{
    DateRange, DiscontinuityCount, MediaFile, Part, PartBody, Rendition, Segment, Variant, WindowSnapshot,
};
use crate::id::PathName;
use crate::limits::HLS_PARTS_MAX;
use crate::media::marks::Zero;
use crate::media::{PartMark, SegmentMark, Tracks};
use crate::time::WallClock;

messages! {
    /// An HLS request to another node.
    HlsRequest {
        /// Lists the complete segments, without their bodies.
        1 => Window(WindowRequest),
        /// Fetches one segment with its bodies.
        2 => Segment(SegmentRequest),
        /// Fetches one file.
        3 => File(FileRequest),
        /// Fetches converted audio from the node that published the original.
        4 => Audio(AudioRequest),
        /// Gets an empty response from a node that can convert audio.
        5 => CanConvert(()),
        /// Like `Window`, for the group member with this name.
        6 => MemberWindow((WindowRequest, String)),
        /// Like `Segment`, for the group member with this name.
        7 => MemberSegment((SegmentRequest, String)),
        /// Describes a path's group; see [`group`](super::group).
        8 => Group(PathName),
        /// Gets the offset of another path's video in a segment.
        9 => Alignment(AlignmentRequest),
        /// Tells a path's owner that its group has viewers. The response is empty.
        10 => Watched(PathName),
        /// Gets the window of a muxer whose publisher has left, with the name of a group member or none. The response is
        /// the time since then in milliseconds, as four big-endian bytes, and then that of `Window`.
        11 => EndedWindow((WindowRequest, String)),
        /// Asks a path's owner to give its next segment at least this number. The response is empty.
        12 => SkipTo((PathName, u64)),
    }
}

/// A request for a window.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct WindowRequest {
    /// The stream's path.
    pub path: PathName,
    /// The segment format; see [`variant_number`].
    pub variant: u8,
    /// Whether the receiver should start a muxer if it has none.
    pub begin: bool,
}

/// A request for a segment.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SegmentRequest {
    /// The stream's path.
    pub path: PathName,
    /// The segment format; see [`variant_number`].
    pub variant: u8,
    /// The segment's number.
    pub number: u64,
}

/// A request for a file.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct FileRequest {
    /// The stream's path.
    pub path: PathName,
    /// The file name as it appears in playlists.
    pub name: String,
}

/// A request for the AAC that replaces a range of a path's units.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AudioRequest {
    /// The stream's path.
    pub path: PathName,
    /// The epoch of the units.
    pub epoch: u64,
    /// The sequence number of the first unit.
    pub first: u64,
    /// The sequence number of the last unit.
    pub last: u64,
}

/// The response to an [`AudioRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ConvertedAudio {
    /// The frames for units before this sequence number are no longer available.
    pub complete_from: u64,
    /// The frames, in order.
    pub frames: Vec<ConvertedFrame>,
}

/// One frame of converted audio.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ConvertedFrame {
    /// The sequence number of the unit that completed it.
    pub source: u64,
    /// Its timestamp, in ticks of the converted track.
    pub pts: i64,
    /// The raw frame.
    pub data: Vec<u8>,
}

impl ConvertedAudio {
    /// Encodes the response.
    pub fn to_bytes(&self) -> Vec<u8> {
        to_bytes(self)
    }

    /// Decodes a response.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        from_bytes(bytes)
    }
}

/// Added to a variant's number in requests for the window and segments of [`Rendition::Converted`].
pub const CONVERTED_VARIANT: u8 = 0x80;

/// Returns a variant's number on the wire. Nodes with different variants cannot share segments.
pub const fn variant_number(variant: Variant) -> u8 {
    match variant {
        Variant::Mpegts => 1,
        Variant::Fmp4 => 2,
        Variant::LowLatency => 3,
    }
}

/// The wire form of a window.
#[derive(Encode, Decode)]
struct WireWindow {
    renditions: Vec<String>,
    target_seconds: u32,
    part_target_micros: i64,
    heads: WireSegments,
}

/// Segments, with the data that they share stored once.
#[derive(Default, Encode, Decode)]
struct WireSegments {
    /// Initialisation segments by file ID.
    inits: Vec<(u64, Vec<u8>)>,
    /// Track lists, encoded with [`encode_tracks`].
    tracks: Vec<Vec<u8>>,
    segments: Vec<WireSegment>,
}

#[derive(Encode, Decode)]
struct WireSegment {
    id: u64,
    tail: Option<u64>,
    mark: SegmentMark,
    start_micros: i64,
    duration_micros: i64,
    /// Index into [`WireSegments::tracks`].
    tracks: Option<u16>,
    /// The file ID of each rendition's initialisation segment.
    inits: Vec<Option<u64>>,
    parts: Vec<WirePart>,
    streams: Vec<Option<u32>>,
    units: u32,
    broken: bool,
}

#[derive(Encode, Decode)]
struct WirePart {
    mark: PartMark,
    duration_micros: i64,
    /// Length in each rendition.
    bodies: Vec<Option<u32>>,
}

/// Maximum renditions per path.
const RENDITIONS_MAX: usize = 64;

/// Maximum segments per response.
const SEGMENTS_MAX: usize = 4096;

/// Ten years.
const TIME_MICROS_MAX: i64 = 10 * 366 * 86_400 * 1_000_000;

/// Size of the length prefix before a header.
const LENGTH_BYTES: usize = 4;

/// Encodes a window without its bodies.
pub fn encode_window(renditions: &[Rendition], snapshot: &WindowSnapshot) -> Vec<u8> {
    let mut heads = WireSegments::default();
    snapshot.segments.iter().for_each(|segment| heads.put(segment));
    let mut bytes = to_bytes(&WireWindow {
        renditions: renditions.iter().map(Rendition::to_string).collect(),
        target_seconds: snapshot.target_seconds,
        part_target_micros: snapshot.part_target_micros,
        heads,
    });
    bytes.extend(encode_extensions(&snapshot.segments));
    bytes
}

/// Encodes each segment's date reference, and then its date ranges. Both are left out as far as they are empty.
fn encode_extensions(segments: &[Segment]) -> Vec<u8> {
    let zeros: Vec<Option<i64>> =
        segments.iter().map(|segment| segment.mark.zero.wall().map(WallClock::unix_micros)).collect();
    let ranges: Vec<&Vec<DateRange>> = segments.iter().map(|segment| &segment.date_ranges).collect();
    if ranges.iter().any(|ranges| !ranges.is_empty()) {
        to_bytes(&(zeros, ranges))
    } else if zeros.iter().any(Option::is_some) {
        to_bytes(&zeros)
    } else {
        Vec::new()
    }
}

fn decode_extensions(bytes: &[u8], segments: &mut [Segment]) {
    let (zeros, rest): (Vec<Option<i64>>, _) = from_bytes_with_rest(bytes).unwrap_or_default();
    for (segment, zero) in segments.iter_mut().zip(zeros) {
        segment.mark.zero = zero.map_or_else(Zero::default, |micros| Zero::new(WallClock::from_unix_micros(micros)));
    }
    let ranges: Vec<Vec<DateRange>> = from_bytes(rest).unwrap_or_default();
    for (segment, ranges) in segments.iter_mut().zip(ranges) {
        segment.date_ranges = ranges;
    }
}

/// Decodes the renditions and a window whose bodies have yet to be fetched. Returns `None` if it is malformed or its
/// segments are not consecutive.
pub fn decode_window(bytes: &[u8]) -> Option<(Vec<Rendition>, WindowSnapshot)> {
    let (wire, rest): (WireWindow, _) = from_bytes_with_rest(bytes)?;
    let renditions: Option<Vec<Rendition>> = wire.renditions.iter().map(|name| name.parse().ok()).collect();
    let renditions = renditions.filter(|list| !list.is_empty() && list.len() <= RENDITIONS_MAX)?;
    let mut segments = wire.heads.take(renditions.len())?;
    decode_extensions(rest, &mut segments);
    let follow = |pair: &[Segment]| pair[0].mark.number.checked_add(1) == Some(pair[1].mark.number);
    if !segments.windows(2).all(follow) {
        return None;
    }
    let WireWindow { target_seconds, part_target_micros, .. } = wire;
    Some((renditions, WindowSnapshot { segments, target_seconds, part_target_micros: part_target_micros.max(0) }))
}

/// Encodes a segment with its bodies. Returns `None` if a body is not available locally.
pub fn encode_segment(segment: &Segment) -> Option<Vec<Bytes>> {
    let mut heads = WireSegments::default();
    heads.put(segment);
    let mut head = to_bytes(&heads);
    head.extend(encode_extensions(core::slice::from_ref(segment)));
    let mut start = BytesMut::with_capacity(LENGTH_BYTES + head.len());
    start.put_u32(u32::try_from(head.len()).ok()?);
    start.put_slice(&head);
    let mut pieces = vec![start.freeze()];
    for body in bodies(segment) {
        match body {
            PartBody::Nothing => {}
            PartBody::Here(bytes) => pieces.push(bytes.clone()),
            PartBody::Away(_) => return None,
        }
    }
    Some(pieces)
}

/// Decodes a segment that has the given number of renditions.
pub fn decode_segment(mut bytes: Bytes, renditions: usize) -> Option<Segment> {
    let length = bytes.split_to_checked(LENGTH_BYTES)?;
    let length = u32::from_be_bytes(length.as_ref().try_into().ok()?) as usize;
    let head = bytes.split_to_checked(length)?;
    let (heads, rest): (WireSegments, _) = from_bytes_with_rest(&head)?;
    let mut segments = heads.take(renditions)?;
    decode_extensions(rest, &mut segments);
    let mut segment = segments.pop().filter(|_| segments.is_empty())?;
    let own = segment.parts.iter_mut().flat_map(|part| &mut part.bodies).chain(&mut segment.streams);
    for body in own {
        if let PartBody::Away(length) = *body {
            *body = PartBody::Here(bytes.split_to_checked(length as usize)?);
        }
    }
    bytes.is_empty().then_some(segment)
}

trait SplitChecked: Sized {
    fn split_to_checked(&mut self, at: usize) -> Option<Self>;
}

impl SplitChecked for Bytes {
    fn split_to_checked(&mut self, at: usize) -> Option<Self> {
        (at <= self.len()).then(|| self.split_to(at))
    }
}

/// Yields a segment's bodies in wire order.
fn bodies(segment: &Segment) -> impl Iterator<Item = &PartBody> {
    segment.parts.iter().flat_map(|part| &part.bodies).chain(&segment.streams)
}

fn length(body: &PartBody) -> Option<u32> {
    (!body.is_empty()).then(|| u32::try_from(body.len()).unwrap_or(u32::MAX))
}

fn away(length: Option<u32>) -> PartBody {
    length.map_or(PartBody::Nothing, PartBody::Away)
}

impl WireSegments {
    fn put(&mut self, segment: &Segment) {
        let Some(duration_micros) = segment.duration_micros else { return };
        for (id, init) in segment.inits.iter().flatten() {
            if !self.inits.iter().any(|(known, _)| known == id) {
                self.inits.push((*id, init.to_vec()));
            }
        }
        let tracks = segment.tracks.as_ref().map(|tracks| self.tracks_index(&encode_tracks(tracks)));
        let part = |part: &Part| WirePart {
            mark: part.mark,
            duration_micros: part.duration_micros,
            bodies: part.bodies.iter().map(length).collect(),
        };
        self.segments.push(WireSegment {
            id: segment.id,
            tail: segment.tail,
            mark: segment.mark,
            start_micros: segment.start_micros,
            duration_micros,
            tracks,
            inits: segment.inits.iter().map(|init| init.as_ref().map(|(id, _)| *id)).collect(),
            parts: segment.parts.iter().map(part).collect(),
            streams: segment.streams.iter().map(length).collect(),
            units: segment.units,
            broken: segment.broken,
        });
    }

    fn tracks_index(&mut self, tracks: &[u8]) -> u16 {
        let known = self.tracks.iter().position(|known| known == tracks).unwrap_or_else(|| {
            self.tracks.push(tracks.to_vec());
            self.tracks.len() - 1
        });
        u16::try_from(known).unwrap_or(u16::MAX)
    }

    /// Converts the segments, if all are valid for the given number of renditions.
    fn take(&self, renditions: usize) -> Option<Vec<Segment>> {
        if self.segments.len() > SEGMENTS_MAX {
            return None;
        }
        let inits: Vec<(u64, Bytes)> =
            self.inits.iter().map(|(id, init)| (*id, Bytes::copy_from_slice(init))).collect();
        let tracks: Option<Vec<Tracks>> = self.tracks.iter().map(|tracks| decode_tracks(tracks)).collect();
        let tracks = tracks?;
        self.segments.iter().map(|wire| wire.segment(renditions, &inits, &tracks)).collect()
    }
}

impl WireSegment {
    /// Whether all values are small enough that arithmetic on them cannot overflow.
    fn is_credible(&self) -> bool {
        let is_time = |micros: i64| (0..TIME_MICROS_MAX).contains(&micros);
        let is_count = |number: u64| number < u64::MAX >> 1;
        is_time(self.start_micros.saturating_abs())
            && is_time(self.duration_micros)
            && self.parts.len() <= HLS_PARTS_MAX as usize + 1
            && self.parts.iter().all(|part| is_time(part.duration_micros) && is_count(part.mark.number))
            && is_count(self.mark.number)
            && is_count(self.mark.discontinuities)
            && self.mark.discontinuities >= u64::from(self.mark.discontinuity)
    }

    fn segment(&self, renditions: usize, inits: &[(u64, Bytes)], tracks: &[Tracks]) -> Option<Segment> {
        let fits = |count: usize| count == renditions || count == 0;
        let all_fit = self.parts.iter().all(|part| fits(part.bodies.len()));
        if !all_fit || !fits(self.inits.len()) || !fits(self.streams.len()) || !self.is_credible() {
            return None;
        }
        let init = |id: &Option<u64>| match id {
            None => Some(None),
            Some(id) => inits.iter().find(|(known, _)| known == id).cloned().map(Some),
        };
        let part = |part: &WirePart| Part {
            mark: part.mark,
            duration_micros: part.duration_micros,
            bodies: part.bodies.iter().copied().map(away).collect(),
        };
        Some(Segment {
            id: self.id,
            tail: self.tail,
            mark: self.mark,
            place: DiscontinuityCount::default(),
            start_micros: self.start_micros,
            duration_micros: Some(self.duration_micros),
            tracks: match self.tracks {
                None => None,
                Some(index) => Some(tracks.get(usize::from(index))?.clone()),
            },
            inits: self.inits.iter().map(init).collect::<Option<_>>()?,
            parts: self.parts.iter().map(part).collect(),
            streams: self.streams.iter().copied().map(away).collect(),
            date_ranges: Vec::new(),
            units: self.units,
            broken: self.broken,
            guessed: false,
            given_up: false,
            open_end: false,
        })
    }
}

/// Builds the request for a file.
pub fn file_request(path: PathName, file: &MediaFile) -> HlsRequest {
    HlsRequest::File(FileRequest { path, name: file.to_string() })
}

#[cfg(test)]
#[path = "window_test.rs"]
mod tests;
