//! openraft's state machine: [`State`] in memory, with snapshots on disk.

use std::io;
use std::sync::Arc;

use bincode::{Decode, Encode};
use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{OptionalSend, RaftSnapshotBuilder};
use parking_lot::{RwLock, RwLockReadGuard};
use tokio::sync::oneshot;
use weft_proto::wire::{raft as wire, state_from_bytes, to_bytes};

use super::disk::{Disk, Write};
use super::types::{self, LogId, Payload, Snapshot, SnapshotMeta, StoredMembership, TypeConfig};
use super::watch;
use crate::ownership::{Entry, EntryResponse, State};

/// Observes entries in log order, on the thread that applies them. Must not block.
pub trait Observer: Send + Sync + 'static {
    /// Called after an entry is applied, with its result and the new state.
    fn applied(&self, index: u64, entry: &Entry, answer: EntryResponse, state: &State);

    /// The state was replaced by a snapshot.
    fn installed(&self, state: &State);

    /// An edge's view was updated. [`Paths::changed`](crate::ownership::Paths::changed) lists the update's paths.
    fn viewed(&self, state: &State) {
        self.installed(state);
    }
}

/// The replicated state, readable from any thread.
#[derive(Clone, Debug)]
pub struct SharedState {
    state: Arc<RwLock<State>>,
    applied: watch::Sender<Option<u64>>,
    /// The indexes that callers are waiting for. A view only follows the entries that concern it, unless it is asked to.
    awaited: watch::Sender<Vec<u64>>,
}

/// Keeps an index in [`SharedState::awaited`].
struct AwaitedIndex<'a>(&'a SharedState, u64);

impl Drop for AwaitedIndex<'_> {
    fn drop(&mut self) {
        self.0.awaited.modify(|awaited| {
            awaited.iter().position(|index| *index == self.1).map(|at| awaited.swap_remove(at));
            false
        });
    }
}

impl SharedState {
    pub(crate) fn new(state: State, applied: Option<u64>) -> Self {
        Self {
            state: Arc::new(RwLock::new(state)),
            applied: watch::channel(applied).0,
            awaited: watch::channel(Vec::new()).0,
        }
    }

    /// Locks the local copy of the state. Do not hold the guard across an await.
    pub fn read(&self) -> RwLockReadGuard<'_, State> {
        self.state.read()
    }

    /// The last applied index.
    pub fn applied(&self) -> Option<u64> {
        *self.applied.get()
    }

    /// Applies an entry directly, for tests.
    #[cfg(test)]
    pub(crate) fn apply(&self, index: u64, entry: &Entry) {
        self.state.write().apply(index, entry);
        self.applied.set(Some(index));
    }

    /// Waits until the entry at this index has been applied here.
    pub async fn wait_for(&self, index: u64) {
        let mut receiver = self.applied.receiver();
        self.awaited.modify(|awaited| {
            awaited.push(index);
            true
        });
        let _awaited = AwaitedIndex(self, index);
        // `self` holds the sender, so the channel cannot close.
        while self.applied().is_none_or(|applied| applied < index) && receiver.next().await {}
    }

    /// Waits until the last applied index is no longer `seen`.
    pub async fn wait_for_change(&self, seen: Option<u64>) {
        let mut receiver = self.applied.receiver();
        while self.applied() == seen && receiver.next().await {}
    }

    /// The highest index that a caller is waiting for.
    pub(crate) fn awaited(&self) -> u64 {
        self.awaited.get().iter().copied().max().unwrap_or(0)
    }

    /// Waits until a caller waits for an index above this one.
    pub(crate) async fn is_awaited_beyond(&self, index: u64) {
        let mut receiver = self.awaited.receiver();
        while self.awaited() <= index && receiver.next().await {}
    }

    /// Changes an edge's view, which is then current up to `index`.
    pub(crate) fn update_view(&self, index: u64, update: impl FnOnce(&mut State)) {
        update(&mut self.state.write());
        self.applied.set(Some(index));
    }
}

/// The contents of a snapshot, on disk and on the wire. A version byte precedes it.
#[derive(Encode, Decode)]
pub(super) struct SnapshotData {
    pub(super) last: Option<wire::LogId>,
    pub(super) membership: (Option<wire::LogId>, wire::Membership),
    pub(super) state: Vec<u8>,
}

pub(super) const SNAPSHOT_VERSION: u8 = 1;

/// A node's state machine. Clones share state.
#[derive(Clone)]
pub(crate) struct StateMachine {
    disk: Arc<dyn Disk>,
    observer: Arc<dyn Observer>,
    shared: SharedState,
    inner: Arc<RwLock<Inner>>,
    /// Held while a snapshot is built or installed. openraft does both at once, and the older one must not be stored last.
    snapshot_turn: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Default)]
struct Inner {
    last: Option<LogId>,
    membership: StoredMembership,
    /// The latest snapshot, as stored on disk.
    snapshot: Option<(SnapshotMeta, Vec<u8>)>,
}

impl StateMachine {
    /// Opens the state machine from the latest stored snapshot.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        observer: Arc<dyn Observer>,
        snapshot: Option<&Vec<u8>>,
    ) -> io::Result<Self> {
        let mut inner = Inner::default();
        let mut state = State::default();
        if let Some(bytes) = snapshot {
            let (meta, kept) = read_snapshot(bytes)?;
            state = kept;
            inner = Inner {
                last: meta.last_log_id,
                membership: meta.last_membership.clone(),
                snapshot: Some((meta, bytes.clone())),
            };
        }
        let applied = inner.last.map(|id| id.index);
        let shared = SharedState::new(state, applied);
        Ok(Self { disk, observer, shared, inner: Arc::new(RwLock::new(inner)), snapshot_turn: Arc::default() })
    }

    pub(crate) fn shared(&self) -> &SharedState {
        &self.shared
    }

    fn apply_one(&self, (entry, responder): EntryResponder<TypeConfig>) {
        let index = entry.log_id.index;
        // Hold the lock so that no snapshot is taken between applying the entry and recording its log id.
        let mut inner = self.inner.write();
        let answer = match &entry.payload {
            Payload::Blank => EntryResponse::Done,
            Payload::Membership(membership) => {
                inner.membership = StoredMembership::new(Some(entry.log_id), membership.clone());
                EntryResponse::Done
            }
            Payload::Normal(agreed) => {
                let mut state = self.shared.state.write();
                let answer = state.apply(index, agreed);
                self.observer.applied(index, agreed, answer, &state);
                answer
            }
        };
        inner.last = Some(entry.log_id);
        drop(inner);
        if let Some(responder) = responder {
            responder.send(answer);
        }
    }

    /// Persists a snapshot, then makes it available for replication.
    async fn keep(&self, meta: SnapshotMeta, bytes: Vec<u8>) -> io::Result<()> {
        let (done, durable) = oneshot::channel();
        self.disk.write(Write::Snapshot(bytes.clone()), Box::new(|result| drop(done.send(result))));
        durable.await.unwrap_or_else(|_| Err(io::Error::other("storage is unavailable")))?;
        self.inner.write().snapshot = Some((meta, bytes));
        Ok(())
    }
}

/// Whether the bytes are a valid snapshot that matches `meta`.
pub(super) fn is_snapshot(bytes: &[u8], meta: &SnapshotMeta) -> bool {
    read_snapshot(bytes).is_ok_and(|(stored_meta, _)| stored_meta == *meta)
}

pub(super) fn read_snapshot(bytes: &[u8]) -> io::Result<(SnapshotMeta, State)> {
    let damaged = || io::Error::new(io::ErrorKind::InvalidData, "the Raft snapshot is damaged");
    let (version, body) = bytes.split_first().ok_or_else(damaged)?;
    if *version != SNAPSHOT_VERSION {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "the Raft snapshot was written by a newer version of Weft",
        ));
    }
    let kept: SnapshotData = state_from_bytes(body).ok_or_else(damaged)?;
    let (membership_log_id, membership) = kept.membership;
    let meta = SnapshotMeta {
        last_log_id: kept.last.map(types::log_id),
        last_membership: types::stored_membership(membership_log_id, membership).ok_or_else(damaged)?,
    };
    Ok((meta, state_from_bytes(&kept.state).ok_or_else(damaged)?))
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = Vec<u8>;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let inner = self.inner.read();
        Ok((inner.last, inner.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        while let Some(entry) = entries.try_next().await? {
            self.apply_one(entry);
        }
        self.shared.applied.set(self.inner.read().last.map(|id| id.index));
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: Vec<u8>) -> io::Result<()> {
        // The metadata inside the snapshot must match openraft's.
        let (stored_meta, state) = read_snapshot(&snapshot)?;
        if stored_meta != *meta {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the Raft snapshot is not the expected one"));
        }
        let _turn = self.snapshot_turn.lock().await;
        self.keep(stored_meta, snapshot).await?;
        *self.shared.state.write() = state;
        let mut inner = self.inner.write();
        inner.last = meta.last_log_id;
        inner.membership = meta.last_membership.clone();
        drop(inner);
        self.observer.installed(&self.shared.read());
        self.shared.applied.set(meta.last_log_id.map(|id| id.index));
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let inner = self.inner.read();
        Ok(inner.snapshot.clone().map(|(meta, snapshot)| Snapshot { meta, snapshot }))
    }
}

impl RaftSnapshotBuilder<TypeConfig> for StateMachine {
    type SnapshotData = Vec<u8>;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let _turn = self.snapshot_turn.lock().await;
        let (meta, bytes) = {
            // Take both locks so that the state and its log id are consistent.
            let inner = self.inner.read();
            let state = self.shared.state.read();
            let meta = SnapshotMeta { last_log_id: inner.last, last_membership: inner.membership.clone() };
            let membership = types::membership_to_wire(inner.membership.membership());
            let kept = SnapshotData {
                last: inner.last.map(types::log_id_to_wire),
                membership: (inner.membership.log_id().map(types::log_id_to_wire), membership),
                state: to_bytes(&*state),
            };
            let mut bytes = vec![SNAPSHOT_VERSION];
            bytes.append(&mut to_bytes(&kept));
            (meta, bytes)
        };
        self.keep(meta.clone(), bytes.clone()).await?;
        Ok(Snapshot { meta, snapshot: bytes })
    }
}
