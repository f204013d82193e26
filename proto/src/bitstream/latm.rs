//! LATM (ISO/IEC 14496-3 section 1.7.3): extracts AAC access units from `AudioMuxElement`s.
//!
//! Supports one program with one layer, the only form used in practice, and several access units per element.

use bytes::Bytes;

use super::BitstreamError;
use super::aac::{AudioSpecificConfig, config_from_asc};
use crate::bits::BitReader;
use crate::limits::PARAMETER_SET_BYTES_MAX;
use crate::media::{AacConfig, OpaqueConfig};

/// A parsed `StreamMuxConfig` (table 1.42).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamMuxConfig {
    /// The embedded AAC configuration.
    pub aac: AacConfig,
    /// Access units in an element, 1 to 64.
    pub access_units: u8,
    /// Bits of other data at the end of an element.
    other_data_bits: u32,
}

impl StreamMuxConfig {
    /// Parses a standalone configuration, such as the `config` parameter in SDP.
    ///
    /// # Errors
    /// Fails if it is truncated or unsupported: several programs or layers, or a codec other than AAC.
    pub fn parse(bytes: &[u8]) -> Result<Self, BitstreamError> {
        Self::read(&mut BitReader::new(bytes), true)
    }

    /// `alone` means that no data follows. GStreamer then omits the fields after the `AudioSpecificConfig`.
    fn read(bits: &mut BitReader<'_>, alone: bool) -> Result<Self, BitstreamError> {
        let version = bits.bits(1)?;
        if version == 1 {
            if bits.flag()? {
                return Err(BitstreamError::Bad("audioMuxVersionA"));
            }
            // taraBufferFullness
            read_value(bits)?;
        }
        if !bits.flag()? {
            return Err(BitstreamError::Bad("allStreamsSameTimeFraming"));
        }
        let access_units = bits.bits(6)? as u8 + 1;
        if bits.bits(4 + 3)? != 0 {
            return Err(BitstreamError::Bad("numProgram or numLayer"));
        }
        let asc_bits = match version {
            0 => core_bits(bits)?,
            _ => read_value(bits)? as usize,
        };
        let aac = config_from_asc(read_bits(bits, asc_bits)?)?;
        if alone && bits.remaining() < TAIL_BITS {
            return Ok(Self { aac, access_units, other_data_bits: 0 });
        }
        // frameLengthType: only variable-length frames are used in practice. latmBufferFullness follows.
        if bits.bits(3)? != 0 {
            return Err(BitstreamError::Bad("frameLengthType"));
        }
        bits.skip(8)?;
        let other_data_bits = match (bits.flag()?, version) {
            (false, _) => 0,
            (true, 0) => read_other_length(bits)?,
            (true, _) => read_value(bits)?,
        };
        if bits.flag()? {
            bits.skip(8)?;
        }
        Ok(Self { aac, access_units, other_data_bits })
    }
}

/// `frameLengthType`, `latmBufferFullness`, `otherDataPresent` and `crcCheckPresent`.
const TAIL_BITS: usize = 3 + 8 + 1 + 1;

/// Extracts the access units from an `AudioMuxElement` (table 1.41).
///
/// With `in_band` (`muxConfigPresent`) the element may contain a configuration, which replaces `config`.
///
/// # Errors
/// Fails if the element is truncated or no configuration is known.
pub fn access_units(
    config: &mut Option<StreamMuxConfig>,
    in_band: bool,
    element: &Bytes,
) -> Result<Vec<Bytes>, BitstreamError> {
    let bits = &mut BitReader::new(element);
    if in_band && !bits.flag()? {
        *config = Some(StreamMuxConfig::read(bits, false)?);
    }
    let config = config.as_ref().ok_or(BitstreamError::Bad("StreamMuxConfig"))?;
    let mut units = Vec::with_capacity(config.access_units.into());
    for _ in 0..config.access_units {
        let mut length = 0;
        loop {
            let more = bits.bits(8)?;
            length += more as usize;
            if more != 255 {
                break;
            }
        }
        units.push(read_payload(bits, element, length)?);
    }
    bits.skip(config.other_data_bits as usize)?;
    Ok(units)
}

/// The codec label of LATM tracks (RFC 6416).
pub const LABEL: &str = "MPEG-4 Audio LATM";

/// Whether the configuration is sent in band (`cpresent`), which is the default.
pub fn is_configured_in_band(opaque: &OpaqueConfig) -> bool {
    opaque.label == LABEL && opaque.parameter("cpresent") != Some("0")
}

/// Extracts the configuration from an `AudioMuxElement` into a byte-aligned buffer. Requires exactly one complete
/// element, because a fragment could be mistaken for a configuration.
pub fn in_band(element: &Bytes) -> Option<Bytes> {
    let mut bits = BitReader::new(element);
    if bits.flag().ok()? {
        return None;
    }
    let mut from = bits.clone();
    StreamMuxConfig::read(&mut bits, false).ok()?;
    let length = from.remaining() - bits.remaining();
    let config = shifted(&mut from, length).ok()?;
    let mut seen = None;
    let units = access_units(&mut seen, true, element).ok()?;
    let lengths: usize = units.iter().map(|unit| (unit.len() / 255 + 1 + unit.len()) * 8).sum();
    let rest = bits.remaining().checked_sub(lengths + seen?.other_data_bits as usize)?;
    (rest < 8).then_some(config)
}

/// Reads a payload, without copying if it is byte-aligned.
fn read_payload(bits: &mut BitReader<'_>, element: &Bytes, length: usize) -> Result<Bytes, BitstreamError> {
    let left = bits.remaining();
    if left.is_multiple_of(8) {
        bits.skip(length * 8)?;
        let start = element.len() - left / 8;
        return Ok(element.slice(start..start + length));
    }
    shifted(bits, length * 8)
}

/// Copies `count` bits into a byte-aligned, zero-padded buffer. Reads nothing if fewer remain.
fn shifted(bits: &mut BitReader<'_>, count: usize) -> Result<Bytes, BitstreamError> {
    if bits.remaining() < count {
        return Err(BitstreamError::Ended);
    }
    let mut bytes = Vec::with_capacity(count.div_ceil(8));
    for _ in 0..count / 8 {
        bytes.push(bits.bits(8)? as u8);
    }
    let rest = (count % 8) as u32;
    if rest > 0 {
        bytes.push((bits.bits(rest)? << (8 - rest)) as u8);
    }
    Ok(bytes.into())
}

fn read_bits(bits: &mut BitReader<'_>, count: usize) -> Result<Bytes, BitstreamError> {
    if count > PARAMETER_SET_BYTES_MAX * 8 {
        return Err(BitstreamError::Bad("AudioSpecificConfig length"));
    }
    shifted(bits, count)
}

/// Measures the `AudioSpecificConfig` by parsing it, because version 0 has no length field.
fn core_bits(bits: &BitReader<'_>) -> Result<usize, BitstreamError> {
    let mut ahead = bits.clone();
    AudioSpecificConfig::read_exactly(&mut ahead)?;
    Ok(bits.remaining() - ahead.remaining())
}

/// Reads a `LatmGetValue` (table 1.43): the byte count minus one, then the bytes.
fn read_value(bits: &mut BitReader<'_>) -> Result<u32, BitstreamError> {
    let bytes = bits.bits(2)? + 1;
    Ok(bits.bits(bytes * 8)?)
}

/// Reads `otherDataLenBits` of version 0: a sequence of bytes, each preceded by a continuation flag.
fn read_other_length(bits: &mut BitReader<'_>) -> Result<u32, BitstreamError> {
    const BYTES_MAX: u32 = 3;
    let mut length = 0;
    for _ in 0..BYTES_MAX {
        let more = bits.flag()?;
        length = length << 8 | bits.bits(8)?;
        if !more {
            return Ok(length);
        }
    }
    Err(BitstreamError::Bad("otherDataLenBits"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bitstream::testdata::hex;

    /// ffmpeg 5.1's configuration for mono AAC LC at 44,100 Hz.
    const FFMPEG: &str = "400024103fc0";

    #[test]
    fn parses_ffmpeg_config() {
        let config = StreamMuxConfig::parse(&hex(FFMPEG)).unwrap();
        assert_eq!((config.aac.sample_rate, config.aac.channels, config.access_units), (44_100, 1, 1));
        assert_eq!(config.aac.asc[..], [0x12, 0x08]);
    }

    #[test]
    fn parses_truncated_gstreamer_config() {
        // rtpmp4apay's output for ffmpeg's 1188 56e500: mono AAC LC at 48,000 Hz, without SBR.
        let config = StreamMuxConfig::parse(&hex("40002310adca00")).unwrap();
        assert_eq!((config.aac.sample_rate, config.aac.channels, config.access_units), (48_000, 1, 1));
        assert_eq!(config.aac.asc[..2], [0x11, 0x88]);
        let units = access_units(&mut Some(config), false, &Bytes::from_static(&[2, 7, 8])).unwrap();
        assert_eq!(units, [&[7, 8][..]]);
    }

    #[test]
    fn element_with_several_access_units() {
        // numSubFrames 1.
        let config = StreamMuxConfig::parse(&hex("410024103fc0")).unwrap();
        let units = access_units(&mut Some(config), false, &Bytes::from_static(&[2, 7, 8, 1, 9])).unwrap();
        assert_eq!(units, [&[7, 8][..], &[9]]);
    }

    #[test]
    fn long_access_unit_has_multibyte_length() {
        let element = Bytes::from([&[255, 1][..], &[5; 256]].concat());
        let config = StreamMuxConfig::parse(&hex(FFMPEG)).unwrap();
        let units = access_units(&mut Some(config.clone()), false, &element).unwrap();
        assert_eq!(units[0][..], [5; 256]);
        let cut = element.slice(..257);
        assert_eq!(access_units(&mut Some(config), false, &cut), Err(BitstreamError::Ended));
    }

    #[test]
    fn in_band_config_applies_to_later_elements() {
        // useSameStreamMux 0, the 44 bits of the configuration, one byte of length, two of payload.
        let same = u128::from_str_radix(FFMPEG, 16).unwrap() >> 4;
        let bits = (same << 24 | 0x02_aa_bb) << (128 - 1 - 44 - 24);
        let mut config = None;
        let first = Bytes::copy_from_slice(&bits.to_be_bytes()[..9]);
        assert_eq!(access_units(&mut config, true, &first).unwrap(), [&[0xaa, 0xbb][..]]);
        assert_eq!(config, StreamMuxConfig::parse(&hex(FFMPEG)).ok());
        // useSameStreamMux 1.
        let next = Bytes::from_static(&[0x80, 0x81, 0x80]);
        assert_eq!(access_units(&mut config, true, &next).unwrap(), [&[3][..]]);
        assert!(access_units(&mut None, true, &next).is_err());
    }

    #[test]
    fn in_band_config_needs_complete_element() {
        let same = u128::from_str_radix(FFMPEG, 16).unwrap() >> 4;
        let bits = (same << 24 | 0x02_aa_bb) << (128 - 1 - 44 - 24);
        let element = Bytes::copy_from_slice(&bits.to_be_bytes()[..9]);
        let config = in_band(&element).unwrap();
        assert_eq!(StreamMuxConfig::parse(&config), StreamMuxConfig::parse(&hex(FFMPEG)));
        for other in [element.slice(..8), [&element[..], &[0]].concat().into(), Bytes::from_static(&[0x80, 0x81, 0x80])]
        {
            assert_eq!(in_band(&other), None);
        }
    }

    #[test]
    fn version_1_has_explicit_config_length() {
        // audioMuxVersion 1, taraBufferFullness 0, one subframe, program and layer, and a 16-bit configuration.
        let config = StreamMuxConfig::parse(&hex("80080001012081fe00")).unwrap();
        assert_eq!((&config.aac.asc[..], config.aac.sample_rate), (&[0x12, 0x08][..], 44_100));
    }

    #[test]
    fn unsupported_configs_are_rejected() {
        for other in ["000024103fc0", "402024103fc0", "400424103fc0", "c00024103fc0", "4000", ""] {
            assert!(StreamMuxConfig::parse(&hex(other)).is_err(), "{other}");
        }
    }
}
