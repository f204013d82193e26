//! The program map table (section 2.4.4.8), and the demuxing state of the program's streams.

use super::messages::{MessageDemuxer, TagReader};
use super::parser::StreamParser;
use super::pes::PesAssembler;
use super::section::SectionAssembler;
use super::{ListedStream, section};
use crate::limits::TRACKS_MAX;
use crate::media::{AudioRole, Language, TrackTags};
use crate::ts::messages::{METADATA_STREAM_TYPE, SCTE35_STREAM_TYPE};

/// The most streams of timed data that are read. Broadcasts have one of each kind.
const MESSAGE_STREAMS_MAX: usize = 4;

/// The program being demuxed.
#[derive(Debug, Default)]
pub(super) struct Program {
    pub(super) map: Option<Pmt>,
    pub(super) slots: Vec<DemuxerStream>,
    /// The streams of timed data, by PID.
    pub(super) message_streams: Vec<(u16, MessageDemuxer)>,
}

/// A program map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Pmt {
    pub(super) number: u16,
    pub(super) pcr_pid: u16,
    entries: Vec<PmtEntry>,
}

/// The PMT entry of one stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PmtEntry {
    pid: u16,
    pub(super) stream_type: u8,
    descriptors: Vec<u8>,
}

/// The state of a supported stream.
#[derive(Debug)]
pub(super) struct DemuxerStream {
    entry: PmtEntry,
    pub(super) pes: PesAssembler,
    pub(super) parser: StreamParser,
    pub(super) alignment: PesAlignment,
    pub(super) is_scrambled: bool,
}

/// Whether the PES packets of a video stream hold whole frames, so that a frame is complete with its packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PesAlignment {
    /// This many packets have started with a frame. The first does so in any stream, and the second may by chance.
    Unconfirmed(u8),
    Aligned,
    Unaligned,
}

impl PesAlignment {
    pub(super) const fn after(self, starts_frame: bool) -> Self {
        match (self, starts_frame) {
            (Self::Unaligned, _) | (_, false) => Self::Unaligned,
            (Self::Unconfirmed(packets @ 0..2), true) => Self::Unconfirmed(packets + 1),
            (Self::Unconfirmed(_) | Self::Aligned, true) => Self::Aligned,
        }
    }
}

impl Pmt {
    pub(super) fn parse(section: &[u8]) -> Option<Self> {
        const TABLE: u8 = 2;
        let body = section::body(section, TABLE)?;
        let length = |at: usize| Some(usize::from(u16::from_be_bytes([*body.get(at)? & 0xf, *body.get(at + 1)?])));
        let mut at = 4 + length(2)?;
        let mut entries = Vec::new();
        while let Some(head) = body.get(at..at + 5) {
            let descriptors = body.get(at + 5..at + 5 + length(at + 3)?)?.to_vec();
            at += 5 + descriptors.len();
            let pid = u16::from_be_bytes([head[1] & 0x1f, head[2]]);
            entries.push(PmtEntry { pid, stream_type: head[0], descriptors });
        }
        let pcr_pid = u16::from_be_bytes([body[0] & 0x1f, body[1]]);
        Some(Self { number: u16::from_be_bytes([section[3], section[4]]), pcr_pid, entries })
    }

    /// Whether this map still lists the stream with the same codec.
    pub(super) fn has(&self, slot: &DemuxerStream) -> bool {
        self.entries.iter().any(|entry| entry.continues(&slot.entry))
    }

    /// Returns the supported streams, reusing unchanged ones from `before`, and the names of the unsupported ones.
    pub(super) fn slots(&self, mut before: Vec<DemuxerStream>) -> (Vec<DemuxerStream>, Vec<String>) {
        let (mut slots, mut foreign): (Vec<DemuxerStream>, Vec<String>) = (Vec::new(), Vec::new());
        for entry in &self.entries {
            let is_known = slots.iter().any(|slot| slot.entry.pid == entry.pid);
            if is_known || slots.len() == TRACKS_MAX || entry.message_reader().is_some() {
                continue;
            }
            if let Some(at) = before.iter().position(|slot| entry.continues(&slot.entry)) {
                slots.push(DemuxerStream { entry: entry.clone(), ..before.swap_remove(at) });
                continue;
            }
            match StreamParser::of(entry) {
                Ok(parser) => slots.push(DemuxerStream::new(entry, parser)),
                Err(name) => foreign.push(name),
            }
        }
        (slots, foreign)
    }

    /// Returns the streams of timed data.
    pub(super) fn message_streams(&self) -> Vec<(u16, MessageDemuxer)> {
        let streams = self.entries.iter().filter_map(|entry| Some((entry.pid, entry.message_reader()?)));
        streams.take(MESSAGE_STREAMS_MAX).collect()
    }
}

impl PmtEntry {
    /// Whether the stream of `old` continues, whatever its language or bitrate. Descriptors tell private streams apart.
    fn continues(&self, old: &Self) -> bool {
        let codec = |entry| {
            let parser = StreamParser::of(entry).ok()?;
            Some((core::mem::discriminant(&parser), parser.track()))
        };
        (self.pid, self.stream_type) == (old.pid, old.stream_type) && (self == old || codec(self) == codec(old))
    }

    /// Reads the language descriptor (section 2.6.18) and DVB's supplementary audio descriptor (ETSI EN 300 468
    /// section 6.4.11).
    fn tags(&self) -> TrackTags {
        const LANGUAGE: u8 = 0x0a;
        const EXTENSION: u8 = 0x7f;
        const SUPPLEMENTARY_AUDIO: u8 = 6;
        let (code, number) = match self.descriptor(LANGUAGE) {
            Some(&[a, b, c, number, ..]) => ([a, b, c], number),
            _ => Default::default(),
        };
        let classification = self.descriptors().find_map(|descriptor| match descriptor {
            (EXTENSION, [SUPPLEMENTARY_AUDIO, flags, ..]) => Some(flags >> 2 & 0x1f),
            _ => None,
        });
        let role = match (classification, &code) {
            // Broadcasters also mark a description with these codes.
            (Some(1), _) | (_, b"qad" | b"nar") => AudioRole::Description,
            (Some(2), _) => AudioRole::HearingImpaired,
            _ => AudioRole::numbered(number),
        };
        TrackTags { language: Language::new(code), role, is_synchronous: self.stream_type == METADATA_STREAM_TYPE }
    }

    /// Yields the tag and content of each descriptor (section 2.6).
    fn descriptors(&self) -> impl Iterator<Item = (u8, &[u8])> {
        let mut rest = &self.descriptors[..];
        core::iter::from_fn(move || {
            let (tag, after) = rest.split_first()?;
            let (length, after) = after.split_first()?;
            let (content, after) = after.split_at_checked(usize::from(*length))?;
            rest = after;
            Some((*tag, content))
        })
    }

    /// The content of the descriptor with this tag.
    pub(super) fn descriptor(&self, tag: u8) -> Option<&[u8]> {
        self.descriptors().find_map(|(own, content)| (own == tag).then_some(content))
    }

    /// The identifier of the registration descriptor (section 2.6.8).
    pub(super) fn registration(&self) -> Option<&[u8; 4]> {
        const REGISTRATION: u8 = 5;
        self.descriptor(REGISTRATION)?.first_chunk()
    }

    /// Whether a registration or metadata descriptor (section 2.6.60) declares this format.
    pub(super) fn has_format(&self, format: &[u8; 4]) -> bool {
        const METADATA: u8 = 0x26;
        let names_it = |content: &[u8]| content.windows(4).any(|name| name == format);
        self.registration() == Some(format) || self.descriptor(METADATA).is_some_and(names_it)
    }

    fn message_reader(&self) -> Option<MessageDemuxer> {
        if self.stream_type == SCTE35_STREAM_TYPE {
            return Some(MessageDemuxer::Scte35(SectionAssembler::default()));
        }
        self.has_format(b"ID3 ").then(|| MessageDemuxer::Id3(TagReader::default()))
    }
}

impl DemuxerStream {
    fn new(entry: &PmtEntry, parser: StreamParser) -> Self {
        let (entry, pes) = (entry.clone(), PesAssembler::default());
        Self { entry, pes, parser, alignment: PesAlignment::Unconfirmed(0), is_scrambled: false }
    }

    pub(super) const fn pid(&self) -> u16 {
        self.entry.pid
    }

    pub(super) fn listed(&self) -> ListedStream {
        let (kind, track) = (self.parser.kind(), self.parser.track());
        ListedStream { pid: self.entry.pid, kind, tags: self.entry.tags(), track, is_scrambled: self.is_scrambled }
    }

    pub(super) fn pending_bytes(&self) -> usize {
        self.pes.len() + self.parser.pending_bytes()
    }

    /// Discards partial data after packet loss. Returns whether there was any.
    pub(super) fn lose(&mut self) -> bool {
        self.parser.lose() | self.pes.abandon()
    }
}
