//! Demuxes a transport stream, in arbitrary chunks, into the units of one program.
//!
//! [`TsDemuxer`] synchronises to packet boundaries, follows the tables of one program, reassembles PES
//! packets and converts them to units. Damage costs only the affected unit. The demuxer has no notion of clocks or
//! segments, so HLS and any other transport drive it the same way.
//!
//! Audio and video frames are found in the byte stream, because PES packets need not align with them.

mod audio;
mod clock;
mod frames;
mod header;
mod messages;
mod opaque;
mod packed_audio;
mod parser;
mod pes;
mod program;
mod section;
mod sync;
mod video;

use std::collections::VecDeque;

use smallvec::SmallVec;

use super::PACKET_BYTES;
use crate::bitstream::ElementaryUnit;
use crate::limits::{TS_PENDING_BYTES_MAX, UNIT_BYTES_MAX};
use crate::media::{Kind, MessageQueue, StampedMessage, Track, TrackId, TrackTags};
use clock::ProgramTimeline;
use header::{TsHeader, discontinuous_pid};
pub use packed_audio::PackedAudioDemuxer;
use parser::ParserOutput;
use program::{DemuxerStream, PesAlignment, Program};
use section::{Pat, SectionAssembler};
use sync::Synchronizer;

/// A streaming MPEG-TS demuxer.
#[derive(Debug, Default)]
pub struct TsDemuxer {
    sync: Synchronizer,
    association: SectionAssembler,
    /// The number of the program to demux; `None` takes the first.
    wanted: Option<u16>,
    /// The number and PMT PID of the current program.
    selected: Option<(u16, u16)>,
    /// Whether the PMT PID may also carry the maps of other programs.
    shares_map_pid: bool,
    /// The programs on offer, if the wanted one is not among them.
    other_programs: Option<Vec<u16>>,
    map: SectionAssembler,
    program: Program,
    timeline: ProgramTimeline,
    splices: bool,
    /// The streams as of the last unit.
    listed: Vec<ListedStream>,
    has_new_list: bool,
    units: VecDeque<DemuxedUnit>,
    messages: MessageQueue,
    generation: u32,
    dropped: u32,
    foreign: Vec<String>,
    foreign_reported: usize,
}

/// A unit extracted from a transport stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DemuxedUnit {
    /// The [`TsDemuxer::generation`] of the track list that the unit belongs to.
    pub generation: u32,
    /// The program's streams, if they or their codecs are new. Later parameters come with [`ElementaryUnit::codec`].
    pub listed: Option<Vec<ListedStream>>,
    /// The unit and any codec change. Its track ID is an index into [`TsDemuxer::tracks`].
    pub taken: ElementaryUnit,
}

/// A supported stream in the program map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedStream {
    /// Its PID.
    pub pid: u16,
    /// Its media type.
    pub kind: Kind,
    /// Its language and purpose.
    pub tags: TrackTags,
    /// The track, once its parameters have arrived.
    pub track: Option<Track>,
    /// Whether its last packet was scrambled.
    pub is_scrambled: bool,
}

/// The maximum number of distinct unsupported streams to report.
const FOREIGN_MAX: usize = 32;

impl TsDemuxer {
    /// Creates a demuxer, which can start anywhere in a stream.
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates a demuxer for the program with this number, or for the first one.
    pub fn for_program(number: Option<u16>) -> Self {
        Self { wanted: number, ..Self::default() }
    }

    /// Removes the jumps in time that the stream signals, for a live stream whose timestamps matter to nobody else.
    #[must_use]
    pub fn splicing(self) -> Self {
        Self { splices: true, ..self }
    }

    /// Returns the numbers of the stream's programs if the wanted one is not among them.
    pub fn other_programs(&self) -> Option<&[u16]> {
        self.other_programs.as_deref()
    }

    /// Whether the program has a video stream whose parameters have not arrived yet.
    pub fn awaits_video(&self) -> bool {
        self.listed.iter().any(|stream| stream.kind == Kind::Video && stream.track.is_none())
    }

    /// Feeds the next bytes. Drain the resulting units before pushing more.
    pub fn push(&mut self, bytes: &[u8]) {
        self.sync.push(bytes);
        while let Some(packet) = self.sync.next(false) {
            self.packet(&packet);
        }
    }

    /// Emits all buffered data and resets the continuity counters. Call at the end of input or at a discontinuity.
    pub fn flush(&mut self) {
        while let Some(packet) = self.sync.next(true) {
            self.packet(&packet);
        }
        for at in 0..self.program.slots.len() {
            self.finish(at, true);
            self.program.slots[at].pes.forget_counter();
        }
        self.program.message_streams.iter_mut().for_each(|(_, reader)| reader.forget_counter());
        self.association.forget_counter();
        self.map.forget_counter();
    }

    /// Returns the next unit.
    pub fn take(&mut self) -> Option<DemuxedUnit> {
        self.units.pop_front()
    }

    /// Returns the messages of SCTE-35 and ID3 since the last call.
    pub fn take_messages(&mut self) -> Vec<StampedMessage> {
        self.messages.take()
    }

    /// Unwraps timestamps relative to `ticks` (90 kHz), so that they share another stream's timeline. Only has an
    /// effect before the first timestamp.
    pub const fn follow(&mut self, ticks: i64) {
        if self.timeline.last.is_none() {
            self.timeline.last = Some(ticks);
        }
    }

    /// The bytes of incomplete PES packets and frames.
    pub fn pending_bytes(&self) -> usize {
        self.program.slots.iter().map(DemuxerStream::pending_bytes).sum()
    }

    /// Returns the program's tracks in PMT order, with `None` for those whose parameters have not arrived yet.
    pub fn tracks(&self) -> impl ExactSizeIterator<Item = Option<Track>> {
        self.program.slots.iter().map(|slot| slot.parser.track())
    }

    /// Like [`Self::tracks`], with what the PMT says about each.
    pub fn streams(&self) -> impl ExactSizeIterator<Item = ListedStream> {
        self.program.slots.iter().map(DemuxerStream::listed)
    }

    /// Returns a counter that increases whenever the track list changes.
    pub const fn generation(&self) -> u32 {
        self.generation
    }

    /// Returns the number of units lost since the last call.
    pub const fn take_dropped(&mut self) -> u32 {
        core::mem::replace(&mut self.dropped, 0)
    }

    /// Returns the number of bytes skipped between packets since the last call.
    pub const fn take_skipped(&mut self) -> u64 {
        self.sync.take_skipped()
    }

    /// Returns the name of the next unsupported stream that has not been reported yet.
    pub fn take_foreign(&mut self) -> Option<&str> {
        let foreign = self.foreign.get(self.foreign_reported)?;
        self.foreign_reported += 1;
        Some(foreign)
    }

    fn packet(&mut self, packet: &[u8; PACKET_BYTES]) {
        if let Some(pid) = discontinuous_pid(packet).filter(|_| self.splices)
            && self.program.map.as_ref().is_some_and(|map| map.pcr_pid == pid)
        {
            self.timeline.begin_base();
        }
        let Some((header, payload)) = TsHeader::parse(packet) else { return };
        match header.pid {
            Pat::PID => {
                let mut tables = Vec::new();
                self.association.packet(&header, payload, |section| tables.extend(Pat::parse(section)));
                tables.iter().for_each(|table| self.follow_association(table));
            }
            pid if self.selected.is_some_and(|(_, map_pid)| map_pid == pid) => {
                let mut maps = Vec::new();
                self.map.packet(&header, payload, |section| maps.extend(program::Pmt::parse(section)));
                maps.into_iter().for_each(|map| self.follow_map(map));
            }
            pid => {
                if let Some(at) = self.program.slots.iter().position(|slot| slot.pid() == pid) {
                    self.elementary(at, &header, payload);
                } else if let Some((_, reader)) = self.program.message_streams.iter_mut().find(|(own, _)| *own == pid) {
                    reader.packet(&header, payload, &self.timeline, &mut self.messages);
                }
            }
        }
    }

    /// Selects the wanted program. Without a preference, stays with the current one for as long as it is listed.
    fn follow_association(&mut self, table: &Pat) {
        let number = self.wanted.or(self.selected.map(|(number, _)| number));
        let listed = table.programs.iter().find(|(own, _)| Some(*own) == number);
        let may_switch = self.wanted.is_none() && (table.is_whole || self.selected.is_none());
        let Some(&found) = listed.or(table.programs.first().filter(|_| may_switch)) else {
            if self.wanted.is_some() && table.is_whole {
                self.other_programs = Some(table.programs.iter().map(|(number, _)| *number).collect());
            }
            return;
        };
        self.other_programs = None;
        self.shares_map_pid = !table.is_whole || table.programs.iter().filter(|(_, pid)| *pid == found.1).count() > 1;
        if self.selected.replace(found) != Some(found) {
            self.map = SectionAssembler::default();
        }
    }

    /// Applies a program map, starting any streams that are new or changed.
    fn follow_map(&mut self, map: program::Pmt) {
        let is_other = self.shares_map_pid && self.selected.is_some_and(|(number, _)| number != map.number);
        if is_other || self.program.map.as_ref() == Some(&map) {
            return;
        }
        for at in 0..self.program.slots.len() {
            if !map.has(&self.program.slots[at]) {
                self.finish(at, true);
            }
        }
        let before = core::mem::take(&mut self.program.slots);
        let pids: Vec<u16> = before.iter().map(DemuxerStream::pid).collect();
        let is_same = before.iter().all(|slot| map.has(slot));
        let (slots, foreign) = map.slots(before);
        for name in foreign {
            if !self.foreign.contains(&name) && self.foreign.len() < FOREIGN_MAX {
                self.foreign.push(name);
            }
        }
        self.generation += u32::from(!is_same || slots.iter().map(DemuxerStream::pid).ne(pids));
        self.program = Program { message_streams: map.message_streams(), map: Some(map), slots };
        self.listed = self.streams().collect();
        self.has_new_list = true;
    }

    fn elementary(&mut self, at: usize, header: &TsHeader, payload: &[u8]) {
        let pending = self.pending_bytes();
        let slot = &mut self.program.slots[at];
        match slot.pes.accepts(header) {
            pes::Continuity::Repeated => return,
            pes::Continuity::Next => {}
            pes::Continuity::Lost => self.dropped += u32::from(slot.lose()),
        }
        slot.is_scrambled = header.scrambled;
        if header.starts && !header.scrambled {
            let syntax = slot.parser.video().map(|video| video.splitter.syntax());
            let starts_frame =
                syntax.zip(pes::stamped_payload(payload)).is_some_and(|(it, body)| it.starts_frame(body));
            slot.alignment = slot.alignment.after(starts_frame);
            let ends_frame = slot.alignment == PesAlignment::Aligned;
            self.finish(at, ends_frame);
            self.program.slots[at].pes.begin(self.timeline.base);
        }
        let slot = &mut self.program.slots[at];
        let is_full = pending + payload.len() > TS_PENDING_BYTES_MAX || slot.pending_bytes() > UNIT_BYTES_MAX;
        if header.scrambled || is_full {
            self.dropped += u32::from(slot.lose());
            return;
        }
        slot.pes.append(payload);
        if slot.pes.is_complete() {
            let ends_frame = slot.alignment == PesAlignment::Aligned;
            self.finish(at, ends_frame);
        }
    }

    /// Converts a stream's buffered PES packet into units. `ends_frame` means that no video frame continues after it.
    fn finish(&mut self, at: usize, ends_frame: bool) {
        let DemuxerStream { pes, parser, .. } = &mut self.program.slots[at];
        let (track, base, timeline) = (TrackId(at as u8), pes.time_base, &mut self.timeline);
        let mut outputs: SmallVec<ParserOutput, 2> = SmallVec::new();
        let out = &mut |output| outputs.push(output);
        self.dropped += match pes.take() {
            None => 0,
            Some(Err(pes::InvalidPes)) => {
                parser.lose();
                1
            }
            Some(Ok(packet)) => {
                // Metadata is too sparse to splice by. Asynchronous KLV has no timestamps at all (MISB ST 1402).
                let is_data = parser.kind() == Kind::Data;
                let times = packet.times.filter(|_| !(is_data && timeline.is_splicing));
                let times = times.map(|times| timeline.place(times, base, || parser.next_time()));
                let times = times.or(timeline.last.filter(|_| is_data).map(|last| (last, None)));
                parser.take(track, packet.body, times, out)
            }
        };
        pes.clear();
        if let Some(video) = parser.video().filter(|_| ends_frame) {
            self.dropped += video.end(track, out);
        }
        outputs.into_iter().for_each(|output| self.emit(at, output));
    }

    fn emit(&mut self, at: usize, output: ParserOutput) {
        let known = &mut self.listed[at].track;
        match output {
            ParserOutput::Renewed(track) => {
                *known = Some(track);
                self.generation += 1;
                self.has_new_list = true;
            }
            ParserOutput::Unit(taken) => {
                if known.is_none() {
                    *known = self.program.slots[at].parser.track();
                    self.has_new_list |= known.is_some();
                } else if let Some((track, codec)) = known.as_mut().zip(taken.codec.as_ref()) {
                    track.codec.clone_from(codec);
                }
                let listed = core::mem::take(&mut self.has_new_list).then(|| self.listed.clone());
                self.units.push_back(DemuxedUnit { generation: self.generation, listed, taken });
            }
        }
    }
}

#[cfg(test)]
mod feed_tests;
#[cfg(test)]
mod program_tests;
#[cfg(test)]
mod tests;
