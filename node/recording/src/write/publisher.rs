//! The publisher that a recorder follows. A path's log may also hold units of earlier and later ones.

use std::cmp::Ordering;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use uuid::Uuid;
use weft_cluster::path::{Identity, LocalFeed, SessionInfo, SubscribeError};
use weft_cluster::stream::{Entry, Join, Start, Times, WorkerWaker};
use weft_cluster::{Fabric, Subscription};
use weft_proto::id::{Epoch, PathName};
use weft_proto::recording::{PublisherId, filler_id};

/// A lease can arrive before this node has learned of the path's owner. The relay is then tried again.
const RELAY_ATTEMPTS: u32 = 20;
const RELAY_RETRY_AFTER: Duration = Duration::from_millis(50);

/// A publisher on this node or on another.
#[derive(Clone, Debug)]
pub(super) struct RecordedPublisher {
    pub(super) id: PublisherId,
    pub(super) feed: RecorderFeed,
    /// Set by the recorder while it cannot write.
    pub(super) is_failing: Arc<AtomicBool>,
}

/// Identifies a publisher's units in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecorderFeed {
    /// The publisher is here, and the recording is the original. If it continues another one within a group, the
    /// recording starts with that group, at this path time.
    Local { generation: u32, continues_from: Option<i64> },
    /// The recording is a copy.
    Relayed { epoch: Epoch, publication: u32 },
}

impl RecordedPublisher {
    pub(super) fn local(LocalFeed { generation, tag, continues_from, is_filler }: LocalFeed) -> Self {
        Self {
            id: if is_filler { filler_id(tag.to_be_bytes()) } else { tag.to_be_bytes() },
            feed: RecorderFeed::Local { generation, continues_from },
            is_failing: Arc::default(),
        }
    }

    pub(super) const fn is_copy(&self) -> bool {
        matches!(self.feed, RecorderFeed::Relayed { .. })
    }

    /// Whether a unit is of an earlier publisher, of this one, or of a later one.
    pub(super) fn order(&self, entry: &Entry) -> Ordering {
        match self.feed {
            RecorderFeed::Local { generation, continues_from } => match entry.generation.cmp(&generation) {
                Ordering::Less if continues_from.is_some_and(|micros| entry.dts_micros >= micros) => Ordering::Equal,
                order => order,
            },
            RecorderFeed::Relayed { epoch, publication } => {
                (entry.position.epoch, entry.publication).cmp(&(epoch, publication))
            }
        }
    }

    /// Whether a publisher of this node has left, so that its backlog is finite however slow the disk is.
    pub(super) fn has_left(&self, fabric: &Fabric, path: &PathName) -> bool {
        let current = fabric.local_feed(path).map(|feed| feed.generation);
        matches!(self.feed, RecorderFeed::Local { generation, .. } if current != Some(generation))
    }

    /// Subscribes without being listed as a reader. A copy keeps the path's relay running.
    pub(super) async fn subscribe(
        &self,
        fabric: &Fabric,
        path: &PathName,
        from: Start,
        waker: &Arc<WorkerWaker>,
    ) -> Result<Subscription, SubscribeError> {
        let identity = Identity { user: String::new(), address: None };
        let info = SessionInfo { kind: "recorder", id: Uuid::new_v4().to_string(), identity };
        let join = Join { from, times: Times::True, pace: None };
        if !self.is_copy() {
            return fabric.subscribe_internal(path.clone(), info, join, waker).await;
        }
        let mut attempt = 1;
        loop {
            match fabric.demand(path.clone(), info.clone()).await {
                Err(SubscribeError::NoStream) if attempt < RELAY_ATTEMPTS && !fabric.is_owned_elsewhere(path) => {}
                handle => return fabric.subscribe_at(Arc::new(handle?), join, waker),
            }
            attempt += 1;
            tokio::time::sleep(RELAY_RETRY_AFTER).await;
        }
    }
}
