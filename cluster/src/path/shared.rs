//! The state of a path that lives outside its actor. It is enough to rebuild a lost actor.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

use futures_util::task::AtomicWaker;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use weft_proto::time::{Now, WallClock};
use weft_proto::wire::relay::LiveEdge;

use super::core::{Identity, ReaderRole, SessionId};
use super::directory::PathPolicy;
use super::stall_detector::StallDetector;
use super::video_demand::{VideoDemand, VideoNeed};
use crate::ownership::NodeId;
use crate::stream::{HistoryHold, Log, NoSeam, Stream};

/// How a protocol server describes one of its sessions. The fabric only passes it on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionInfo {
    /// The protocol server's name for the kind of session, e.g. `rtspSession`.
    pub kind: &'static str,
    /// The session's public id.
    pub id: String,
    /// The client's identity.
    pub identity: Identity,
}

/// The publisher or filler of a path on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocalFeed {
    /// The [generation](crate::stream::Entry::generation) of its units.
    pub generation: u32,
    /// Whether it is a filler.
    pub is_filler: bool,
    /// A random number that identifies its stream. A standby that continues the stream has the same.
    pub tag: u64,
    /// If it has continued the stream of an earlier generation: the path time of the keyframe before that, in microseconds.
    pub continues_from: Option<i64>,
}

/// Why a publication or subscription ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndReason {
    /// The publisher left and none followed within `readerHold`.
    PublisherGone,
    /// An operator ended it.
    Kicked,
    /// Another publisher took the path over.
    Replaced,
    /// The publisher reconnected with tracks that differ from those the reader negotiated.
    TracksChanged,
    /// The configuration no longer allows the path.
    NotConfigured,
    /// The node is draining, and the grace period has expired.
    Drained,
    /// The node is shutting down.
    Shutdown,
}

impl EndReason {
    /// A human-readable description.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::PublisherGone => "the publisher left and did not return",
            Self::Kicked => "kicked by an operator",
            Self::NotConfigured => "the configuration no longer allows the path",
            Self::Replaced => "replaced by another publisher",
            Self::TracksChanged => "the stream has changed to a different codec or format: reconnect",
            Self::Drained => "the node was drained",
            Self::Shutdown => "the node is shutting down",
        }
    }
}

/// A notification to a publisher.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublisherEvent {
    /// A reader waits for a random access point.
    KeyframeWanted,
    /// No reader is left on an on-demand path.
    DemandGone,
    /// The node is being drained: connect elsewhere.
    Drain,
    /// The publication has ended.
    Ended(EndReason),
}

/// The shared state of a publisher.
#[derive(Debug)]
pub(crate) struct PublisherSlot {
    pub(crate) id: SessionId,
    pub(crate) info: SessionInfo,
    pub(crate) since: WallClock,
    pub(crate) events: mpsc::Sender<PublisherEvent>,
    pub(crate) ended: OnceLock<EndReason>,
    /// Wakes a publisher that is being read in batches.
    pub(crate) reader_joined: AtomicWaker,
    pub(crate) stall_detector: StallDetector,
    /// Unused for a relay.
    pub(crate) video_detector: StallDetector,
    /// Unused for a relay.
    pub(crate) health: Mutex<super::InputHealth>,
    /// Whether this is a relay of another node's publisher.
    pub(crate) relayed: bool,
    /// Whether this is a filler, which yields to any other publisher.
    pub(crate) is_filler: bool,
    /// Whether this is a source that began as a standby.
    pub(super) is_source: bool,
    /// Set if this standby must take over even without a keyframe, because its node has got the source.
    pub(super) is_due: AtomicBool,
    /// Lower ranks take over first.
    pub(crate) rank: u8,
    /// The path's stream, or a private stream while the publisher is a standby.
    pub(crate) target: Mutex<PublishTarget>,
}

/// The stream that receives a publisher's units.
#[derive(Debug)]
pub(crate) struct PublishTarget {
    pub(crate) stream: Arc<Stream>,
    /// The generation that each push must carry.
    pub(crate) generation: u32,
    /// If the publisher has taken over as a standby: its [`LocalFeed::continues_from`], or why it began at a keyframe.
    pub(crate) takeover: Option<Result<i64, NoSeam>>,
    /// Keeps the path's own frames for a standby that is compared with them.
    pub(super) comparison: Option<(HistoryHold, VideoNeed)>,
    /// Keeps them after its takeover, because other nodes may yet ask for their converted audio.
    pub(super) history: Option<HistoryHold>,
}

impl PublishTarget {
    pub(super) const fn new(stream: Arc<Stream>, generation: u32) -> Self {
        Self { stream, generation, takeover: None, comparison: None, history: None }
    }
}

impl PublisherSlot {
    /// Polls for the next event. Once the publisher has ended, always returns [`PublisherEvent::Ended`].
    pub(crate) fn poll_event(
        &self,
        events: &mut mpsc::Receiver<PublisherEvent>,
        cx: &mut Context<'_>,
    ) -> Poll<PublisherEvent> {
        if let Some(reason) = self.ended.get() {
            return Poll::Ready(PublisherEvent::Ended(*reason));
        }
        events.poll_recv(cx).map(|event| event.unwrap_or(PublisherEvent::Ended(EndReason::Shutdown)))
    }

    /// Ends the publisher. Only the first reason is kept.
    pub(crate) fn end(&self, reason: EndReason) {
        if self.ended.set(reason).is_ok() {
            // A full queue also wakes the publisher, which checks `ended` first.
            let _ = self.events.try_send(PublisherEvent::Ended(reason));
        }
    }
}

/// The shared state of a reader.
#[derive(Debug)]
pub(crate) struct ReaderSlot {
    pub(crate) id: SessionId,
    pub(crate) info: SessionInfo,
    pub(crate) role: ReaderRole,
    pub(crate) ended: OnceLock<EndReason>,
    pub(crate) skipped: AtomicU64,
    /// Set until the reader has been asked to reconnect to another node.
    pub(crate) drain: AtomicBool,
    /// Another node serves and counts the same viewer.
    pub(crate) is_counted_elsewhere: AtomicBool,
    /// The reader does not watch live.
    pub(crate) tolerates_delay: AtomicBool,
}

impl ReaderSlot {
    /// Whether this node reports the reader as a viewer.
    pub(crate) fn is_counted(&self) -> bool {
        self.role == ReaderRole::Viewer && !self.is_counted_elsewhere.load(Ordering::Relaxed)
    }
}

/// A path's stream, sessions and settings.
#[derive(Debug)]
pub(crate) struct PathShared {
    pub(crate) stream: Arc<Stream>,
    /// The path's configuration; replaced on reload.
    policy: Mutex<Arc<PathPolicy>>,
    pub(crate) publisher: Mutex<Option<Arc<PublisherSlot>>>,
    /// The publisher last reported to the observers.
    pub(super) reported: Mutex<Option<Arc<PublisherSlot>>>,
    /// The publisher or filler last reported to them.
    pub(super) reported_feed: Mutex<Option<SessionId>>,
    /// Where the stream ended when a publisher last left without a successor, here or at the owner.
    pub(crate) left_at: watch::Sender<Option<LiveEdge>>,
    /// The standbys on this node.
    pub(crate) standbys: Mutex<Vec<Arc<PublisherSlot>>>,
    pub(crate) readers: Mutex<HashMap<SessionId, Arc<ReaderSlot>>>,
    pub(crate) video_demand: Arc<VideoDemand>,
    /// Number of messages in flight to the actor. The path must not be removed while there are any.
    pub(crate) pending: AtomicUsize,
    /// Each reader that waits for a publisher holds a clone.
    pub(super) waiting_readers: Arc<()>,
    /// This node pulls the source, so the path is kept and listed even while the source does not respond.
    pub(crate) pulled: AtomicBool,
    /// Makes the actor panic on its next message, to test the rebuild.
    pub(crate) panic_next: AtomicBool,
}

impl PathShared {
    /// Creates the record of an unused path.
    pub(crate) fn new(stream: Arc<Stream>, policy: PathPolicy, video_demand: Arc<VideoDemand>) -> Self {
        Self {
            stream,
            video_demand,
            policy: Mutex::new(Arc::new(policy)),
            publisher: Mutex::default(),
            reported: Mutex::default(),
            reported_feed: Mutex::default(),
            left_at: watch::Sender::default(),
            standbys: Mutex::default(),
            readers: Mutex::default(),
            pending: AtomicUsize::new(0),
            waiting_readers: Arc::default(),
            pulled: AtomicBool::new(false),
            panic_next: AtomicBool::new(false),
        }
    }

    /// The path's current configuration.
    pub(crate) fn policy(&self) -> Arc<PathPolicy> {
        self.policy.lock().clone()
    }

    /// Replaces the policy. Returns whether it changed.
    pub(crate) fn set_policy(&self, policy: PathPolicy) -> bool {
        let mut current = self.policy.lock();
        if **current == policy {
            return false;
        }
        self.stream.set_limits(policy.stream.log);
        *current = Arc::new(policy);
        true
    }

    /// The publisher or filler on this node.
    pub(crate) fn local_feed(&self) -> Option<Arc<PublisherSlot>> {
        self.publisher.lock().clone().filter(|slot| !slot.relayed)
    }

    /// Finds the active publisher or standby that matches a predicate.
    pub(crate) fn publisher_with(&self, is_it: impl Fn(&PublisherSlot) -> bool) -> Option<Arc<PublisherSlot>> {
        let active = self.publisher.lock().clone().filter(|slot| is_it(slot));
        active.or_else(|| self.standbys.lock().iter().find(|slot| is_it(slot)).cloned())
    }

    /// Removes a publisher or standby whose session has ended.
    pub(crate) fn remove_publisher(&self, id: SessionId) {
        self.publisher.lock().take_if(|slot| slot.id == id);
        self.standbys.lock().retain(|slot| slot.id != id);
    }

    /// Ends all publishers and readers.
    pub(crate) fn end_all(&self, reason: EndReason) {
        if let Some(slot) = &*self.publisher.lock() {
            slot.end(reason);
        }
        self.standbys.lock().iter().for_each(|slot| slot.end(reason));
        self.end_readers(reason);
    }

    /// How long the publisher has been silent; zero if there is none.
    pub(crate) fn silent_for(&self, now: Now) -> std::time::Duration {
        self.publisher.lock().as_ref().map_or(std::time::Duration::ZERO, |slot| slot.stall_detector.silent_for(now))
    }

    /// Whether the path has no sessions, pending messages or source.
    pub(crate) fn is_unused(&self) -> bool {
        self.is_over() && self.readers.lock().is_empty()
    }

    /// Like [`Self::is_unused`], but ignores readers that have been ended. HLS viewers stay for as long as they poll.
    pub(super) fn is_over(&self) -> bool {
        let is_kept = self.pending.load(Ordering::Acquire) > 0
            || self.pulled.load(Ordering::Acquire)
            || Arc::strong_count(&self.waiting_readers) > 1;
        let has_publishers = self.publisher.lock().is_some() || !self.standbys.lock().is_empty();
        !is_kept && !has_publishers && self.readers.lock().values().all(|slot| slot.ended.get().is_some())
    }

    /// Whether the relayed publisher has left its owner, and nothing has come since.
    pub(crate) fn has_left_elsewhere(&self) -> bool {
        // A new relay hears of the last departure, however old, before it has any of the units that followed.
        self.left_at.borrow().is_some_and(|end| self.stream.read_log(Log::newest_known) <= Some(end.newest))
    }

    /// Notifies publishers and readers that the node is draining, or cancels the pending notices to readers.
    pub(crate) fn set_draining(&self, draining: bool) {
        if draining {
            let publishers = self.publisher.lock().iter().chain(&*self.standbys.lock()).cloned().collect::<Vec<_>>();
            for slot in publishers {
                let _ = slot.events.try_send(PublisherEvent::Drain);
            }
        }
        for slot in self.readers.lock().values() {
            slot.drain.store(draining, Ordering::Release);
        }
        if draining {
            self.stream.wakers().wake();
        }
    }

    /// Ends all readers.
    pub(crate) fn end_readers(&self, reason: EndReason) {
        for slot in self.readers.lock().values() {
            let _ = slot.ended.set(reason);
        }
        self.stream.wakers().wake();
    }

    /// The nodes to which the path is relayed from here. A relay's session id is its node's id.
    pub(crate) fn relay_subscribers(&self) -> Vec<NodeId> {
        let readers = self.readers.lock();
        let relays = readers.values().filter(|slot| slot.role == ReaderRole::Relay);
        relays.filter_map(|slot| u64::from_str_radix(&slot.info.id, 16).ok().map(NodeId)).collect()
    }
}
