//! Turns script data into messages.

use serde_json::Value as Json;
use weft_proto::flv::amf0::Value;
use weft_proto::flv::{Cue, CueContent};
use weft_proto::media::message::names;
use weft_proto::media::{MessageContent, MessageFormat, StampedMessage};

/// Turns a publisher's cue point or text into a message.
pub(crate) fn message_of_cue(Cue { micros, content }: Cue) -> StampedMessage {
    let content = match content {
        CueContent::Point(value) => MessageContent::new(names::CUE, MessageFormat::Json, json_of(value).to_string()),
        CueContent::Text { text, language } => {
            let plain = MessageContent::new(names::CAPTIONS, MessageFormat::Text, text);
            // A caption is worth more than its malformed language.
            Some(MessageContent { language, ..plain.clone() }).filter(|it| it.mistake().is_none()).unwrap_or(plain)
        }
    };
    StampedMessage { content, micros }
}

/// The parser has limited the depth.
fn json_of(value: Value) -> Json {
    match value {
        // AMF has only floating-point numbers, and a reader of JSON expects `7` rather than `7.0`.
        Value::Number(number) | Value::Date(number) if number == number as i64 as f64 => (number as i64).into(),
        Value::Number(number) | Value::Date(number) => number.into(),
        Value::Boolean(is_true) => is_true.into(),
        Value::String(text) | Value::Xml(text) => text.into(),
        Value::Object(object) | Value::EcmaArray(object) | Value::TypedObject(_, object) => {
            object.0.into_iter().map(|(name, value)| (name, json_of(value))).collect()
        }
        Value::StrictArray(items) => items.into_iter().map(json_of).collect(),
        Value::Null | Value::Undefined | Value::Reference(_) | Value::Unsupported => Json::Null,
    }
}
