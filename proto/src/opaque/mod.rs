//! Opaque tracks put together: payloads of RTP into access units, for containers that want them whole.
//!
//! Everything is bounded by [`OPAQUE_PENDING_BYTES_MAX`](crate::limits::OPAQUE_PENDING_BYTES_MAX), and nothing is
//! remembered but the access unit under construction and the configuration.

mod collector;
mod huffman;
mod jpeg;
mod latm;
mod video;

pub use collector::PayloadCollector;
pub use latm::codec;
pub use video::{MpegVideoInfo, is_picture, picture, put_frame};
pub(crate) use video::{begins_keyframe, with_config};

use crate::media::{Codec, OpaqueConfig, Track, Unit};

/// Puts the units of an opaque track together into those that MP4 has samples of.
#[derive(Clone, Debug)]
pub struct OpaqueAssembler {
    format: OpaqueFormat,
    collector: PayloadCollector,
}

#[derive(Clone, Debug)]
enum OpaqueFormat {
    Latm(Box<latm::LatmDepacketizer>),
    Video(Box<video::MpegVideoDepacketizer>),
    Jpeg(Box<jpeg::JpegDepacketizer>),
}

impl OpaqueAssembler {
    /// `None` for tracks that are not to be put together: all that are not opaque, LATM whose configuration is not
    /// known yet, and those that MP4 does not know.
    pub fn new(track: &Track) -> Option<Self> {
        let latm = || latm::LatmDepacketizer::new(track).map(|depacketizer| OpaqueFormat::Latm(depacketizer.into()));
        let video =
            || video::MpegVideoDepacketizer::new(track).map(|depacketizer| OpaqueFormat::Video(depacketizer.into()));
        let jpeg = || jpeg::JpegDepacketizer::new(track).map(|depacketizer| OpaqueFormat::Jpeg(depacketizer.into()));
        Some(Self { format: latm().or_else(video).or_else(jpeg)?, collector: PayloadCollector::default() })
    }

    /// Takes the next unit and gives out the access units that are complete with it. Broken ones are left out.
    pub fn push(&mut self, unit: &Unit, out: impl FnMut(Unit)) {
        let Some(payloads) = self.collector.push(unit) else { return };
        match &mut self.format {
            OpaqueFormat::Latm(depacketizer) => depacketizer.take(unit, &payloads, out),
            OpaqueFormat::Video(depacketizer) => depacketizer.join(unit, &payloads, out),
            OpaqueFormat::Jpeg(depacketizer) => depacketizer.depacketize(unit, &payloads, out),
        }
    }

    /// The track as it is known now. What a picture's headers say, who writes a file needs beforehand, and an SDP often
    /// leaves out: it stands in the `config` of the format parameters then.
    pub fn track(&self, track: &Track) -> Track {
        let Codec::Opaque(opaque) = &track.codec else { return track.clone() };
        let known = match &self.format {
            OpaqueFormat::Latm(_) => opaque.clone(),
            OpaqueFormat::Video(depacketizer) => depacketizer.known(opaque),
            OpaqueFormat::Jpeg(depacketizer) => depacketizer.known(opaque),
        };
        Track { codec: Codec::Opaque(known), clock_rate: track.clock_rate }
    }
}

/// The `config` of an fmtp line, out of hexadecimal: what a decoder wants before the first access unit.
pub fn config(opaque: &OpaqueConfig) -> Option<Vec<u8>> {
    let value = opaque.parameter("config")?;
    let digits: Vec<u8> = value.chars().map(|c| c.to_digit(16).map(|digit| digit as u8)).collect::<Option<_>>()?;
    Some(digits.chunks_exact(2).map(|pair| pair[0] << 4 | pair[1]).collect())
}

#[cfg(test)]
mod testing;
