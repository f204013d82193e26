//! Makes a keyframe of an open group independent of the pictures before it.

use bytes::Bytes;

use super::{nal, nal_type};
use crate::media::{Codec, PayloadBuilder, Tracks, Unit};

/// Turns a CRA picture into a BLA picture, for a decoder that has not had the frames before it. Other units stay as they are.
///
/// A decoder orders a CRA picture by a counter that it continues from the last picture, and that wraps during a gap. At a
/// BLA picture it restarts (section 8.3.1). Their slices have the same syntax.
pub fn with_broken_link(unit: &Unit, tracks: &Tracks) -> Unit {
    let is_h265 = tracks.get(unit.track).is_some_and(|track| matches!(track.codec, Codec::H265(_)));
    if !is_h265 || !unit.random_access {
        return unit.clone();
    }
    let mut payload = PayloadBuilder::default();
    for frame in unit.payload.frames() {
        let mut bytes = frame.to_bytes();
        if let Some(&header) = bytes.first()
            && nal_type(header) == nal::CRA
        {
            payload.push_slice(Bytes::from(vec![header & 0x81 | nal::IRAP_FIRST << 1]));
            bytes = bytes.slice(1..);
        }
        payload.push_slice(bytes);
        payload.end_frame();
    }
    Unit { payload: payload.finish(), ..unit.clone() }
}
