//! The `splice_info_section` of SCTE 35 (2023), which signals ad breaks and other boundaries of a programme.
//!
//! Only the fields that say when and what are read. Sections are passed on as they came, apart from their time.

use core::time::Duration;

use bytes::Bytes;

use super::tables::crc32;
use super::writer::TIME_MASK;
use crate::bits::{BitReader, EndOfBits};
use crate::media::message::names;
use crate::media::{MessageContent, MessageFormat};
use crate::time::ClockRate;

/// Section 9.6.1 limits the length field to 4093.
pub(super) const SECTION_BYTES_MAX: usize = 4096;

const TABLE: u8 = 0xfc;

/// The bytes before the command's type, and those of the checksum.
const HEAD_BYTES: usize = 13;
const CHECKSUM_BYTES: usize = 4;

/// The types of commands (table 7).
const NULL: u8 = 0;
const INSERT: u8 = 5;
const TIME_SIGNAL: u8 = 6;
const BANDWIDTH_RESERVATION: u8 = 7;

/// Encoders send a cue several times. The same command for times this close, in microseconds, is a repetition.
const REPETITION_MICROS: u64 = 1_000_000;

/// The parsed content of a section.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Splice {
    /// Its meaning for a break.
    pub role: SpliceRole,
    /// Connects the two ends of a break.
    pub event_id: Option<u32>,
    /// The planned length of the break or segment.
    pub duration: Option<Duration>,
    /// Identifies the command and its descriptors, whatever the timeline.
    pub fingerprint: u32,
    /// `pts_time`, unless the splice is immediate.
    time: Option<u64>,
    /// `pts_adjustment`.
    adjustment: u64,
    /// It only keeps the stream alive.
    is_idle: bool,
}

/// The meaning of a [`Splice`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub enum SpliceRole {
    /// A break begins.
    Out,
    /// The programme resumes.
    In,
    /// Anything else, such as a chapter, a cancellation or an encrypted command.
    #[default]
    Other,
}

impl Splice {
    /// Parses a whole section with a valid checksum.
    pub fn parse(section: &[u8]) -> Option<Self> {
        let (head, rest) = section.split_first_chunk::<HEAD_BYTES>()?;
        let length = 3 + usize::from(u16::from_be_bytes([head[1] & 0xf, head[2]]));
        if head[0] != TABLE || length != section.len() || length > SECTION_BYTES_MAX || crc32(section) != 0 {
            return None;
        }
        let body = rest.get(..rest.len().checked_sub(CHECKSUM_BYTES)?)?;
        let adjustment = u64::from_be_bytes([0, 0, 0, head[4] & 1, head[5], head[6], head[7], head[8]]);
        let mut splice = Self { fingerprint: crc32(body), adjustment, ..Self::default() };
        let is_encrypted = head[4] & 0x80 != 0;
        if !is_encrypted {
            splice.read_command(&mut BitReader::new(body)).ok()?;
        }
        Some(splice)
    }

    /// Parses a message, if it is one of SCTE 35.
    pub fn of_message(content: &MessageContent) -> Option<Self> {
        if content.name != names::SCTE35 {
            return None;
        }
        Self::parse(&content.payload)
    }

    /// Makes the message for a section, unless that is invalid or says nothing.
    pub fn message(section: Bytes) -> Option<(Self, MessageContent)> {
        let splice = Self::parse(&section).filter(|splice| !splice.is_idle)?;
        let plain = MessageContent::new(names::SCTE35, MessageFormat::Binary, section);
        // The field has space for days, and a cue is worth more than such a duration.
        let duration = splice.duration.filter(|duration| *duration <= MessageContent::DURATION_MAX);
        Some((splice, MessageContent { duration, ..plain }))
    }

    /// Whether two cues, each a fingerprint and a time in microseconds, are one that was sent twice.
    pub const fn is_repetition(first: (u32, i64), second: (u32, i64)) -> bool {
        first.0 == second.0 && first.1.abs_diff(second.1) <= REPETITION_MICROS
    }

    /// The timestamp of the splice, in 33 bits. `None` means at once.
    pub(super) fn pts(&self) -> Option<u64> {
        self.time.map(|time| (time + self.adjustment) & TIME_MASK as u64)
    }

    /// Returns the section that this was parsed from, moved to another timestamp as section 9.6.1 intends.
    pub(super) fn retimed(&self, section: &[u8], pts: i64) -> Vec<u8> {
        let mut section = section.to_vec();
        let Some(time) = self.time else { return section };
        let adjustment = (pts.wrapping_sub(time as i64) & TIME_MASK).to_be_bytes();
        section[4] = section[4] & 0xfe | adjustment[3];
        section[5..9].copy_from_slice(&adjustment[4..]);
        section.truncate(section.len() - CHECKSUM_BYTES);
        let checksum = crc32(&section);
        section.extend(checksum.to_be_bytes());
        section
    }

    fn read_command(&mut self, bits: &mut BitReader<'_>) -> Result<(), EndOfBits> {
        match bits.bits(8)? as u8 {
            INSERT => self.read_insert(bits)?,
            TIME_SIGNAL => {
                self.time = read_time(bits)?;
                // A damaged descriptor leaves a signal without a role.
                let _ = self.read_descriptors(bits);
            }
            NULL | BANDWIDTH_RESERVATION => self.is_idle = bits.bits(16)? == 0,
            _ => {}
        }
        Ok(())
    }

    /// Section 9.7.3.
    fn read_insert(&mut self, bits: &mut BitReader<'_>) -> Result<(), EndOfBits> {
        self.event_id = Some(bits.bits(32)?);
        if is_cancelled(bits)? {
            return Ok(());
        }
        self.role = if bits.flag()? { SpliceRole::Out } else { SpliceRole::In };
        let is_whole_program = bits.flag()?;
        let has_duration = bits.flag()?;
        let is_immediate = bits.flag()?;
        bits.skip(4)?;
        let components = if is_whole_program { 1 } else { bits.bits(8)? };
        for _ in 0..components {
            if !is_whole_program {
                bits.skip(8)?;
            }
            if !is_immediate {
                self.time = self.time.or(read_time(bits)?);
            }
        }
        if has_duration {
            bits.skip(7)?;
            self.duration = Some(duration_of(read_long(bits, 33)?));
        }
        Ok(())
    }

    /// Takes the role from the first segmentation descriptor that has one.
    fn read_descriptors(&mut self, bits: &mut BitReader<'_>) -> Result<(), EndOfBits> {
        const SEGMENTATION: u32 = 2;
        let length = bits.bits(16)? as usize;
        let end = bits.remaining().checked_sub(8 * length).ok_or(EndOfBits)?;
        while bits.remaining() > end && self.role == SpliceRole::Other {
            let tag = bits.bits(8)?;
            let length = bits.bits(8)? as usize;
            if tag == SEGMENTATION {
                self.read_segmentation(&mut bits.clone())?;
            }
            bits.skip(8 * length)?;
        }
        Ok(())
    }

    /// Section 10.3.3.
    fn read_segmentation(&mut self, bits: &mut BitReader<'_>) -> Result<(), EndOfBits> {
        const COMPONENT_BITS: usize = 48;
        if bits.bits(32)?.to_be_bytes() != *b"CUEI" {
            return Ok(());
        }
        self.event_id = Some(bits.bits(32)?);
        if is_cancelled(bits)? {
            return Ok(());
        }
        let is_whole_program = bits.flag()?;
        let has_duration = bits.flag()?;
        bits.skip(6)?;
        if !is_whole_program {
            let components = bits.bits(8)? as usize;
            bits.skip(components * COMPONENT_BITS)?;
        }
        self.duration = if has_duration { Some(duration_of(read_long(bits, 40)?)) } else { None };
        bits.skip(8)?;
        let upid_bytes = bits.bits(8)? as usize;
        bits.skip(8 * upid_bytes)?;
        // Table 23: breaks, advertisements, placement opportunities and blocks of ads. Each end follows its start.
        self.role = match bits.bits(8)? {
            0x22 | 0x30 | 0x32 | 0x34 | 0x36 | 0x44 | 0x46 => SpliceRole::Out,
            0x23 | 0x31 | 0x33 | 0x35 | 0x37 | 0x45 | 0x47 => SpliceRole::In,
            _ => SpliceRole::Other,
        };
        Ok(())
    }
}

fn is_cancelled(bits: &mut BitReader<'_>) -> Result<bool, EndOfBits> {
    Ok(bits.bits(8)? & 0x80 != 0)
}

/// `splice_time` (section 9.8.1).
fn read_time(bits: &mut BitReader<'_>) -> Result<Option<u64>, EndOfBits> {
    if !bits.flag()? {
        return bits.skip(7).map(|()| None);
    }
    bits.skip(6)?;
    read_long(bits, 33).map(Some)
}

fn read_long(bits: &mut BitReader<'_>, count: u32) -> Result<u64, EndOfBits> {
    Ok(u64::from(bits.bits(count - 32)?) << 32 | u64::from(bits.bits(32)?))
}

fn duration_of(ticks: u64) -> Duration {
    Duration::from_micros(ClockRate::VIDEO.to_micros(ticks as i64).unsigned_abs())
}

/// A `splice_insert` for tests, at a timestamp or at once. A break of this many seconds begins, or else one ends.
#[cfg(test)]
pub(crate) fn insert_section(event_id: u32, pts: Option<u64>, break_seconds: Option<u64>) -> Bytes {
    let is_out = u8::from(break_seconds.is_some());
    let mut command = event_id.to_be_bytes().to_vec();
    command.extend([0x7f, is_out << 7 | 0x40 | is_out << 5 | u8::from(pts.is_none()) << 4 | 0xf]);
    for ticks in pts.into_iter().chain(break_seconds.map(|seconds| seconds * 90_000)) {
        command.extend(&(0xfe << 32 | ticks).to_be_bytes()[3..]);
    }
    command.extend([0; 4]);
    let length = 17 + command.len() as u8;
    let head = [TABLE, 0x30, length, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xf0, command.len() as u8, INSERT];
    let section = [&head[..], &command, &[0, 0]].concat();
    [&section[..], &crc32(&section).to_be_bytes()].concat().into()
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;

    use super::*;

    fn sample(base64: &str) -> Splice {
        Splice::parse(&STANDARD.decode(base64).unwrap()).unwrap()
    }

    /// From section 14 of the standard.
    #[test]
    fn samples_of_the_standard() {
        let start = sample("/DA0AAAAAAAA///wBQb+cr0AUAAeAhxDVUVJSAAAjn/PAAGlmbAICAAAAAAsoKGKNAIAmsnRfg==");
        assert_eq!((start.role, start.event_id), (SpliceRole::Out, Some(0x4800_008e)));
        assert_eq!((start.pts(), start.duration), (Some(0x72bd_0050), Some(Duration::from_secs(307))));

        let insert = sample("/DAvAAAAAAAA///wFAVIAACPf+/+c2nALv4AUsz1AAAAAAAKAAhDVUVJAAABNWLbowo=");
        assert_eq!((insert.role, insert.pts()), (SpliceRole::Out, Some(0x7369_c02e)));
        assert_eq!(insert.duration.map(|duration| duration.as_millis()), Some(60_293));

        let end = sample("/DAvAAAAAAAA///wBQb+dGKQoAAZAhdDVUVJSAAAjn+fCAgAAAAALKChijUCAKnMZ1g=");
        assert_eq!((end.role, end.event_id), (SpliceRole::In, start.event_id));
    }

    #[test]
    fn retiming_changes_only_the_adjustment() {
        let section = insert_section(7, Some(TIME_MASK as u64 - 5), Some(30));
        let splice = Splice::parse(&section).unwrap();
        for pts in [0, 900_000, (1 << 33) + 17, -1] {
            let moved = Splice::parse(&splice.retimed(&section, pts)).unwrap();
            assert_eq!(moved.pts(), Some((pts & TIME_MASK) as u64));
            assert_eq!(Splice { adjustment: 0, ..moved }, splice);
        }
    }

    #[test]
    fn heartbeats_and_damaged_sections_are_no_messages() {
        let null = STANDARD.decode("/DARAAAAAAAAAP/wAAAAAHpPv/8=").unwrap();
        assert!(Splice::parse(&null).is_some() && Splice::message(null.into()).is_none());
        let section = insert_section(7, None, None);
        assert!(Splice::message(section.clone()).is_some());
        assert!((0..section.len()).all(|cut| Splice::message(section.slice(..cut)).is_none()));
    }
}
