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
    fn expansion_spans_the_range() {
        assert_eq!([0xff, 0x80, 0x00].map(|byte| expand(G711Law::Mu, byte)), [0, 32124, -32124]);
        assert_eq!([0xd5, 0x55, 0xaa, 0x2a].map(|byte| expand(G711Law::A, byte)), [8, -8, 32256, -32256]);
    }
}
