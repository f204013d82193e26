//! Selects a parser for each stream from its type and descriptors, and converts PES payloads to units.

use bytes::Bytes;

use super::audio::{AudioFraming, AudioParser};
use super::opaque::OpaquePacketizer;
use super::program::PmtEntry;
use crate::bitstream::{ElementaryStream, ElementaryUnit, nal, opus};
use crate::limits::UNIT_FRAMES_MAX;
use crate::media::{Codec, H264Config, H265Config, OpusConfig, Payload, Track, TrackId};
use crate::time::ClockRate;

/// An event from a stream parser.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "consumed immediately, never stored")]
pub(super) enum ParserOutput {
    /// The codec changed, so a new track starts here.
    Renewed,
    /// A unit.
    Unit(ElementaryUnit),
}

/// The parser of one elementary stream.
#[derive(Debug)]
pub(super) enum StreamParser {
    /// H.264 and H.265 in Annex B format.
    Video(ElementaryStream),
    /// Opus with control headers.
    Opus(ElementaryStream),
    /// Self-delimiting audio frames.
    Audio(AudioParser),
    /// Opaque codecs, split into RTP payloads.
    Pieces(OpaquePacketizer),
}

impl StreamParser {
    /// Selects the parser for a PMT entry. `Err` holds the name of an unsupported stream.
    pub(super) fn of(entry: &PmtEntry) -> Result<Self, String> {
        let audio = |framing| Ok(Self::Audio(AudioParser::new(framing)));
        match entry.stream_type {
            0x01 | 0x02 => Ok(Self::Pieces(OpaquePacketizer::mpeg12_video())),
            0x03 | 0x04 => audio(AudioFraming::Mpeg),
            0x0f => audio(AudioFraming::Adts),
            0x10 => Ok(Self::Pieces(OpaquePacketizer::mpeg4_video())),
            0x11 => audio(AudioFraming::Loas),
            0x1b => Ok(Self::Video(ElementaryStream::new(Codec::H264(H264Config::default())))),
            0x24 => Ok(Self::Video(ElementaryStream::new(Codec::H265(H265Config::default())))),
            0x81 => audio(AudioFraming::Ac3),
            0x06 => private(entry),
            // MISB ST 1402: synchronous metadata, wrapped in metadata access units.
            0x15 if entry.is_klv() => Ok(Self::Pieces(OpaquePacketizer::klv(true))),
            0x15 => Err("timed metadata".to_owned()),
            0x86 => Err("SCTE-35".to_owned()),
            0x87 => Err("E-AC-3".to_owned()),
            other => Err(format!("stream type {other:#04x}")),
        }
    }

    /// Whether the stream is video, so that each PES packet is one access unit.
    pub(super) const fn is_video(&self) -> bool {
        match self {
            Self::Video(_) => true,
            Self::Pieces(pieces) => pieces.is_video(),
            Self::Opus(_) | Self::Audio(_) => false,
        }
    }

    /// The track, once it is known.
    pub(super) fn track(&self) -> Option<Track> {
        match self {
            Self::Video(stream) | Self::Opus(stream) => stream.track(),
            Self::Audio(audio) => audio.track(),
            Self::Pieces(pieces) => pieces.track(),
        }
    }

    /// Converts a PES payload to units. Returns the number of units dropped.
    pub(super) fn take(
        &mut self,
        track: TrackId,
        body: &Bytes,
        times: Option<(i64, Option<i64>)>,
        out: &mut impl FnMut(ParserOutput),
    ) -> u32 {
        match (self, times) {
            (Self::Audio(audio), times) => audio.take(track, body, times.map(|(pts, _)| pts), out),
            (_, None) => 1,
            (Self::Video(stream), Some((pts, dts))) => {
                let nals = nal::split_annex_b(body).take(UNIT_FRAMES_MAX);
                let before = stream.track().is_some();
                match stream.take_pes(track, Payload::from_frames(nals), (pts, dts)) {
                    Some(taken) => out(ParserOutput::Unit(taken)),
                    // Frames before the first parameter sets do not count as lost.
                    None => return u32::from(before),
                }
                0
            }
            (Self::Opus(stream), Some((pts, _))) => take_opus(stream, track, body, pts, out),
            (Self::Pieces(pieces), Some((pts, dts))) => pieces.take(track, body, (pts, dts.unwrap_or(pts)), out),
        }
    }

    /// Discards partial data after packet loss.
    pub(super) fn lose(&mut self) {
        if let Self::Audio(audio) = self {
            audio.lose();
        }
    }
}

/// Identifies a private data stream (type 6) by its descriptors.
fn private(entry: &PmtEntry) -> Result<StreamParser, String> {
    /// ETSI EN 300 468 Annex D.
    const AC3: u8 = 0x6a;
    const ENHANCED_AC3: u8 = 0x7a;
    match entry.registration() {
        Some(b"Opus") => opus_of(entry),
        Some(b"KLVA") => Ok(StreamParser::Pieces(OpaquePacketizer::klv(false))),
        Some(b"AC-3") => Ok(StreamParser::Audio(AudioParser::new(AudioFraming::Ac3))),
        Some(b"HEVC") => Ok(StreamParser::Video(ElementaryStream::new(Codec::H265(H265Config::default())))),
        _ if entry.descriptor(AC3).is_some() => Ok(StreamParser::Audio(AudioParser::new(AudioFraming::Ac3))),
        _ if entry.descriptor(ENHANCED_AC3).is_some() => Err("E-AC-3".to_owned()),
        Some(name) => Err(format!("private data {}", name.escape_ascii())),
        None => Err("private data".to_owned()),
    }
}

/// Opus in transport streams (ETSI TS 103 591): an extension descriptor holds the channel count.
fn opus_of(entry: &PmtEntry) -> Result<StreamParser, String> {
    const EXTENSION: u8 = 0x7f;
    const OPUS: u8 = 0x80;
    let channels = match entry.descriptor(EXTENSION) {
        Some([OPUS, code, ..]) => *code,
        _ => 2,
    };
    match channels {
        // Dual mono.
        0 => Ok(2),
        1 | 2 => Ok(channels),
        more => Err(format!("Opus of {more} channels")),
    }
    .map(|channels| StreamParser::Opus(ElementaryStream::new(Codec::Opus(OpusConfig { channels }))))
}

/// Extracts Opus packets, each of which follows a control header.
fn take_opus(
    stream: &mut ElementaryStream,
    track: TrackId,
    body: &Bytes,
    pts: i64,
    out: &mut impl FnMut(ParserOutput),
) -> u32 {
    let (mut at, mut time) = (0, pts);
    while at < body.len() {
        let Some((head, size)) = opus_control(&body[at..]) else { return 1 };
        let packet = body.slice(at + head..at + head + size);
        at += head + size;
        let samples = opus::packet_samples(&packet).unwrap_or_default();
        let times = (time, None);
        time += i64::from(samples) * i64::from(ClockRate::VIDEO.hertz()) / i64::from(opus::SAMPLE_RATE);
        if let Some(taken) = stream.take(track, Payload::single(packet), times, ClockRate::VIDEO) {
            out(ParserOutput::Unit(taken));
        }
    }
    0
}

/// Returns the sizes of a control header and its packet, or `None` if either is incomplete.
fn opus_control(bytes: &[u8]) -> Option<(usize, usize)> {
    let flags = bytes.get(1)?;
    if bytes[0] != 0x7f || flags & 0xe0 != 0xe0 {
        return None;
    }
    let (mut at, mut size) = (2, 0);
    loop {
        let byte = *bytes.get(at)?;
        at += 1;
        size += usize::from(byte);
        if byte != 255 {
            break;
        }
    }
    // Skip the start trim, end trim and extension fields.
    at += 2 * usize::from(flags >> 4 & 1) + 2 * usize::from(flags >> 3 & 1);
    if flags & 4 != 0 {
        at += 1 + usize::from(*bytes.get(at)?);
    }
    (at + size <= bytes.len()).then_some((at, size))
}
