//! Detects closed captions embedded in video (ANSI/CTA-708, carried per ATSC A/53 part 4). Does not decode them.

use super::sei::{UserData, Wanted, visit_user_data};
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

/// Two null characters with their parity bits.
const PADDING: [u8; 2] = [0x80, 0x80];

impl Captions {
    /// Detects the captions in a video unit.
    pub fn of(codec: &Codec, unit: &Unit) -> Self {
        let mut found = Self::default();
        visit_user_data(codec, unit, Wanted::Captions, |item| match item {
            UserData::Line21 { field: 0, .. } => found.first = true,
            UserData::Line21 { pair, .. } => found.second |= pair != PADDING,
            UserData::Digital => found.digital = true,
            UserData::Unregistered { .. } => {}
        });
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
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::bitstream::sei::ATSC_CAPTIONS;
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
