//! `?codecs=`, with which a reader says what it can decode.

use weft_proto::media::Codec;
use weft_proto::query::parameter;

use super::choose::{CodecSupport, is_common_h264};
use crate::session::permit::Refusal;

const CODEC_NAMES: &str = "h264, h265, av1, vp9, aac, mp3, opus, flac, ac3";

/// The codecs that a reader has named.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct NamedCodecs(Vec<&'static str>);

impl NamedCodecs {
    /// Returns `None` if the query has no list.
    pub fn of_query(query: &str) -> Result<Option<Self>, Refusal> {
        let Some(list) = parameter(query, "codecs") else { return Ok(None) };
        let names = list.split(',').flat_map(|part| part.split("%2C"));
        let known: Option<Vec<_>> = names.map(|name| CODEC_NAMES.split(", ").find(|known| *known == name)).collect();
        let known = known.ok_or_else(|| Refusal::Malformed(format!("`codecs` must be a list of {CODEC_NAMES}")))?;
        Ok(Some(Self(known)))
    }

    /// How well the reader plays a codec. One that names H.264 may still lack its rare profiles.
    pub fn support(&self, codec: &Codec) -> CodecSupport {
        match codec_name(codec).filter(|name| self.0.contains(name)) {
            None => CodecSupport::No,
            Some("h264") if !is_common_h264(codec) => CodecSupport::Doubtful,
            Some(_) => CodecSupport::Yes,
        }
    }
}

/// A codec's name in the list, if it has one.
pub const fn codec_name(codec: &Codec) -> Option<&'static str> {
    Some(match codec {
        Codec::H264(_) => "h264",
        Codec::H265(_) => "h265",
        Codec::Av1(_) => "av1",
        Codec::Vp9(_) => "vp9",
        Codec::Aac(_) => "aac",
        Codec::MpegAudio(_) => "mp3",
        Codec::Opus(_) => "opus",
        Codec::Flac(_) => "flac",
        Codec::Ac3(_) => "ac3",
        _ => return None,
    })
}
