//! The child's side of one subscription: its control stream and the receiver for its media.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use quinn::{Connection, RecvStream, SendStream};
use tokio::sync::Notify;
use weft_proto::id::{Epoch, PathName};
use weft_proto::media::{TrackId, VideoSet};
use weft_proto::time::Now;
use weft_proto::wire::relay::{DroppedGroup, GroupHead, GroupReader, ReceivedUnit, ToChild};

use super::peer::ParentConnection;
use super::reorder::{GroupStreamKey, ReorderBuffer};
use super::upstream::Upstream;
use super::{Route, framing};
use crate::clock::Clock;
use crate::limits::RELAY_DEADLINE;

/// How long units of an old epoch are still accepted after this node has learned of a new one. They may be in flight.
pub(super) const OLD_EPOCH_GRACE: Duration = Duration::from_millis(500);

/// A subscription to a parent.
pub(super) struct UpstreamSession {
    /// The requested route. `peer` is a different node if the parent redirected us.
    pub(super) route: Route,
    pub(super) peer: Rc<ParentConnection>,
    pub(super) id: u64,
    pub(super) send: SendStream,
    /// The video tracks that the parent was last asked for.
    pub(super) videos: VideoSet,
    pub(super) receiver: Rc<RelayReceiver>,
}

/// Receives the media of one subscription.
pub(super) struct RelayReceiver {
    upstream: Rc<Upstream>,
    clock: Clock,
    phase: Cell<ReceiverPhase>,
    /// The path's epoch if it is newer than this subscription's, and since when that is so.
    superseded: Cell<Option<(Epoch, Now)>>,
    changed: Notify,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReceiverPhase {
    /// The parent has not responded yet, or the previous parent is still in use.
    Waiting,
    /// Media is delivered to the path.
    Active,
    /// The subscription has ended.
    Over,
}

impl RelayReceiver {
    /// Creates a receiver that does not deliver media yet.
    pub(super) fn new(upstream: Rc<Upstream>, clock: Clock) -> Rc<Self> {
        let phase = Cell::new(ReceiverPhase::Waiting);
        Rc::new(Self { upstream, clock, phase, superseded: Cell::new(None), changed: Notify::new() })
    }

    /// Starts delivering media to the path.
    pub(super) fn open(&self) {
        self.set_phase(ReceiverPhase::Active);
    }

    /// Stops accepting media.
    pub(super) fn close(&self) {
        self.set_phase(ReceiverPhase::Over);
    }

    /// Rejects epochs below `epoch` after a grace period. The log does so only once a unit of `epoch` has arrived.
    pub(super) fn fence(&self, epoch: Epoch) {
        let since = self.superseded.get().map_or_else(|| self.clock.now(), |(_, since)| since);
        self.superseded.set(Some((epoch, since)));
    }

    fn is_fenced(&self, epoch: Epoch, now: Now) -> bool {
        self.superseded.get().is_some_and(|(current, since)| epoch < current && now.since(since) >= OLD_EPOCH_GRACE)
    }

    pub(super) fn is_over(&self) -> bool {
        self.phase.get() == ReceiverPhase::Over
    }

    fn set_phase(&self, phase: ReceiverPhase) {
        self.phase.set(phase);
        self.changed.notify_waiters();
    }

    pub(super) fn path(&self) -> &PathName {
        self.upstream.name()
    }

    /// Starts a media stream, waiting until this subscription is active. Returns false if the stream is not wanted.
    pub(super) async fn begin(&self, head: &GroupHead) -> bool {
        loop {
            let changed = self.changed.notified();
            match self.phase.get() {
                ReceiverPhase::Waiting => changed.await,
                ReceiverPhase::Active => break,
                ReceiverPhase::Over => return false,
            }
        }
        self.with_reorder(|reorder| reorder.begin(head)).unwrap_or(false)
    }

    /// Passes the current tracks to a reader, so that an identical track list is shared.
    pub(super) fn expect(&self, reader: &mut GroupReader) {
        if let Some(tracks) = self.upstream.tracks() {
            reader.expect(&tracks);
        }
    }

    pub(super) fn arrived(&self, key: GroupStreamKey, relayed: ReceivedUnit) {
        let now = self.clock.now();
        if self.phase.get() == ReceiverPhase::Active && !self.is_fenced(key.epoch, now) {
            self.upstream.arrived(key, relayed, now);
        }
    }

    pub(super) fn flush(&self) {
        self.upstream.flush(self.clock);
    }

    pub(super) fn finished(&self, key: GroupStreamKey) {
        self.with_reorder(|reorder| reorder.finished(key));
        self.flush();
    }

    pub(super) fn dropped(&self, key: GroupStreamKey) {
        self.with_reorder(|reorder| reorder.dropped(key));
        self.flush();
    }

    fn with_reorder<R>(&self, with: impl FnOnce(&mut ReorderBuffer) -> R) -> Option<R> {
        if self.phase.get() != ReceiverPhase::Active {
            return None;
        }
        self.upstream.with_reorder(with)
    }

    /// Ends the subscription because the connection closed or the parent has nothing more to send.
    pub(super) fn cut(&self) {
        self.close();
        self.upstream.wake();
    }

    /// Handles the parent's control messages until the stream ends.
    pub(super) async fn hear(&self, mut recv: RecvStream, connection: Connection) {
        while let Ok(frame) = framing::read(&mut recv, RELAY_DEADLINE).await {
            match ToChild::decode(&frame) {
                Ok(Some(ToChild::Dropped(DroppedGroup { epoch, group, track }))) => {
                    self.dropped(GroupStreamKey { epoch, group, track: TrackId(track) });
                }
                Ok(Some(ToChild::Live(live))) => {
                    self.upstream.is_live(live, connection.rtt() / 2, self.clock.now());
                }
                Ok(Some(ToChild::Left(end))) => self.upstream.publisher_left(end),
                Ok(Some(ToChild::Ended(()) | ToChild::Refused(_))) | Err(_) => break,
                // Ignore messages from a newer release.
                Ok(_) => {}
            }
        }
        self.cut();
    }
}

/// A session that the parent has not accepted yet. Dropping it cancels the subscription.
pub(super) struct PendingSession(pub(super) Option<UpstreamSession>);

impl Drop for PendingSession {
    fn drop(&mut self) {
        if let Some(session) = &mut self.0 {
            session.receiver.close();
            session.peer.forget(session.id);
            let _ = session.send.finish();
        }
    }
}
