//! Follows the log for one client. It reads only when the client has taken the last batch, so a slow client's backlog
//! stays in the log, where it is skipped.

use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, interval, sleep};
use tracing::info;
use weft_cluster::Subscription;
use weft_proto::media::{TrackId, Tracks};
use weft_serve::session::reading::Reading;
use weft_serve::session::registry::{Registration, SessionCounters};
use weft_serve::session::{HttpStreamDetails, SessionEnd};
use weft_serve::view::offered_languages;

use super::format::{StreamFormat, StreamWriter};
use crate::port::WebPort;

/// How often a reader that takes nothing is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The bytes of some units.
#[derive(Debug, Default)]
pub(super) struct MuxedBatch {
    /// The type with its codecs, if the pieces begin a new description of MP4.
    pub(super) media_type: Option<String>,
    /// The audio languages among which the client can choose, if they have changed.
    pub(super) languages: Option<Vec<String>>,
    pub(super) pieces: Vec<Bytes>,
}

/// A client's end of a reader.
pub(super) struct OpenStream {
    pub(super) batches: mpsc::Receiver<MuxedBatch>,
    /// The codecs of which the client gets neither the track nor another of its kind.
    pub(super) left_out: Vec<&'static str>,
    /// The audio languages among which it can choose.
    pub(super) languages: Vec<String>,
}

pub(super) struct StreamReader {
    port: Rc<WebPort>,
    record: Registration<HttpStreamDetails>,
    reading: Reading,
    format: StreamFormat,
    writer: Box<dyn StreamWriter>,
    /// The current tracks, and the joined track that each continues.
    current: Option<(Tracks, Vec<Option<TrackId>>)>,
    /// The languages that the client has been told, and those of the current tracks.
    told_languages: Vec<String>,
    languages: Vec<String>,
}

impl MuxedBatch {
    pub(super) fn bytes(&self) -> usize {
        self.pieces.iter().map(Bytes::len).sum()
    }
}

impl StreamReader {
    pub(super) fn new(
        port: Rc<WebPort>,
        record: Registration<HttpStreamDetails>,
        subscription: Subscription,
        format: StreamFormat,
        writer: Box<dyn StreamWriter>,
        languages: Vec<String>,
    ) -> Self {
        let path = subscription.stream().path();
        info!(%path, session = %record.id, peer = %record.peer, protocol = record.kind.protocol, format = format.name(), user = record.user(), "reader joined");
        let mut reading = Reading::new(subscription, &port.worker);
        reading.mark_tcp_viewer();
        Self { reading, port, record, format, writer, current: None, told_languages: languages.clone(), languages }
    }

    /// Runs until the client, the stream or the permit ends.
    pub(super) async fn run(mut self, batches: mpsc::Sender<MuxedBatch>) {
        let (record, mut checks) = (std::sync::Arc::clone(&self.record), interval(CHECK_INTERVAL));
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut closed, mut is_started) = (std::pin::pin!(batches.closed()), false);
        let end = loop {
            tokio::select! {
                biased;
                reason = poll_fn(|cx| record.poll_stopped(cx)) => break SessionEnd::Stopped(reason),
                () = &mut closed => break SessionEnd::Closed,
                _ = checks.tick() => self.check(std::mem::replace(&mut is_started, true)),
                () = self.send_batch(&batches) => {}
            }
            if let Some(reason) = self.reading.subscription.ended() {
                break SessionEnd::Fabric(reason);
            }
        };
        record.log_end(end);
    }

    fn check(&mut self, is_started: bool) {
        self.reading.report_skips(&**self.record, &self.port.services.capacity);
        if is_started {
            self.reading.allow_delay(self.port.services.config.load().merge_write);
        }
    }

    async fn send_batch(&mut self, batches: &mpsc::Sender<MuxedBatch>) {
        let Ok(slot) = batches.reserve().await else { return };
        self.reading.note_written();
        if let Some(at) = self.reading.resume_at {
            sleep(at.since(self.port.services.fabric.clock().now())).await;
            self.reading.resume(at);
        }
        poll_fn(|cx| if self.reading.poll_readable(cx) { Poll::Ready(()) } else { Poll::Pending }).await;
        let (deliveries, mut batch) = (self.reading.read(), MuxedBatch::default());
        for delivery in &deliveries {
            if delivery.entry.unit.is_message() {
                self.writer.write_message(delivery, &mut batch);
                continue;
            }
            let (tracks, subscription) = (&delivery.entry.tracks, &self.reading.subscription);
            self.current.take_if(|(known, _)| !known.is_same_list(tracks));
            let (_, map) = self.current.get_or_insert_with(|| {
                let map = subscription.map_tracks(tracks);
                self.writer.note_tracks(tracks, &map);
                self.languages = offered_languages(subscription);
                (tracks.clone(), map)
            });
            if let Some(Some(joined)) = map.get(usize::from(delivery.entry.unit.track.0)) {
                self.writer.write(delivery, *joined, &mut batch);
            }
        }
        self.reading.recycle(deliveries);
        if let bytes @ 1.. = batch.bytes() {
            // The log's pacing counts only the first 32 KB of a frame.
            if let Some((at, rate)) = self.reading.resume_at.as_mut().zip(self.format.burst_rate()) {
                let now = self.port.services.fabric.clock().now();
                *at = now.after(Duration::from_secs_f64(bytes as f64 / f64::from(rate))).max(*at);
            }
            if self.languages != self.told_languages {
                self.told_languages.clone_from(&self.languages);
                batch.languages = Some(self.languages.clone());
            }
            self.reading.subscription.count_sent(bytes);
            SessionCounters::add(&self.record.counters.outbound_bytes, bytes);
            slot.send(batch);
        }
    }
}
