//! The tracks of timed data and of dates. Each item is a group with one frame of JSON, whose `timestamp` is a
//! presentation time of the media in microseconds.

use serde::Deserialize;
use serde_json::value::RawValue;
use weft_proto::media::{StampedMessage, TimedMessage};
use weft_serve::data::MessageJson;

pub(crate) const DATA_TRACK: &str = "data";
pub(crate) const DATES_TRACK: &str = "dates";

#[derive(Deserialize)]
struct DataFrame<'a> {
    timestamp: i64,
    #[serde(borrow)]
    message: &'a RawValue,
}

pub(crate) fn message_frame(micros: i64, message: &TimedMessage) -> String {
    format!(r#"{{"timestamp":{micros},"message":{}}}"#, MessageJson::line(message))
}

pub(crate) fn date_frame(micros: i64, date: &str) -> String {
    format!(r#"{{"timestamp":{micros},"date":"{date}"}}"#)
}

/// Reads a publisher's frame. Its `message` has the form of a post, whose date is replaced by that of the media.
pub(crate) fn parse_messages(frame: &[u8]) -> Result<Vec<StampedMessage>, String> {
    let DataFrame { timestamp, message } = serde_json::from_slice(frame).map_err(|error| error.to_string())?;
    let post = MessageJson::parse_post(message.get())?;
    Ok(post.into_iter().map(|posted| StampedMessage { content: posted.content, micros: timestamp }).collect())
}

#[cfg(test)]
mod tests {
    use weft_proto::media::{MessageContent, MessageFormat};
    use weft_proto::time::WallClock;

    use super::*;

    #[test]
    fn message_survives_a_round_trip() {
        let content = MessageContent::new("boxes", MessageFormat::Json, r#"{"b":1.50,"a":[]}"#);
        let message = TimedMessage { date: WallClock::from_unix_micros(1_800_000_000_000_000), content };
        let parsed = parse_messages(message_frame(42, &message).as_bytes()).unwrap();
        assert_eq!((parsed[0].micros, &parsed[0].content), (42, &message.content));
        assert!(parse_messages(br#"{"timestamp":1,"message":{"name":"boxes"}}"#).is_err());
    }
}
