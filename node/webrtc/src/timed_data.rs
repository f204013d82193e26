//! The channel `data` of a reader with `data=1`: the path's messages, and the dates of the frames, as JSON.
//!
//! The messages have a cursor of their own, so a change of the rendition neither loses nor repeats one.

use std::collections::VecDeque;
use std::rc::Rc;
use std::task::{Context, Poll};

use bytes::Bytes;
use serde_json::json;
use tokio::sync::mpsc;
use weft_cluster::Subscription;
use weft_cluster::stream::Delivery;
use weft_proto::time::ClockRate;
use weft_serve::data::{FrameDates, MessageJson};
use weft_serve::io::worker::Worker;
use weft_serve::session::reading::Reading;

/// The label of the channel.
pub(super) const LABEL: &str = "data";

/// The dates that wait for the channel to open. Each frame of a compressed burst has one.
const WAITING_DATES_MAX: usize = 512;

/// The messages and dates that are waiting for a reader's channel.
pub(super) struct TimedData {
    /// One for each stream that the path has.
    subscriptions: mpsc::Receiver<Subscription>,
    worker: Rc<Worker>,
    /// Reads the newest of them.
    messages: Option<Reading>,
    /// The batch that was read with the first frame, until it is sent. `None` before that frame.
    first_batch: Option<Vec<Delivery>>,
    frame_dates: FrameDates,
    waiting_dates: VecDeque<Bytes>,
}

impl TimedData {
    pub(super) const fn new(
        subscriptions: mpsc::Receiver<Subscription>,
        worker: Rc<Worker>,
        frame_dates: FrameDates,
    ) -> Self {
        Self { subscriptions, worker, messages: None, first_batch: None, frame_dates, waiting_dates: VecDeque::new() }
    }

    /// Notes a frame of video that is sent with this timestamp.
    pub(super) fn note_frame(&mut self, delivery: &Delivery, rtp_timestamp: u32) {
        // The log may drop the first messages before the channel opens.
        if self.first_batch.is_none()
            && let Ok(subscription) = self.subscriptions.try_recv()
        {
            self.first_batch = Some(self.messages.insert(Reading::new(subscription, &self.worker)).read());
        }
        if let Some(date) = self.frame_dates.date_if_new(delivery, ClockRate::VIDEO.to_micros(rtp_timestamp.into())) {
            if self.waiting_dates.len() == WAITING_DATES_MAX {
                self.waiting_dates.pop_front();
            }
            self.waiting_dates.push_back(json!({"rtpTimestamp": rtp_timestamp, "date": date}).to_string().into());
        }
    }

    /// Returns what is new. Call it only while the channel is open; until then, the messages stay in the log.
    pub(super) fn take(&mut self, cx: &Context<'_>) -> Vec<Bytes> {
        while let Poll::Ready(Some(subscription)) = self.subscriptions.poll_recv(&mut Context::from_waker(cx.waker())) {
            self.messages = Some(Reading::new(subscription, &self.worker));
        }
        let mut lines = Vec::from_iter(self.waiting_dates.drain(..));
        lines.extend(json_lines(&std::mem::take(self.first_batch.get_or_insert_default())));
        if let Some(reading) = self.messages.as_mut().filter(|reading| reading.poll_readable(cx)) {
            let batch = reading.read();
            lines.extend(json_lines(&batch));
            reading.recycle(batch);
            // The next call registers for the units after these.
            cx.waker().wake_by_ref();
        }
        lines
    }
}

fn json_lines(batch: &[Delivery]) -> impl Iterator<Item = Bytes> {
    batch.iter().filter_map(|delivery| delivery.entry.message()).map(|message| MessageJson::line(&message).into())
}
