//! AAC (RFC 3640): several access units per packet, or one fragmented access unit.
//!
//! Each packet starts with AU headers: a size and index for the first access unit, and a size and index delta for the
//! others. Every fragment carries the size of the entire access unit, which is emitted once the fragments add up to
//! that size. This also detects a lost first fragment. Interleaved units are emitted in arrival order, each with its
//! own timestamp.
//!
//! Some cameras leave an ADTS header on each access unit, and some send ADTS frames without AU headers. The ADTS
//! header is stripped. It comes from the encoder, so its format replaces that of the SDP if the two differ.

use bytes::Bytes;

use super::aac_clock::AacClock;
use super::fragments::FragmentAssembler;
use super::{PayloadFormat, UnpackReason, UnpackedUnit};
use crate::bits::{BitReader, EndOfBits};
use crate::bitstream::aac::{Adts, AudioSpecificConfig, LOW_COMPLEXITY, build_asc};
use crate::media::{AacConfig, Payload};
use crate::rtp::OrderedPacket;
use crate::time::ClockRate;

#[derive(Debug)]
pub(super) struct AacUnpacker {
    format: PayloadFormat,
    /// The core's sample rate and channels, which ADTS headers are compared with.
    layout: (u32, u8),
    clock: Box<AacClock>,
    partial: FragmentAssembler,
    /// Whether the open frame began with a bare ADTS header, so that its fragments have no AU headers.
    is_partial_bare: bool,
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
        let rate = if config.sample_rate == 0 { clock_rate.hertz() } else { config.sample_rate };
        let core = AudioSpecificConfig::parse(&config.asc);
        Self {
            format,
            layout: core.map_or((rate, config.channels), |core| (core.sample_rate, core.channels)),
            clock: Box::new(AacClock::new(clock_rate, rate, samples)),
            partial: FragmentAssembler::default(),
            is_partial_bare: false,
        }
    }

    /// Returns the configuration of the payload's ADTS header, if its rate or channels differ from the current ones.
    pub(super) fn correct_config(&mut self, payload: &Bytes) -> Option<AacConfig> {
        let adts = match Adts::parse(payload) {
            Ok(adts) => self.partial.size().is_none().then_some(adts)?,
            Err(_) => {
                let (headers, data) = self.split(payload)?;
                let mut bits = headers.bits;
                let first = self.read_header(&mut BitReader::new(&headers.bytes), &mut bits, true).ok()?;
                let size = first.map_or(data.len(), |(size, _)| size);
                Adts::parse(&data).ok().filter(|adts| adts.frame_len == size)?
            }
        };
        // Without channels, the header refers to a program config element, which the SDP may have.
        if adts.channels == 0 || (adts.sample_rate, adts.channels) == self.layout {
            return None;
        }
        // Devices often write the profile field off by one, and all of them encode AAC LC.
        let asc = build_asc(LOW_COMPLEXITY, adts.sample_rate, adts.channels)?;
        self.layout = (adts.sample_rate, adts.channels);
        self.clock.set_sample_rate(adts.sample_rate);
        Some(AacConfig { asc, sample_rate: adts.sample_rate, channels: adts.channels })
    }

    pub(super) fn corrected_ticks(&self, ticks: i64) -> i64 {
        self.clock.corrected(ticks)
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
        let ticks = self.clock.on_packet(ticks, ordered.lost_before > 0);
        let payload = &ordered.packet.payload;
        let marker = ordered.packet.marker;
        let mut units = 0;
        let out = &mut |unit| {
            units += 1;
            out(unit);
        };
        let pushed = if let Some(size) = self.partial.size()
            && self.is_partial_bare
            && self.partial.continues(ticks, None)
        {
            self.push_fragment(size, payload.clone(), ticks, marker, out)
        } else if Adts::parse(payload).is_ok() {
            // As a length, the sync word would announce 8 kB of AU headers.
            self.push_bare_adts(payload.clone(), marker, ticks, out)
        } else {
            self.is_partial_bare = false;
            match self.split(payload) {
                Some((headers, data)) => self.push_units(&headers, data, marker, ticks, out),
                None => self.partial.refuse(UnpackReason::Truncated),
            }
        };
        self.clock.count_units(units);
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

    fn push_bare_adts(
        &mut self,
        mut data: Bytes,
        marker: bool,
        ticks: i64,
        out: &mut impl FnMut(UnpackedUnit),
    ) -> Result<(), UnpackReason> {
        let mut index = 0;
        while !data.is_empty() {
            let Ok(adts) = Adts::parse(&data) else { return self.partial.refuse(UnpackReason::BadFrameHeader) };
            if adts.frame_len > data.len() {
                if index > 0 || data.len() <= adts.header_len {
                    return self.partial.refuse(UnpackReason::Truncated);
                }
                self.is_partial_bare = true;
                return self.partial.start(ticks, adts.frame_len - adts.header_len, data.slice(adts.header_len..));
            }
            self.emit(data.split_to(adts.frame_len), self.clock.ticks_of(index, ticks), marker, out);
            index += 1;
        }
        Ok(())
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
            self.emit(unit, self.clock.ticks_of(index, ticks), marker, out);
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
