//! Compares what a decoder gets of two units.

use crate::media::{Codec, Frame, Payload};

/// Whether two units of a codec have the same slices or samples. Parameter sets, SEI, delimiters and padding do not count,
/// because a camera may write them for each connection.
pub fn has_same_coded_data(codec: &Codec, a: &Payload, b: &Payload) -> bool {
    let is_coded = |frame: &Frame<'_>| is_coded(codec, frame.get(0).unwrap_or_default());
    let [a, b] = [a, b].map(|payload| payload.frames().filter(is_coded));
    // Most units differ in length, which is cheaper to compare.
    a.clone().map(|frame| frame.len()).eq(b.clone().map(|frame| frame.len()))
        && a.zip(b).all(|(a, b)| a.to_bytes() == b.to_bytes())
}

/// Whether a NAL unit or an OBU with this first byte is a part of the coded frame.
const fn is_coded(codec: &Codec, header: u8) -> bool {
    match codec {
        Codec::H264(_) => matches!(header & 0x1f, 1..=5),
        Codec::H265(_) => header >> 1 & 0x3f < 32,
        // A frame header, a tile group, or both.
        Codec::Av1(_) => matches!(header >> 3 & 0xf, 3 | 4 | 6),
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::media::{Av1Config, H264Config, H265Config};

    #[test]
    fn only_slices_count() {
        for (codec, metadata, slice) in [
            (Codec::H264(H264Config::default()), 0x06, 0x41),
            (Codec::H265(H265Config::default()), 39 << 1, 1 << 1),
            (Codec::Av1(Av1Config::default()), 5 << 3, 6 << 3),
        ] {
            let payload = |frames: &[[u8; 2]]| Payload::from_frames(frames.iter().map(|it| Bytes::copy_from_slice(it)));
            let is_same = |other: &[[u8; 2]]| {
                has_same_coded_data(&codec, &payload(&[[metadata, 1], [slice, 1]]), &payload(other))
            };
            assert!(is_same(&[[metadata, 2], [slice, 1]]) && is_same(&[[slice, 1]]), "{codec:?}");
            assert!(!is_same(&[[metadata, 1], [slice, 2]]) && !is_same(&[[slice, 1], [slice, 1]]), "{codec:?}");
        }
    }
}
