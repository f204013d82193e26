//! The encoded chunks of WebCodecs, which are samples of MP4 without its boxes (the W3C's WebCodecs codec registry).

use bytes::Bytes;

use super::sample;
use crate::bitstream::{ElementaryStream, ElementaryUnit, aac, av1, h264, h265, nal};
use crate::limits::{UNIT_BYTES_MAX, UNIT_FRAMES_MAX};
use crate::media::{Codec, OpusConfig, Payload, Track, TrackId};
use crate::time::ClockRate;

/// The fields of a decoder's configuration that say how to read its chunks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DecoderConfig {
    /// The codec string, such as `avc1.64001f`.
    pub codec: String,
    /// The configuration record. H.264 and H.265 without one have start codes.
    pub description: Option<Bytes>,
    /// For audio, the samples per second.
    pub sample_rate: u32,
    /// For audio, the number of channels.
    pub channels: u8,
}

/// Turns the chunks of one track into units.
#[derive(Debug)]
pub struct ChunkUnpacker {
    stream: ElementaryStream,
    /// The size of a NAL unit's length, if it has one.
    length_size: Option<u8>,
}

/// Returns the `description` of a decoder for the samples that [`fragment`](crate::mp4::fragment) writes.
pub fn decoder_description(codec: &Codec) -> Option<Bytes> {
    match codec {
        Codec::H264(config) => h264::build_avcc(config),
        Codec::H265(config) => h265::build_hvcc(config),
        Codec::Av1(config) => av1::build_av1c(config),
        Codec::Aac(config) => Some(config.asc.clone()),
        _ => None,
    }
}

impl ChunkUnpacker {
    /// Returns `None` if the codec is not supported, or its description is invalid.
    pub fn new(config: &DecoderConfig) -> Option<Self> {
        let mut parts = config.codec.split('.');
        let mut length_size = None;
        let description = config.description.as_ref().filter(|record| !record.is_empty());
        let codec = match (parts.next()?, description) {
            ("avc1" | "avc3", None) => Codec::H264(Default::default()),
            ("avc1" | "avc3", Some(record)) => {
                let record = h264::parse_avcc(record).ok()?;
                length_size = Some(record.length_size);
                Codec::H264(record.config)
            }
            ("hvc1" | "hev1", None) => Codec::H265(Default::default()),
            ("hvc1" | "hev1", Some(record)) => {
                let record = h265::parse_hvcc(record).ok()?;
                length_size = Some(record.length_size);
                Codec::H265(record.config)
            }
            ("av01", None) => Codec::Av1(Default::default()),
            ("av01", Some(record)) => Codec::Av1(av1::parse_av1c(record).ok()?),
            ("vp8", _) => Codec::Vp8(Default::default()),
            ("vp09", _) => Codec::Vp9(Default::default()),
            ("opus", _) if (1..=2).contains(&config.channels) => Codec::Opus(OpusConfig { channels: config.channels }),
            ("mp4a", _) if parts.next() == Some("40") => {
                let object_type = parts.next()?.parse().ok()?;
                let implied = || aac::build_asc(object_type, config.sample_rate, config.channels);
                Codec::Aac(aac::config_from_asc(description.cloned().or_else(implied)?).ok()?)
            }
            _ => return None,
        };
        Some(Self { stream: ElementaryStream::new(codec), length_size })
    }

    /// The track, once its parameters are known.
    pub fn track(&self) -> Option<Track> {
        self.stream.track()
    }

    /// Returns the unit of a chunk, unless that is malformed. Chunks have no decoding time, so it is estimated.
    pub fn unit(&mut self, pts_micros: i64, chunk: &Bytes) -> Option<ElementaryUnit> {
        if chunk.len() > UNIT_BYTES_MAX {
            return None;
        }
        let payload = match (self.stream.codec(), self.length_size) {
            (_, Some(length_size)) => sample::nal_units(chunk.clone(), length_size.into())?,
            (Codec::H264(_) | Codec::H265(_), None) => {
                let nal_units = Vec::from_iter(nal::split_annex_b(chunk).take(UNIT_FRAMES_MAX + 1));
                (nal_units.len() <= UNIT_FRAMES_MAX).then(|| Payload::from_frames(nal_units))?
            }
            _ => Payload::single(chunk.clone()),
        };
        self.stream.take(TrackId(0), payload, (pts_micros, None), ClockRate::MICROS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SPS: &[u8] =
        b"\x67\x42\xc0\x0c\xd9\x01\x41\x9f\x9f\x01\x10\x00\x00\x03\x00\x10\x00\x00\x03\x03\x20\xf1\x42\xa4\x80";
    const PPS: &[u8] = b"\x68\xcb\x83\xcb\x20";
    const SLICE: &[u8] = b"\x65\x88\x84\x55";

    fn config(codec: &str, description: Option<Bytes>) -> DecoderConfig {
        DecoderConfig { codec: codec.to_owned(), description, sample_rate: 48_000, channels: 2 }
    }

    #[test]
    fn start_codes_and_lengths_give_one_unit() {
        let mut in_band = ChunkUnpacker::new(&config("avc3.42c00c", None)).unwrap();
        assert_eq!(in_band.track(), None);
        let chunk = [SPS, PPS, SLICE].map(|nal| [b"\0\0\0\x01", nal].concat()).concat();
        let expected = in_band.unit(40_000, &chunk.into()).unwrap().unit;
        assert!(expected.random_access && expected.pts == 3600);

        let description = decoder_description(&in_band.track().unwrap().codec);
        let mut described = ChunkUnpacker::new(&config("avc1.42c00c", description)).unwrap();
        assert_eq!(described.track(), in_band.track());
        assert_eq!(described.unit(40_000, &[b"\0\0\0\x04", SLICE].concat().into()).unwrap().unit, expected);
        assert_eq!(described.unit(80_000, &[b"\0\0\0\x05", SLICE].concat().into()), None);
    }

    #[test]
    fn unusable_configurations_are_refused() {
        let broken = Some(Bytes::from_static(b"\x07"));
        for refused in [config("", None), config("mp4a.6b", None), config("pcm", None), config("avc1", broken)] {
            assert!(ChunkUnpacker::new(&refused).is_none(), "{refused:?}");
        }
        assert_eq!(
            ChunkUnpacker::new(&config("mp4a.40.2", None)).unwrap().track().unwrap().clock_rate.to_micros(48),
            1000
        );
    }
}
