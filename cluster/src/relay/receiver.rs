//! A subscription at a parent: what is said to it, and where what comes from it goes.

use std::cell::Cell;
use std::rc::Rc;

use quinn::{Connection, RecvStream, SendStream};
use tokio::sync::Notify;
use weft_proto::id::PathName;
use weft_proto::media::TrackId;
use weft_proto::wire::relay::{DroppedGroup, GroupHead, GroupReader, ReceivedUnit, ToChild};

use super::peer::ParentConnection;
use super::reorder::{GroupStreamKey, ReorderBuffer};
use super::upstream::Upstream;
use super::{Route, framing};
use crate::clock::Clock;
use crate::limits::RELAY_DEADLINE;

/// A subscription at a parent.
pub(super) struct UpstreamSession {
    /// The route that was asked for; the peer is another one when the parent has sent this node there.
    pub(super) route: Route,
    pub(super) peer: Rc<ParentConnection>,
    pub(super) id: u64,
    pub(super) send: SendStream,
    pub(super) receiver: Rc<RelayReceiver>,
}

/// Where the media of one subscription goes.
pub(super) struct RelayReceiver {
    upstream: Rc<Upstream>,
    clock: Clock,
    phase: Cell<ReceiverPhase>,
    changed: Notify,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReceiverPhase {
    /// The parent has not answered, or the one before is still listened to.
    Waiting,
    /// Its media is the path's.
    Active,
    /// It is over.
    Over,
}

impl RelayReceiver {
    /// One whose media is not the path's yet.
    pub(super) fn new(upstream: Rc<Upstream>, clock: Clock) -> Rc<Self> {
        Rc::new(Self { upstream, clock, phase: Cell::new(ReceiverPhase::Waiting), changed: Notify::new() })
    }

    /// Its media is the path's from now on.
    pub(super) fn open(&self) {
        self.set_phase(ReceiverPhase::Active);
    }

    /// Nothing is taken any more.
    pub(super) fn close(&self) {
        self.set_phase(ReceiverPhase::Over);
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

    /// A stream of media begins: waits until it is this subscription's turn; false when that is over.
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

    /// Lets a reader know the tracks, so that equal ones stay one list.
    pub(super) fn expect(&self, reader: &mut GroupReader) {
        if let Some(tracks) = self.upstream.tracks() {
            reader.expect(&tracks);
        }
    }

    pub(super) fn arrived(&self, key: GroupStreamKey, relayed: ReceivedUnit) {
        if self.phase.get() == ReceiverPhase::Active {
            self.upstream.arrived(key, relayed, self.clock.now());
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

    /// The connection has ended, or the parent has nothing more.
    pub(super) fn cut(&self) {
        self.close();
        self.upstream.wake();
    }

    /// What the parent says, until it says no more.
    pub(super) async fn hear(&self, mut recv: RecvStream, connection: Connection) {
        while let Ok(frame) = framing::read(&mut recv, RELAY_DEADLINE).await {
            match ToChild::decode(&frame) {
                Ok(Some(ToChild::Dropped(DroppedGroup { epoch, group, track }))) => {
                    self.dropped(GroupStreamKey { epoch, group, track: TrackId(track) });
                }
                Ok(Some(ToChild::Live(live))) => {
                    self.upstream.is_live(live, connection.rtt() / 2, self.clock.now());
                }
                Ok(Some(ToChild::Ended(()) | ToChild::Refused(_))) | Err(_) => break,
                // A newer parent may say more.
                Ok(_) => {}
            }
        }
        self.cut();
    }
}

/// A session whose parent has not answered: nothing is delivered to it when it fails.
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
