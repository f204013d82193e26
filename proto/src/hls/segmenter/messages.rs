//! Puts timed data into the segment that is open when it arrives, in the form that the segment's format has.

use bytes::Bytes;

use super::{Rendition, Segmenter, SegmenterEvent, SegmenterInput, Variant};
use crate::media::PlacedMessage;
use crate::media::message::names;
use crate::time::WallClock;
use crate::ts::MessageStreams;

/// A message as a segmenter takes it.
#[derive(Clone, Debug)]
pub struct SegmentMessage {
    /// The message, in path time.
    pub placed: PlacedMessage,
    /// Its `emsg` boxes. Only segments of MP4 need them.
    pub event_boxes: Bytes,
}

/// A cue of SCTE-35, for the playlist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpliceCue {
    /// The section as it arrived.
    pub section: Bytes,
    /// The path time of the splice.
    pub micros: i64,
    /// Its date.
    pub date: WallClock,
}

impl SpliceCue {
    /// Returns `None` for any other message.
    pub fn of(PlacedMessage { message, micros }: &PlacedMessage) -> Option<Self> {
        let content = &message.content;
        (content.name == names::SCTE35).then(|| Self {
            section: content.payload.clone(),
            micros: *micros,
            date: message.date,
        })
    }
}

impl Segmenter {
    /// Sets the streams for timed data that the next segments of MPEG-TS have.
    pub const fn set_message_streams(&mut self, streams: MessageStreams) {
        self.message_streams = streams;
    }

    /// Processes a unit of the log that holds this message.
    pub fn push_message(&mut self, piece: &SegmenterInput<'_>, message: SegmentMessage, out: &mut Vec<SegmenterEvent>) {
        if !self.enter_epoch(piece) {
            return;
        }
        let Some(delay) = &mut self.delay else { return self.add_message(piece, &message, out) };
        let ready = delay.push(piece, self.publication, false, Some(Box::new(message)));
        self.add_delayed(&ready, out);
    }

    pub(super) fn add_message(
        &mut self,
        piece: &SegmenterInput<'_>,
        SegmentMessage { placed, event_boxes }: &SegmentMessage,
        out: &mut Vec<SegmenterEvent>,
    ) {
        // Like media, a message before the first mark of its epoch belongs to no segment.
        let Some(open) = self.open.as_mut().filter(|open| open.epoch == piece.epoch && !open.broken) else { return };
        let PlacedMessage { message, micros } = placed;
        let content = &message.content;
        out.extend(SpliceCue::of(placed).map(SegmenterEvent::Splice));
        match (self.variant, &self.renditions[..]) {
            (_, [Rendition::Captions]) => {
                if content.name == names::CAPTIONS {
                    self.caption_cues.push(content, *micros, open.start_micros..piece.dts_micros);
                }
            }
            (Variant::Mpegts, _) => {
                open.bytes += content.payload.len();
                open.units.push(message.to_unit(*micros, false));
            }
            (_, []) => out.push(SegmenterEvent::EventBoxes(event_boxes.clone())),
            _ => {
                open.bytes += event_boxes.len();
                open.event_boxes.extend_from_slice(event_boxes);
            }
        }
        self.limit_size(out);
    }
}
