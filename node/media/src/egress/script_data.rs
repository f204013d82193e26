//! Messages as the script data of RTMP and FLV.

use bytes::Bytes;
use serde_json::Value as Json;
use weft_proto::media::message::names;
use weft_proto::media::{MessageContent, MessageFormat};
use weft_proto::rtmp::amf0::{self, Object, Value};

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

/// The parser of JSON has limited the depth.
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
    use weft_proto::flv::{Cue, CueContent};

    use super::*;
    use crate::ingress::flv::cues::message_of_cue;

    #[test]
    fn cue_point_returns_as_it_came() {
        let parameters = Value::object([("lot", Value::Number(7.5)), ("sold", Value::StrictArray(vec![Value::Null]))]);
        let cue = Value::object([("name", Value::String("ä".to_owned())), ("parameters", parameters)]);
        let message = message_of_cue(Cue { micros: 0, content: CueContent::Point(cue.clone()) });
        assert_eq!(standard_script(&message.content), Some(script("onCuePoint", cue)));
    }
}
