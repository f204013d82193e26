//! Serializes units as MP4 samples.

use bytes::BufMut;

use crate::bitstream::av1;
use crate::media::{Codec, Frame, G711Law, Unit};

/// The size of the length prefix of each NAL unit.
const LENGTH_BYTES: usize = 4;

/// Returns the number of bytes that [`put`] writes.
pub(super) fn len(codec: &Codec, unit: &Unit) -> usize {
    match codec {
        Codec::H264(_) | Codec::H265(_) => unit.payload.frames().map(|frame| LENGTH_BYTES + frame.len()).sum(),
        Codec::Av1(_) => unit.payload.frames().map(obu_len).sum(),
        Codec::G711(..) => unit.payload.len() * 2,
        _ => unit.payload.len(),
    }
}

/// Writes a unit.
pub(super) fn put(codec: &Codec, unit: &Unit, out: &mut Vec<u8>) {
    match codec {
        // Parameter sets stay in band: ffmpeg reads only the first initialisation segment and needs them to see a
        // resize.
        Codec::H264(_) | Codec::H265(_) => {
            for frame in unit.payload.frames() {
                out.put_u32(frame.len() as u32);
                put_frame(frame, out);
            }
        }
        Codec::Av1(_) => unit.payload.frames().for_each(|frame| put_obu(frame, out)),
        Codec::G711(law, _) => {
            for byte in unit.payload.frames().flat_map(|frame| frame.slices()).flatten() {
                out.put_i16(linear(*law, *byte));
            }
        }
        _ => unit.payload.frames().for_each(|frame| put_frame(frame, out)),
    }
}

fn put_frame(frame: Frame<'_>, out: &mut Vec<u8>) {
    frame.slices().iter().for_each(|slice| out.extend_from_slice(slice));
}

/// OBUs arrive without a size field, but MP4 requires one (AV1 in ISOBMFF, section 2.4).
fn obu_len(frame: Frame<'_>) -> usize {
    let body = frame.len().saturating_sub(av1::header_len(frame.get(0).unwrap_or_default()));
    frame.len() + av1::write_leb128(body as u32, &mut [0; 5]).len()
}

fn put_obu(frame: Frame<'_>, out: &mut Vec<u8>) {
    let header = frame.get(0).unwrap_or_default();
    let head = av1::header_len(header).min(frame.len());
    out.put_u8(header | 2);
    if head > 1 {
        out.put_u8(frame.get(1).unwrap_or_default());
    }
    out.put_slice(av1::write_leb128((frame.len() - head) as u32, &mut [0; 5]));
    let mut skip = head;
    for slice in frame.slices() {
        let rest = slice.get(skip..).unwrap_or_default();
        skip = skip.saturating_sub(slice.len());
        out.put_slice(rest);
    }
}

/// Expands a G.711 byte to a 16-bit sample (ITU-T G.711).
fn linear(law: G711Law, byte: u8) -> i16 {
    match law {
        G711Law::Mu => {
            let byte = !byte;
            let magnitude = ((i16::from(byte & 0xf) << 3) + 0x84) << (byte >> 4 & 7);
            if byte & 0x80 == 0 { magnitude - 0x84 } else { 0x84 - magnitude }
        }
        G711Law::A => {
            let byte = byte ^ 0x55;
            let exponent = byte >> 4 & 7;
            let mantissa = i16::from(byte & 0xf) << 4;
            let magnitude = if exponent == 0 { mantissa + 8 } else { (mantissa + 0x108) << (exponent - 1) };
            if byte & 0x80 == 0 { -magnitude } else { magnitude }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn g711_matches_reference_values() {
        assert_eq!([0xff, 0x00, 0x80, 0xf0].map(|byte| linear(G711Law::Mu, byte)), [0, -32_124, 32_124, 120]);
        assert_eq!([0xd5, 0x55, 0x2a, 0xaa].map(|byte| linear(G711Law::A, byte)), [8, -8, -32_256, 32_256]);
    }
}
