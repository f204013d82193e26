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
use weft_cluster::stream::{Join, Start, Times, WorkerWaker};
use weft_cluster::task::spawn_local;
use weft_cluster::{Fabric, SubscribeError, Subscription};
use weft_config::Config;
use weft_proto::id::PathName;
use weft_proto::media::VideoSet;

/// A log keeps messages for longer than this, so polling loses none.
const POLL_INTERVAL: Duration = Duration::from_millis(400);

/// How often a path without an owner is requested, in case it starts on demand.
const DEMAND_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) struct MessageFollower {
    pub(crate) fabric: Fabric,
    pub(crate) config: Arc<ArcSwap<Config>>,
    pub(crate) path: PathName,
    pub(crate) waker: Arc<WorkerWaker>,
}

impl MessageFollower {
    /// Sends a subscription for each log that the path has on this node, until the receiver is dropped.
    pub(crate) fn start(self) -> mpsc::Receiver<Subscription> {
        let (sender, receiver) = mpsc::channel(1);
        spawn_local(async move {
            tokio::select! {
                () = sender.closed() => {}
                () = self.run(&sender) => {}
            }
        });
        receiver
    }

    async fn run(&self, sender: &mpsc::Sender<Subscription>) {
        let mut from = Start::NewestGroup;
        let mut followed = Weak::new();
        let mut demand_at = Instant::now();
        loop {
            let has_names = !self.config.load().data_names(&self.path).is_empty();
            let has_owner = self.fabric.is_published_here(&self.path) || self.fabric.is_owned_elsewhere(&self.path);
            if has_names && (has_owner || Instant::now() >= demand_at) {
                demand_at = Instant::now() + DEMAND_INTERVAL;
                if let Ok(subscription) = self.subscribe(from).await {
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
            from = Start::Everything;
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn subscribe(&self, from: Start) -> Result<Subscription, SubscribeError> {
        let identity = Identity { user: String::new(), address: None };
        let info = SessionInfo { kind: "messages", id: String::new(), identity };
        // Unlike an internal reader, this role brings the path to this node.
        let handle = self.fabric.register(self.path.clone(), info, ReaderRole::Asking, VideoSet::NONE).await?;
        let join = Join { from, times: Times::True, pace: None };
        Ok(self.fabric.subscribe_to(Arc::new(handle), VideoSet::NONE, join, &self.waker)?.with_messages())
    }
}
