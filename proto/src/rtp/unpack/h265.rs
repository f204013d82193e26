//! H.265 (RFC 7798): single NAL unit packets, aggregation packets, fragmentation units.
//!
//! Decoding order numbers are not supported, because no known sender sets `sprop-max-don-diff` above 0. PACI packets
//! are rejected. After packet loss, the start of a unit is assumed intact if its first slice starts a picture
//! (`first_slice_segment_in_pic_flag`).

use bytes::Bytes;

use super::nal::{AggregatedNals, NalAssembler, NalKind, NonVclFragments, has_start_code, is_annex_b, split_annex_b};
use super::{UnpackReason, UnpackedUnit};
use crate::bitstream::h265::nal::PREFIX_SEI;
use crate::rtp::OrderedPacket;

#[derive(Debug, Default)]
pub(super) struct H265Unpacker {
    pub(super) unit: NalAssembler,
    non_vcl: NonVclFragments,
}

impl H265Unpacker {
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
        let [first, _, ..] = payload[..] else {
            return if payload.is_empty() { Ok(()) } else { self.unit.refuse(UnpackReason::Truncated) };
        };
        match first >> 1 & 0x3f {
            0 if is_annex_b(payload) => split_annex_b(payload.clone()).try_for_each(|nal| self.push_nal(nal)),
            AGGREGATION => self.push_aggregate(payload),
            FRAGMENTATION => self.push_fragment(payload),
            PACI => self.unit.refuse(UnpackReason::Unsupported(PACI)),
            _ => self.push_nal(payload.clone()),
        }
    }

    /// Adds a NAL unit. Reserved types (RFC 7798 section 4.4) and units with a truncated header are ignored.
    fn push_nal(&mut self, nal: Bytes) -> Result<(), UnpackReason> {
        self.end_non_vcl()?;
        match nal[..] {
            [first, second, ..] if !is_slice(first >> 1 & 0x3f, second) && has_start_code(&nal) => {
                split_annex_b(nal).try_for_each(|nal| self.push_nal(nal))
            }
            [first, _, ..] if first >> 1 & 0x3f < AGGREGATION => {
                self.unit.push(classify(first >> 1 & 0x3f, nal.get(2)), nal)
            }
            _ => Ok(()),
        }
    }

    /// Handles an aggregation packet (RFC 7798 section 4.4.2).
    fn push_aggregate(&mut self, payload: &Bytes) -> Result<(), UnpackReason> {
        for nal in AggregatedNals::new(payload.slice(2..)) {
            match nal {
                Ok(nal) => self.push_nal(nal)?,
                Err(reason) => return self.unit.refuse(reason),
            }
        }
        Ok(())
    }

    /// Handles a fragmentation unit (RFC 7798 section 4.4.3).
    fn push_fragment(&mut self, payload: &Bytes) -> Result<(), UnpackReason> {
        let [first, second, flags, slice, ..] = payload[..] else {
            return self.unit.refuse(UnpackReason::Truncated);
        };
        let nal_type = flags & 0x3f;
        if nal_type >= AGGREGATION {
            return self.unit.refuse(UnpackReason::Unsupported(nal_type));
        }
        let head = first & 0x81 | nal_type << 1;
        if !is_slice(nal_type, second) {
            return self.push_non_vcl(header(head, second), payload.slice(3..), flags);
        }
        if flags & START != 0 {
            self.end_non_vcl()?;
            self.unit.start(classify(nal_type, Some(&slice)), header(head, second))?;
        }
        self.unit.push_fragment(payload.slice(3..), flags & END != 0)
    }

    fn push_non_vcl(&mut self, header: Bytes, fragment: Bytes, flags: u8) -> Result<(), UnpackReason> {
        if flags & START != 0 {
            self.end_non_vcl()?;
            self.non_vcl.start(header);
        }
        if !self.non_vcl.push(fragment) {
            return self.unit.refuse_headless();
        }
        if flags & END != 0 { self.end_non_vcl() } else { Ok(()) }
    }

    fn end_non_vcl(&mut self) -> Result<(), UnpackReason> {
        let is_sei = |header: u8| header >> 1 & 0x3f == PREFIX_SEI;
        self.non_vcl.end(&mut self.unit, is_sei)?.map_or(Ok(()), |nal| self.push_nal(nal))
    }
}

/// Types below 32 are slices. A header's second byte is never zero (ITU-T H.265 section 7.4.2.2), so zero indicates a
/// start code.
const fn is_slice(nal_type: u8, second: u8) -> bool {
    nal_type < 32 && second != 0
}

/// Classifies a NAL unit by its type and the first byte after the header. Types below 32 are slices, and the top bit of
/// that byte marks the first slice of a picture (ITU-T H.265 section 7.3.6.1).
fn classify(nal_type: u8, slice: Option<&u8>) -> NalKind {
    match nal_type {
        0..32 => NalKind::Slice { first: slice.is_some_and(|byte| byte & 0x80 != 0) },
        _ => NalKind::Other,
    }
}

/// Returns a NAL unit header as `Bytes`. Layer 0 uses a static table; other layers allocate but are not seen in
/// practice.
fn header(first: u8, second: u8) -> Bytes {
    let at = (usize::from(first >> 1) << 3 | usize::from(second)) * 2;
    if first & 0x81 == 0 && second < 8 {
        Bytes::from_static(&HEADERS[at..at + 2])
    } else {
        Bytes::copy_from_slice(&[first, second])
    }
}

/// All layer 0 headers: 64 types times 8 values of `nuh_temporal_id_plus1`.
static HEADERS: [u8; 64 * 8 * 2] = {
    let mut headers = [0; 64 * 8 * 2];
    let mut at = 0;
    while at < 64 * 8 {
        headers[at * 2] = (at as u16 >> 3 << 1) as u8;
        headers[at * 2 + 1] = (at % 8) as u8;
        at += 1;
    }
    headers
};

const AGGREGATION: u8 = 48;
const FRAGMENTATION: u8 = 49;
const PACI: u8 = 50;

/// Flags of the FU header (RFC 7798 section 4.4.3).
const START: u8 = 0x80;
const END: u8 = 0x40;

#[cfg(test)]
mod tests {
    use super::super::tests::{UnpackerFixture, video};
    use super::*;
    use crate::media::{Codec, H265Config};
    use crate::rtp::golden::GoldenCapture;

    const SPS: &[u8] = &[0x42, 1, 9];
    const FIRST: &[u8] = &[0x26, 1, 0x80, 2];
    const SECOND: &[u8] = &[0x26, 1, 0x00, 3];

    fn feed() -> UnpackerFixture {
        UnpackerFixture::new(video(&Codec::H265(H265Config::default())))
    }

    #[test]
    fn captures_match_source_frames() {
        for text in [
            include_str!("../testdata/h265_ffmpeg.hex"),
            include_str!("../testdata/h265_gstreamer.hex"),
            include_str!("../testdata/h265_aggregate_gstreamer.hex"),
        ] {
            let new = || video(&Codec::H265(H265Config::default()));
            GoldenCapture::parse(text).check(&mut new());
            GoldenCapture::parse(text).check_each_loss(new, |nal| nal[0] >> 1 >= 32);
        }
    }

    #[test]
    fn fragmented_nal_header_is_rebuilt() {
        assert_eq!(header(0x26, 1), [0x26, 1][..]);
        assert_eq!(header(0x7e, 7), [0x7e, 7][..]);
        assert_eq!(header(0x27, 9), [0x27, 9][..]);
        let mut feed = feed().with_trusted_marker(FIRST);
        feed.push(1, 0, false, &[0x62, 1, 0x80 | 19, 0x80, 2]);
        feed.push(2, 0, true, &[0x62, 1, 0x40 | 19, 5]);
        assert_eq!(feed.take(), [(0, vec![vec![0x26, 1, 0x80, 2, 5]])]);
    }

    #[test]
    fn marked_parameter_sets_join_frame() {
        let mut feed = feed().with_trusted_marker(FIRST);
        feed.push(1, 0, true, SPS);
        feed.push(2, 0, true, FIRST);
        assert_eq!(feed.take(), [(0, vec![SPS.to_vec(), FIRST.to_vec()])]);
    }

    #[test]
    fn lost_first_slice_drops_frame() {
        let mut feed = feed();
        feed.push(1, 0, true, FIRST);
        feed.push(3, 90, true, SECOND);
        feed.push(5, 180, true, FIRST);
        assert_eq!(feed.take(), [(0, vec![FIRST.to_vec()]), (180, vec![FIRST.to_vec()])]);
        assert_eq!(feed.unpacker.take_dropped(), 1);
    }

    #[test]
    fn first_slice_is_optional_without_loss() {
        let mut feed = feed();
        feed.push(1, 0, true, SECOND);
        feed.push(2, 90, true, SECOND);
        assert_eq!(feed.take(), [(0, vec![SECOND.to_vec()]), (90, vec![SECOND.to_vec()])]);
    }

    #[test]
    fn annex_b_parameter_sets_are_split() {
        let stream = [&[0, 0, 0, 1][..], SPS, &[0, 0, 1], SPS].concat();
        let mut feed = feed().with_trusted_marker(FIRST);
        feed.push(1, 0, false, &[&[0x62, 0, 0x80][..], &stream[2..6]].concat());
        feed.push(2, 0, false, &[&[0x62, 0, 0x40][..], &stream[6..]].concat());
        feed.push(3, 0, true, FIRST);
        assert_eq!(feed.take(), [(0, vec![SPS.to_vec(), SPS.to_vec(), FIRST.to_vec()])]);
    }

    #[test]
    fn paci_and_short_packets_are_refused() {
        let mut feed = feed();
        feed.push(1, 0, false, &[0x64, 1, 0]);
        feed.push(2, 90, false, &[0x62]);
        feed.push(3, 180, false, &[0x62, 1, 0x80]);
        assert_eq!(feed.errors, [UnpackReason::Unsupported(50), UnpackReason::Truncated, UnpackReason::Truncated]);
        assert_eq!(feed.take(), []);
    }
}
