//! The capabilities that a client declares in `connect` (Enhanced RTMP v2, section "Enhancing NetConnection connect
//! Command").

use smallvec::SmallVec;

use super::super::amf0::{Object, Value};
use super::super::tag::{CodecSupport, FourCc};
use crate::limits::TRACKS_MAX;

/// `CapsExMask`.
mod caps {
    pub(super) const RECONNECT: u32 = 1;
    pub(super) const MULTITRACK: u32 = 2;
    pub(super) const MOD_EX: u32 = 4;
    pub(super) const NANO_OFFSET: u32 = 8;
}

/// `FourCcInfoMask`. A client accepts a codec if it can decode or forward it.
const CAN_DECODE: u32 = 1;
const CAN_FORWARD: u32 = 4;

/// Maximum number of codecs stored per client. The specification defines eleven.
const CODECS_MAX: usize = TRACKS_MAX;

/// The Enhanced RTMP features that a client supports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientCapabilities {
    codecs: SmallVec<FourCc, 4>,
    /// The client accepts all video and audio codecs.
    all: bool,
    /// The client supports reconnect requests.
    pub reconnect: bool,
    /// The client supports multiple video or audio tracks.
    pub multitrack: bool,
}

impl ClientCapabilities {
    /// Reads the capabilities from the command object of `connect`.
    pub(super) fn of(object: &Object) -> Self {
        let mut own = Self::default();
        if let Some(Value::StrictArray(list)) = object.get("fourCcList") {
            list.iter().filter_map(Value::as_str).for_each(|name| own.add(name));
        }
        for map in ["videoFourCcInfoMap", "audioFourCcInfoMap"] {
            let map = object.get(map).and_then(Value::as_object);
            for (name, flags) in map.map_or(&[][..], |map| &map.0) {
                if flags.as_number().is_some_and(|flags| flags as u32 & (CAN_DECODE | CAN_FORWARD) != 0) {
                    own.add(name);
                }
            }
        }
        let caps = object.get("capsEx").and_then(Value::as_number).unwrap_or(0.0) as u32;
        own.reconnect = caps & caps::RECONNECT != 0;
        own.multitrack = caps & caps::MULTITRACK != 0;
        own
    }

    fn add(&mut self, name: &str) {
        if name == "*" {
            self.all = true;
        } else if let Some(four_cc) = name.as_bytes().first_chunk().filter(|_| name.len() == 4)
            && self.codecs.len() < CODECS_MAX
        {
            self.codecs.push(FourCc(*four_cc));
        }
    }

    /// Whether the client declared any Enhanced RTMP capability.
    pub fn is_enhanced(&self) -> bool {
        self.all || !self.codecs.is_empty() || self.reconnect || self.multitrack
    }

    /// Whether the client accepts this codec on the first video or audio track.
    pub fn takes(&self, codec_support: CodecSupport) -> bool {
        codec_support.plain || self.takes_enhanced(codec_support)
    }

    /// Whether the client accepts this codec on an additional track. Such tracks always use Enhanced RTMP tags, but the
    /// client does not have to list legacy FLV codecs.
    pub fn takes_numbered(&self, codec_support: CodecSupport) -> bool {
        self.multitrack && codec_support.four_cc.is_some() && self.takes(codec_support)
    }

    fn takes_enhanced(&self, codec_support: CodecSupport) -> bool {
        codec_support.four_cc.is_some_and(|four_cc| self.all || self.codecs.contains(&four_cc))
    }
}

/// Returns the server's capabilities as properties for the `connect` response.
pub(super) fn own() -> Vec<(&'static str, Value)> {
    let all = CAN_FORWARD.into();
    let map = |codecs: &[FourCc]| {
        let named = codecs.iter().map(|four_cc| (four_cc.to_string(), Value::Number(all)));
        Value::Object(Object(named.collect()))
    };
    let video = [FourCc::AVC, FourCc::HEVC, FourCc::AV1, FourCc::VP9, FourCc::VP8];
    let audio = [FourCc::AAC, FourCc::OPUS, FourCc::FLAC, FourCc::AC3, FourCc::MP3];
    let list = video.iter().chain(&audio).map(|four_cc| Value::String(four_cc.to_string())).collect();
    let caps = caps::RECONNECT | caps::MULTITRACK | caps::MOD_EX | caps::NANO_OFFSET;
    vec![
        ("fourCcList", Value::StrictArray(list)),
        ("videoFourCcInfoMap", map(&video)),
        ("audioFourCcInfoMap", map(&audio)),
        ("capsEx", Value::Number(caps.into())),
    ]
}
