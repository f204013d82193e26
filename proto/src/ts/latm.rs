//! Writes AAC as LOAS/LATM (ISO/IEC 14496-3 sections 1.7.2 and 1.7.3), for configurations that ADTS cannot express.

use crate::bits::BitWriter;

/// Largest `audioMuxLengthBytes`.
const ELEMENT_BYTES_MAX: usize = (1 << 13) - 1;

/// Builds an `AudioSyncStream` element with its configuration. Returns `None` if the access unit does not fit.
pub(super) fn element(asc: &[u8], unit: &[u8]) -> Option<Vec<u8>> {
    let mut bits = BitWriter::default();
    // useSameStreamMux, then a version 1 StreamMuxConfig, which has an explicit configuration length.
    bits.put(0, 1);
    bits.put(1, 1);
    bits.put(0, 1);
    latm_value(&mut bits, 0);
    // allStreamsSameTimeFraming, numSubFrames, numProgram, numLayer.
    bits.put(1, 1);
    bits.put(0, 6 + 4 + 3);
    latm_value(&mut bits, u32::try_from(asc.len() * 8).ok()?);
    asc.iter().for_each(|byte| bits.put(u32::from(*byte), 8));
    // frameLengthType, latmBufferFullness, otherDataPresent, crcCheckPresent.
    bits.put(0, 3);
    bits.put(0xff, 8);
    bits.put(0, 2);
    let mut left = unit.len();
    while left >= 255 {
        bits.put(255, 8);
        left -= 255;
    }
    bits.put(left as u32, 8);
    unit.iter().for_each(|byte| bits.put(u32::from(*byte), 8));
    let body = bits.bytes;
    if body.len() > ELEMENT_BYTES_MAX {
        return None;
    }
    let length = body.len() as u16;
    let mut element = vec![0x56, 0xe0 | (length >> 8) as u8, length as u8];
    element.extend_from_slice(&body);
    Some(element)
}

/// Writes a `LatmGetValue`: the byte count minus one, then the bytes.
fn latm_value(bits: &mut BitWriter, value: u32) {
    let bytes = (32 - value.leading_zeros()).div_ceil(8).max(1);
    bits.put(bytes - 1, 2);
    bits.put(value, bytes * 8);
}
