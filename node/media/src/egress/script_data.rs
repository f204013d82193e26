//! Messages as the script data of RTMP and FLV, in both directions.

use bytes::Bytes;
use serde_json::Value as Json;
use weft_proto::media::message::names;
use weft_proto::media::{MessageContent, MessageFormat, StampedMessage};
use weft_proto::rtmp::amf0::{self, Object, Value};
use weft_proto::rtmp::{Cue, CueContent};

/// Turns a publisher's cue point or text into a message.
pub fn message_of_cue(Cue { micros, content }: Cue) -> StampedMessage {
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

/// Returns `onCuePoint` or `onTextData`, if the message has such a form.
pub fn standard_script(content: &MessageContent) -> Option<Bytes> {
    match content.name.as_str() {
        names::CUE if content.format == MessageFormat::Json => {
            Some(script("onCuePoint", amf_of(serde_json::from_slice(&content.payload).ok()?)))
        }
        names::CAPTIONS => {
            let text = ("text", Value::String(String::from_utf8_lossy(&content.payload).into_owned()));
            let language = content.language.clone().map(|tag| ("language", Value::String(tag)));
            Some(script("onTextData", Value::object([text].into_iter().chain(language))))
        }
        _ => None,
    }
}

/// Returns `onData`, whose argument is a message's JSON.
pub fn json_script(json: String) -> Bytes {
    script("onData", Value::String(json))
}

fn script(handler: &str, argument: Value) -> Bytes {
    amf0::write_all(&[Value::String(handler.to_owned()), argument])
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

/// The parser of JSON has limited the depth too.
fn amf_of(json: Json) -> Value {
    match json {
        Json::Null => Value::Null,
        Json::Bool(is_true) => Value::Boolean(is_true),
        Json::Number(number) => Value::Number(number.as_f64().unwrap_or_default()),
        Json::String(text) => Value::String(text),
        Json::Array(items) => Value::StrictArray(items.into_iter().map(amf_of).collect()),
        Json::Object(fields) => {
            // An empty name would end the object.
            let named = fields.into_iter().filter(|(name, _)| !name.is_empty());
            Value::Object(Object(named.map(|(name, value)| (name, amf_of(value))).collect()))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cue_point_returns_as_it_came() {
        let parameters = Value::object([("lot", Value::Number(7.5)), ("sold", Value::StrictArray(vec![Value::Null]))]);
        let cue = Value::object([("name", Value::String("ä".to_owned())), ("parameters", parameters)]);
        let message = message_of_cue(Cue { micros: 0, content: CueContent::Point(cue.clone()) });
        assert_eq!(standard_script(&message.content), Some(script("onCuePoint", cue)));
    }
}
