//! Codecs and the parameters a reader needs before the first unit.

use bytes::Bytes;

/// The media type of a track.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// Video.
    Video,
    /// Audio.
    Audio,
    /// Anything else: metadata, multiplexed transport streams.
    Data,
}

/// A codec with its parameters, which may be empty until they arrive in band.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Codec {
    /// ITU-T H.264. Frames of a unit are NAL units without start codes.
    H264(H264Config),
    /// ITU-T H.265. Frames of a unit are NAL units without start codes.
    H265(H265Config),
    /// AOMedia AV1. Frames of a unit are OBUs without size fields.
    Av1(Av1Config),
    /// VP8 (RFC 6386). One frame per unit.
    Vp8(Vp8Config),
    /// VP9. One frame or superframe per unit.
    Vp9(Vp9Config),
    /// MPEG-4 AAC, as raw access units without ADTS headers.
    Aac(AacConfig),
    /// Opus (RFC 6716). One packet per unit; the clock rate is always 48 kHz.
    Opus(OpusConfig),
    /// MPEG-1/2 audio layers I to III. One frame per unit, including its header.
    MpegAudio(MpegAudioConfig),
    /// AC-3 (ETSI TS 102 366). One syncframe per unit.
    Ac3(Ac3Config),
    /// FLAC (RFC 9639). One frame per unit, including its header.
    Flac(FlacConfig),
    /// ITU-T G.711, one byte per sample, with interleaved channels.
    G711(G711Law, AudioLayout),
    /// Linear PCM, big-endian, channels interleaved.
    Lpcm(LpcmConfig),
    /// Forwarded without parsing. One RTP payload per unit.
    Opaque(OpaqueConfig),
}

/// H.264 parameter sets, as NAL units without start codes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct H264Config {
    /// Sequence parameter sets (type 7).
    pub sps: Vec<Bytes>,
    /// Picture parameter sets (type 8).
    pub pps: Vec<Bytes>,
}

/// H.265 parameter sets, as NAL units without start codes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct H265Config {
    /// Video parameter sets (type 32).
    pub vps: Vec<Bytes>,
    /// Sequence parameter sets (type 33).
    pub sps: Vec<Bytes>,
    /// Picture parameter sets (type 34).
    pub pps: Vec<Bytes>,
}

/// AV1 parameters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Av1Config {
    /// The sequence header OBU without its size field; empty until seen.
    pub sequence_header: Bytes,
}

/// VP8 parameters from the last keyframe; zero until one arrives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Vp8Config {
    /// Width in pixels.
    pub width: u16,
    /// Height in pixels.
    pub height: u16,
}

/// VP9 parameters from the last keyframe; zero until one arrives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Vp9Config {
    /// Width in pixels.
    pub width: u32,
    /// Height in pixels.
    pub height: u32,
    /// Profile 0 to 3.
    pub profile: u8,
}

/// AAC parameters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AacConfig {
    /// The AudioSpecificConfig (ISO/IEC 14496-3 section 1.6.2.1) as it was signalled.
    pub asc: Bytes,
    /// Sample rate of the core codec.
    pub sample_rate: u32,
    /// Number of channels.
    pub channels: u8,
}

/// Opus parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpusConfig {
    /// Channels, 1 or 2 (more for multiopus).
    pub channels: u8,
}

/// MPEG audio parameters from the last frame header; zero until one arrives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MpegAudioConfig {
    /// Samples per second.
    pub sample_rate: u32,
    /// Number of channels.
    pub channels: u8,
    /// Layer 1 to 3.
    pub layer: u8,
}

/// AC-3 parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ac3Config {
    /// Samples per second.
    pub sample_rate: u32,
    /// Channels including LFE.
    pub channels: u8,
}

/// FLAC parameters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FlacConfig {
    /// The body of the STREAMINFO metadata block, 34 bytes (RFC 9639 section 8.2).
    pub stream_info: Bytes,
    /// Samples per second.
    pub sample_rate: u32,
    /// Channels, 1 to 8.
    pub channels: u8,
    /// Bits per sample, 4 to 32.
    pub bit_depth: u8,
}

/// Which companding law G.711 uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum G711Law {
    /// A-law (PCMA).
    A,
    /// µ-law (PCMU).
    Mu,
}

/// The sample rate and channel count of PCM audio.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AudioLayout {
    /// Samples per second.
    pub sample_rate: u32,
    /// Number of channels.
    pub channels: u8,
}

/// Linear PCM parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LpcmConfig {
    /// Bits per sample: 8, 16 or 24.
    pub bit_depth: u8,
    /// Samples per second.
    pub sample_rate: u32,
    /// Number of channels.
    pub channels: u8,
}

/// The unmodified SDP attributes of a track that is forwarded without parsing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpaqueConfig {
    /// The media type.
    pub kind: Kind,
    /// The display name, e.g. `M-JPEG`, `G722`, `KLV`, `Generic`.
    pub label: &'static str,
    /// Static payload type (RFC 3551) if it has one, else the dynamic one that was signalled.
    pub payload_type: u8,
    /// The value of `a=rtpmap` after the payload type, if any.
    pub rtpmap: Option<String>,
    /// The value of `a=fmtp` after the payload type, if any.
    pub fmtp: Option<String>,
    /// A configuration found in the stream itself. Only used for LATM's `StreamMuxConfig`.
    pub in_band: Option<Bytes>,
}

/// The kinds of MPEG video that travel as opaque tracks. Both may have B-frames.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MpegStandard {
    Mpeg4,
    Mpeg12,
}

impl OpaqueConfig {
    /// Returns `None` unless the track is MPEG video.
    pub(crate) fn mpeg_standard(&self) -> Option<MpegStandard> {
        match self.label {
            "MPEG-4 Video" => Some(MpegStandard::Mpeg4),
            "MPEG-1/2 Video" => Some(MpegStandard::Mpeg12),
            _ => None,
        }
    }

    /// Returns the value of an fmtp parameter. Names are case-insensitive (RFC 4855).
    pub fn parameter(&self, name: &str) -> Option<&str> {
        self.fmtp.as_deref()?.split(';').find_map(|pair| {
            let (key, value) = pair.trim().split_once('=')?;
            key.trim().eq_ignore_ascii_case(name).then_some(value.trim())
        })
    }
}

impl Codec {
    /// Returns the media type.
    pub const fn kind(&self) -> Kind {
        match self {
            Self::H264(_) | Self::H265(_) | Self::Av1(_) | Self::Vp8(_) | Self::Vp9(_) => Kind::Video,
            Self::Aac(_)
            | Self::Opus(_)
            | Self::MpegAudio(_)
            | Self::Ac3(_)
            | Self::Flac(_)
            | Self::G711(..)
            | Self::Lpcm(_) => Kind::Audio,
            Self::Opaque(opaque) => opaque.kind,
        }
    }

    /// The name that MediaMTX's API uses.
    pub const fn label(&self) -> &'static str {
        match self {
            Self::H264(_) => "H264",
            Self::H265(_) => "H265",
            Self::Av1(_) => "AV1",
            Self::Vp8(_) => "VP8",
            Self::Vp9(_) => "VP9",
            Self::Aac(_) => "MPEG-4 Audio",
            Self::Opus(_) => "Opus",
            Self::MpegAudio(_) => "MPEG-1/2 Audio",
            Self::Ac3(_) => "AC3",
            Self::Flac(_) => "FLAC",
            Self::G711(..) => "G711",
            Self::Lpcm(_) => "LPCM",
            Self::Opaque(opaque) => opaque.label,
        }
    }

    /// Whether all parameters that a reader needs before the first unit are known.
    pub fn has_parameters(&self) -> bool {
        match self {
            Self::H264(config) => !config.sps.is_empty() && !config.pps.is_empty(),
            Self::H265(config) => !config.vps.is_empty() && !config.sps.is_empty() && !config.pps.is_empty(),
            Self::Av1(config) => !config.sequence_header.is_empty(),
            Self::Vp8(config) => config.width > 0,
            Self::Vp9(config) => config.width > 0,
            _ => true,
        }
    }

    /// Whether units depend on earlier ones, so that a reader can only start at a random access point.
    pub const fn has_dependent_units(&self) -> bool {
        matches!(self, Self::H264(_) | Self::H265(_) | Self::Av1(_) | Self::Vp8(_) | Self::Vp9(_))
    }

    /// Whether two tracks can continue one another: same kind, codec and channels. AC-3 may change its
    /// channels with any frame, and does at advertising breaks.
    pub fn continues(&self, other: &Self) -> bool {
        core::mem::discriminant(self) == core::mem::discriminant(other)
            && match (self, other) {
                (Self::Aac(a), Self::Aac(b)) => a.channels == b.channels,
                (Self::Opus(a), Self::Opus(b)) => a.channels == b.channels,
                (Self::Flac(a), Self::Flac(b)) => a.channels == b.channels && a.bit_depth == b.bit_depth,
                (Self::G711(law_a, a), Self::G711(law_b, b)) => law_a == law_b && a.channels == b.channels,
                (Self::Lpcm(a), Self::Lpcm(b)) => a.channels == b.channels && a.bit_depth == b.bit_depth,
                (Self::Opaque(a), Self::Opaque(b)) => a.label == b.label && a.rtpmap == b.rtpmap,
                _ => true,
            }
    }
}
