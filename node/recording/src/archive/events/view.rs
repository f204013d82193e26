//! An event as searches and webhooks show it.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::value::RawValue;
use url::form_urlencoded;
use utoipa::ToSchema;
use uuid::Uuid;
use weft_base::clock::{from_unix_micros, rfc3339};
use weft_config::Config;
use weft_proto::id::PathName;
use weft_proto::recording::RecordingFormat;

use crate::local::StoredEvent;

/// One page of events.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct EventListView {
    /// Newest first. A page may be short, or empty, although more follow.
    pub(crate) items: Vec<EventView>,
    /// The `cursor` of the next page; null at the end.
    pub(crate) next: Option<String>,
    /// The nodes that did not answer.
    #[schema(value_type = Vec<String>)]
    pub(crate) missing_nodes: BTreeSet<String>,
}

/// An interval that matters.
#[derive(Serialize, ToSchema)]
pub struct EventView {
    #[schema(value_type = String, format = "uuid")]
    id: Uuid,
    path: String,
    label: Option<String>,
    score: Option<f64>,
    /// Any JSON value.
    #[schema(value_type = Value)]
    data: Option<Box<RawValue>>,
    /// The moment of the event.
    #[schema(format = DateTime)]
    date: String,
    /// The start of its clip.
    #[schema(format = DateTime)]
    start: String,
    /// The end of its clip.
    #[schema(format = DateTime)]
    end: String,
    /// The URL of its clip. In a webhook it is relative to the playback server.
    clip: String,
    /// The same for an image of the frame at `date`.
    still: String,
}

impl EventView {
    pub(super) fn new(config: &Config, camera: &PathName, event: StoredEvent, base_url: &str) -> Self {
        let text = |micros| rfc3339(from_unix_micros(micros));
        let link = |route: &str, pairs: &[(&str, &str)]| {
            let mut query = form_urlencoded::Serializer::new(String::new());
            format!("{base_url}/{route}?{}", query.append_pair("path", camera.as_str()).extend_pairs(pairs).finish())
        };
        let date = text(event.date);
        let start = text(event.clip.start);
        let seconds = (event.footage().end.saturating_sub(event.clip.start) as f64 / 1e6).to_string();
        let format = match config.record(camera).options.format {
            RecordingFormat::Fmp4 => "mp4",
            RecordingFormat::Mpegts => "hls",
        };
        Self {
            id: event.id,
            path: camera.to_string(),
            label: event.label_name().map(str::to_owned),
            score: event.label.as_ref().and_then(|label| label.score),
            data: event.label.and_then(|label| label.data),
            clip: link("get", &[("start", &start), ("duration", &seconds), ("format", format), ("gaps", "skip")]),
            still: link("snapshot.jpg", &[("start", &date), ("exact", "1")]),
            end: text(event.clip.end),
            date,
            start,
        }
    }
}
