//! The program config element of AAC (ISO/IEC 14496-3 section 4.4.1.1), which describes channels that have no standard
//! configuration. ffmpeg uses one for 5.1 with side channels.
//!
//! MP4, RTP and RTMP have it in the AudioSpecificConfig. ADTS has it at the start of a frame.

use bytes::Bytes;

use super::BitstreamError;
use super::aac::{Adts, AudioSpecificConfig, build_asc};
use crate::bits::{BitReader, BitWriter};

/// The element's `id_syn_ele` in a frame.
const ELEMENT_ID: u32 = 5;

/// How ADTS describes the channels of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AdtsLayout {
    /// The channel count for the header; 0 with an element.
    pub(crate) channels: u8,
    /// The element to put before each frame, if the channels need one.
    pub(crate) element: Vec<u8>,
}

impl AdtsLayout {
    /// Returns `None` if ADTS cannot describe the stream. It has two bits for the object type and three for the channels.
    pub(crate) fn of(asc: &[u8]) -> Option<Self> {
        let bits = &mut BitReader::new(asc);
        let (config, channel_config) = AudioSpecificConfig::read_head(bits).ok()?;
        if !(1..=4).contains(&config.object_type) || channel_config > 7 {
            return None;
        }
        let mut element = BitWriter::default();
        if channel_config == 0 {
            bits.skip(1).ok()?;
            let has_core_delay = bits.flag().ok()?;
            bits.skip(if has_core_delay { 15 } else { 1 }).ok()?;
            element.put(ELEMENT_ID, 3);
            copy(bits, &mut element).ok()?;
        }
        Some(Self { channels: config.channels, element: element.bytes })
    }
}

/// If an ADTS frame's payload starts with the element, returns its AudioSpecificConfig and the element's length.
pub(crate) fn config_in_frame(header: &Adts, payload: &[u8]) -> Option<(Bytes, usize)> {
    let bits = &mut BitReader::new(payload);
    if bits.bits(3) != Ok(ELEMENT_ID) {
        return None;
    }
    let mono = build_asc(header.object_type, header.sample_rate, 1)?;
    let mut asc = BitWriter::default();
    // Without its last seven bits, the config has channel configuration 0 and no flags.
    asc.put(u32::from(u16::from_be_bytes(*mono.first_chunk()?) & !0x7f), 16);
    copy(bits, &mut asc).ok().filter(|channels| *channels > 0)?;
    Some((asc.bytes.into(), payload.len() - bits.remaining() / 8))
}

/// Copies an element, which has its own byte alignment on each side. Returns the number of channels.
pub(super) fn copy(bits: &mut BitReader<'_>, out: &mut BitWriter) -> Result<u8, BitstreamError> {
    let mut field = |count| bits.bits(count).inspect(|value| out.put(*value, count));
    field(4 + 2 + 4)?;
    let positions = field(4)? + field(4)? + field(4)?;
    let low_frequency = field(2)?;
    let (data, coupling) = (field(3)?, field(4)?);
    // Mono, stereo and matrix mixdown.
    for width in [4, 4, 3] {
        let is_present = field(1)?;
        field(is_present * width)?;
    }
    let mut channels = low_frequency;
    for _ in 0..positions {
        channels += 1 + field(1)?;
        field(4)?;
    }
    (0..4 * low_frequency + 4 * data + 5 * coupling).try_for_each(|_| field(1).map(drop))?;
    bits.skip(bits.remaining() % 8)?;
    out.align();
    let mut byte = || bits.bits(8).inspect(|value| out.put(*value, 8));
    for _ in 0..byte()? {
        byte()?;
    }
    Ok(channels as u8)
}
