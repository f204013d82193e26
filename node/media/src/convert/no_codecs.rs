//! Replaces `codecs` in builds without the feature `convert-audio`. Nothing is decodable, so nothing is converted.

use bytes::Bytes;
use weft_config::audio::AudioTarget;
use weft_proto::media::{Codec, LpcmConfig, Track, Unit};

pub use NoBlockEncoder as BlockEncoder;
pub use NoSpeechConverter as SpeechConverter;
pub(super) use NoTranscoder as Transcoder;

const MISSING: &str = "this build lacks the feature `convert-audio`";

pub(super) const fn is_decodable(_: &Codec) -> bool {
    false
}

pub(super) const fn unsupported_configuration(_: &Codec) -> Option<String> {
    None
}

pub(super) struct NoTranscoder;

impl NoTranscoder {
    pub(super) const fn new(_: AudioTarget) -> Self {
        Self
    }

    pub(super) const fn take_warning(&mut self) -> Option<String> {
        None
    }

    pub(super) fn push(&mut self, _: &Track, _: u32, _: &Unit, _: &mut Vec<Unit>) -> Result<(), String> {
        Err(MISSING.into())
    }
}

/// Cannot be created.
pub enum NoSpeechConverter {}

impl NoSpeechConverter {
    /// Always false.
    pub const fn can_encode(_: &Codec) -> bool {
        false
    }

    /// Always fails.
    pub fn new(_: &Codec, _: &Codec) -> Result<Self, String> {
        Err(MISSING.into())
    }

    /// Is never called.
    pub const fn set_frame_samples(&mut self, _: usize) {
        match *self {}
    }

    /// Is never called.
    pub const fn push(&mut self, _: &[u8], _: &mut Vec<(Bytes, u32)>) -> Result<(), String> {
        match *self {}
    }
}

/// Cannot be created.
#[derive(Clone, Copy, Debug)]
pub struct NoBlockEncoder(());

impl NoBlockEncoder {
    /// Always `None`.
    pub const fn new(_: LpcmConfig) -> Option<(Self, Track)> {
        None
    }

    /// Is never called.
    pub const fn frame_bytes(&self) -> usize {
        0
    }

    /// Is never called.
    pub fn encode(&self, _: usize, _: &[(i64, Bytes)]) -> Result<Vec<u8>, String> {
        Err(MISSING.into())
    }
}
