//! A path's timed data as server-sent events, each with one message. On request, also the data within its video.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde_json::json;
use uuid::Uuid;
use weft_cluster::stream::{Delivery, Entry, Join, Start, Times};
use weft_cluster::{SubscribeError, Subscription};
use weft_proto::bitstream::{EmbeddedData, EmbeddedExtractor, EmbeddedItem};
use weft_proto::id::PathName;
use weft_proto::media::{MessageContent, MessageFormat, TimedMessage, TrackId, VideoSet};
use weft_proto::time::Now;
use weft_serve::data::{MessageJson, NameFilter, frame_date};
use weft_serve::view::{ReadTarget, Viewer};

use super::format::StreamWriter;
use super::reader::MuxedBatch;
use crate::port::WebPort;
use crate::respond::WebError;

/// Proxies close a response that is silent for long.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(15);

/// The name of SEI user data.
const SEI: &str = "sei";

/// The names of the channels of CEA-608.
const CAPTION_CHANNELS: [&str; 4] = ["cc1", "cc2", "cc3", "cc4"];

struct EventWriter {
    names: NameFilter,
    kept_alive_at: Option<Now>,
    /// Set if the client has named data that is within the video.
    extractor: Option<Box<EmbeddedExtractor>>,
    /// The publisher of the last frame.
    generation: Option<u32>,
}

/// Subscribes a client. Only one that names data within the video makes a relay carry that.
pub(super) async fn open(
    port: &WebPort,
    viewer: &Viewer<'_>,
    path: &PathName,
    query: &str,
) -> Result<(Subscription, Box<dyn StreamWriter>), WebError> {
    let names = NameFilter::of_query(query);
    let needs_video = names.lists(SEI) || CAPTION_CHANNELS.iter().any(|channel| names.lists(channel));
    let subscription = if needs_video {
        subscribe_to_video(port, viewer, path).await?
    } else if port.services.config.load().path(path).is_some_and(|(_, path)| path.data_names.is_empty()) {
        return Err(WebError::bad_request("the path carries no timed data: list the names in its key `data`"));
    } else {
        viewer.subscribe_to_data(port.worker.gate()).await?
    };
    let extractor = needs_video.then(Box::default);
    Ok((subscription, Box::new(EventWriter { names, kept_alive_at: None, extractor, generation: None })))
}

/// Subscribes to the first video track as it was published, and to the messages.
async fn subscribe_to_video(
    port: &WebPort,
    viewer: &Viewer<'_>,
    path: &PathName,
) -> Result<Subscription, SubscribeError> {
    let fabric = &port.services.fabric;
    let handle = viewer.attend_shared(&ReadTarget { requested: path.clone(), rendition: None }).await?;
    fabric.await_publisher(path).await?;
    let join = Join { from: Start::NewestGroup, times: Times::True, pace: None };
    Ok(fabric.subscribe_to(handle, VideoSet::only(0), join, port.worker.gate())?.with_messages())
}

impl EventWriter {
    fn extract(&mut self, entry: &Entry) -> Option<Vec<EmbeddedItem>> {
        let extractor = self.extractor.as_mut()?;
        let (_, video) = entry.tracks.video().next().filter(|(id, _)| *id == entry.unit.track)?;
        let is_new_publisher = self.generation.replace(entry.generation) != Some(entry.generation);
        let mut items = if is_new_publisher { extractor.restart() } else { Vec::new() };
        items.extend(extractor.push(&video.codec, &entry.unit, frame_date(entry)?));
        Some(items)
    }

    fn send(&self, message: &TimedMessage, out: &mut MuxedBatch) {
        if self.names.takes(message) {
            out.pieces.push(format!("data: {}\n\n", MessageJson::line(message)).into());
        }
    }
}

impl StreamWriter for EventWriter {
    fn write(&mut self, delivery: &Delivery, _: TrackId, out: &mut MuxedBatch) {
        let now = delivery.entry.arrived;
        if self.kept_alive_at.is_none_or(|at| now.since(at) >= KEEP_ALIVE_INTERVAL) {
            self.kept_alive_at = Some(now);
            out.pieces.push(Bytes::from_static(b":\n\n"));
        }
        for item in self.extract(&delivery.entry).unwrap_or_default() {
            self.send(&message_of(item), out);
        }
    }

    fn write_message(&mut self, delivery: &Delivery, out: &mut MuxedBatch) {
        if let Some(message) = delivery.entry.message() {
            self.send(&message, out);
        }
    }
}

fn message_of(EmbeddedItem { date, data }: EmbeddedItem) -> TimedMessage {
    let content = match data {
        EmbeddedData::Sei { uuid, bytes } => {
            let json = json!({"uuid": Uuid::from_bytes(uuid).to_string(), "base64": STANDARD.encode(bytes)});
            MessageContent::new(SEI, MessageFormat::Json, json.to_string())
        }
        EmbeddedData::Caption { channel, text } => {
            MessageContent::new(CAPTION_CHANNELS[channel], MessageFormat::Text, text)
        }
    };
    TimedMessage { date, content }
}
