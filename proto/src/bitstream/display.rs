//! Display properties from the first part of the VUI, which is the same in H.264 and H.265.

use super::{BitstreamError, skip_ue};
use crate::bits::BitReader;

/// The dynamic range of video, derived from its transfer characteristics (ITU-T H.273 table 3).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DynamicRange {
    /// Standard, or unspecified.
    #[default]
    Standard,
    /// Perceptual quantisation: HDR10, Dolby Vision.
    Pq,
    /// Hybrid log-gamma.
    Hlg,
}

impl DynamicRange {
    /// Maps `transfer_characteristics` to a dynamic range.
    pub const fn of_transfer(characteristics: u32) -> Self {
        match characteristics {
            16 => Self::Pq,
            18 => Self::Hlg,
            _ => Self::Standard,
        }
    }
}

/// Reads the aspect ratio, overscan, colour and chroma location fields (ITU-T H.264 section E.1.1, H.265 E.2.1).
pub(super) fn read_range(bits: &mut BitReader<'_>) -> Result<DynamicRange, BitstreamError> {
    const EXTENDED_SAR: u32 = 255;
    let mut range = DynamicRange::default();
    if bits.flag()? && bits.bits(8)? == EXTENDED_SAR {
        bits.skip(32)?;
    }
    if bits.flag()? {
        bits.skip(1)?;
    }
    if bits.flag()? {
        bits.skip(4)?;
        if bits.flag()? {
            let [_primaries, transfer, _matrix] = [bits.bits(8)?, bits.bits(8)?, bits.bits(8)?];
            range = DynamicRange::of_transfer(transfer);
        }
    }
    if bits.flag()? {
        skip_ue(bits, 2)?;
    }
    Ok(range)
}
