//! Keeps a second cursor on a path's messages, for a reader whose media may come from another path.
//!
//! The reader stays while the path has no stream, so a task subscribes whenever there is one. Its subscriptions are neither
//! counted nor listed.

use std::sync::{Arc, Weak};
use std::time::Duration;

use arc_swap::ArcSwap;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use weft_cluster::path::{Identity, ReaderRole, SessionInfo};
use weft_cluster::stream::{Entry, Join, Start, Stream, Times, WorkerWaker};
use weft_cluster::task::spawn_local;
use weft_cluster::{Fabric, SubscribeError, Subscription};
use weft_config::Config;
use weft_proto::id::PathName;
use weft_proto::media::VideoSet;

/// A log keeps messages for longer than this, so polling loses none.
const POLL_INTERVAL: Duration = Duration::from_millis(400);

/// How often a path without an owner is requested, in case it starts on demand.
const DEMAND_INTERVAL: Duration = Duration::from_secs(10);

/// Allows for two paths that date the same frame slightly differently.
const DATE_ERROR_MICROS: i64 = 20_000;

pub(crate) struct MessageFollower {
    pub(crate) fabric: Fabric,
    pub(crate) config: Arc<ArcSwap<Config>>,
    pub(crate) path: PathName,
    pub(crate) waker: Arc<WorkerWaker>,
}

impl MessageFollower {
    /// Sends a subscription for each log that the path has on this node, until the receiver is dropped. The first begins
    /// with the messages of the frames that a new reader of `media` gets.
    pub(crate) fn start(self, media: &Stream) -> mpsc::Receiver<Subscription> {
        let since_micros = first_frame_micros(media);
        let (sender, receiver) = mpsc::channel(1);
        spawn_local(async move {
            tokio::select! {
                () = sender.closed() => {}
                () = self.run(since_micros, &sender) => {}
            }
        });
        receiver
    }

    async fn run(&self, mut since_micros: Option<i64>, sender: &mpsc::Sender<Subscription>) {
        let mut followed = Weak::new();
        let mut demand_at = Instant::now();
        loop {
            let has_names = !self.config.load().data_names(&self.path).is_empty();
            let has_owner = self.fabric.is_published_here(&self.path) || self.fabric.is_owned_elsewhere(&self.path);
            if has_names && (has_owner || Instant::now() >= demand_at) {
                demand_at = Instant::now() + DEMAND_INTERVAL;
                if let Ok(subscription) = self.subscribe(since_micros).await {
                    let handle = subscription.handle().clone();
                    // A cursor outlasts its registration, so a second one in the same log would repeat messages.
                    if !followed.ptr_eq(&Arc::downgrade(handle.stream())) {
                        followed = Arc::downgrade(handle.stream());
                        let _ = sender.send(subscription).await;
                    }
                    while handle.ended().is_none() {
                        sleep(POLL_INTERVAL).await;
                    }
                }
            }
            // All that the path has by the next attempt is new to the reader.
            since_micros = None;
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn subscribe(&self, since_micros: Option<i64>) -> Result<Subscription, SubscribeError> {
        let identity = Identity { user: String::new(), address: None };
        let info = SessionInfo { kind: "messages", id: String::new(), identity };
        // Unlike an internal reader, this role brings the path to this node.
        let handle = self.fabric.register(self.path.clone(), info, ReaderRole::Asking, VideoSet::NONE).await?;
        let from = since_micros.map_or(Start::Everything, |micros| start_at_date(handle.stream(), micros));
        let join = Join { from, times: Times::True, pace: None };
        Ok(self.fabric.subscribe_to(Arc::new(handle), VideoSet::NONE, join, &self.waker)?.with_messages())
    }
}

/// The date at which a new reader of a stream starts, unless its log is still empty.
fn first_frame_micros(media: &Stream) -> Option<i64> {
    media.read_log(|log| {
        let index = log.entry_point().map_or(log.head().saturating_sub(1), |point| point.index);
        log.get(index).map(|entry| date_micros(entry))
    })
}

/// Finds the first message that was written at or after a date, or that describes such a moment.
///
/// The path's newest keyframe is no guide: a sub stream has keyframes of its own, and a transcoded output lags.
fn start_at_date(messages: &Stream, since_micros: i64) -> Start {
    let is_wanted = |entry: &Entry| {
        let latest = entry.message().map(|message| message.date.unix_micros().max(date_micros(entry)));
        latest.is_some_and(|micros| micros >= since_micros - DATE_ERROR_MICROS)
    };
    let last_unwanted =
        messages.read_log(|log| log.from(0).take_while(|entry| !is_wanted(entry)).last().map(|entry| entry.position));
    last_unwanted.map_or(Start::Everything, Start::After)
}

/// The date of an entry's place in its log.
fn date_micros(entry: &Entry) -> i64 {
    entry.date.at(entry.dts_micros).unix_micros()
}

#[cfg(test)]
#[path = "follower_test.rs"]
mod tests;
