//! H.264 (RFC 6184): single NAL unit packets, STAP-A, STAP-B, FU-A, FU-B.
//!
//! Interleaved packets are processed in arrival order, ignoring their decoding order numbers. MTAPs are rejected: they
//! would need reordering by timestamp, and no known sender uses them. After packet loss, the start of a unit is assumed
//! intact if its first slice starts a picture (`first_mb_in_slice` is 0).

use bytes::Bytes;

use super::assembler::byte;
use super::nal::{AggregatedNals, NalAssembler, NalKind, NonVclFragments, has_start_code, is_annex_b, split_annex_b};
use super::{UnpackReason, UnpackedUnit};
use crate::bitstream::h264::nal::SEI;
use crate::rtp::OrderedPacket;

#[derive(Debug, Default)]
pub(super) struct H264Unpacker {
    pub(super) unit: NalAssembler,
    non_vcl: NonVclFragments,
}

impl H264Unpacker {
    pub(super) fn push(
        &mut self,
        ordered: &OrderedPacket,
        ticks: i64,
        out: &mut impl FnMut(UnpackedUnit),
    ) -> Result<(), UnpackReason> {
        self.unit.begin(ordered, ticks, out);
        self.non_vcl.discard_stale(ordered, ticks);
        let mut pushed = self.push_payload(&ordered.packet.payload);
        if ordered.packet.marker {
            pushed = pushed.and(self.end_non_vcl());
        }
        self.unit.finish(ordered.packet.marker, out);
        pushed
    }

    pub(super) const fn dropped(&mut self) -> &mut u32 {
        self.unit.dropped()
    }

    fn push_payload(&mut self, payload: &Bytes) -> Result<(), UnpackReason> {
        let Some(first) = payload.first() else { return Ok(()) };
        match first & 0x1f {
            0 if is_annex_b(payload) => split_annex_b(payload.clone()).try_for_each(|nal| self.push_nal(nal)),
            STAP_A => self.push_aggregate(payload, 1),
            STAP_B => self.push_aggregate(payload, 3),
            FU_A => self.push_fragment(payload, 2),
            FU_B => self.push_fragment(payload, 4),
            mtap @ (26 | 27) => self.unit.refuse(UnpackReason::Unsupported(mtap)),
            _ => self.push_nal(payload.clone()),
        }
    }

    /// Adds a NAL unit. Reserved types are ignored (RFC 6184 section 5.2).
    fn push_nal(&mut self, nal: Bytes) -> Result<(), UnpackReason> {
        self.end_non_vcl()?;
        match nal.first().map_or(0, |header| header & 0x1f) {
            // Do not scan slices for start codes: they are large, and no known sender appends NAL units to them.
            nal_type if !is_slice(nal_type) && has_start_code(&nal) => {
                split_annex_b(nal).try_for_each(|nal| self.push_nal(nal))
            }
            0 | 24.. => Ok(()),
            nal_type => self.unit.push(classify(nal_type, nal.get(1)), nal),
        }
    }

    /// Adds the aggregated NAL units that follow a header of `skip` bytes (RFC 6184 section 5.7.1).
    fn push_aggregate(&mut self, payload: &Bytes, skip: usize) -> Result<(), UnpackReason> {
        if payload.len() < skip {
            return self.unit.refuse(UnpackReason::Truncated);
        }
        for nal in AggregatedNals::new(payload.slice(skip..)) {
            match nal {
                Ok(nal) => self.push_nal(nal)?,
                Err(reason) => return self.unit.refuse(reason),
            }
        }
        Ok(())
    }

    /// Adds the fragment that follows a header of `skip` bytes (RFC 6184 section 5.8).
    fn push_fragment(&mut self, payload: &Bytes, skip: usize) -> Result<(), UnpackReason> {
        let [indicator, flags, ..] = payload[..] else { return self.unit.refuse(UnpackReason::Truncated) };
        if payload.len() <= skip {
            // Empty fragments are allowed (RFC 6184 section 5.8), but we need the first byte of a start fragment.
            return if flags & START != 0 { self.unit.refuse(UnpackReason::Truncated) } else { Ok(()) };
        }
        if matches!(flags & 0x1f, 24..) {
            return self.unit.refuse(UnpackReason::Unsupported(flags & 0x1f));
        }
        let header = indicator & 0xe0 | flags & 0x1f;
        if !is_slice(flags & 0x1f) {
            return self.push_non_vcl(header, payload.slice(skip..), flags);
        }
        if flags & START != 0 {
            self.end_non_vcl()?;
            self.unit.start(classify(flags & 0x1f, payload.get(skip)), byte(header))?;
        }
        self.unit.push_fragment(payload.slice(skip..), flags & END != 0)
    }

    fn push_non_vcl(&mut self, header: u8, fragment: Bytes, flags: u8) -> Result<(), UnpackReason> {
        if flags & START != 0 {
            self.end_non_vcl()?;
            self.non_vcl.start(byte(header));
        }
        if !self.non_vcl.push(fragment) {
            return self.unit.refuse_headless();
        }
        if flags & END != 0 { self.end_non_vcl() } else { Ok(()) }
    }

    fn end_non_vcl(&mut self) -> Result<(), UnpackReason> {
        let is_sei = |header| header & 0x1f == SEI;
        self.non_vcl.end(&mut self.unit, is_sei)?.map_or(Ok(()), |nal| self.push_nal(nal))
    }
}

const fn is_slice(nal_type: u8) -> bool {
    matches!(nal_type, 1..=5)
}

/// Classifies a NAL unit by its type and the first byte after the header. A slice starts with `first_mb_in_slice` as
/// ue(v), which encodes 0 as a single 1 bit (ITU-T H.264 section 7.3.3).
fn classify(nal_type: u8, slice: Option<&u8>) -> NalKind {
    match nal_type {
        1 | 2 | 5 => NalKind::Slice { first: slice.is_some_and(|byte| byte & 0x80 != 0) },
        _ => NalKind::Other,
    }
}

const STAP_A: u8 = 24;
const STAP_B: u8 = 25;
const FU_A: u8 = 28;
const FU_B: u8 = 29;

/// Flags of the FU header (RFC 6184 section 5.8).
const START: u8 = 0x80;
const END: u8 = 0x40;

#[cfg(test)]
#[path = "h264_tests.rs"]
mod tests;
