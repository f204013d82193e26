//! Format parameters (RFC 8866 section 6.15) and the binary values inside them.

use base64::Engine;
use base64::alphabet;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use bytes::{Buf, Bytes};

use crate::bits::BitReader;
use crate::limits::PARAMETER_SET_BYTES_MAX;

/// Semicolon-separated `name=value` pairs.
#[derive(Clone, Copy)]
pub(super) struct Fmtp<'a>(pub(super) &'a str);

impl<'a> Fmtp<'a> {
    /// Returns the value of a parameter. Names are case-insensitive.
    pub(super) fn get(&self, name: &str) -> Option<&'a str> {
        self.0.split(';').find_map(|part| {
            let (key, value) = part.split_once('=')?;
            key.trim().eq_ignore_ascii_case(name).then_some(value.trim().trim_matches('"'))
        })
    }

    /// The value of a parameter as a number.
    pub(super) fn number<T: core::str::FromStr>(&self, name: &str) -> Option<T> {
        self.get(name)?.parse().ok()
    }

    /// Decodes a comma-separated list of base64 NAL units (RFC 6184 section 8.1). Skips invalid entries.
    pub(super) fn parameter_sets(&self, name: &str) -> Vec<Bytes> {
        let value = self.get(name).unwrap_or_default();
        value.split(',').flat_map(parameter_sets).take(PARAMETER_SETS_MAX).collect()
    }
}

/// Decodes one base64 entry. It should hold a single NAL unit, but some cameras add leading or trailing start codes
/// (GW Security), or join several NAL units with them.
fn parameter_sets(base64: &str) -> Vec<Bytes> {
    let base64 = base64.trim();
    if base64.len() / 4 * 3 > PARAMETER_SET_BYTES_MAX {
        return Vec::new();
    }
    let Ok(bytes) = BASE64.decode(base64) else { return Vec::new() };
    let (mut rest, mut sets) = (Bytes::from(bytes), Vec::new());
    while !rest.is_empty() {
        let end = rest.windows(START_CODE.len()).position(|code| code == START_CODE).unwrap_or(rest.len());
        let mut set = rest.split_to(end);
        if !rest.is_empty() {
            // A NAL unit never ends in zero (ITU-T H.264 section 7.4.1), so trailing zeros belong to the start code.
            set.truncate(set.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1));
            rest.advance(START_CODE.len());
        }
        if !set.is_empty() {
            sets.push(set);
        }
    }
    sets
}

/// ITU-T H.264 annex B.
const START_CODE: [u8; 3] = [0, 0, 1];

/// Encodes NAL units as a comma-separated base64 list.
pub(super) fn join_parameter_sets<'a>(sets: impl IntoIterator<Item = &'a Bytes>) -> String {
    sets.into_iter().map(|set| BASE64.encode(set)).collect::<Vec<_>>().join(",")
}

/// Decodes a codec's configuration from a hexadecimal string.
pub(super) fn from_hex(text: &str) -> Option<Bytes> {
    crate::hex::from_hex(text).filter(|config| config.len() <= CONFIG_BYTES_MAX)
}

/// Reads the core sample rate and channel count from an AudioSpecificConfig (ISO/IEC 14496-3 section 1.6.2.1).
/// Zero channels means that the layout is specified later.
pub(super) fn audio_specific_config(asc: &[u8]) -> Option<(u32, u8)> {
    let mut bits = BitReader::new(asc);
    if bits.bits(5).ok()? == AOT_ESCAPE {
        bits.skip(6).ok()?;
    }
    let rate = match bits.bits(4).ok()? {
        FREQUENCY_ESCAPE => bits.bits(24).ok()?,
        index => *FREQUENCIES.get(index as usize)?,
    };
    let channels = match bits.bits(4).ok()? as u8 {
        channels @ 0..=6 => channels,
        7 => 8,
        11 => 7,
        12 | 14 => 8,
        _ => return None,
    };
    (rate > 0).then_some((rate, channels))
}

/// Builds a two-byte AAC-LC AudioSpecificConfig, if the rate and channel count fit one.
pub(super) fn low_complexity_config(rate: u32, channels: u8) -> Option<Bytes> {
    let index = FREQUENCIES.iter().position(|frequency| *frequency == rate)? as u8;
    let layout = match channels {
        1..=6 => channels,
        8 => 7,
        _ => return None,
    };
    Some(Bytes::from(vec![AOT_LOW_COMPLEXITY << 3 | index >> 1, index << 7 | layout << 3]))
}

/// ISO/IEC 14496-3 table 1.17.
const AOT_LOW_COMPLEXITY: u8 = 2;
/// Audio object type 31 means that six more bits follow.
const AOT_ESCAPE: u32 = 31;
/// Frequency index 15 means that a 24-bit frequency follows.
const FREQUENCY_ESCAPE: u32 = 15;
/// ISO/IEC 14496-3 table 1.18.
const FREQUENCIES: [u32; 13] =
    [96_000, 88_200, 64_000, 48_000, 44_100, 32_000, 24_000, 22_050, 16_000, 12_000, 11_025, 8_000, 7_350];

/// Maximum parameter sets of one kind. H.264 allows 32 SPS and 256 PPS, but real SDPs have only a few.
const PARAMETER_SETS_MAX: usize = 32;
/// The longest AudioSpecificConfig, with a program config element, is below 300 bytes.
const CONFIG_BYTES_MAX: usize = 512;

/// A lenient decoder, because cameras omit the padding or leave trailing bits set.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lookup_ignores_case_and_whitespace() {
        let fmtp = Fmtp("Packetization-Mode=1;sprop-parameter-sets = Z0I=,aM4 ; config=\"1210\"; flag");
        assert_eq!(fmtp.number("packetization-mode"), Some(1));
        assert_eq!(fmtp.parameter_sets("sprop-parameter-sets"), [&[0x67, 0x42][..], &[0x68, 0xce]]);
        assert_eq!(fmtp.get("CONFIG"), Some("1210"));
        assert_eq!(fmtp.get("flag"), None);
    }

    #[test]
    fn skips_invalid_sets_and_start_codes() {
        let long = "A".repeat(PARAMETER_SET_BYTES_MAX * 2);
        let value = format!("x=!!!,,{long},AAAAAWdC");
        assert_eq!(Fmtp(&value).parameter_sets("x"), [&[0x67, 0x42][..]]);
        let with_codes = |bytes: &[u8]| format!("x={}", BASE64.encode(bytes));
        let behind = with_codes(&[0x68, 0xce, 0, 0, 0, 1]);
        assert_eq!(Fmtp(&behind).parameter_sets("x"), [&[0x68, 0xce][..]]);
        let several = with_codes(&[0, 0, 0, 1, 0x67, 0x42, 0, 0, 1, 0x68, 0xce]);
        assert_eq!(Fmtp(&several).parameter_sets("x"), [&[0x67, 0x42][..], &[0x68, 0xce]]);
    }

    #[test]
    fn audio_config_gives_rate_and_channels() {
        let read = |hex: &str| audio_specific_config(&from_hex(hex).unwrap());
        assert_eq!(read("1210"), Some((44_100, 2)));
        assert_eq!(read("1190"), Some((48_000, 2)));
        assert_eq!(read("2b8a0800"), Some((22_050, 1)), "HE-AAC: explicit SBR of 44.1 kHz");
        assert_eq!(read("12"), None);
        assert_eq!(low_complexity_config(44_100, 2), from_hex("1210"));
        assert_eq!(low_complexity_config(48_000, 8).and_then(|asc| audio_specific_config(&asc)), Some((48_000, 8)));
        assert_eq!((low_complexity_config(44_101, 2), low_complexity_config(8000, 9)), (None, None));
        assert_eq!(from_hex("121"), None);
        assert_eq!(from_hex("12zz"), None);
    }
}
