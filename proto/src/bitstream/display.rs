//! Display properties from the first part of the VUI, which is the same in H.264 and H.265.

use super::{BitstreamError, h264, h265, skip_ue};
use crate::bits::BitReader;
use crate::media::Codec;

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

/// How decoded samples are meant to be shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PixelFormat {
    /// The width and height of a pixel, if specified. Neither is zero.
    pub aspect: Option<(u16, u16)>,
    /// Samples use all values, rather than 16 to 235 at 8 bits.
    pub is_full_range: bool,
    /// `matrix_coefficients` (ITU-T H.273 table 4), if present.
    pub matrix: Option<u8>,
}

impl PixelFormat {
    /// Reads it from the SPS of H.264 or H.265.
    pub fn of(codec: &Codec) -> Option<Self> {
        match codec {
            Codec::H264(config) => Some(h264::Sps::parse(config.sps.first()?).ok()?.pixels),
            Codec::H265(config) => Some(h265::Sps::parse(config.sps.first()?).ok()?.pixels),
            _ => None,
        }
    }

    /// The width and height of a pixel, unless it is square or has a shape that no real format uses.
    pub fn stretch(self) -> Option<(u32, u32)> {
        let (width, height) = self.aspect.map(|(width, height)| (u32::from(width), u32::from(height)))?;
        (width != height && width <= height * 4 && height <= width * 4).then_some((width, height))
    }
}

/// The pixel aspect ratios for `aspect_ratio_idc` 1 to 16 (ITU-T H.264 table E-1).
#[rustfmt::skip]
const ASPECTS: [(u16, u16); 16] = [
    (1, 1), (12, 11), (10, 11), (16, 11), (40, 33), (24, 11), (20, 11), (32, 11),
    (80, 33), (18, 11), (15, 11), (64, 33), (160, 99), (4, 3), (3, 2), (2, 1),
];

/// Reads the aspect ratio, overscan, colour and chroma location fields (ITU-T H.264 section E.1.1, H.265 E.2.1).
pub(super) fn read(bits: &mut BitReader<'_>) -> Result<(DynamicRange, PixelFormat), BitstreamError> {
    const EXTENDED_SAR: u32 = 255;
    let (mut range, mut pixels) = (DynamicRange::default(), PixelFormat::default());
    if bits.flag()? {
        pixels.aspect = match bits.bits(8)? {
            EXTENDED_SAR => Some((bits.bits(16)? as u16, bits.bits(16)? as u16)).filter(|(a, b)| *a > 0 && *b > 0),
            number => ASPECTS.get((number as usize).wrapping_sub(1)).copied(),
        };
    }
    if bits.flag()? {
        bits.skip(1)?;
    }
    if bits.flag()? {
        bits.skip(3)?;
        pixels.is_full_range = bits.flag()?;
        if bits.flag()? {
            let [_primaries, transfer, matrix] = [bits.bits(8)?, bits.bits(8)?, bits.bits(8)?];
            range = DynamicRange::of_transfer(transfer);
            pixels.matrix = Some(matrix as u8);
        }
    }
    if bits.flag()? {
        skip_ue(bits, 2)?;
    }
    Ok((range, pixels))
}
