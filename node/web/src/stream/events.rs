//! A path's timed data as server-sent events, each with one message.

use std::time::Duration;

use bytes::Bytes;
use weft_cluster::stream::Delivery;
use weft_proto::media::TrackId;
use weft_proto::time::Now;
use weft_serve::data::{MessageJson, NameFilter};

use super::format::StreamWriter;
use super::reader::MuxedBatch;

/// Proxies close a response that is silent for long.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(15);

pub(super) struct EventWriter {
    names: NameFilter,
    kept_alive_at: Option<Now>,
}

impl EventWriter {
    pub(super) fn new(query: &str) -> Self {
        Self { names: NameFilter::of_query(query), kept_alive_at: None }
    }
}

impl StreamWriter for EventWriter {
    fn write(&mut self, delivery: &Delivery, _: TrackId, out: &mut MuxedBatch) {
        let now = delivery.entry.arrived;
        if self.kept_alive_at.is_none_or(|at| now.since(at) >= KEEP_ALIVE_INTERVAL) {
            self.kept_alive_at = Some(now);
            out.pieces.push(Bytes::from_static(b":\n\n"));
        }
    }

    fn write_message(&mut self, delivery: &Delivery, out: &mut MuxedBatch) {
        if let Some(message) = delivery.entry.message().filter(|message| self.names.takes(message)) {
            out.pieces.push(format!("data: {}\n\n", MessageJson::line(&message)).into());
        }
    }
}
