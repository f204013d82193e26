//! Timed data: messages that describe a moment of a stream.
//!
//! A message is one unit of the track [`TrackId::MESSAGES`]. Its encoding is also that of recordings, so it must not change.

use core::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes};

use super::{Codec, Kind, OpaqueConfig, Payload, Track, TrackId, Unit};
use crate::limits::MESSAGE_BYTES_MAX;
use crate::time::{ClockRate, WallClock};

/// The names of the messages that publishers send within their streams.
pub mod names {
    /// KLV (SMPTE ST 336).
    pub const KLV: &str = "klv";
    /// The XML of an ONVIF metadata stream.
    pub const ONVIF: &str = "onvif";
    /// A section of SCTE 35.
    pub const SCTE35: &str = "scte35";
    /// A tag of ID3.
    pub const ID3: &str = "id3";
    /// RTMP's `onCuePoint`.
    pub const CUE: &str = "cue";
    /// Text for viewers.
    pub const CAPTIONS: &str = "captions";
}

const NAME_BYTES_MAX: usize = 32;

/// RFC 5646 section 4.4.1 recommends this limit.
const LANGUAGE_BYTES_MAX: usize = 35;

/// Its timestamps are in microseconds.
pub(super) static MESSAGE_TRACK: Track = Track {
    codec: Codec::Opaque(OpaqueConfig {
        kind: Kind::Data,
        label: "Generic",
        payload_type: 0,
        rtpmap: None,
        fmtp: None,
        in_band: None,
    }),
    clock_rate: ClockRate::MICROS,
};

/// A message with its date.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TimedMessage {
    /// The moment that it describes.
    pub date: WallClock,
    /// Its name and payload.
    pub content: MessageContent,
}

/// A message with its place in one reader's stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlacedMessage {
    /// The message.
    pub message: TimedMessage,
    /// The time that the reader's frame of that date has.
    pub micros: i64,
}

/// A message without its date.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MessageContent {
    /// One of the names in the path's key `data`.
    pub name: String,
    /// How long it applies, in whole microseconds.
    pub duration: Option<Duration>,
    /// A language tag (BCP 47).
    pub language: Option<String>,
    /// How to read the payload.
    pub format: MessageFormat,
    /// At most [`MESSAGE_BYTES_MAX`].
    pub payload: Bytes,
}

/// The form of a message's payload. The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MessageFormat {
    /// Any bytes.
    Binary = 0,
    /// Text that should be UTF-8.
    Text = 1,
    /// Text that should be one JSON value.
    Json = 2,
}

/// Whether a name has only the characters that are safe in URLs, playlists and event streams.
pub fn is_message_name(name: &str) -> bool {
    is_word(name, NAME_BYTES_MAX, b"-_.")
}

fn is_word(text: &str, bytes_max: usize, punctuation: &[u8]) -> bool {
    (1..=bytes_max).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || punctuation.contains(&byte))
}

impl MessageContent {
    /// The longest duration.
    pub const DURATION_MAX: Duration = Duration::from_hours(24);

    /// Creates one without a duration or a language.
    pub fn new(name: &str, format: MessageFormat, payload: impl Into<Bytes>) -> Self {
        Self { name: name.to_owned(), duration: None, language: None, format, payload: payload.into() }
    }

    /// Whether it changes the state of the programme, so that a reader who starts long after it must still know it.
    pub fn is_lasting(&self) -> bool {
        self.name == names::SCTE35
    }

    /// Describes the first field that is out of bounds, if there is one.
    pub fn mistake(&self) -> Option<&'static str> {
        if !is_message_name(&self.name) {
            Some("`name` must have 1 to 32 letters, digits, `-`, `_` or `.`")
        } else if self.language.as_ref().is_some_and(|tag| !is_word(tag, LANGUAGE_BYTES_MAX, b"-")) {
            Some("`language` must be a tag like `en` or `pt-BR`")
        } else if self.duration.is_some_and(|duration| duration > Self::DURATION_MAX) {
            Some("`duration` must be at most a day")
        } else {
            (self.payload.len() > MESSAGE_BYTES_MAX).then_some("a message may have at most 64 KB")
        }
    }
}

impl TimedMessage {
    /// Appends the encoding. The content must have no [mistake](MessageContent::mistake).
    pub fn encode(&self, out: &mut Vec<u8>) {
        let MessageContent { name, duration, language, format, payload } = &self.content;
        out.put_u8(*format as u8);
        out.put_i64(self.date.unix_micros());
        out.put_i64(duration.map_or(-1, |duration| duration.as_micros() as i64));
        for text in [name, language.as_deref().unwrap_or_default()] {
            out.put_u8(text.len() as u8);
            out.put_slice(text.as_bytes());
        }
        out.put_u32(payload.len() as u32);
        out.put_slice(payload);
    }

    /// Takes one message from the start of `bytes`.
    pub fn decode(bytes: &mut Bytes) -> Option<Self> {
        let formats = [MessageFormat::Binary, MessageFormat::Text, MessageFormat::Json];
        let format = *formats.get(usize::from(bytes.try_get_u8().ok()?))?;
        let date = WallClock::from_unix_micros(bytes.try_get_i64().ok()?);
        let duration = u64::try_from(bytes.try_get_i64().ok()?).ok().map(Duration::from_micros);
        let name = take_text(bytes)?;
        let language = Some(take_text(bytes)?).filter(|tag| !tag.is_empty());
        let length = bytes.try_get_u32().ok()? as usize;
        let content = MessageContent { name, duration, language, format, payload: take(bytes, length)? };
        content.mistake().is_none().then_some(Self { date, content })
    }

    /// Makes the unit for a position in path time.
    ///
    /// With `is_stamped`, the message belongs to that very time. Its date is then only an estimate, which may be
    /// corrected like that of a frame.
    pub fn to_unit(&self, micros: i64, is_stamped: bool) -> Unit {
        let mut bytes = Vec::new();
        self.encode(&mut bytes);
        Unit {
            track: TrackId::MESSAGES,
            pts: micros,
            dts: micros,
            captured: None,
            random_access: true,
            discardable: false,
            marker: is_stamped,
            payload: Payload::single(bytes.into()),
        }
    }

    /// Reads the message in a unit, if it has one. `zero` is the date of path time zero for the reader's frames.
    pub fn of_unit(unit: &Unit, zero: WallClock) -> Option<Self> {
        if !unit.is_message() {
            return None;
        }
        let frame = unit.payload.frames().next()?;
        let mut message = Self::decode(&mut frame.to_bytes())?;
        if unit.marker {
            message.date = WallClock::from_unix_micros(zero.unix_micros().saturating_add(unit.pts));
        }
        Some(message)
    }
}

fn take(bytes: &mut Bytes, length: usize) -> Option<Bytes> {
    (length <= bytes.len()).then(|| bytes.split_to(length))
}

fn take_text(bytes: &mut Bytes) -> Option<String> {
    let length = bytes.try_get_u8().ok()?;
    String::from_utf8(take(bytes, length.into())?.into()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn caption() -> TimedMessage {
        let content = MessageContent {
            duration: Some(Duration::from_millis(1)),
            language: Some("de".to_owned()),
            ..MessageContent::new("cc", MessageFormat::Text, "hi")
        };
        TimedMessage { date: WallClock::from_unix_micros(258), content }
    }

    #[test]
    fn encoding_is_stable() {
        let stored = b"\x01\0\0\0\0\0\0\x01\x02\0\0\0\0\0\0\x03\xe8\x02cc\x02de\0\0\0\x02hi";
        let mut bytes = Vec::new();
        caption().encode(&mut bytes);
        assert_eq!(bytes, stored);
        assert_eq!(TimedMessage::decode(&mut Bytes::from_static(stored)), Some(caption()));
        assert!((0..stored.len()).all(|cut| TimedMessage::decode(&mut Bytes::from_static(&stored[..cut])).is_none()));
    }

    #[test]
    fn only_a_stamped_message_follows_the_zero() {
        let date = |is_stamped| {
            TimedMessage::of_unit(&caption().to_unit(7, is_stamped), WallClock::from_unix_micros(1_000)).unwrap().date
        };
        assert_eq!([date(false), date(true)].map(WallClock::unix_micros), [258, 1_007]);
    }

    #[test]
    fn names_with_markup_are_not_decoded() {
        let mut message = caption();
        message.content.name = "a\nb".to_owned();
        assert_eq!(TimedMessage::of_unit(&message.to_unit(0, false), WallClock::default()), None);
    }
}
