//! MPEG-4 AAC: AudioSpecificConfig (ISO/IEC 14496-3 section 1.6.2.1) and ADTS (section 1.A.3).

use bytes::Bytes;

use super::{BitstreamError, aac_program};
use crate::bits::{BitReader, BitWriter};
use crate::limits::PARAMETER_SET_BYTES_MAX;
use crate::media::AacConfig;

/// Sample rates by `samplingFrequencyIndex` (table 1.18).
const RATES: [u32; 13] =
    [96_000, 88_200, 64_000, 48_000, 44_100, 32_000, 24_000, 22_050, 16_000, 12_000, 11_025, 8_000, 7_350];

/// AAC LC, by far the most common object type.
pub const LOW_COMPLEXITY: u8 = 2;
const SPECTRAL_BAND_REPLICATION: u8 = 5;
const PARAMETRIC_STEREO: u8 = 29;

/// Returns a silent AAC LC frame of 1,024 samples, in mono or else in stereo. It is valid at any sample rate.
pub const fn silent_frame(channels: u8) -> &'static [u8] {
    // A single channel or a channel pair without spectral data, then the end element.
    if channels == 1 { &[0x01, 0x18, 0x20, 0x07] } else { &[0x21, 0x10, 0x04, 0x60, 0x8c, 0x1c] }
}

/// A parsed AudioSpecificConfig.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AudioSpecificConfig {
    /// `audioObjectType` of the core: 2 is AAC LC.
    pub object_type: u8,
    /// Sample rate of the core codec.
    pub sample_rate: u32,
    /// Channel count of the core codec; 0 if it is only signalled in band.
    pub channels: u8,
    /// Output sample rate after spectral band replication, if signalled.
    pub extension_rate: Option<u32>,
    /// Whether parametric stereo is signalled, so that one channel decodes to two.
    pub parametric_stereo: bool,
    /// Core samples per channel in an access unit: 1024 or 960, or 512 or 480 for low delay.
    pub frame_samples: u16,
}

impl AudioSpecificConfig {
    /// Parses a config. Supports both hierarchical and backward compatible signalling of SBR and PS.
    pub fn parse(asc: &[u8]) -> Result<Self, BitstreamError> {
        if asc.len() > PARAMETER_SET_BYTES_MAX {
            return Err(BitstreamError::Bad("AudioSpecificConfig length"));
        }
        let bits = &mut BitReader::new(asc);
        let (mut config, channel_config) = Self::read_head(bits)?;
        // The rest may be truncated or unsupported; the fields read so far remain valid.
        let _ = config.read_core(bits, channel_config);
        if config.extension_rate.is_none() {
            let _ = config.read_sync_extension(bits);
        }
        Ok(config)
    }

    /// Reads a config embedded in other syntax. Only supports AAC without a program config element, because the end
    /// of other configs cannot be determined.
    pub(super) fn read_exactly(bits: &mut BitReader<'_>) -> Result<Self, BitstreamError> {
        let (mut config, channel_config) = Self::read_head(bits)?;
        if channel_config == 0 || !matches!(config.object_type, 1..=4) {
            return Err(BitstreamError::Bad("audioObjectType"));
        }
        config.read_core(bits, channel_config)?;
        // GStreamer forwards the "no SBR" extension that ffmpeg's encoder appends to the core config.
        let mut ahead = bits.clone();
        if config.read_sync_extension(&mut ahead) == Ok(true) {
            *bits = ahead;
        }
        Ok(config)
    }

    /// Reads the fields common to all object types, and also returns `channelConfiguration`.
    pub(super) fn read_head(bits: &mut BitReader<'_>) -> Result<(Self, u8), BitstreamError> {
        let mut object_type = read_object_type(bits)?;
        let sample_rate = read_rate(bits)?;
        let channel_config = bits.bits(4)? as u8;
        let (mut extension_rate, mut parametric_stereo) = (None, false);
        if matches!(object_type, SPECTRAL_BAND_REPLICATION | PARAMETRIC_STEREO) {
            parametric_stereo = object_type == PARAMETRIC_STEREO;
            extension_rate = Some(read_rate(bits)?);
            object_type = read_object_type(bits)?;
        }
        let config = Self {
            object_type,
            sample_rate,
            channels: channels(channel_config)?,
            extension_rate,
            parametric_stereo,
            frame_samples: 1024,
        };
        Ok((config, channel_config))
    }

    /// Reads `GASpecificConfig` (section 4.4.1): the frame length, and the channels of a program config element.
    fn read_core(&mut self, bits: &mut BitReader<'_>, channel_config: u8) -> Result<(), BitstreamError> {
        const LOW_DELAY: u8 = 23;
        if !matches!(self.object_type, 1..=4 | 6 | 7 | 17 | 19..=23) {
            return Err(BitstreamError::Bad("audioObjectType"));
        }
        let short = bits.flag()?;
        self.frame_samples = match (self.object_type == LOW_DELAY, short) {
            (false, false) => 1024,
            (false, true) => 960,
            (true, false) => 512,
            (true, true) => 480,
        };
        if bits.flag()? {
            bits.skip(14)?;
        }
        let extension = bits.flag()?;
        if channel_config == 0 {
            self.channels = aac_program::copy(bits, &mut BitWriter::default())?;
        }
        if matches!(self.object_type, 6 | 20) {
            bits.skip(3)?;
        }
        if extension {
            bits.skip(if self.object_type == 22 { 16 } else { 0 })?;
            bits.skip(if matches!(self.object_type, 17 | 19 | 20 | 23) { 3 } else { 0 })?;
            bits.skip(1)?;
        }
        Ok(())
    }

    /// Reads the backward compatible SBR and PS extension to its end. Returns whether it is present.
    fn read_sync_extension(&mut self, bits: &mut BitReader<'_>) -> Result<bool, BitstreamError> {
        const SYNC_SBR: u32 = 0x2b7;
        const SYNC_PS: u32 = 0x548;
        if bits.bits(11)? != SYNC_SBR || read_object_type(bits)? != SPECTRAL_BAND_REPLICATION {
            return Ok(false);
        }
        if bits.flag()? {
            self.extension_rate = Some(read_rate(bits)?);
            let mut ahead = bits.clone();
            if ahead.bits(11) == Ok(SYNC_PS) {
                self.parametric_stereo = ahead.flag()?;
                *bits = ahead;
            }
        }
        Ok(true)
    }
}

/// Builds a config without extensions: two bytes, or five if the rate is not in the table.
pub fn build_asc(object_type: u8, sample_rate: u32, channels: u8) -> Option<Bytes> {
    let channel_config = match channels {
        1..=6 => u64::from(channels),
        8 => 7,
        _ => return None,
    };
    if object_type == 0 || object_type > 30 || sample_rate >= 1 << 24 {
        return None;
    }
    let object_type = u64::from(object_type);
    Some(match RATES.iter().position(|rate| *rate == sample_rate) {
        Some(index) => {
            let asc = object_type << 11 | (index as u64) << 7 | channel_config << 3;
            Bytes::copy_from_slice(&(asc as u16).to_be_bytes())
        }
        None => {
            let asc = object_type << 35 | 15 << 31 | u64::from(sample_rate) << 7 | channel_config << 3;
            Bytes::copy_from_slice(&asc.to_be_bytes()[3..])
        }
    })
}

/// Builds a track's codec configuration from its AudioSpecificConfig.
pub fn config_from_asc(asc: Bytes) -> Result<AacConfig, BitstreamError> {
    let parsed = AudioSpecificConfig::parse(&asc)?;
    Ok(AacConfig { asc, sample_rate: parsed.sample_rate, channels: parsed.channels })
}

fn read_object_type(bits: &mut BitReader<'_>) -> Result<u8, BitstreamError> {
    const ESCAPE: u32 = 31;
    Ok(match bits.bits(5)? {
        ESCAPE => 32 + bits.bits(6)? as u8,
        object_type => object_type as u8,
    })
}

fn read_rate(bits: &mut BitReader<'_>) -> Result<u32, BitstreamError> {
    const EXPLICIT: u32 = 15;
    let rate = match bits.bits(4)? {
        EXPLICIT => bits.bits(24)?,
        index => *RATES.get(index as usize).ok_or(BitstreamError::Bad("samplingFrequencyIndex"))?,
    };
    if rate == 0 { Err(BitstreamError::Bad("samplingFrequency")) } else { Ok(rate) }
}

/// Maps `channelConfiguration` to a channel count (table 1.19).
fn channels(config: u8) -> Result<u8, BitstreamError> {
    Ok(match config {
        0..=6 => config,
        7 | 12 | 14 => 8,
        11 => 7,
        _ => return Err(BitstreamError::Bad("channelConfiguration")),
    })
}

/// An ADTS header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Adts {
    /// `audioObjectType`, 1 to 4.
    pub object_type: u8,
    /// Samples per second.
    pub sample_rate: u32,
    /// Channel count; 0 if it is only signalled in the payload.
    pub channels: u8,
    /// Header length in bytes: 7, or 9 with a checksum.
    pub header_len: usize,
    /// Frame length in bytes, including the header.
    pub frame_len: usize,
}

impl Adts {
    /// Parses the header at the start of `bytes`. Rejects frames with several access units; no encoder sends them.
    pub fn parse(bytes: &[u8]) -> Result<Self, BitstreamError> {
        let head: &[u8; 7] = bytes.first_chunk().ok_or(BitstreamError::Ended)?;
        if head[0] != 0xff || head[1] & 0xf6 != 0xf0 {
            return Err(BitstreamError::Bad("ADTS syncword"));
        }
        let sample_rate = *RATES.get(usize::from(head[2] >> 2 & 0xf)).ok_or(BitstreamError::Bad("ADTS rate"))?;
        let header_len = if head[1] & 1 == 1 { 7 } else { 9 };
        let frame_len = usize::from(head[3] & 3) << 11 | usize::from(head[4]) << 3 | usize::from(head[5] >> 5);
        if frame_len < header_len || head[6] & 3 != 0 {
            return Err(BitstreamError::Bad("ADTS frame"));
        }
        Ok(Self {
            object_type: (head[2] >> 6) + 1,
            sample_rate,
            channels: channels((head[2] & 1) << 2 | head[3] >> 6)?,
            header_len,
            frame_len,
        })
    }

    /// Builds the header for an access unit of `unit_len` bytes. Returns `None` if ADTS cannot represent it.
    pub fn build(object_type: u8, sample_rate: u32, channels: u8, unit_len: usize) -> Option<[u8; 7]> {
        let rate = RATES.iter().position(|rate| *rate == sample_rate)? as u8;
        let channels = if channels == 8 { 7 } else { channels };
        let len = u16::try_from(unit_len + 7).ok()?;
        if !(1..=4).contains(&object_type) || channels > 7 || len >= 1 << 13 {
            return None;
        }
        let profile = (object_type - 1) << 6 | rate << 2 | channels >> 2;
        Some([0xff, 0xf1, profile, channels << 6 | (len >> 11) as u8, (len >> 3) as u8, (len << 5) as u8 | 0x1f, 0xfc])
    }
}

#[cfg(test)]
#[path = "aac_tests.rs"]
mod tests;
