//! Reassembles the RTP payloads of opaque tracks into access units, for containers that need whole frames.
//!
//! The only state is the configuration and the incomplete access unit, which is bounded by
//! [`OPAQUE_PENDING_BYTES_MAX`](crate::limits::OPAQUE_PENDING_BYTES_MAX).

mod collector;
mod huffman;
mod jpeg;
mod jpeg_packets;
mod jpeg_stream;
mod keyframe;
mod latm;
mod video;

pub use collector::PayloadCollector;
pub use jpeg::is_jpeg;
pub use jpeg_packets::{JpegPackets, jpeg_track};
pub use jpeg_stream::{JpegSplitter, JpegStreamError};
pub use keyframe::{AssembledKeyframe, newest_keyframe};
pub use latm::codec;
pub use video::{MpegVideoInfo, is_picture, picture, put_frame};
pub(crate) use video::{begins_keyframe, with_config};

use crate::media::{Codec, OpaqueConfig, Track, Unit};

/// Reassembles the units of an opaque track into MP4 samples.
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
    /// Returns `None` if the track is not opaque, is LATM without a known configuration, or is not supported in MP4.
    pub fn new(track: &Track) -> Option<Self> {
        let latm = || latm::LatmDepacketizer::new(track).map(|depacketizer| OpaqueFormat::Latm(depacketizer.into()));
        let video =
            || video::MpegVideoDepacketizer::new(track).map(|depacketizer| OpaqueFormat::Video(depacketizer.into()));
        let jpeg = || jpeg::JpegDepacketizer::new(track).map(|depacketizer| OpaqueFormat::Jpeg(depacketizer.into()));
        Some(Self { format: latm().or_else(video).or_else(jpeg)?, collector: PayloadCollector::default() })
    }

    /// Adds a unit and emits the access units that it completes. Drops malformed ones.
    pub fn push(&mut self, unit: &Unit, out: impl FnMut(Unit)) {
        let Some(payloads) = self.collector.push(unit) else { return };
        match &mut self.format {
            OpaqueFormat::Latm(depacketizer) => depacketizer.take(unit, &payloads, out),
            OpaqueFormat::Video(depacketizer) => depacketizer.join(unit, &payloads, out),
            OpaqueFormat::Jpeg(depacketizer) => depacketizer.depacketize(unit, &payloads, out),
        }
    }

    /// Returns the track with the latest video headers in the `config` format parameter. A muxer needs them up front,
    /// and the SDP often omits them.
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

/// Decodes the hexadecimal `config` of an fmtp line, which a decoder needs before the first access unit.
pub fn config(opaque: &OpaqueConfig) -> Option<Vec<u8>> {
    let value = opaque.parameter("config")?;
    let digits: Vec<u8> = value.chars().map(|c| c.to_digit(16).map(|digit| digit as u8)).collect::<Option<_>>()?;
    Some(digits.as_chunks().0.iter().map(|[high, low]| high << 4 | low).collect())
}

#[cfg(test)]
mod testing;
