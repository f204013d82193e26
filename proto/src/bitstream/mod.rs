//! Codec bitstream parsing: parameter sets, random access points, decoding order and configuration records.
//!
//! Each codec has its own module. [`Inspector`] examines each incoming unit, [`DtsEstimator`] derives a DTS where the
//! transport has none, and [`codec_props`] describes a track for the API. No pixels or samples are decoded.

pub mod aac;
pub(crate) mod aac_program;
pub mod ac3;
pub mod av1;
mod captions;
mod cea608;
mod coded_data;
pub mod continuous_audio;
mod display;
mod dts;
mod elementary;
mod embedded;
pub mod flac;
pub mod g711;
pub mod g722;
pub mod h264;
pub mod h265;
mod inspect;
pub mod latm;
pub mod lpcm;
pub mod mpeg_audio;
pub mod mpeg_video;
pub mod nal;
pub mod opus;
mod props;
pub mod samples;
mod sei;
pub mod silence;
#[cfg(test)]
pub(crate) mod testdata;
pub mod vp8;
pub mod vp9;

pub use captions::Captions;
pub use coded_data::has_same_coded_data;
pub use display::{DynamicRange, PixelFormat};
pub use dts::DtsEstimator;
pub use elementary::{ElementaryStream, ElementaryUnit};
pub use embedded::{EmbeddedData, EmbeddedExtractor, EmbeddedItem};
pub use inspect::{InspectedUnit, Inspector, has_keyframe_slice};
pub use props::{CodecProp, codec_props};

use crate::bits::{BitReader, EndOfBits};
use crate::media::Codec;

/// An error while parsing a bitstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BitstreamError {
    /// The input ended in the middle of a syntax element.
    #[error("bitstream ended early")]
    Ended,
    /// A value that the standard forbids, or that exceeds our limits.
    #[error("bad value of {0}")]
    Bad(&'static str),
}

impl From<EndOfBits> for BitstreamError {
    fn from(_: EndOfBits) -> Self {
        Self::Ended
    }
}

/// Frames per second as a fraction; neither part is zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameRate {
    /// Frames in `den` seconds.
    pub num: u32,
    /// Seconds.
    pub den: u32,
}

impl FrameRate {
    /// `num / den` frames per second; `None` when a part is zero.
    pub const fn new(num: u32, den: u32) -> Option<Self> {
        if num == 0 || den == 0 { None } else { Some(Self { num, den }) }
    }
}

/// The frame rate that a codec's parameter sets declare.
pub fn declared_frame_rate(codec: &Codec) -> Option<FrameRate> {
    match codec {
        Codec::H264(config) => h264::Sps::parse(config.sps.first()?).ok()?.frame_rate,
        Codec::H265(config) => h265::Sps::parse(config.sps.first()?).ok()?.frame_rate,
        _ => None,
    }
}

/// Skips `count` Exp-Golomb codes.
fn skip_ue(bits: &mut BitReader<'_>, count: u32) -> Result<(), EndOfBits> {
    (0..count).try_for_each(|_| bits.ue().map(drop))
}
