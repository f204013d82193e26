//! Timed data in MP4: `emsg` boxes for players, and the block that a recorded fragment keeps after its samples.
//!
//! A recording has no `emsg`, because a box between fragments would end the file for MediaMTX and for Weft 0.5.0.

use core::ops::Range;
use core::time::Duration;

use bytes::{BufMut as _, Bytes};

use super::Sample;
use super::boxes::put_full;
use crate::media::message::names;
use crate::media::{MessageContent, MessageFormat, TimedMessage};
use crate::time::WallClock;

/// Tells the block from another writer's padding.
const BLOCK_START: &[u8] = b"weftdata";

/// The names that have a standard form, each with its scheme and value: MISB ST 1910.1, SCTE 214-3, and AOMedia's
/// "Carriage of ID3 Timed Metadata in CMAF". The first row of a name is the one that is written.
pub(super) const STANDARD_SCHEMES: [(&str, &str, &str); 4] = [
    (names::KLV, "urn:misb:KLV:bin:1910.1", "KLV1:01FC"),
    (names::SCTE35, "urn:scte:scte35:2013:bin", ""),
    (names::ID3, "https://aomedia.org/emsg/ID3", ""),
    (names::ID3, "https://developer.apple.com/streaming/emsg-id3", ""),
];

/// The value is the message's name, and the data is its JSON.
const JSON_SCHEME: &str = "urn:weft:data";

/// The data is the date of the frame at that time.
const DATE_SCHEME: &str = "urn:weft:date";

/// An `emsg` box of version 1 (ISO/IEC 23009-1 section 5.10.3.3).
#[derive(Clone, Copy)]
struct EventBox {
    /// Players take boxes with the same scheme, value and id for repetitions.
    id: u32,
    micros: i64,
    duration: Option<Duration>,
}

/// Writes a message's boxes, at a time of the file's tracks: one with its JSON, and one in the standard form, if it has one.
pub fn event_boxes(content: &MessageContent, json: &str, id: u32, micros: i64) -> Bytes {
    let event = EventBox { id, micros, duration: content.duration };
    let mut out = Vec::new();
    event.put(&mut out, [JSON_SCHEME, &content.name], json.as_bytes());
    if content.format == MessageFormat::Binary
        && let Some((_, scheme, value)) = STANDARD_SCHEMES.iter().find(|(name, ..)| *name == content.name)
    {
        event.put(&mut out, [scheme, value], &content.payload);
    }
    out.into()
}

/// Writes a box that gives the date of a time.
pub fn date_box(date: &str, id: u32, micros: i64) -> Bytes {
    let mut out = Vec::new();
    EventBox { id, micros, duration: None }.put(&mut out, [DATE_SCHEME, ""], date.as_bytes());
    out.into()
}

impl EventBox {
    fn put(self, out: &mut Vec<u8>, scheme_and_value: [&str; 2], data: &[u8]) {
        const UNKNOWN_DURATION: u32 = u32::MAX;
        const TICKS_PER_SECOND: u32 = 90_000;
        // Rounded, because the time of a frame has been cut to whole microseconds.
        let ticks = |micros: i128| (micros * i128::from(TICKS_PER_SECOND) + 500_000) / 1_000_000;
        let duration = self.duration.and_then(|duration| u32::try_from(ticks(duration.as_micros() as i128)).ok());
        put_full(out, b"emsg", 1, 0, |out| {
            out.put_u32(TICKS_PER_SECOND);
            out.put_u64(u64::try_from(ticks(self.micros.into())).unwrap_or(0));
            out.put_u32(duration.unwrap_or(UNKNOWN_DURATION));
            out.put_u32(self.id);
            for text in scheme_and_value {
                out.put_slice(text.as_bytes());
                out.put_u8(0);
            }
            out.put_slice(data);
        });
    }
}

/// Encodes the block for a file that starts at this date. Its dates count from there, so they move with the file's.
pub fn message_block(messages: impl IntoIterator<Item = TimedMessage>, start: WallClock) -> Vec<u8> {
    let mut block = Vec::new();
    for message in messages {
        if block.is_empty() {
            block.put_slice(BLOCK_START);
        }
        let date = WallClock::from_unix_micros(message.date.unix_micros().saturating_sub(start.unix_micros()));
        TimedMessage { date, ..message }.encode(&mut block);
    }
    block
}

/// The part of a fragment's `mdat` that may be a block.
pub fn message_block_range(samples: &[Sample], data: &Range<u64>) -> Range<u64> {
    samples.iter().map(|sample| sample.offset + u64::from(sample.size)).fold(data.start, u64::max)..data.end
}

/// Decodes a block of a file that starts at this date, up to any damage.
pub fn read_message_block(block: &Bytes, start: WallClock) -> impl Iterator<Item = TimedMessage> + use<> {
    let mut rest = block.strip_prefix(BLOCK_START).map(|rest| block.slice_ref(rest)).unwrap_or_default();
    core::iter::from_fn(move || {
        let message = TimedMessage::decode(&mut rest)?;
        let date = WallClock::from_unix_micros(message.date.unix_micros().saturating_add(start.unix_micros()));
        Some(TimedMessage { date, ..message })
    })
}
