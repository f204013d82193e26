//! Splits opaque codecs into RTP payloads: MPEG-1/2 video (RFC 2250), MPEG-4 video (RFC 6416) and KLV (RFC 6597). Each
//! unit is one payload, and the last one of an access unit has the marker bit.

use bytes::{BufMut, Bytes, BytesMut};

use super::parser::ParserOutput;
use crate::bits::BitReader;
use crate::bitstream::ElementaryUnit;
use crate::bitstream::mpeg_video::{mpeg4_head, mpeg12_head};
use crate::media::{Codec, Kind, OpaqueConfig, Payload, Track, TrackId, Unit};
use crate::opaque::with_config;
use crate::time::ClockRate;

/// The maximum payload size. With all headers it fits the Ethernet MTU over IPv6, and MediaMTX's default packet size.
const PIECE_BYTES: usize = 1_400;

/// Size of the payload header in RFC 2250 section 3.4.
const MPEG12_HEAD: usize = 4;

/// Packetizes a stream whose codec is not parsed.
#[derive(Debug)]
pub(super) struct OpaquePacketizer {
    format: OpaqueKind,
    config: OpaqueConfig,
    /// Whether the decoder's initial headers have been seen, or none are needed.
    known: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OpaqueKind {
    Mpeg12,
    Mpeg4,
    Klv {
        /// Whether the data has a metadata access unit header (ISO/IEC 13818-1 section 2.12.4).
        wrapped: bool,
    },
}

impl OpaquePacketizer {
    pub(super) fn mpeg12_video() -> Self {
        Self::new(OpaqueKind::Mpeg12, Kind::Video, "MPEG-1/2 Video", 32, None)
    }

    pub(super) fn mpeg4_video() -> Self {
        Self::new(OpaqueKind::Mpeg4, Kind::Video, "MPEG-4 Video", 96, Some("MP4V-ES/90000"))
    }

    pub(super) fn klv(wrapped: bool) -> Self {
        Self { known: true, ..Self::new(OpaqueKind::Klv { wrapped }, Kind::Data, "KLV", 96, Some("SMPTE336M/90000")) }
    }

    fn new(format: OpaqueKind, kind: Kind, label: &'static str, payload_type: u8, rtpmap: Option<&str>) -> Self {
        let rtpmap = rtpmap.map(str::to_owned);
        let config = OpaqueConfig { kind, label, payload_type, rtpmap, fmtp: None, in_band: None };
        Self { format, config, known: false }
    }

    pub(super) fn track(&self) -> Option<Track> {
        self.known.then(|| Track { codec: Codec::Opaque(self.config.clone()), clock_rate: ClockRate::VIDEO })
    }

    /// Splits an access unit into payloads. Returns the number of units dropped.
    pub(super) fn take(
        &mut self,
        track: TrackId,
        body: &Bytes,
        (pts, dts): (i64, i64),
        out: &mut impl FnMut(ParserOutput),
    ) -> u32 {
        let mut codec = self.learn(body).then(|| Codec::Opaque(self.config.clone()));
        let pieces = match self.format {
            OpaqueKind::Mpeg12 => mpeg12_pieces(body),
            OpaqueKind::Mpeg4 | OpaqueKind::Klv { wrapped: false } => plain_pieces(body),
            OpaqueKind::Klv { wrapped: true } => match unwrapped(body) {
                Some(unit) => plain_pieces(&unit),
                None => return 1,
            },
        };
        let last = pieces.len().saturating_sub(1);
        if !self.known || pieces.is_empty() {
            return 0;
        }
        for (index, piece) in pieces.into_iter().enumerate() {
            let unit = Unit {
                track,
                pts,
                dts: dts.min(pts),
                captured: None,
                random_access: true,
                discardable: false,
                marker: index == last,
                payload: Payload::single(piece),
            };
            out(ParserOutput::Unit(ElementaryUnit { unit, codec: codec.take(), clock_rate: ClockRate::VIDEO }));
        }
        0
    }

    /// Records the headers that precede a frame. Returns whether they changed.
    fn learn(&mut self, body: &[u8]) -> bool {
        let head = match self.format {
            OpaqueKind::Mpeg12 => mpeg12_head(body),
            OpaqueKind::Mpeg4 => mpeg4_head(body),
            OpaqueKind::Klv { .. } => &[],
        };
        if head.is_empty() {
            return false;
        }
        let was_known = core::mem::replace(&mut self.known, true);
        // MPEG-1/2 has no config in SDP, because each group repeats its headers.
        if self.format == OpaqueKind::Mpeg12 {
            return false;
        }
        let config = with_config(&self.config, head);
        let changed = was_known && config != self.config;
        self.config = config;
        changed
    }
}

fn plain_pieces(body: &Bytes) -> Vec<Bytes> {
    (0..body.len()).step_by(PIECE_BYTES).map(|at| body.slice(at..body.len().min(at + PIECE_BYTES))).collect()
}

/// Joins the cells of a metadata access unit without their headers: service, sequence number, flags and length.
fn unwrapped(mut body: &[u8]) -> Option<Bytes> {
    let mut joined = Vec::with_capacity(body.len());
    while let Some(([_, _, _, high, low], rest)) = body.split_first_chunk()
        && let Some((cell, rest)) = rest.split_at_checked(u16::from_be_bytes([*high, *low]).into())
    {
        joined.extend_from_slice(cell);
        body = rest;
    }
    (!joined.is_empty()).then(|| joined.into())
}

/// Splits MPEG-1/2 video into payloads, at slice boundaries where the slices fit.
fn mpeg12_pieces(body: &Bytes) -> Vec<Bytes> {
    /// The start codes of slices.
    const SLICES: core::ops::RangeInclusive<u8> = 0x01..=0xaf;
    const PICTURE: u8 = 0;
    const SEQUENCE: u8 = 0xb3;
    const ROOM: usize = PIECE_BYTES - MPEG12_HEAD;
    let codes = body.windows(4).enumerate().filter(|(_, four)| four[..3] == [0, 0, 1]);
    let (mut cuts, mut picture, mut sequence) = (Vec::new(), 0, None);
    for (at, four) in codes {
        match four[3] {
            PICTURE if cuts.is_empty() => picture = mpeg12_head_bits(&body[at + 4..]),
            SEQUENCE => sequence = Some(at),
            code if SLICES.contains(&code) => cuts.push(at),
            _ => {}
        }
    }
    let (mut pieces, mut at, mut begins) = (Vec::new(), 0, true);
    while at < body.len() {
        let furthest = (at + ROOM).min(body.len());
        let after = cuts.partition_point(|cut| *cut <= furthest);
        let cut = cuts[..after].last().copied().filter(|cut| *cut > at);
        let end = if furthest == body.len() { furthest } else { cut.unwrap_or(furthest) };
        let ends = end == body.len() || Some(end) == cut;
        let has_sequence = sequence.is_some_and(|sequence| (at..end).contains(&sequence));
        let bits = picture | u32::from(has_sequence) << 13 | u32::from(begins) << 12 | u32::from(ends) << 11;
        let mut piece = BytesMut::with_capacity(MPEG12_HEAD + end - at);
        piece.put_u32(bits);
        piece.put_slice(&body[at..end]);
        pieces.push(piece.freeze());
        (at, begins) = (end, ends);
    }
    pieces
}

/// Extracts the picture header fields that RFC 2250 repeats: temporal reference, picture type and motion vector codes.
fn mpeg12_head_bits(picture: &[u8]) -> u32 {
    const INTRA: u32 = 1;
    const BIDIRECTIONAL: u32 = 3;
    let mut bits = BitReader::new(picture);
    let mut read = |count| bits.bits(count).unwrap_or_default();
    let (reference, kind) = (read(10), read(3));
    let _delay = read(16);
    let forward = if kind > INTRA { read(4) } else { 0 };
    let backward = if kind == BIDIRECTIONAL { read(4) } else { 0 };
    reference << 16 | kind << 8 | backward << 4 | forward
}
