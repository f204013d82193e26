//! Replaces `codecs` in builds without the feature `convert-audio`. Nothing is decodable, so nothing is converted.

use weft_config::audio::AudioTarget;
use weft_proto::media::{Codec, Track, Unit};

pub(super) use NoTranscoder as Transcoder;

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
        Err("this build lacks the feature `convert-audio`".into())
    }
}
