//! AV1 (RTP payload format of the Alliance for Open Media, version 1.0.0).
//!
//! Each frame of a unit is an OBU without a size field. Temporal delimiters and tile lists are dropped, as the format
//! requires. After packet loss, the start of a temporal unit is assumed intact if its first packet does not continue an
//! OBU and its first OBU can start a frame. The format gives no way to detect a lost first packet that ended exactly at
//! a frame boundary within a multi-frame temporal unit.

use bytes::{Buf, Bytes};

use super::assembler::{FrameAssembler, byte};
use super::{UnpackReason, UnpackedUnit};
use crate::rtp::OrderedPacket;

#[derive(Debug, Default)]
pub(super) struct Av1Unpacker {
    unit: FrameAssembler,
}

impl Av1Unpacker {
    pub(super) fn push(
        &mut self,
        ordered: &OrderedPacket,
        ticks: i64,
        out: &mut impl FnMut(UnpackedUnit),
    ) -> Result<(), UnpackReason> {
        if self.unit.in_fragments() && self.unit.ticks() != ticks {
            self.unit.break_unit();
        }
        self.unit.begin(ordered, ticks, out);
        let mut pushed = self.push_payload(&ordered.packet.payload);
        if ordered.packet.marker {
            if self.unit.in_fragments() {
                pushed = self.unit.refuse(UnpackReason::FragmentMismatch);
            }
            self.unit.end(true, out);
        }
        pushed
    }

    pub(super) const fn dropped(&mut self) -> &mut u32 {
        self.unit.dropped()
    }

    /// Parses the aggregation header and the OBU elements that follow it (section 4.4).
    fn push_payload(&mut self, payload: &Bytes) -> Result<(), UnpackReason> {
        if payload.is_empty() || self.unit.is_broken() {
            return Ok(());
        }
        let flags = payload[0];
        let mut payload = payload.slice(1..);
        let mut continues = flags & CONTINUES != 0;
        if continues && !self.unit.in_fragments() {
            return self.unit.refuse_headless();
        }
        if !continues && self.unit.in_fragments() {
            return self.unit.refuse(UnpackReason::FragmentMismatch);
        }
        let count = flags >> 4 & 3;
        let mut number = 0;
        while !payload.is_empty() {
            // If the header gives an element count, the last element has no size field and fills the packet.
            number = u8::min(number + 1, 4);
            let Some(element) = take_element(&mut payload, number == count) else {
                return self.unit.refuse(UnpackReason::Truncated);
            };
            if core::mem::take(&mut continues) {
                self.unit.push_fragment(element)?;
            } else {
                self.push_obu(element, flags)?;
            }
            if !payload.is_empty() || flags & TO_BE_CONTINUED == 0 {
                self.unit.end_fragments();
            }
        }
        Ok(())
    }

    /// Adds a complete OBU or its first fragment.
    fn push_obu(&mut self, mut obu: Bytes, flags: u8) -> Result<(), UnpackReason> {
        let Some(header) = obu.first().copied() else { return Ok(()) };
        let obu_type = header >> 3 & 0x0f;
        if matches!(obu_type, TEMPORAL_DELIMITER | TILE_LIST) {
            return Ok(());
        }
        let may_begin = flags & NEW_SEQUENCE != 0 || !matches!(obu_type, TILE_GROUP | REDUNDANT_FRAME_HEADER);
        if self.unit.is_empty() && self.unit.may_lack_start() && !may_begin {
            return self.unit.refuse_headless();
        }
        if header & HAS_SIZE == 0 {
            return self.unit.push_fragment(obu);
        }
        let mut rest = obu.split_off(if header & HAS_EXTENSION != 0 { obu.len().min(2) } else { 1 });
        let Some(size) = take_leb128(&mut rest) else { return self.unit.refuse(UnpackReason::Truncated) };
        rest.truncate(size);
        self.unit.push_fragment(byte(header & !HAS_SIZE))?;
        self.unit.push_fragment(obu.split_off(1))?;
        self.unit.push_fragment(rest)
    }
}

fn take_element(payload: &mut Bytes, last: bool) -> Option<Bytes> {
    if last {
        return Some(core::mem::take(payload));
    }
    let size = take_leb128(payload)?;
    (size <= payload.len()).then(|| payload.split_to(size))
}

/// Reads a `leb128` value of at most eight bytes (AV1 specification section 4.10.5).
fn take_leb128(bytes: &mut Bytes) -> Option<usize> {
    let mut value = 0u64;
    for (at, byte) in bytes.iter().take(8).enumerate() {
        value |= u64::from(byte & 0x7f) << (7 * at);
        if byte & 0x80 == 0 {
            bytes.advance(at + 1);
            return usize::try_from(value).ok();
        }
    }
    None
}

/// Flags of the aggregation header: Z, Y, N.
const CONTINUES: u8 = 0x80;
const TO_BE_CONTINUED: u8 = 0x40;
const NEW_SEQUENCE: u8 = 0x08;

/// Flags of the OBU header (AV1 specification section 5.3.2).
const HAS_EXTENSION: u8 = 0x04;
const HAS_SIZE: u8 = 0x02;

/// OBU types (AV1 specification section 6.2.2).
const TEMPORAL_DELIMITER: u8 = 2;
const TILE_GROUP: u8 = 4;
const REDUNDANT_FRAME_HEADER: u8 = 7;
const TILE_LIST: u8 = 8;

#[cfg(test)]
mod tests {
    use super::super::tests::{UnpackerFixture, video};
    use super::*;
    use crate::media::{Av1Config, Codec};
    use crate::rtp::golden::GoldenCapture;

    const SEQUENCE: &[u8] = &[1 << 3, 9];
    const FRAME: &[u8] = &[6 << 3, 1, 2];

    fn feed() -> UnpackerFixture {
        UnpackerFixture::new(video(&Codec::Av1(Av1Config::default())))
    }

    #[test]
    fn capture_matches_source_units() {
        let golden = GoldenCapture::parse(include_str!("../testdata/av1_ffmpeg.hex"));
        golden.check(&mut video(&Codec::Av1(Av1Config::default())));
        golden.check_each_loss(|| video(&Codec::Av1(Av1Config::default())), |_| false);
    }

    #[test]
    fn parses_sized_and_counted_elements() {
        for (flags, last_size) in [(0x28, &[][..]), (0x08, &[3])] {
            let mut feed = feed();
            let payload = [&[flags, 1, TEMPORAL_DELIMITER << 3, 2][..], SEQUENCE, last_size, FRAME].concat();
            let payload = if flags == 0x28 { [&[flags, 2][..], SEQUENCE, FRAME].concat() } else { payload };
            feed.push(1, 0, true, &payload);
            assert_eq!(feed.take(), [(0, vec![SEQUENCE.to_vec(), FRAME.to_vec()])]);
        }
    }

    #[test]
    fn reassembles_obu_without_size_field() {
        let mut feed = feed();
        feed.push(1, 0, false, &[0x50, 6 << 3 | 6, 0x20, 5, b'a', b'b']);
        feed.push(2, 0, false, &[0xd0, b'c']);
        feed.push(3, 0, true, &[0xa0, 2, b'd', b'e', 5 << 3, 7]);
        assert_eq!(feed.take(), [(0, vec![[&[6 << 3 | 4, 0x20], &b"abcde"[..]].concat(), vec![5 << 3, 7]])]);
    }

    #[test]
    fn mismatched_fragment_drops_unit() {
        let mut feed = feed();
        feed.push(1, 0, true, &[0x10, 6 << 3, 1]);
        feed.push(2, 90, true, &[0x90, 1]);
        feed.push(3, 180, false, &[0x50, 6 << 3, 1]);
        feed.push(4, 180, true, &[0x10, 6 << 3, 1]);
        feed.push(5, 270, true, &[0x50, 6 << 3, 1]);
        feed.push(6, 360, true, &[0x00, 9, 6 << 3]);
        assert_eq!(
            feed.errors,
            [
                UnpackReason::FragmentWithoutStart,
                UnpackReason::FragmentMismatch,
                UnpackReason::FragmentMismatch,
                UnpackReason::Truncated
            ]
        );
        assert_eq!((feed.take().len(), feed.unpacker.take_dropped()), (1, 4));
    }

    #[test]
    fn loss_drops_only_affected_unit() {
        let mut feed = feed();
        feed.push(1, 0, false, &[0x50, 6 << 3, 1]);
        feed.push(3, 0, true, &[0x90, 3]);
        feed.push(4, 90, true, &[0x10, 6 << 3, 4]);
        feed.push(6, 180, true, &[0x10, 6 << 3, 5]);
        feed.push(8, 270, true, &[0x10, TILE_GROUP << 3, 6]);
        let ticks: Vec<i64> = feed.take().iter().map(|(ticks, _)| *ticks).collect();
        assert_eq!((ticks, feed.unpacker.take_dropped()), (vec![90, 180], 2));
        assert_eq!(feed.errors, []);
    }
}
