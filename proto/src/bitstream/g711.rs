//! ITU-T G.711: one byte per sample.

use crate::media::{AudioLayout, G711Law};

/// Returns the bytes per sample across all channels; never zero.
pub const fn sample_bytes(layout: AudioLayout) -> usize {
    if layout.channels == 0 { 1 } else { layout.channels as usize }
}

/// Returns the byte that encodes silence.
pub const fn silence(law: G711Law) -> u8 {
    match law {
        G711Law::A => 0xd5,
        G711Law::Mu => 0xff,
    }
}

/// Expands a byte to a linear 16-bit sample.
pub const fn expand(law: G711Law, byte: u8) -> i16 {
    let code = match law {
        G711Law::A => byte ^ 0x55,
        G711Law::Mu => !byte,
    };
    let (segment, step) = (code >> 4 & 7, (code & 0x0f) as i16);
    let (magnitude, is_negative) = match law {
        G711Law::A if segment == 0 => (step * 16 + 8, code < 0x80),
        G711Law::A => ((step * 16 + 264) << (segment - 1), code < 0x80),
        G711Law::Mu => (((step * 8 + 132) << segment) - 132, code >= 0x80),
    };
    if is_negative { -magnitude } else { magnitude }
}

/// Compresses a linear 16-bit sample to a byte.
pub const fn compress(law: G711Law, sample: i16) -> u8 {
    let (magnitude, is_negative) = (sample.unsigned_abs(), sample < 0);
    let biased = if matches!(law, G711Law::Mu) { magnitude + 132 } else { magnitude };
    let biased = if biased > 0x7fff { 0x7fff } else { biased };
    let segment = (biased | 0xff).ilog2() - 7;
    let shift = if segment == 0 && matches!(law, G711Law::A) { 4 } else { segment + 3 };
    let code = (segment << 4) as u8 | (biased >> shift & 0x0f) as u8;
    match law {
        G711Law::A => (code | (!is_negative as u8) << 7) ^ 0x55,
        G711Law::Mu => !(code | (is_negative as u8) << 7),
    }
}

/// Returns the static payload type, if the rate and channels match one in RFC 3551 section 6.
pub const fn payload_type(law: G711Law, layout: AudioLayout) -> Option<u8> {
    match (law, layout.sample_rate, layout.channels) {
        (G711Law::Mu, 8000, 1) => Some(0),
        (G711Law::A, 8000, 1) => Some(8),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compress_inverts_expand() {
        for law in [G711Law::A, G711Law::Mu] {
            (0..=255).for_each(|byte| assert_eq!(expand(law, compress(law, expand(law, byte))), expand(law, byte)));
            assert_eq!(compress(law, 0), silence(law));
            assert!(expand(law, compress(law, i16::MIN)) < -32_000 && expand(law, compress(law, i16::MAX)) > 32_000);
        }
    }

    #[test]
    fn expansion_spans_the_range() {
        assert_eq!([0xff, 0x80, 0x00].map(|byte| expand(G711Law::Mu, byte)), [0, 32124, -32124]);
        assert_eq!([0xd5, 0x55, 0xaa, 0x2a].map(|byte| expand(G711Law::A, byte)), [8, -8, 32256, -32256]);
    }
}
