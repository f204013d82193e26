//! The program map table (section 2.4.4.8), and the demuxing state of the program's streams.

use bytes::Bytes;

use super::parser::{ParserOutput, StreamParser};
use super::pes::PesAssembler;
use super::{place, section};
use crate::limits::TRACKS_MAX;
use crate::media::Track;

/// The program being demuxed.
#[derive(Debug, Default)]
pub(super) struct Program {
    pub(super) map: Option<Pmt>,
    pub(super) slots: Vec<DemuxerStream>,
}

/// A program map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Pmt {
    pub(super) number: u16,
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
    parser: StreamParser,
    index: usize,
    /// Whether this stream has sent continuation packets, so that a unit only ends when the next one starts.
    pub(super) joins: bool,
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
        Some(Self { number: u16::from_be_bytes([section[3], section[4]]), entries })
    }

    /// Whether this map still lists the stream unchanged.
    pub(super) fn has(&self, slot: &DemuxerStream) -> bool {
        self.entries.contains(&slot.entry)
    }

    /// Returns the supported streams, reusing unchanged ones from `before`, and the names of the unsupported ones.
    pub(super) fn slots(&self, mut before: Vec<DemuxerStream>) -> (Vec<DemuxerStream>, Vec<String>) {
        let (mut slots, mut foreign): (Vec<DemuxerStream>, Vec<String>) = (Vec::new(), Vec::new());
        for entry in &self.entries {
            let is_known = slots.iter().any(|slot| slot.entry.pid == entry.pid);
            if is_known || slots.len() == TRACKS_MAX {
                continue;
            }
            let index = slots.len();
            if let Some(at) = before.iter().position(|slot| slot.entry == *entry) {
                slots.push(DemuxerStream { index, ..before.swap_remove(at) });
                continue;
            }
            match StreamParser::of(entry) {
                Ok(parser) => {
                    let (entry, pes) = (entry.clone(), PesAssembler::default());
                    slots.push(DemuxerStream { entry, pes, parser, index, joins: false });
                }
                Err(name) => foreign.push(name),
            }
        }
        (slots, foreign)
    }
}

impl PmtEntry {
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

    /// Whether a registration or metadata descriptor (section 2.6.60) declares KLV.
    pub(super) fn is_klv(&self) -> bool {
        const METADATA: u8 = 0x26;
        let names_klv = |content: &[u8]| content.windows(4).any(|name| name == b"KLVA");
        self.registration() == Some(b"KLVA") || self.descriptor(METADATA).is_some_and(names_klv)
    }
}

impl DemuxerStream {
    pub(super) const fn pid(&self) -> u16 {
        self.entry.pid
    }

    pub(super) const fn is_video(&self) -> bool {
        self.parser.is_video()
    }

    pub(super) fn is_klv(&self) -> bool {
        self.entry.is_klv()
    }

    /// The track, once it is known.
    pub(super) fn track(&self) -> Option<Track> {
        self.parser.track()
    }

    /// Converts a PES payload to units. Returns the number of units dropped.
    pub(super) fn take(
        &mut self,
        body: &Bytes,
        times: Option<(i64, Option<i64>)>,
        out: &mut impl FnMut(ParserOutput),
    ) -> u32 {
        self.parser.take(place(self.index), body, times, out)
    }

    /// Discards partial data after packet loss. Returns whether there was any.
    pub(super) fn lose(&mut self) -> bool {
        self.parser.lose();
        self.pes.abandon()
    }
}
