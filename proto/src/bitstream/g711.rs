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

/// Returns the static payload type, if the rate and channels match one in RFC 3551 section 6.
pub const fn payload_type(law: G711Law, layout: AudioLayout) -> Option<u8> {
    match (law, layout.sample_rate, layout.channels) {
        (G711Law::Mu, 8000, 1) => Some(0),
        (G711Law::A, 8000, 1) => Some(8),
        _ => None,
    }
}
