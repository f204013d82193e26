//! Recognizes H.264 that is declared as H.265, and the reverse, by the parameter set that precedes each keyframe.
//!
//! Each of these patterns is a reserved type or an unused layer in the other codec, so a true label is never changed.

use bytes::Bytes;

use super::nal::AggregatedNals;
use crate::media::{Codec, H264Config, H265Config};

/// The codec of an RTP payload, if the payload disproves the declared one.
pub fn true_video_codec(declared: &Codec, payload: &Bytes) -> Option<Codec> {
    match declared {
        Codec::H264(_) if has_h265_vps(payload) => Some(Codec::H265(H265Config::default())),
        Codec::H265(_) if has_h264_sps(payload) => Some(Codec::H264(H264Config::default())),
        _ => None,
    }
}

/// Whether an RTP payload is a video parameter set of H.265, alone or in an aggregation packet.
fn has_h265_vps(payload: &Bytes) -> bool {
    // The reserved field of a VPS has sixteen ones (ITU-T H.265 section 7.3.2.1).
    let is_vps = |nal: &[u8]| matches!(nal, [0x40, 0x01, _, _, 0xff, 0xff, ..]);
    match payload[..] {
        [0x60, 0x01, ..] => AggregatedNals::new(payload.slice(2..)).map_while(Result::ok).any(|nal| is_vps(&nal)),
        _ => is_vps(payload),
    }
}

/// Whether an RTP payload is a sequence parameter set of H.264, alone or in a STAP-A.
fn has_h264_sps(payload: &Bytes) -> bool {
    // The second byte is `profile_idc`.
    let is_sps = |nal: &[u8]| matches!(nal, [0x27 | 0x47 | 0x67, 66 | 77 | 88 | 100 | 110 | 122 | 244, ..]);
    match payload[..] {
        [0x18 | 0x38 | 0x58 | 0x78, ..] => {
            AggregatedNals::new(payload.slice(1..)).map_while(Result::ok).any(|nal| is_sps(&nal))
        }
        _ => is_sps(payload),
    }
}
