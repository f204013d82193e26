//! Messages as JSON, in both directions.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use weft_base::clock::{from_unix_micros, rfc3339};
use weft_cluster::limits::{MESSAGE_BYTES_PER_SECOND_MAX, MESSAGES_PER_SECOND_MAX};
use weft_cluster::stream::PostedMessage;
use weft_proto::id3;
use weft_proto::media::message::names;
use weft_proto::media::{MessageContent, MessageFormat, TimedMessage};
use weft_proto::misb::UasPosition;
use weft_proto::query::query_value;
use weft_proto::time::{WallClock, parse_iso8601};
use weft_proto::ts::{Splice, SpliceRole};

/// A message as it is posted and read.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with `name` and `data`")]
pub struct MessageJson {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    date: Option<String>,
    /// In seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    duration: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    language: Option<String>,
    /// Kept as text, so that numbers and the order of keys arrive as they were sent.
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    data: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    base64: Option<String>,
}

/// `data` for KLV of MISB ST 0601.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PositionJson {
    time: Option<String>,
    latitude: Option<f64>,
    longitude: Option<f64>,
    altitude: Option<f64>,
    heading: Option<f64>,
    frame_center_latitude: Option<f64>,
    frame_center_longitude: Option<f64>,
}

/// `data` for SCTE-35.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SpliceJson {
    splice: &'static str,
    event_id: Option<u32>,
}

/// The names in `?name=`, or all of them.
#[derive(Debug)]
pub struct NameFilter(Option<String>);

/// Tells `"data": null` from a missing field.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Box<RawValue>>, D::Error> {
    Deserialize::deserialize(deserializer).map(Some)
}

impl MessageJson {
    /// Parses the body of a post, which is one message or a list.
    pub fn parse_post(body: &str) -> Result<Vec<PostedMessage>, String> {
        let body = body.trim_start_matches('\u{feff}').trim_start();
        let list = match body.starts_with('[') {
            true => serde_json::from_str(body),
            false => serde_json::from_str(body).map(|one: Self| vec![one]),
        };
        let list: Vec<Self> = list.map_err(|error| format!("invalid message: {error}"))?;
        let post: Vec<_> = list.into_iter().map(Self::into_posted).collect::<Result<_, _>>()?;
        // The limit of the rate would refuse it too, but with a status that invites another try.
        let bytes: usize = post.iter().map(|message| message.content.payload.len()).sum();
        if post.len() > MESSAGES_PER_SECOND_MAX || bytes > MESSAGE_BYTES_PER_SECOND_MAX {
            return Err(format!("a list has at most {MESSAGES_PER_SECOND_MAX} messages and 256 KB"));
        }
        Ok(post)
    }

    fn into_posted(self) -> Result<PostedMessage, String> {
        let date =
            self.date.map(|text| parse_iso8601(&text).ok_or("`date` must be a time like 2026-01-31T12:00:00.04Z"));
        let duration = self.duration.map(|seconds| {
            let micros = (seconds >= 0.0).then(|| (seconds * 1e6).round() as u64);
            micros.map(Duration::from_micros).ok_or("`duration` must not be negative")
        });
        let (format, payload) = match (self.data, self.base64) {
            // KLV and SCTE-35 that were read have both, and can be posted again.
            (Some(_), Some(_)) if ![names::KLV, names::SCTE35].contains(&&*self.name) => {
                return Err("a message has `data` or `base64`, but not both".to_owned());
            }
            (data, _) if self.name == names::CAPTIONS => {
                let text = data.and_then(|data| serde_json::from_str::<String>(data.get()).ok());
                (MessageFormat::Text, text.ok_or("`data` of `captions` must be a string")?.into_bytes())
            }
            (_, Some(text)) => (MessageFormat::Binary, STANDARD.decode(text).map_err(|_| "`base64` is not Base64")?),
            (Some(data), None) => (MessageFormat::Json, data.get().into()),
            (None, None) => return Err("a message needs `data` or `base64`".to_owned()),
        };
        let plain = checked(MessageContent::new(&self.name, format, payload))?;
        let duration = duration.transpose()?.or(plain.duration);
        let content = MessageContent { duration, language: self.language, ..plain };
        Ok(PostedMessage { date: date.transpose()?, content })
    }

    /// Returns a message as one line of JSON.
    pub fn line(TimedMessage { date, content }: &TimedMessage) -> String {
        let MessageContent { name, duration, language, format, payload } = content;
        let text = || String::from_utf8_lossy(payload);
        let data = match format {
            // JSON has line breaks only as white space. It is checked again, because it may come from a file or an edge.
            MessageFormat::Json => RawValue::from_string(text().replace(['\r', '\n'], " ")).ok(),
            MessageFormat::Text => to_raw_value(&text()).ok(),
            MessageFormat::Binary if let Some(splice) = Splice::of_message(content) => {
                to_raw_value(&SpliceJson::of(&splice)).ok()
            }
            MessageFormat::Binary => {
                UasPosition::parse(payload).and_then(|it| to_raw_value(&PositionJson::of(it)).ok())
            }
        };
        let json = Self {
            name: name.clone(),
            date: Some(date_text(*date)),
            duration: duration.map(|duration| duration.as_secs_f64()),
            language: language.clone(),
            base64: (*format == MessageFormat::Binary || data.is_none()).then(|| STANDARD.encode(payload)),
            data,
        };
        serde_json::to_string(&json).unwrap_or_default()
    }
}

/// Refuses what players and splicers could not read, although its name promises it.
fn checked(content: MessageContent) -> Result<MessageContent, &'static str> {
    match content.name.as_str() {
        names::SCTE35 => {
            let (_, cue) = Splice::message(content.payload)
                .ok_or("`scte35` needs `base64` with one whole cue of SCTE 35 and a valid checksum")?;
            Ok(cue)
        }
        names::ID3 if !id3::has_tag(&content.payload) => Err("`id3` needs `base64` with a whole ID3 tag"),
        _ => Ok(content),
    }
}

impl SpliceJson {
    const fn of(splice: &Splice) -> Self {
        let role = match splice.role {
            SpliceRole::Out => "out",
            SpliceRole::In => "in",
            SpliceRole::Other => "other",
        };
        Self { splice: role, event_id: splice.event_id }
    }
}

impl PositionJson {
    fn of(position: UasPosition) -> Self {
        Self {
            time: position.time.map(date_text),
            latitude: position.latitude,
            longitude: position.longitude,
            altitude: position.altitude,
            heading: position.heading,
            frame_center_latitude: position.centre_latitude,
            frame_center_longitude: position.centre_longitude,
        }
    }
}

impl NameFilter {
    /// Reads the parameter, which is a list with commas.
    pub fn of_query(query: &str) -> Self {
        Self(query_value(query, "name").filter(|list| !list.is_empty()))
    }

    /// Whether the client wants this message.
    pub fn takes(&self, message: &TimedMessage) -> bool {
        self.0.is_none() || self.lists(&message.content.name)
    }

    /// Whether the client has asked for this name explicitly.
    pub fn lists(&self, wanted: &str) -> bool {
        self.0.as_ref().is_some_and(|list| list.split(',').any(|name| name == wanted))
    }
}

pub(super) fn date_text(date: WallClock) -> String {
    rfc3339(from_unix_micros(date.unix_micros()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn echo(body: &str) -> Result<Vec<String>, String> {
        let dated = |it: PostedMessage| TimedMessage { date: it.date.unwrap_or_default(), content: it.content };
        Ok(MessageJson::parse_post(body)?.into_iter().map(|it| MessageJson::line(&dated(it))).collect())
    }

    #[test]
    fn messages_return_as_posted() {
        for line in [
            r#"{"name":"a","date":"2027-01-02T03:04:05.000006Z","data":{"z":12345678901234567890123,"a":1.10}}"#,
            r#"{"name":"a","date":"2027-01-02T03:04:05Z","data":null}"#,
            r#"{"name":"a","date":"2027-01-02T03:04:05Z","base64":"AP8="}"#,
            concat!(
                r#"{"name":"scte35","date":"2027-01-02T03:04:05Z","data":{"splice":"in","eventId":1207959694},"#,
                r#""base64":"/DAvAAAAAAAA///wBQb+dGKQoAAZAhdDVUVJSAAAjn+fCAgAAAAALKChijUCAKnMZ1g="}"#
            ),
            r#"{"name":"captions","date":"2027-01-02T03:04:05Z","duration":2.3,"language":"de","data":"<b>\n\nä"}"#,
        ] {
            assert_eq!(echo(line).unwrap(), [line]);
            assert_eq!(echo(&format!("\u{feff} [{line},\r\n{line}]")).unwrap(), [line; 2]);
        }
    }

    #[test]
    fn payload_cannot_end_its_line() {
        assert!(echo("{\"name\":\"a\",\"data\":[1,\r\n\n2]}").unwrap()[0].ends_with(r#""data":[1,   2]}"#));
        let content = MessageContent::new("a", MessageFormat::Json, "1}\n\ndata: {");
        let line = MessageJson::line(&TimedMessage { date: WallClock::default(), content });
        assert!(line.contains("base64") && !line.contains("data"), "{line}");
    }

    #[test]
    fn mistakes_are_named() {
        for (body, word) in [
            (r#"{"name":"a"}"#, "`data` or `base64`"),
            (r#"{"name":"a","data":1,"base64":"AA=="}"#, "not both"),
            ("null", "an object"),
            (r#"{"data":1}"#, "`name`"),
            (r#"{"name":"a","data":1,"time":3}"#, "`time`"),
            (r#"{"name":"a","data":1,"date":"today"}"#, "`date`"),
            (r#"{"name":"a","data":1,"duration":-1}"#, "`duration`"),
            (r#"{"name":"a","base64":"!"}"#, "`base64`"),
            (r#"{"name":"captions","data":{}}"#, "a string"),
            (r#"{"name":"scte35","data":{"splice":"out"}}"#, "SCTE 35"),
            (r#"{"name":"id3","base64":"SUQz"}"#, "ID3 tag"),
        ] {
            let error = echo(body).unwrap_err();
            assert!(error.contains(word), "{body}: {error}");
        }
    }
}
