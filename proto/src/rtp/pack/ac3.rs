//! AC-3 (RFC 4184 section 4): one frame per packet, fragmented if necessary.

use super::{PacketSink, SliceCursor};
use crate::media::Unit;

/// Size of the payload header: the frame type and the number of frames or fragments.
const HEAD: usize = 2;

/// One or more complete frames.
const WHOLE: u8 = 0;
/// An initial fragment with at least 5/8 of the frame, which is enough to decode part of it.
const FIRST_LARGE: u8 = 1;
/// An initial fragment with less than 5/8 of the frame.
const FIRST_SMALL: u8 = 2;
/// Any fragment after the first.
const LATER: u8 = 3;

pub(super) fn pack(unit: &Unit, max: usize, sink: &mut impl PacketSink) {
    let piece = max - HEAD;
    for frame in unit.payload.frames() {
        let mut cursor = SliceCursor::new(frame);
        let len = cursor.left();
        // The count has 8 bits, and frames are at most 3,840 bytes.
        let Ok(count) = u8::try_from(len.div_ceil(piece)) else { continue };
        let mut kind = match count {
            ..=1 => WHOLE,
            _ if piece * 8 >= len * 5 => FIRST_LARGE,
            _ => FIRST_SMALL,
        };
        while cursor.left() > 0 {
            sink.begin(0);
            sink.put(&[kind, count]);
            cursor.put(piece, sink);
            sink.end(cursor.left() == 0);
            kind = LATER;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{packets, unit};
    use crate::media::{Ac3Config, Codec};

    #[test]
    fn fragments_carry_type_and_count() {
        let codec = Codec::Ac3(Ac3Config { sample_rate: 48_000, channels: 2 });
        let heads = |len: usize| -> Vec<(u8, u8, bool)> {
            let packets = packets(&codec, &unit(&[&[&vec![7; len]]]), 64);
            packets.iter().map(|packet| (packet.bytes[0], packet.bytes[1], packet.marker)).collect()
        };
        assert_eq!(heads(62), [(0, 1, true)]);
        assert_eq!(heads(90), [(1, 2, false), (3, 2, true)]);
        assert_eq!(heads(150), [(2, 3, false), (3, 3, false), (3, 3, true)]);
    }
}
