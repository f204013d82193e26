//! The viewers: who watches what, for the API, and for `maxReaders`.
//!
//! A viewer reads no log; it attends the path. It is listed while it asks for something at least every 30 s. A token is good
//! for longer than that: a viewer that comes back is listed again.

use std::collections::{HashMap, HashSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tracing::info;
use uuid::Uuid;
use weft_cluster::Clock;
use weft_cluster::path::EndReason;
use weft_proto::id::PathName;
use weft_proto::time::Now;

use crate::limits::{HLS_NEW_VIEWERS_MAX, HLS_SESSION_IDLE, HLS_SESSIONS_MAX};
use crate::session::SessionEnd;
use crate::session::attending::Attending;
use crate::session::record::{SessionCounters, SessionKind, SessionRecord, StopReason};

/// Sessions that were ended by an operator and stay so, however good their tokens are.
const KICKED_MAX: usize = 10_000;

pub(super) static KIND: SessionKind = SessionKind { name: "hlsSession", protocol: "HLS" };

/// What only HLS knows of a session.
#[derive(Debug)]
pub(super) struct Details {
    /// It stands for a content delivery network.
    pub(super) is_cdn: bool,
}

/// A viewer.
#[derive(Debug)]
pub(super) struct Session {
    pub(super) record: Arc<SessionRecord<Details>>,
    attending: Attending,
    seen_micros: AtomicU64,
    /// The number after that of the part it last requested here; 0 if none.
    next_part: AtomicU64,
    /// Until media is fetched.
    new_viewer: Mutex<Option<PendingViewerSlot>>,
}

/// One of the places that an address has for viewers that have fetched nothing.
#[derive(Debug)]
struct PendingViewerSlot {
    taken: Arc<Mutex<HashMap<IpAddr, u32>>>,
    address: IpAddr,
}

impl Drop for PendingViewerSlot {
    fn drop(&mut self) {
        let mut taken = self.taken.lock();
        if let Some(count) = taken.get_mut(&self.address) {
            *count -= 1;
            if *count == 0 {
                taken.remove(&self.address);
            }
        }
    }
}

impl Session {
    /// It has fetched media: it is a viewer.
    pub(super) fn watches(&self) {
        drop(self.new_viewer.lock().take());
    }

    /// It requests this part.
    pub(super) fn requests_part(&self, number: u64) {
        self.next_part.store(number.saturating_add(1), Ordering::Relaxed);
    }

    /// The part that it will request next, if it plays parts.
    pub(super) fn next_part(&self) -> Option<u64> {
        Some(self.next_part.load(Ordering::Relaxed)).filter(|next| *next > 0)
    }

    /// What a content delivery network is known by.
    fn network(&self) -> Option<(IpAddr, PathName)> {
        self.record.details.is_cdn.then(|| (self.record.peer.ip(), self.attending.stream().path().clone()))
    }

    fn is_idle(&self, now: Now) -> bool {
        now.since(Now::from_micros(self.seen_micros.load(Ordering::Relaxed))) > HLS_SESSION_IDLE
    }

    /// Counts bytes sent.
    pub(super) fn count_sent(&self, bytes: usize) {
        SessionCounters::add(&self.record.counters.outbound_bytes, bytes);
    }
}

/// What is known of a session id.
pub(super) enum SessionLookup {
    /// It watches.
    Here(Arc<Session>),
    /// It is not listed.
    No,
    /// Its publisher has gone; it still asks.
    Left(Arc<Session>),
    /// An operator ended it.
    Kicked,
}

/// All viewers of a node.
#[derive(Debug)]
pub(super) struct Sessions {
    clock: Clock,
    inner: Mutex<ViewerTable>,
    /// Viewers that have fetched nothing, by address.
    new_viewers: Arc<Mutex<HashMap<IpAddr, u32>>>,
}

#[derive(Debug, Default)]
struct ViewerTable {
    by_id: HashMap<Uuid, Arc<Session>>,
    /// Networks have no token: they are known by address and path.
    networks: HashMap<(IpAddr, PathName), Uuid>,
    kicked: HashSet<Uuid>,
    kicked_order: VecDeque<Uuid>,
}

impl Sessions {
    /// Nobody yet.
    pub(super) fn new(clock: Clock) -> Self {
        Self { clock, inner: Mutex::default(), new_viewers: Arc::default() }
    }

    /// All that watch.
    pub(super) fn records(&self) -> Vec<Arc<SessionRecord<Details>>> {
        self.inner.lock().by_id.values().map(|session| session.record.clone()).collect()
    }

    /// An operator ends one: its token is good no more, whether it is listed here or not. Says whether it was.
    pub(super) fn kick(&self, id: Uuid) -> bool {
        let mut inner = self.inner.lock();
        let known = inner.by_id.get(&id).cloned();
        inner.kick(id);
        drop(inner);
        known.inspect(|session| session.record.stop(StopReason::Kicked)).is_some()
    }

    /// Looks a viewer up, and notes that it was seen.
    pub(super) fn find(&self, id: &Uuid) -> SessionLookup {
        let mut inner = self.inner.lock();
        if inner.kicked.contains(id) {
            return SessionLookup::Kicked;
        }
        let Some(session) = inner.by_id.get(id).cloned() else { return SessionLookup::No };
        match session.attending.ended() {
            Some(SessionEnd::Stopped(_)) => {
                inner.kick(*id);
                SessionLookup::Kicked
            }
            Some(SessionEnd::Fabric(EndReason::PublisherGone)) => {
                session.seen_micros.store(self.clock.now().micros(), Ordering::Relaxed);
                SessionLookup::Left(session)
            }
            // The path ended, and may be there again.
            Some(_) => {
                inner.forget(id);
                SessionLookup::No
            }
            None => {
                session.seen_micros.store(self.clock.now().micros(), Ordering::Relaxed);
                SessionLookup::Here(session)
            }
        }
    }

    /// The session of a network at this address.
    pub(super) fn network(&self, address: IpAddr, path: &PathName) -> Option<Uuid> {
        self.inner.lock().networks.get(&(address, path.clone())).copied()
    }

    /// Whether there is room for one more from this address.
    pub(super) fn has_room(&self, address: IpAddr) -> bool {
        let new_viewers = self.new_viewers.lock().get(&address).copied().unwrap_or(0);
        new_viewers < HLS_NEW_VIEWERS_MAX && self.inner.lock().by_id.len() < HLS_SESSIONS_MAX
    }

    fn place(&self, address: IpAddr) -> PendingViewerSlot {
        *self.new_viewers.lock().entry(address).or_default() += 1;
        PendingViewerSlot { taken: self.new_viewers.clone(), address }
    }

    /// Lists a viewer that attends its path.
    pub(super) fn add(&self, record: Arc<SessionRecord<Details>>, attending: Attending) -> Arc<Session> {
        let (id, peer) = (record.id, record.peer);
        info!(path = %attending.stream().path(), session = %id, %peer, protocol = KIND.protocol, "reader joined");
        let new_viewer = Mutex::new((!record.details.is_cdn).then(|| self.place(peer.ip())));
        let seen_micros = AtomicU64::new(self.clock.now().micros());
        let session = Arc::new(Session { record, attending, next_part: AtomicU64::new(0), seen_micros, new_viewer });
        let mut inner = self.inner.lock();
        inner.networks.extend(session.network().map(|key| (key, id)));
        inner.by_id.insert(id, session.clone());
        session
    }

    /// A viewer has gone by itself.
    pub(super) fn leave(&self, id: &Uuid) {
        let gone = {
            let mut inner = self.inner.lock();
            let gone = inner.by_id.get(id).cloned();
            inner.forget(id);
            gone
        };
        // An attendance tells the fabric of its end: not under the lock.
        drop(gone);
    }

    /// Forgets those that have asked for nothing for a while, or whose path has ended.
    pub(super) fn sweep(&self) {
        let now = self.clock.now();
        let mut gone = Vec::new();
        let mut inner = self.inner.lock();
        for session in inner.by_id.values() {
            let ended = session.attending.ended();
            // Who asks for what is left of a path goes on when its publisher is back.
            if !matches!(ended, None | Some(SessionEnd::Fabric(EndReason::PublisherGone))) || session.is_idle(now) {
                gone.push((session.clone(), matches!(ended, Some(SessionEnd::Stopped(_)))));
            }
        }
        for (session, kicked) in &gone {
            inner.forget(&session.record.id);
            if *kicked {
                inner.kick(session.record.id);
            }
        }
        drop(inner);
        // An attendance tells the fabric of its end: not under the lock.
        drop(gone);
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        match self.attending.ended() {
            Some(end) => self.record.log_end(end),
            None => self.record.log_end("inactive for too long"),
        }
    }
}

impl ViewerTable {
    fn forget(&mut self, id: &Uuid) {
        let Some(key) = self.by_id.remove(id).and_then(|session| session.network()) else { return };
        if self.networks.get(&key) == Some(id) {
            self.networks.remove(&key);
        }
    }

    fn kick(&mut self, id: Uuid) {
        self.forget(&id);
        if self.kicked.insert(id) {
            self.kicked_order.push_back(id);
        }
        if self.kicked_order.len() > KICKED_MAX
            && let Some(oldest) = self.kicked_order.pop_front()
        {
            self.kicked.remove(&oldest);
        }
    }
}
