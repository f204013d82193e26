//! Audio and video message bodies: FLV tags (Adobe's FLV 10.1, annex E.4) and their Enhanced RTMP v2 extensions.

mod audio;
mod ex;
mod metadata;
mod video;
mod write;

use smallvec::SmallVec;

use super::MessageBody;
use super::amf0::{AmfError, Value};
use crate::media::G711Law;

pub use audio::read_audio;
pub use metadata::{announced, on_metadata, on_metadata_with};
pub use video::read_video;
pub use write::{CodecSupport, TagFormat, TagLayout, codec_support, write_config, write_metadata, write_unit};

/// A four-character codec identifier.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct FourCc(pub [u8; 4]);

#[expect(missing_docs, reason = "the names are those of the codecs")]
impl FourCc {
    pub const AVC: Self = Self(*b"avc1");
    pub const HEVC: Self = Self(*b"hvc1");
    pub const AV1: Self = Self(*b"av01");
    pub const VP8: Self = Self(*b"vp08");
    pub const VP9: Self = Self(*b"vp09");
    pub const AAC: Self = Self(*b"mp4a");
    pub const MP3: Self = Self(*b".mp3");
    pub const OPUS: Self = Self(*b"Opus");
    pub const FLAC: Self = Self(*b"fLaC");
    pub const AC3: Self = Self(*b"ac-3");
    pub const EAC3: Self = Self(*b"ec-3");
}

impl core::fmt::Debug for FourCc {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "{self}")
    }
}

impl core::fmt::Display for FourCc {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "{}", self.0.escape_ascii())
    }
}

/// The codec that a tag declares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are those of the codecs")]
pub enum TagCodec {
    Avc,
    Hevc,
    Av1,
    Vp8,
    Vp9,
    Aac,
    Mp3,
    Opus,
    Flac,
    Ac3,
    G711(G711Law, PlainAudio),
    Lpcm(PlainAudio),
    /// An unsupported Enhanced RTMP codec.
    Foreign(FourCc),
    /// An unsupported FLV codec id, such as Sorenson, Nellymoser or Speex.
    Old(u8),
}

/// The PCM sample format from an FLV audio tag header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlainAudio {
    /// Samples per second.
    pub sample_rate: u32,
    /// Bits per sample: 8 or 16.
    pub bit_depth: u8,
    /// Number of channels: 1 or 2.
    pub channels: u8,
}

/// One packet of one track.
#[derive(Clone, Debug)]
pub struct Tag {
    /// The track number, starting at 0. Always 0 without multitrack.
    pub track: u8,
    /// The track's codec.
    pub codec: TagCodec,
    /// Nanoseconds to add to the message timestamp (`TimestampOffsetNano`).
    pub nanos: u32,
    /// The packet contents.
    pub packet: TagPacket,
}

/// The contents of a tag.
#[derive(Clone, Debug)]
pub enum TagPacket {
    /// The codec's configuration record.
    Config(MessageBody),
    /// A coded frame.
    Frame {
        /// Presentation time minus decoding time, in milliseconds.
        composition_millis: i32,
        /// The frame data.
        data: MessageBody,
    },
    /// The channel count, for codecs that do not signal it themselves.
    Channels(u8),
    /// Video metadata such as HDR information, as name-value pairs.
    Metadata(Vec<Value>),
    /// An end of sequence, or another packet that is ignored.
    Nothing,
}

/// The tags of one message, one per track.
pub type Tags = SmallVec<Tag, 1>;

/// An error from parsing a tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TagError {
    /// The tag is truncated, or a track is longer than its message.
    #[error("tag ended early")]
    Ended,
    /// A field has a value that Enhanced RTMP forbids.
    #[error("bad value of {0}")]
    Bad(&'static str),
    /// The tag has more tracks than a stream may have.
    #[error("too many tracks in a tag")]
    TooMany,
    /// The metadata cannot be decoded.
    #[error(transparent)]
    Amf(#[from] AmfError),
}

#[cfg(test)]
mod tests;
