//! The routes that applications use on other ports: those of the playback server, and those for timed data.

#![expect(dead_code, reason = "the types only describe what other crates serialize")]

use serde_json::{Value, json};
use utoipa::ToSchema;
use weft_recording::archive::EventListView;

use super::{Operation, Schema, get, post};
use crate::api::shapes::Timestamp;

/// A server of a node other than the API.
#[derive(Clone, Copy)]
pub(super) enum OtherServer {
    Playback,
    Viewers,
}

/// Footage that plays as one file.
#[derive(ToSchema)]
struct ListedSpan {
    start: Timestamp,
    /// In seconds.
    duration: f64,
    /// Downloads it.
    url: String,
    gaps: Option<Vec<RecordedGap>>,
    /// The seconds of footage that repeat earlier dates.
    overlap: Option<f64>,
}

#[derive(ToSchema)]
struct RecordedGap {
    start: Timestamp,
    /// In seconds.
    duration: f64,
}

/// An item of timed data. It has `data` or `base64`, and decoded KLV has both.
#[derive(ToSchema)]
struct TimedMessage {
    /// One of the names in the path's key `data`.
    name: String,
    /// The date of its frame. Without it, a post means now.
    date: Option<Timestamp>,
    /// In seconds.
    duration: Option<f64>,
    /// A tag such as `pt-BR`.
    language: Option<String>,
    /// Any JSON value. For `captions`, the text that viewers see.
    data: Option<Value>,
    base64: Option<String>,
}

impl OtherServer {
    /// The tag of its operations.
    pub(super) const fn tag(self) -> &'static str {
        match self {
            Self::Playback => "playback",
            Self::Viewers => "data",
        }
    }

    /// Its Server Object. A proxy may give it any address, so the document has only the default.
    pub(super) fn describe(self) -> Value {
        let (description, port) = match self {
            Self::Playback => ("The playback server of any node, if `playback` is on", "9996"),
            Self::Viewers => ("The HLS server of any node", "8888"),
        };
        let scheme = json!({"default": "http", "enum": ["http", "https"]});
        json!({
            "url": "{scheme}://{host}:{port}",
            "description": description,
            "variables": {"scheme": scheme, "host": {"default": "localhost"}, "port": {"default": port}},
        })
    }
}

pub(super) fn operations() -> Vec<Operation> {
    let on_playback = playback().map(|operation| Operation { server: Some(OtherServer::Playback), ..operation });
    let for_viewers = data().map(|operation| Operation { server: Some(OtherServer::Viewers), ..operation });
    on_playback.into_iter().chain(for_viewers).collect()
}

fn playback() -> [Operation; 5] {
    let of_path = |route, summary| get(route, summary).required_query("path", "string");
    let gaps = "`stop` (default) ends a span at a gap, and `skip` cuts gaps out";
    [
        within(of_path("/list", "The spans of a path's footage"))
            .query("gaps", "string", gaps)
            .returns(Schema::list_of::<ListedSpan>()),
        of_path("/get", "The first span of an interval as one file, or the interval as a playlist")
            .required_query("start", "date-time")
            .query(
                "duration",
                "number",
                "In seconds. Only a playlist can do without it, and then follows the recording",
            )
            .query("format", "string", "`fmp4` (default), `mp4` or `hls`")
            .query("gaps", "string", gaps)
            .query("audio", "string", "`aac` converts G.711 and LPCM")
            .query("language", "string", "Only the audio track with this language, or else the first")
            .returns(Schema::Footage),
        of_path("/snapshot.jpg", "An image of the recorded keyframe at or before a date")
            .required_query("start", "date-time")
            .query("exact", "boolean", "The very frame of the date, even if it is no keyframe")
            .query("width", "integer", "At most this many pixels")
            .query("height", "integer", "The same")
            .returns(Schema::Jpeg),
        within(of_path("/data", "The recorded timed data of a path, in the order of its arrival"))
            .query("name", "string", "Only these names, separated by commas")
            .returns(Schema::list_of::<TimedMessage>()),
        within(get("/events/search", "One page of events, newest first"))
            .query("path", "string", "Only this path; by default, all that the caller may play back")
            .query("label", "string", "Only these labels, separated by commas")
            .query("limit", "integer", "1 to 1000; by default, 100")
            .query("cursor", "string", "The `next` of the previous page")
            .returns(Schema::of::<EventListView>()),
    ]
}

fn data() -> [Operation; 2] {
    let message = || Box::new(Schema::of::<TimedMessage>());
    [
        post("/{path}/data.json", "Post timed data to a live path").takes(Schema::OneOrList(message())),
        get("/{path}/data.sse", "Follow the timed data of a live path")
            .query("name", "string", "Only these names, separated by commas")
            .returns(Schema::Events(message())),
    ]
}

fn within(operation: Operation) -> Operation {
    operation.query("start", "date-time", "Only the time from this on").query(
        "end",
        "date-time",
        "Only the time before this",
    )
}
