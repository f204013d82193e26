//! A child's connection to one parent, shared by all of its subscriptions there.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use quinn::{Connection, ReadError, RecvStream, VarInt};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};
use tracing::{debug, info, warn};
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::relay::{GroupError, GroupReader};

use super::connect;
use super::receiver::RelayReceiver;
use super::reorder::GroupStreamKey;
use super::shard::Shard;
use crate::task::spawn_local;

use crate::limits::RELAY_DEADLINE;
use crate::mesh::faults::with_resets;

/// A connection to a parent, which may be pending, established or closed.
pub(super) struct ParentConnection {
    node: NodeId,
    /// The parent's incarnation, as known when dialing.
    incarnation: u64,
    connection: OnceCell<Connection>,
    closed: Cell<bool>,
    /// Whether a newer connection has replaced this one.
    retired: Cell<bool>,
    /// When it was last seen in use.
    used: Cell<Instant>,
    changed: Notify,
    receivers: RefCell<HashMap<u64, Rc<RelayReceiver>>>,
}

/// Maximum bytes per read from a stream.
const CHUNK_BYTES: usize = 64 << 10;

impl ParentConnection {
    pub(super) fn new(node: NodeId, incarnation: u64) -> Rc<Self> {
        Rc::new(Self {
            node,
            incarnation,
            connection: OnceCell::new(),
            closed: Cell::new(false),
            retired: Cell::new(false),
            used: Cell::new(Instant::now()),
            changed: Notify::new(),
            receivers: RefCell::default(),
        })
    }

    pub(super) const fn node(&self) -> NodeId {
        self.node
    }

    pub(super) const fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// Marks the connection as replaced. It closes when its last subscription ends.
    pub(super) fn retire(&self) {
        self.retired.set(true);
        self.end_if_over();
    }

    /// Returns how long no subscription or request has used the connection. Must be called regularly.
    pub(super) fn idle_time(self: &Rc<Self>) -> Duration {
        // Every user holds a reference, besides the shard and `run`.
        if Rc::strong_count(self) > 2 || !self.receivers.borrow().is_empty() {
            self.used.set(Instant::now());
        }
        self.used.get().elapsed()
    }

    fn end_if_over(&self) {
        if self.retired.get()
            && self.receivers.borrow().is_empty()
            && let Some(connection) = self.connection.get()
        {
            connection.close(VarInt::from_u32(RETIRED), b"retired");
        }
    }

    pub(super) fn connection(&self) -> Option<&Connection> {
        self.connection.get().filter(|_| !self.is_closed())
    }

    pub(super) fn is_closed(&self) -> bool {
        self.closed.get()
    }

    /// Waits until the connection is established. Returns false if that fails.
    pub(super) async fn ready(&self) -> bool {
        loop {
            let changed = self.changed.notified();
            if self.is_closed() {
                return false;
            }
            if self.connection.get().is_some() {
                return true;
            }
            changed.await;
        }
    }

    /// Routes a subscription's media to `receiver`.
    pub(super) fn deliver(&self, subscription: u64, receiver: Rc<RelayReceiver>) {
        self.receivers.borrow_mut().insert(subscription, receiver);
    }

    /// Undoes [`Self::deliver`].
    pub(super) fn forget(&self, subscription: u64) {
        self.receivers.borrow_mut().remove(&subscription);
        self.end_if_over();
    }

    /// Connects to the parent and receives media until the connection closes.
    pub(super) async fn run(self: Rc<Self>, shard: &Shard) {
        let relays = &shard.relays.0;
        match connect::to_parent(shard, self.node).await {
            Some(connection) => {
                info!(node = %self.node, remote = %connection.remote_address(), "relay upstream connected");
                let _ = self.connection.set(connection.clone());
                self.end_if_over();
                self.changed.notify_waiters();
                let serving = async {
                    while let Ok(recv) = connection.accept_uni().await {
                        let this = self.clone();
                        spawn_local(async move { this.read(recv).await });
                    }
                };
                with_resets(relays.faults.as_ref(), self.node, &connection, serving).await;
                let reason = connection.close_reason().map(|reason| reason.to_string()).unwrap_or_default();
                info!(node = %self.node, reason, "relay upstream disconnected");
            }
            None => debug!(node = %self.node, "relay upstream not connected"),
        }
        self.closed.set(true);
        self.changed.notify_waiters();
        let receivers = core::mem::take(&mut *self.receivers.borrow_mut());
        receivers.values().for_each(|receiver| receiver.cut());
    }

    /// Reads one track of one group.
    async fn read(&self, mut recv: RecvStream) {
        let mut reader = GroupReader::new();
        let Ok(Ok(Some(head))) = timeout(RELAY_DEADLINE, first(&mut recv, &mut reader)).await else {
            let _ = recv.stop(VarInt::from_u32(NOT_WANTED));
            return;
        };
        let receiver = self.receivers.borrow().get(&head.subscription).cloned();
        let Some(receiver) = receiver else {
            // The stream arrived after its subscription ended.
            let _ = recv.stop(VarInt::from_u32(NOT_WANTED));
            return;
        };
        if !receiver.begin(&head).await {
            let _ = recv.stop(VarInt::from_u32(NOT_WANTED));
            return;
        }
        receiver.expect(&mut reader);
        let key = GroupStreamKey::from(&head);
        loop {
            match take(&mut reader, &receiver, key) {
                Ok(()) => {}
                Err(error) => {
                    warn!(node = %self.node, path = %receiver.path(), %error, "relay upstream sent malformed media: closing the connection");
                    if let Some(connection) = self.connection() {
                        connection.close(VarInt::from_u32(GARBAGE), b"garbage");
                    }
                    return;
                }
            }
            match read_chunk(&mut recv).await {
                Ok(Some(chunk)) => reader.push(chunk),
                Ok(None) if reader.is_between_units() => return receiver.finished(key),
                Ok(None) | Err(_) => return receiver.dropped(key),
            }
        }
    }
}

/// Copies the next chunk. quinn's buffer also holds the media of other paths, which this path's log would keep alive.
async fn read_chunk(recv: &mut RecvStream) -> Result<Option<Bytes>, ReadError> {
    Ok(recv.read_chunk(CHUNK_BYTES, true).await?.map(|chunk| Bytes::copy_from_slice(&chunk.bytes)))
}

async fn first(
    recv: &mut RecvStream,
    reader: &mut GroupReader,
) -> Result<Option<weft_proto::wire::relay::GroupHead>, GroupError> {
    loop {
        if let Some(head) = reader.head()? {
            return Ok(Some(head));
        }
        match read_chunk(recv).await {
            Ok(Some(chunk)) => reader.push(chunk),
            Ok(None) | Err(_) => return Ok(None),
        }
    }
}

fn take(reader: &mut GroupReader, receiver: &RelayReceiver, key: GroupStreamKey) -> Result<(), GroupError> {
    let mut any = false;
    while let Some(relayed) = reader.next()? {
        receiver.arrived(key, relayed);
        any = true;
    }
    if any {
        receiver.flush();
    }
    Ok(())
}

const NOT_WANTED: u32 = 2;
const GARBAGE: u32 = 3;
const RETIRED: u32 = 4;
