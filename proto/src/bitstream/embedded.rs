//! Extracts the data that is embedded in H.264 and H.265: an application's SEI, and the text of CEA-608 captions.

use std::collections::VecDeque;

use super::cea608::FieldDecoder;
use super::sei::{UserData, Wanted, visit_user_data};
use crate::limits::{MESSAGE_BYTES_MAX, SEI_MESSAGES_PER_FRAME_MAX};
use crate::media::{Codec, Unit};
use crate::time::WallClock;

/// Twice the frames that a decoder may hold back (ITU-T H.264 section A.3.1). Beyond it, the oldest stops waiting.
const WAITING_FRAMES_MAX: usize = 32;

/// Data with the date of its frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EmbeddedItem {
    /// The date of the frame.
    pub date: WallClock,
    /// The data.
    pub data: EmbeddedData,
}

/// Data from within a video.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EmbeddedData {
    /// An SEI message of the type `user_data_unregistered`.
    Sei {
        /// Identifies the format.
        uuid: [u8; 16],
        /// The rest of the message.
        bytes: Vec<u8>,
    },
    /// A change of the captions.
    Caption {
        /// From 0 for CC1 to 3 for CC4.
        channel: usize,
        /// All that the channel shows from now on, which may be nothing.
        text: String,
    },
}

/// Takes the frames of one track in decoding order, and returns their data in presentation order.
#[derive(Debug, Default)]
pub struct EmbeddedExtractor {
    /// In presentation order.
    waiting: VecDeque<WaitingFrame>,
    fields: [FieldDecoder; 2],
}

#[derive(Debug)]
struct WaitingFrame {
    pts: i64,
    date: WallClock,
    sei: Vec<EmbeddedData>,
    /// The bytes of CEA-608, each pair with its field.
    pairs: Vec<(usize, [u8; 2])>,
}

impl EmbeddedExtractor {
    /// Takes a frame, and returns the data of all frames that no later one can precede.
    pub fn push(&mut self, codec: &Codec, unit: &Unit, date: WallClock) -> Vec<EmbeddedItem> {
        let place = self.waiting.partition_point(|frame| frame.pts <= unit.pts);
        self.waiting.insert(place, WaitingFrame::of(codec, unit, date));
        let mut items = Vec::new();
        loop {
            let is_full = self.waiting.len() > WAITING_FRAMES_MAX;
            // Later frames are decoded after this one, and none is shown before it is decoded.
            let Some(frame) = self.waiting.pop_front_if(|frame| is_full || frame.pts <= unit.dts) else { break };
            self.present(frame, &mut items);
        }
        items
    }

    /// Returns what still waits, because another publisher follows. The next frame erases the captions.
    pub fn restart(&mut self) -> Vec<EmbeddedItem> {
        let mut items = Vec::new();
        for frame in core::mem::take(&mut self.waiting) {
            self.present(frame, &mut items);
        }
        self.fields.iter_mut().for_each(FieldDecoder::reset);
        items
    }

    fn present(&mut self, frame: WaitingFrame, items: &mut Vec<EmbeddedItem>) {
        for (field, pair) in frame.pairs {
            self.fields[field].push(pair);
        }
        let changes = self.fields.iter_mut().flat_map(FieldDecoder::take_changes);
        let captions =
            changes.enumerate().filter_map(|(channel, text)| Some(EmbeddedData::Caption { channel, text: text? }));
        items.extend(frame.sei.into_iter().chain(captions).map(|data| EmbeddedItem { date: frame.date, data }));
    }
}

impl WaitingFrame {
    fn of(codec: &Codec, unit: &Unit, date: WallClock) -> Self {
        let mut frame = Self { pts: unit.pts, date, sei: Vec::new(), pairs: Vec::new() };
        visit_user_data(codec, unit, Wanted::All, |item| match item {
            UserData::Line21 { field, pair } => frame.pairs.push((field, pair)),
            UserData::Unregistered { uuid, bytes } => {
                if bytes.len() <= MESSAGE_BYTES_MAX && frame.sei.len() < SEI_MESSAGES_PER_FRAME_MAX {
                    frame.sei.push(EmbeddedData::Sei { uuid, bytes: bytes.to_vec() });
                }
            }
            UserData::Digital => {}
        });
        frame
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::bitstream::cea608::tests::with_parity;
    use crate::bitstream::sei::ATSC_CAPTIONS;
    use crate::media::{H264Config, H265Config, Payload, TrackId};

    const ROLL_UP: [u8; 2] = [0x14, 0x25];

    fn push(extractor: &mut EmbeddedExtractor, codec: &Codec, nal: Vec<u8>, pts: i64, dts: i64) -> Vec<EmbeddedItem> {
        let unit = Unit {
            track: TrackId(0),
            pts,
            dts,
            captured: None,
            random_access: false,
            discardable: false,
            marker: true,
            payload: Payload::single(Bytes::from(nal)),
        };
        extractor.push(codec, &unit, WallClock::from_unix_micros(pts))
    }

    fn h264() -> Codec {
        Codec::H264(H264Config::default())
    }

    fn caption_nal(field: u8, pair: [u8; 2]) -> Vec<u8> {
        [&[6, 4, 14][..], &ATSC_CAPTIONS, &[0x41, 0xff, 0xfc | field], &with_parity(pair), &[0xff, 0x80]].concat()
    }

    fn caption(micros: i64, channel: usize, text: &str) -> EmbeddedItem {
        let data = EmbeddedData::Caption { channel, text: text.to_owned() };
        EmbeddedItem { date: WallClock::from_unix_micros(micros), data }
    }

    #[test]
    fn b_frames_are_reordered() {
        let mut extractor = EmbeddedExtractor::default();
        let mut items = Vec::new();
        for (dts, (pts, pair)) in (0..).zip([(1, ROLL_UP), (4, *b"EF"), (2, *b"AB"), (3, *b"CD"), (5, [0, 0])]) {
            items.extend(push(&mut extractor, &h264(), caption_nal(0, pair), pts, dts));
        }
        assert_eq!(items, [caption(2, 0, "AB"), caption(3, 0, "ABCD"), caption(4, 0, "ABCDEF")]);
    }

    #[test]
    fn new_publisher_erases_captions() {
        let mut extractor = EmbeddedExtractor::default();
        push(&mut extractor, &h264(), caption_nal(1, [0x15, 0x25]), 1, 0);
        push(&mut extractor, &h264(), caption_nal(1, *b"AB"), 2, 1);
        assert_eq!(extractor.restart(), [caption(2, 2, "AB")]);
        assert_eq!(push(&mut extractor, &h264(), vec![0x65, 0x80], 3, 3), [caption(3, 2, "")]);
    }

    #[test]
    fn sei_is_unescaped() {
        let body = [&[5, 19][..], &[7; 16], &[0, 0, 3, 1, 0x80]].concat();
        let h265 = Codec::H265(H265Config::default());
        for (codec, header) in [(&h264(), &[6][..]), (&h265, &[0x4e, 1]), (&h265, &[0x50, 1])] {
            let items = push(&mut EmbeddedExtractor::default(), codec, [header, &body].concat(), 0, 0);
            let data = EmbeddedData::Sei { uuid: [7; 16], bytes: vec![0, 0, 1] };
            assert_eq!(items, [EmbeddedItem { date: WallClock::default(), data }]);
        }
    }

    #[test]
    fn memory_is_bounded() {
        let message = [&[5, 16][..], &[7; 16]].concat();
        let nal = [&[6][..], &message.repeat(1_000), &[0x80]].concat();
        let mut extractor = EmbeddedExtractor::default();
        let counts = Vec::from_iter((0..40).map(|dts| push(&mut extractor, &h264(), nal.clone(), i64::MAX, dts).len()));
        assert_eq!(counts[WAITING_FRAMES_MAX - 1..=WAITING_FRAMES_MAX], [0, SEI_MESSAGES_PER_FRAME_MAX]);
    }
}
