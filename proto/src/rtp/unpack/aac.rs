//! AAC (RFC 3640): several access units per packet, or one fragmented access unit.
//!
//! Each packet starts with AU headers: a size and index for the first access unit, and a size and index delta for the
//! others. Every fragment carries the size of the entire access unit, which is emitted once the fragments add up to
//! that size. This also detects a lost first fragment. Interleaved units are emitted in arrival order, each with its
//! own timestamp. Some cameras leave an ADTS header on each access unit; it is stripped.

use bytes::Bytes;

use super::fragments::FragmentAssembler;
use super::{PayloadFormat, UnpackReason, UnpackedUnit};
use crate::bits::{BitReader, EndOfBits};
use crate::media::{AacConfig, Payload};
use crate::rtp::OrderedPacket;
use crate::time::ClockRate;

#[derive(Debug)]
pub(super) struct AacUnpacker {
    format: PayloadFormat,
    /// An access unit lasts `unit_ticks / unit_rate` ticks.
    unit_ticks: u64,
    unit_rate: u64,
    partial: FragmentAssembler,
}

impl AacUnpacker {
    pub(super) fn new(config: &AacConfig, clock_rate: ClockRate, format: PayloadFormat) -> Self {
        let limit = |bits: u8| bits.min(32);
        let format = PayloadFormat {
            size_length: limit(format.size_length),
            index_length: limit(format.index_length),
            index_delta_length: limit(format.index_delta_length),
        };
        let samples = samples_per_unit(&config.asc).unwrap_or(1024);
        let clock = clock_rate.hertz();
        let rate = if config.sample_rate == 0 { clock } else { config.sample_rate };
        let unit_ticks = u64::from(samples) * u64::from(clock);
        Self { format, unit_ticks, unit_rate: u64::from(rate), partial: FragmentAssembler::default() }
    }

    pub(super) fn push(
        &mut self,
        ordered: &OrderedPacket,
        ticks: i64,
        out: &mut impl FnMut(UnpackedUnit),
    ) -> Result<(), UnpackReason> {
        if ordered.lost_before > 0 {
            self.partial.abandon();
        }
        if ordered.packet.payload.is_empty() {
            return Ok(());
        }
        let pushed = match self.split(&ordered.packet.payload) {
            Some((headers, data)) => self.push_units(&headers, data, ordered.packet.marker, ticks, out),
            None => self.partial.refuse(UnpackReason::Truncated),
        };
        if ordered.packet.marker {
            self.partial.abandon();
        }
        pushed
    }

    pub(super) const fn dropped(&mut self) -> &mut u32 {
        self.partial.dropped()
    }

    /// Splits a payload into the AU headers and the data (RFC 3640 section 3.2.1).
    fn split(&self, payload: &Bytes) -> Option<(AuHeaders, Bytes)> {
        if self.format.size_length == 0 {
            // Without a size field, there is no header section.
            return Some((AuHeaders { bytes: Bytes::new(), bits: 0 }, payload.clone()));
        }
        let bits = usize::from(u16::from_be_bytes(*payload.first_chunk()?));
        let end = 2 + bits.div_ceil(8);
        let bytes = payload.get(2..end).map(|_| payload.slice(2..end))?;
        Some((AuHeaders { bytes, bits }, payload.slice(end..)))
    }

    fn push_units(
        &mut self,
        headers: &AuHeaders,
        mut data: Bytes,
        marker: bool,
        ticks: i64,
        out: &mut impl FnMut(UnpackedUnit),
    ) -> Result<(), UnpackReason> {
        let mut reader = BitReader::new(&headers.bytes);
        let mut left = headers.bits;
        let (mut index, mut first) = (0, true);
        if left == 0 {
            self.emit(data, ticks, marker, out);
            return Ok(());
        }
        while let Ok(Some((size, step))) = self.read_header(&mut reader, &mut left, first) {
            index += step;
            if size > data.len() {
                // A fragment must be the only access unit in its packet (RFC 3640 section 3.2.3.1).
                return if first && left == 0 {
                    self.push_fragment(size, data, ticks, marker, out)
                } else {
                    self.partial.refuse(UnpackReason::Truncated)
                };
            }
            let unit = data.split_to(size);
            self.emit(unit, self.ticks_of(index, ticks), marker, out);
            first = false;
        }
        if first { self.partial.refuse(UnpackReason::Truncated) } else { Ok(()) }
    }

    /// Returns the size of the next access unit and its index relative to the previous one.
    fn read_header(
        &self,
        reader: &mut BitReader<'_>,
        left: &mut usize,
        first: bool,
    ) -> Result<Option<(usize, u64)>, EndOfBits> {
        let index_length = if first { self.format.index_length } else { self.format.index_delta_length };
        let length = usize::from(self.format.size_length) + usize::from(index_length);
        if *left < length {
            return Ok(None);
        }
        *left -= length;
        let size = reader.bits(u32::from(self.format.size_length))? as usize;
        let index = u64::from(reader.bits(u32::from(index_length))?);
        // The first index only matters for interleaving. The RTP timestamp always belongs to the first unit.
        Ok(Some((size, if first { 0 } else { index + 1 })))
    }

    fn push_fragment(
        &mut self,
        size: usize,
        data: Bytes,
        ticks: i64,
        marker: bool,
        out: &mut impl FnMut(UnpackedUnit),
    ) -> Result<(), UnpackReason> {
        if !self.partial.continues(ticks, None) || self.partial.size() != Some(size) {
            return self.partial.start(ticks, size, data);
        }
        if let Some(payload) = self.partial.push(data)? {
            out(UnpackedUnit { ticks, payload, marker });
        }
        Ok(())
    }

    fn emit(&mut self, unit: Bytes, ticks: i64, marker: bool, out: &mut impl FnMut(UnpackedUnit)) {
        self.partial.abandon();
        let unit = without_adts(unit);
        if !unit.is_empty() {
            out(UnpackedUnit { ticks, payload: Payload::single(unit), marker });
        }
    }

    fn ticks_of(&self, index: u64, ticks: i64) -> i64 {
        let behind = u128::from(index) * u128::from(self.unit_ticks) / u128::from(self.unit_rate);
        ticks.saturating_add(i64::try_from(behind).unwrap_or(i64::MAX))
    }
}

struct AuHeaders {
    bytes: Bytes,
    bits: usize,
}

/// Strips an ADTS header, if present (ISO/IEC 14496-3 section 1.A.2.2). A raw access unit cannot start with the
/// twelve one bits of the sync word, because they would encode an end element followed by more data.
fn without_adts(unit: Bytes) -> Bytes {
    let [0xff, second, _, a, b, c, _, ..] = unit[..] else { return unit };
    let length = usize::from(a & 3) << 11 | usize::from(b) << 3 | usize::from(c) >> 5;
    let header = if second & 1 == 1 { 7 } else { 9 };
    if second & 0xf6 == 0xf0 && length == unit.len() && length >= header { unit.slice(header..) } else { unit }
}

/// Returns the samples per access unit at the core rate, from the AudioSpecificConfig (ISO/IEC 14496-3 section
/// 1.6.2.1).
fn samples_per_unit(asc: &[u8]) -> Result<u32, EndOfBits> {
    let mut reader = BitReader::new(asc);
    let mut object_type = read_object_type(&mut reader)?;
    skip_rate(&mut reader)?;
    reader.skip(4)?;
    if matches!(object_type, 5 | 29) {
        skip_rate(&mut reader)?;
        object_type = read_object_type(&mut reader)?;
    }
    let short = reader.flag()?;
    Ok(match (object_type, short) {
        // Low delay and enhanced low delay.
        (23 | 39, false) => 512,
        (23 | 39, true) => 480,
        (_, false) => 1024,
        (_, true) => 960,
    })
}

fn read_object_type(reader: &mut BitReader<'_>) -> Result<u32, EndOfBits> {
    match reader.bits(5)? {
        31 => Ok(32 + reader.bits(6)?),
        object_type => Ok(object_type),
    }
}

fn skip_rate(reader: &mut BitReader<'_>) -> Result<(), EndOfBits> {
    if reader.bits(4)? == 15 { reader.skip(24) } else { Ok(()) }
}

#[cfg(test)]
#[path = "aac_tests.rs"]
mod tests;
