//! Demuxes a transport stream, in arbitrary chunks, into the units of one program.
//!
//! [`TsDemuxer`] synchronises to packet boundaries, follows the tables of one program, reassembles PES
//! packets and converts them to units. Damage costs only the affected unit. The demuxer has no notion of clocks or
//! segments, so HLS and any other transport drive it the same way.
//!
//! A video PES packet is one access unit (section 2.14.1 requires that for H.264, and muxers do it for all codecs). One
//! without a timestamp continues the previous packet. Audio is split into frames regardless of PES boundaries.

mod audio;
mod header;
mod opaque;
mod packed_audio;
mod parser;
mod pes;
mod program;
mod section;
mod sync;

use std::collections::VecDeque;

use bytes::Bytes;

use super::PACKET_BYTES;
use crate::bitstream::ElementaryUnit;
use crate::limits::{TS_PENDING_BYTES_MAX, UNIT_BYTES_MAX};
use crate::media::{Track, TrackId};
use header::TsHeader;
pub use packed_audio::PackedAudioDemuxer;
use parser::ParserOutput;
use program::{DemuxerStream, Program};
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
    clock: PtsUnwrapper,
    units: VecDeque<DemuxedUnit>,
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
    /// The unit and any codec change. Its track ID is an index into [`TsDemuxer::tracks`].
    pub taken: ElementaryUnit,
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

    /// Returns the numbers of the stream's programs if the wanted one is not among them.
    pub fn other_programs(&self) -> Option<&[u16]> {
        self.other_programs.as_deref()
    }

    /// Whether the program has a video stream whose parameters have not arrived yet.
    pub fn awaits_video(&self) -> bool {
        self.program.slots.iter().any(|slot| slot.is_video() && slot.track().is_none())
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
        let mut slots = core::mem::take(&mut self.program.slots);
        slots.iter_mut().for_each(|slot| {
            self.finish(slot);
            slot.pes.forget_counter();
        });
        self.program.slots = slots;
        self.association.forget_counter();
        self.map.forget_counter();
    }

    /// Returns the next unit.
    pub fn take(&mut self) -> Option<DemuxedUnit> {
        self.units.pop_front()
    }

    /// Unwraps timestamps relative to `ticks` (90 kHz), so that they share another stream's timeline. Only has an
    /// effect before the first timestamp.
    pub const fn follow(&mut self, ticks: i64) {
        if self.clock.last.is_none() {
            self.clock.last = Some(ticks);
        }
    }

    /// The bytes of incomplete PES packets.
    pub fn pending_bytes(&self) -> usize {
        self.program.slots.iter().map(|slot| slot.pes.len()).sum()
    }

    /// Whether the program map has been read.
    pub const fn has_program(&self) -> bool {
        self.program.map.is_some()
    }

    /// Returns the program's tracks in PMT order, with `None` for those whose parameters have not arrived yet.
    pub fn tracks(&self) -> impl ExactSizeIterator<Item = Option<Track>> {
        self.program.slots.iter().map(DemuxerStream::track)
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
                let Some(at) = self.program.slots.iter().position(|slot| slot.pid() == pid) else { return };
                let mut slots = core::mem::take(&mut self.program.slots);
                self.elementary(&mut slots, at, &header, payload);
                self.program.slots = slots;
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
        let mut before = core::mem::take(&mut self.program.slots);
        before.iter_mut().filter(|slot| !map.has(slot)).for_each(|slot| self.finish(slot));
        let pids: Vec<u16> = before.iter().map(DemuxerStream::pid).collect();
        let is_same = before.iter().all(|slot| map.has(slot));
        let (slots, foreign) = map.slots(before);
        for name in foreign {
            if !self.foreign.contains(&name) && self.foreign.len() < FOREIGN_MAX {
                self.foreign.push(name);
            }
        }
        self.generation += u32::from(!is_same || slots.iter().map(DemuxerStream::pid).ne(pids));
        self.program = Program { map: Some(map), slots };
    }

    fn elementary(&mut self, slots: &mut [DemuxerStream], at: usize, header: &TsHeader, payload: &[u8]) {
        let pending: usize = slots.iter().map(|slot| slot.pes.len()).sum();
        let slot = &mut slots[at];
        match slot.pes.accepts(header) {
            pes::Continuity::Repeated => return,
            pes::Continuity::Next => {}
            pes::Continuity::Lost => self.dropped += u32::from(slot.lose()),
        }
        if header.starts && !header.scrambled {
            self.end_of_pes(slot, payload);
            slot.pes.begin();
        }
        let is_full = pending + payload.len() > TS_PENDING_BYTES_MAX || slot.pes.len() > UNIT_BYTES_MAX;
        if header.scrambled || is_full {
            self.dropped += u32::from(slot.lose());
            return;
        }
        slot.pes.append(payload);
        if slot.pes.is_complete() && !slot.joins {
            self.finish(slot);
        }
    }

    /// Finishes the buffered PES packet when the next one starts, unless that one continues it.
    fn end_of_pes(&mut self, slot: &mut DemuxerStream, payload: &[u8]) {
        if slot.is_video() && pes::continues(payload) {
            slot.joins = true;
            slot.pes.set_aside();
        } else {
            self.finish(slot);
        }
    }

    /// Converts the buffered PES packet into units.
    fn finish(&mut self, slot: &mut DemuxerStream) {
        let Some(taken) = slot.pes.take() else { return };
        let taken = taken.map(|parts| (parts.times, Bytes::copy_from_slice(parts.body)));
        slot.pes.clear();
        let Ok((times, body)) = taken else {
            self.dropped += 1;
            return;
        };
        let times = times.map(|(pts, dts)| self.clock.unwrap(pts, dts));
        // Asynchronous KLV has no timestamps (MISB ST 1402). It belongs to the media around it.
        let times = times.or_else(|| self.clock.last.filter(|_| slot.is_klv()).map(|last| (last, None)));
        let (generation, units) = (&mut self.generation, &mut self.units);
        self.dropped += slot.take(&body, times, &mut |output| match output {
            ParserOutput::Renewed => *generation += 1,
            ParserOutput::Unit(taken) => units.push_back(DemuxedUnit { generation: *generation, taken }),
        });
    }
}

/// Extends the 33-bit timestamps of a program's streams to 64 bits.
#[derive(Clone, Copy, Debug, Default)]
struct PtsUnwrapper {
    last: Option<i64>,
}

impl PtsUnwrapper {
    /// Returns the PTS and DTS, unwrapped to the values nearest the previous timestamp.
    fn unwrap(&mut self, pts: u64, dts: Option<u64>) -> (i64, Option<i64>) {
        let near = |ticks: u64, last: Option<i64>| match last {
            None => ticks as i64,
            // Sign-extend the 33-bit difference.
            Some(last) => last + (((ticks as i64).wrapping_sub(last) << 31) >> 31),
        };
        let first = near(dts.unwrap_or(pts), self.last);
        self.last = Some(first);
        (near(pts, Some(first)), dts.map(|_| first))
    }
}

/// Converts a stream's index in the program to its track ID.
const fn place(index: usize) -> TrackId {
    TrackId(index as u8)
}

#[cfg(test)]
mod program_tests;
#[cfg(test)]
mod tests;
