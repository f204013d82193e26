//! The forms in which a reader of MPEG-TS, RTMP or RTSP gets messages.
//!
//! It gets those that its protocol has a form for. With `data=1` in its URL, it also gets every message as JSON.

use bytes::Bytes;
use weft_cluster::stream::Delivery;
use weft_media::egress::script_data::{json_script, standard_script};
use weft_media::egress::ts::TsMessages;
use weft_proto::media::{PlacedMessage, TimedMessage};
use weft_proto::query::parameter;
use weft_proto::time::ClockRate;
use weft_proto::ts::MessageStreams;

use super::MessageJson;

/// The choice of one reader or forward.
#[derive(Clone, Copy, Debug, Default)]
pub struct DataForms {
    streams: MessageStreams,
    /// Whether it gets JSON.
    pub has_json: bool,
}

/// The script data for one message.
#[derive(Debug)]
pub struct ScriptData {
    /// The time in the reader's stream.
    pub micros: i64,
    /// The bodies of its data messages.
    pub bodies: Vec<Bytes>,
}

/// Whether a URL's query asks for all timed data.
pub fn asks_for_data(query: &str) -> bool {
    parameter(query, "data") == Some("1")
}

impl DataForms {
    /// Chooses for a path that carries these names, and for a URL with this query.
    pub fn new(names: &[String], query: &str) -> Self {
        Self { streams: MessageStreams::of_names(names), has_json: asks_for_data(query) }
    }

    /// The forms in MPEG-TS, where JSON is the text of an ID3 tag.
    pub fn in_transport_stream(self) -> TsMessages {
        let to_json: fn(&TimedMessage) -> String = MessageJson::line;
        let streams = MessageStreams { id3: self.streams.id3 || self.has_json, ..self.streams };
        TsMessages { streams, to_json: self.has_json.then_some(to_json) }
    }

    /// The forms of a delivered message in RTMP and FLV, where JSON is the argument of `onData`.
    pub fn script_data(self, delivery: &Delivery) -> Option<ScriptData> {
        let PlacedMessage { message, micros } = delivery.message()?;
        let json = self.has_json.then(|| json_script(MessageJson::line(&message)));
        let bodies = standard_script(&message.content).into_iter().chain(json).collect();
        // Receivers expect one timeline, so a late message gets the time at which it arrived.
        Some(ScriptData { micros: micros.max(delivery.dts(ClockRate::MICROS)), bodies })
    }
}
