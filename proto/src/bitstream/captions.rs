//! Detects closed captions embedded in video (ANSI/CTA-708, carried per ATSC A/53 part 4). Does not decode them.

use super::nal::{RbspBytes, sei_number, trimmed};
use super::{h264, h265};
use crate::media::{Codec, Unit};

/// The kinds of captions present in a frame.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Captions {
    /// Line 21 of the first field: CC1.
    pub first: bool,
    /// Line 21 of the second field: CC3. Ignores the padding that encoders write there alongside CC1.
    pub second: bool,
    /// Digital captions (CTA-708).
    pub digital: bool,
}

/// Payload type `user_data_registered_itu_t_t35` (ITU-T H.264 section D.1.6).
const REGISTERED: usize = 4;

/// ATSC's country and provider codes, "GA94", and the type code for caption data.
const ATSC_CAPTIONS: [u8; 8] = [0xb5, 0, 0x31, b'G', b'A', b'9', b'4', 3];

impl Captions {
    /// Detects the captions in a video unit.
    pub fn of(codec: &Codec, unit: &Unit) -> Self {
        let head = match codec {
            Codec::H264(_) => 1,
            Codec::H265(_) => 2,
            _ => return Self::default(),
        };
        let mut found = Self::default();
        for frame in unit.payload.frames() {
            let first = frame.get(0).unwrap_or_default();
            let is_sei = match head {
                1 => h264::nal_type(first) == h264::nal::SEI,
                _ => h265::nal_type(first) == h265::nal::PREFIX_SEI,
            };
            if is_sei {
                let bytes = frame.slices().concat();
                found = found.and(Self::read(bytes.get(head..).unwrap_or_default()));
            }
        }
        found
    }

    /// Returns the union of both sets.
    pub const fn and(self, other: Self) -> Self {
        Self {
            first: self.first || other.first,
            second: self.second || other.second,
            digital: self.digital || other.digital,
        }
    }

    /// Scans an SEI NAL unit. `body` excludes the NAL header.
    fn read(body: &[u8]) -> Self {
        let mut found = Self::default();
        let mut bytes = RbspBytes::new(trimmed(body));
        while let (Some(kind), Some(size)) = (sei_number(&mut bytes), sei_number(&mut bytes)) {
            if size > bytes.remaining() {
                break;
            }
            let message = bytes.by_ref().take(size);
            if kind == REGISTERED {
                found = found.and(Self::read_registered(message));
            } else {
                message.for_each(drop);
            }
        }
        found
    }

    fn read_registered(message: impl Iterator<Item = u8>) -> Self {
        const VALID: u8 = 4;
        /// Two null characters with their parity bits.
        const PADDING: [u8; 2] = [0x80, 0x80];
        let message: Vec<u8> = message.collect();
        let Some([flags, _, triples @ ..]) = message.strip_prefix(&ATSC_CAPTIONS) else { return Self::default() };
        let mut found = Self::default();
        for triple in triples.as_chunks::<3>().0.iter().take(usize::from(flags & 0x1f)) {
            if triple[0] & VALID == 0 {
                continue;
            }
            match triple[0] & 3 {
                0 => found.first = true,
                1 => found.second |= triple[1..] != PADDING,
                _ => found.digital = true,
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::media::{H264Config, H265Config, Payload, TrackId};

    fn unit(nal: &[u8]) -> Unit {
        Unit {
            track: TrackId(0),
            pts: 0,
            dts: 0,
            captured: None,
            random_access: false,
            discardable: false,
            marker: true,
            payload: Payload::single(Bytes::copy_from_slice(nal)),
        }
    }

    /// Builds an SEI body: an unrelated message with an emulation prevention byte, then these caption triples.
    fn message(triples: &[[u8; 3]]) -> Vec<u8> {
        let data = [&ATSC_CAPTIONS[..], &[0x40 | triples.len() as u8, 0xff], &triples.concat(), &[0xff]].concat();
        [&[1, 4, 0, 0, 3, 0, 7, 4, data.len() as u8][..], &data, &[0x80]].concat()
    }

    #[test]
    fn detects_each_caption_channel() {
        let h264 = Codec::H264(H264Config::default());
        let of = |triples: &[[u8; 3]]| Captions::of(&h264, &unit(&[&[6][..], &message(triples)].concat()));
        let none = Captions::default();
        // Encoders pad both fields, and fill the digital channel with triples marked invalid.
        assert_eq!(of(&[[0xfc, 0x80, 0x80], [0xfd, 0x80, 0x80], [0xfa, 0, 0]]), Captions { first: true, ..none });
        assert_eq!(of(&[[0xfd, 0x94, 0x2c]]), Captions { second: true, ..none });
        assert_eq!(of(&[[0xff, 2, 0x21]]), Captions { digital: true, ..none });
        assert_eq!(of(&[]), none);
        let h265 = Codec::H265(H265Config::default());
        let nal = [&[0x4e, 1][..], &message(&[[0xfc, 0x94, 0x20]])].concat();
        assert!(Captions::of(&h265, &unit(&nal)).first);
        assert_eq!(Captions::of(&h264, &unit(&nal)), none, "not an SEI type in H.264");
    }

    #[test]
    fn truncated_sei_has_no_captions() {
        let whole = [&[6][..], &message(&[[0xfc, 0x94, 0x20]])].concat();
        for length in 0..whole.len() - 2 {
            let found = Captions::of(&Codec::H264(H264Config::default()), &unit(&whole[..length]));
            assert_eq!(found, Captions::default(), "{length}");
        }
    }
}
