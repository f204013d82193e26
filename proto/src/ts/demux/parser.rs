//! Selects a parser for each stream from its type and descriptors, and converts PES payloads to units.

use bytes::Bytes;

use super::audio::{AudioFraming, AudioParser};
use super::frames::{PesTimes, VideoSyntax};
use super::opaque::OpaquePacketizer;
use super::program::PmtEntry;
use super::video::VideoParser;
use crate::bitstream::{ElementaryStream, ElementaryUnit, opus};
use crate::media::{Codec, Kind, OpusConfig, Payload, Track, TrackId};
use crate::time::ClockRate;

/// An event from a stream parser.
#[derive(Debug)]
pub(super) enum ParserOutput {
    /// The codec changed, so a new track starts here.
    Renewed(Track),
    /// A unit.
    Unit(ElementaryUnit),
}

/// The parser of one elementary stream.
#[derive(Debug)]
pub(super) enum StreamParser {
    Video(VideoParser),
    /// Opus with control headers, and the time of its next packet.
    Opus(ElementaryStream, Option<i64>),
    /// Self-delimiting audio frames.
    Audio(AudioParser),
    /// Metadata, split into RTP payloads.
    Klv(OpaquePacketizer),
}

impl StreamParser {
    /// Selects the parser for a PMT entry. `Err` holds the name of an unsupported stream.
    pub(super) fn of(entry: &PmtEntry) -> Result<Self, String> {
        let audio = |framing| Ok(Self::Audio(AudioParser::new(framing)));
        let video = |syntax| Ok(Self::Video(VideoParser::new(syntax)));
        match entry.stream_type {
            0x01 | 0x02 => video(VideoSyntax::Mpeg2),
            0x03 | 0x04 => audio(AudioFraming::Mpeg),
            0x0f => audio(AudioFraming::Adts),
            0x10 => video(VideoSyntax::Mpeg4),
            0x11 => audio(AudioFraming::Loas),
            0x1b => video(VideoSyntax::H264),
            0x24 => video(VideoSyntax::H265),
            0x81 => audio(AudioFraming::Ac3),
            0x06 => private(entry),
            // MISB ST 1402: synchronous metadata, wrapped in metadata access units.
            0x15 if entry.has_format(b"KLVA") => Ok(Self::Klv(OpaquePacketizer::klv(true))),
            0x15 => Err("timed metadata".to_owned()),
            0x87 => Err("E-AC-3".to_owned()),
            other => Err(format!("stream type {other:#04x}")),
        }
    }

    /// The parser of a video stream.
    pub(super) const fn video(&mut self) -> Option<&mut VideoParser> {
        if let Self::Video(video) = self { Some(video) } else { None }
    }

    pub(super) const fn kind(&self) -> Kind {
        match self {
            Self::Video(_) => Kind::Video,
            Self::Opus(..) | Self::Audio(_) => Kind::Audio,
            Self::Klv(_) => Kind::Data,
        }
    }

    /// The track, once it is known.
    pub(super) fn track(&self) -> Option<Track> {
        match self {
            Self::Video(video) => video.track(),
            Self::Opus(stream, _) => stream.track(),
            Self::Audio(audio) => audio.track(),
            Self::Klv(pieces) => pieces.track(),
        }
    }

    /// The decode time at which the stream continues.
    pub(super) fn next_time(&self) -> Option<i64> {
        match self {
            Self::Video(video) => video.next_time(),
            Self::Opus(_, next) => *next,
            Self::Audio(audio) => audio.next_time(),
            Self::Klv(_) => None,
        }
    }

    /// The bytes of an incomplete video frame.
    pub(super) fn pending_bytes(&self) -> usize {
        if let Self::Video(video) = self { video.splitter.len() } else { 0 }
    }

    /// Converts a PES payload to units. Returns the number of units dropped.
    pub(super) fn take(
        &mut self,
        track: TrackId,
        body: &[u8],
        times: Option<PesTimes>,
        out: &mut impl FnMut(ParserOutput),
    ) -> u32 {
        let copy = || Bytes::copy_from_slice(body);
        match (self, times) {
            (Self::Video(video), times) => video.take(track, body, times, out),
            (Self::Audio(audio), times) => audio.take(track, &copy(), times.map(|(pts, _)| pts), out),
            (_, None) => 1,
            (Self::Opus(stream, next), Some((pts, _))) => take_opus(stream, track, &copy(), next.insert(pts), out),
            (Self::Klv(pieces), Some((pts, dts))) => pieces.take(track, &copy(), (pts, dts.unwrap_or(pts)), out),
        }
    }

    /// Discards partial data after packet loss. Returns whether that was a video frame.
    pub(super) fn lose(&mut self) -> bool {
        if let Self::Audio(audio) = self {
            audio.lose();
        }
        self.video().is_some_and(|video| video.splitter.discard())
    }
}

/// Identifies a private data stream (type 6) by its descriptors.
fn private(entry: &PmtEntry) -> Result<StreamParser, String> {
    /// ETSI EN 300 468 Annex D.
    const AC3: u8 = 0x6a;
    const ENHANCED_AC3: u8 = 0x7a;
    match entry.registration() {
        Some(b"Opus") => opus_of(entry),
        Some(b"KLVA") => Ok(StreamParser::Klv(OpaquePacketizer::klv(false))),
        Some(b"AC-3") => Ok(StreamParser::Audio(AudioParser::new(AudioFraming::Ac3))),
        Some(b"HEVC") => Ok(StreamParser::Video(VideoParser::new(VideoSyntax::H265))),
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
    .map(|channels| StreamParser::Opus(ElementaryStream::new(Codec::Opus(OpusConfig { channels })), None))
}

/// Extracts Opus packets, each of which follows a control header. Advances `time` past them.
fn take_opus(
    stream: &mut ElementaryStream,
    track: TrackId,
    body: &Bytes,
    time: &mut i64,
    out: &mut impl FnMut(ParserOutput),
) -> u32 {
    let mut at = 0;
    while at < body.len() {
        let Some((head, size)) = opus_control(&body[at..]) else { return 1 };
        let packet = body.slice(at + head..at + head + size);
        at += head + size;
        let samples = opus::packet_samples(&packet).unwrap_or_default();
        let times = (*time, None);
        *time += i64::from(samples) * i64::from(ClockRate::VIDEO.hertz()) / i64::from(opus::SAMPLE_RATE);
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
