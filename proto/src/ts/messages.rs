//! Writes the messages of timed data for which MPEG-TS has a form: SCTE-35 sections and ID3 tags.
//!
//! Their streams are no tracks. They have fixed PIDs, so each reader can write its own between shared packets.

use super::packet::{AdaptationField, PACKET_BYTES, PidWriter};
use super::splice::Splice;
use super::tables::{PmtStream, registration};
use super::writer::{pes_header, timestamp};
use crate::id3;
use crate::media::MessageContent;
use crate::media::message::names;
use crate::time::ClockRate;

pub(super) const SCTE35_STREAM_TYPE: u8 = 0x86;
pub(super) const METADATA_STREAM_TYPE: u8 = 0x15;

/// Most broadcast encoders use the first. Both are beyond the PIDs of tracks.
const SCTE35_PID: u16 = 500;
const ID3_PID: u16 = 501;

/// The application format, format and service of Apple's "Timed Metadata for HTTP Live Streaming".
const ID3_FORMAT: &[u8] = b"\xff\xffID3 \xffID3 \0";

/// A PES packet's length has 16 bits, and includes the flags and the timestamp.
const PES_PAYLOAD_BYTES_MAX: usize = u16::MAX as usize - 8;

/// The streams of messages that a program has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct MessageStreams {
    /// One of SCTE-35 sections.
    pub scte35: bool,
    /// One of ID3 tags.
    pub id3: bool,
}

/// Writes the packets of those streams.
#[derive(Clone, Debug)]
pub struct MessageWriter {
    pub(super) streams: MessageStreams,
    scte35: MessagePid,
    id3: MessagePid,
    /// The PTS of the last tag.
    tag_pts: Option<i64>,
}

#[derive(Clone, Copy, Debug)]
struct MessagePid {
    packets: PidWriter,
    /// The counter does not continue that of an earlier segment, which the next packet must signal.
    has_jumped: bool,
}

impl MessageStreams {
    /// The streams of a path that carries these names.
    pub fn of_names(listed: &[String]) -> Self {
        let has = |name| listed.iter().any(|listed| listed == name);
        Self { scte35: has(names::SCTE35), id3: has(names::ID3) }
    }

    pub(super) fn entries(self) -> Vec<PmtStream> {
        let mut entries = Vec::new();
        if self.scte35 {
            entries.push(PmtStream { pid: SCTE35_PID, stream_type: SCTE35_STREAM_TYPE, descriptors: Vec::new() });
        }
        if self.id3 {
            let descriptors = [&[0x26, 13], ID3_FORMAT, &[0x0f]].concat();
            entries.push(PmtStream { pid: ID3_PID, stream_type: METADATA_STREAM_TYPE, descriptors });
        }
        entries
    }

    /// Without these, ffmpeg does not recognise SCTE-35, and Apple's players do not look for ID3.
    pub(super) fn program_descriptors(self) -> Vec<u8> {
        let mut descriptors = Vec::new();
        if self.scte35 {
            descriptors.extend(registration(b"CUEI"));
        }
        if self.id3 {
            descriptors.extend([&[0x25, 15], ID3_FORMAT, &[0x1f, 0, 1]].concat());
        }
        descriptors
    }
}

impl MessageWriter {
    /// Creates a writer for a program that has these streams.
    pub const fn new(streams: MessageStreams) -> Self {
        Self { streams, scte35: MessagePid::new(SCTE35_PID), id3: MessagePid::new(ID3_PID), tag_pts: None }
    }

    /// Makes each stream's first packet signal that its counter starts again.
    pub(super) const fn begin_segment(&mut self) {
        self.scte35.has_jumped = true;
        self.id3.has_jumped = true;
    }

    /// Writes a message for a time of the stream in microseconds, if the program has a stream for its name.
    pub fn write(&mut self, content: &MessageContent, micros: i64, out: &mut Vec<u8>) {
        if self.streams.scte35
            && let Some(splice) = Splice::of_message(content)
        {
            self.write_section(&splice.retimed(&content.payload, pts_of(micros)), out);
        } else if content.name == names::ID3 {
            self.write_tag(&content.payload, micros, out);
        }
    }

    /// Writes an ID3 tag, if the program has their stream.
    pub fn write_tag(&mut self, tag: &[u8], micros: i64, out: &mut Vec<u8>) {
        const PRIVATE_STREAM: u8 = 0xbd;
        if !self.streams.id3 || !id3::has_tag(tag) {
            return;
        }
        // ffmpeg stops copying a stream whose timestamps do not increase, so a late tag follows its predecessor.
        let pts = self.tag_pts.map_or(pts_of(micros), |last| pts_of(micros).max(last + 1));
        self.tag_pts = Some(pts);
        for (index, piece) in tag.chunks(PES_PAYLOAD_BYTES_MAX).enumerate() {
            let mut pes = Vec::with_capacity(piece.len() + 14);
            if index == 0 {
                pes_header(PRIVATE_STREAM, pts, pts, &mut pes);
            } else {
                // The rest of a long tag has neither a timestamp nor the flag of alignment.
                pes.extend([0, 0, 1, PRIVATE_STREAM, 0, 0, 0x80, 0, 0]);
            }
            pes.extend(piece);
            let length = (pes.len() - 6) as u16;
            pes[4..6].copy_from_slice(&length.to_be_bytes());
            self.id3.write(&pes, out);
        }
    }

    fn write_section(&mut self, section: &[u8], out: &mut Vec<u8>) {
        const POINTER: u8 = 0;
        const STUFFING: u8 = 0xff;
        let mut payload = [&[POINTER], section].concat();
        // Splicers expect the stuffing after a section, not in an adaptation field before it.
        let field_bytes = if self.scte35.has_jumped { 2 } else { 0 };
        payload.resize((payload.len() + field_bytes).next_multiple_of(PACKET_BYTES - 4) - field_bytes, STUFFING);
        self.scte35.write(&payload, out);
    }
}

impl MessagePid {
    const fn new(pid: u16) -> Self {
        Self { packets: PidWriter::new(pid), has_jumped: false }
    }

    fn write(&mut self, payload: &[u8], out: &mut Vec<u8>) {
        let discontinuity = core::mem::take(&mut self.has_jumped);
        self.packets.write(payload, AdaptationField { discontinuity, ..AdaptationField::default() }, false, out);
    }
}

fn pts_of(micros: i64) -> i64 {
    timestamp(ClockRate::MICROS, micros)
}

#[cfg(test)]
#[path = "messages_test.rs"]
mod tests;
