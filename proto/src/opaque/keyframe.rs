//! Finds the newest keyframe in the RTP payloads of an opaque video track.

use super::{OpaqueAssembler, begins_keyframe};
use crate::media::{Codec, Track, Unit};

/// A keyframe that was assembled from RTP payloads.
#[derive(Clone, Debug)]
pub struct AssembledKeyframe {
    /// The track, with the headers that came with the keyframe.
    pub track: Track,
    /// The whole frame.
    pub unit: Unit,
    /// The index of its first payload.
    pub index: usize,
}

/// Assembles the last complete keyframe in `units`, which all belong to `track`.
pub fn newest_keyframe(track: &Track, units: &[&Unit]) -> Option<AssembledKeyframe> {
    let Codec::Opaque(config) = &track.codec else { return None };
    let mut index = units.len();
    units.chunk_by(|a, b| a.pts == b.pts && !a.marker).rev().find_map(|payloads| {
        index -= payloads.len();
        if !payloads.last()?.marker || begins_keyframe(config, &payloads.first()?.payload) == Some(false) {
            return None;
        }
        let (mut assembler, mut whole) = (OpaqueAssembler::new(track)?, None);
        payloads.iter().for_each(|payload| assembler.push(payload, |unit| whole = Some(unit)));
        let unit = whole.filter(|unit| unit.random_access)?;
        Some(AssembledKeyframe { track: assembler.track(track), unit, index })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::media::{Kind, OpaqueConfig, Payload, TrackId};
    use crate::time::ClockRate;

    /// One byte of an 8 by 8 image.
    fn fragment(pts: i64, offset: u8, marker: bool) -> Unit {
        let payload = Payload::single(vec![0, 0, 0, offset, 1, 50, 1, 1, 0x55].into());
        let (track, captured) = (TrackId(0), None);
        Unit { track, pts, dts: pts, captured, random_access: true, discardable: false, marker, payload }
    }

    #[test]
    fn incomplete_images_are_skipped() {
        let (kind, label) = (Kind::Video, "M-JPEG");
        let config = OpaqueConfig { kind, label, payload_type: 26, rtpmap: None, fmtp: None, in_band: None };
        let track = Track { codec: Codec::Opaque(config), clock_rate: ClockRate::VIDEO };
        let whole = [fragment(1, 0, true), fragment(2, 0, false), fragment(2, 1, true)];
        let incomplete = [fragment(3, 0, false), fragment(3, 2, true), fragment(4, 0, false)];
        let units: Vec<&Unit> = whole.iter().chain(&incomplete).collect();
        let found = newest_keyframe(&track, &units).unwrap();
        assert_eq!((found.unit.pts, found.index), (2, 1));
        assert!(newest_keyframe(&track, &units[3..]).is_none());
    }
}
