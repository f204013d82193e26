//! The interface that protocol servers see, the same whether a path lives here or on another node.

#[cfg(test)]
mod claiming_test;
mod description;
mod drain;
mod ownership_events;
mod relays;
mod samples;
#[cfg(test)]
mod shutdown_test;

use std::num::NonZeroU8;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::RwLock;
use tokio::sync::watch;
use weft_proto::id::PathName;
use weft_proto::media::Tracks;

use crate::clock::Clock;
use crate::membership::OwnershipEvents;
use crate::ownership::OwnershipClient;
use crate::path::{
    Assignment, Assignments, Directory, EndReason, Identity, Policy, PublishError, PublishRequest, PublisherObserver,
    PublisherOrigin, ReaderRole, Reconfigured, RegistryHandle, SessionInfo, SubscribeError, TakeSource,
};
use crate::publication::Publication;
use crate::relay::Relays;
use crate::stream::{Budget, Cursor, Join, WorkerWaker};
use crate::subscription::{ReaderHandle, Subscription};

pub use description::{PathDescription, SessionDescription, StandbyDescription};
pub use drain::Occupants;
pub use samples::PathSample;

/// How a fabric begins.
pub struct FabricConfig {
    /// The node's label.
    pub node: String,
    /// Owns paths for this node.
    pub claimant: Arc<dyn OwnershipClient>,
    /// Bytes that all stream logs may hold together.
    pub budget_bytes: usize,
    /// The configuration.
    pub policy: Arc<dyn Policy>,
    /// The node's clock.
    pub clock: Clock,
}

/// A node's fabric. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Fabric {
    inner: Arc<Inner>,
}

/// What the fabric's parts share.
struct Inner {
    node: String,
    directory: Arc<Directory>,
    registry: Arc<RegistryHandle>,
    relays: OnceLock<Relays>,
    draining: AtomicBool,
    quorum: watch::Sender<bool>,
}

impl std::fmt::Debug for Inner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Fabric").field("node", &self.node).finish_non_exhaustive()
    }
}

impl Fabric {
    /// Begins on the current thread, which must run an actix system: the control thread.
    pub fn start(config: FabricConfig) -> Self {
        let directory = Arc::new(Directory {
            ownership: config.claimant,
            relays: OnceLock::new(),
            clock: config.clock,
            budget: Budget::new(config.budget_bytes),
            policy: config.policy,
            paths: RwLock::default(),
            assignments: Assignments::default(),
            observers: RwLock::default(),
        });
        let inner = Arc::new(Inner {
            node: config.node,
            directory: directory.clone(),
            registry: RegistryHandle::start(directory),
            relays: OnceLock::new(),
            draining: AtomicBool::new(false),
            quorum: watch::Sender::default(),
        });
        Self { inner }
    }

    /// Publishes to a path.
    pub async fn publish(
        &self,
        path: PathName,
        info: SessionInfo,
        tracks: Tracks,
    ) -> Result<Publication, PublishError> {
        self.publish_as(path, info, tracks, None).await
    }

    /// The same, for a publisher that may be a standby: then it publishes when the active publisher fails, and at once where
    /// there is none. Until then its newest group is kept on this node. The lower its rank, the sooner its turn comes.
    pub async fn publish_as(
        &self,
        path: PathName,
        info: SessionInfo,
        tracks: Tracks,
        standby: Option<NonZeroU8>,
    ) -> Result<Publication, PublishError> {
        if self.is_draining() {
            return Err(PublishError::Draining);
        }
        if self.inner.directory.policy.path(&path).is_some_and(|policy| policy.is_pulled()) {
            return Err(PublishError::Pulled);
        }
        let standby = standby.map(NonZeroU8::get);
        self.push(PublishRequest { path, info, tracks, standby, origin: PublisherOrigin::Client }).await
    }

    /// Publishes what a source of this node's [`assignments`](Self::assignments) gives.
    pub async fn publish_source(
        &self,
        path: PathName,
        info: SessionInfo,
        tracks: Tracks,
    ) -> Result<Publication, PublishError> {
        if self.is_draining() {
            return Err(PublishError::Draining);
        }
        self.push(PublishRequest { path, info, tracks, standby: None, origin: PublisherOrigin::Source }).await
    }

    /// Publishes to a path of this node's [`assignments`](Self::assignments) that has no publisher. Any other publisher replaces this
    /// one, whatever the path's settings say.
    pub async fn publish_filler(&self, path: PathName, tracks: Tracks) -> Result<Publication, PublishError> {
        let identity = Identity { user: String::new(), address: None };
        let info = SessionInfo { kind: "filler", id: String::new(), identity };
        self.push(PublishRequest { path, info, tracks, standby: None, origin: PublisherOrigin::Filler }).await
    }

    async fn push(&self, request: PublishRequest) -> Result<Publication, PublishError> {
        Publication::open(self.inner.registry.clone(), request).await
    }

    /// Whether publishing to a path would be accepted now. For protocols that must answer before they know the tracks;
    /// [`Self::publish_as`] still decides.
    pub fn may_publish(&self, path: &PathName, identity: &Identity, stands_by: bool) -> Result<(), PublishError> {
        if self.is_draining() {
            return Err(PublishError::Draining);
        }
        let policy = self.inner.directory.policy.path(path).ok_or(PublishError::NotConfigured)?;
        if policy.is_pulled() {
            return Err(PublishError::Pulled);
        }
        if stands_by || policy.life.standby {
            return Ok(());
        }
        let elsewhere = self.inner.directory.ownership.owner(path).is_some_and(|(node, _)| node != self.inner.node);
        if elsewhere && !policy.life.override_publisher && !policy.is_always_hosted() {
            return Err(PublishError::PublishedElsewhere);
        }
        let Some(shared) = self.inner.directory.find(path) else { return Ok(()) };
        let silent_for = shared.silent_for(self.inner.directory.clock.now());
        match shared.active() {
            Some(slot) if !policy.life.may_replace(&slot.info.identity, identity, silent_for) => {
                Err(PublishError::AlreadyPublished)
            }
            _ => Ok(()),
        }
    }

    /// Whether the path's publisher is on this node now.
    pub fn is_published_here(&self, path: &PathName) -> bool {
        let shared = self.inner.directory.find(path);
        shared.is_some_and(|shared| shared.publisher.lock().as_ref().is_some_and(|slot| !slot.relayed))
    }

    /// The same, but a filler does not count.
    pub fn is_online_here(&self, path: &PathName) -> bool {
        self.inner.directory.find(path).is_some_and(|shared| shared.active().is_some())
    }

    /// The [generation](crate::stream::Entry::generation) of what the path's publisher pushes, if it [is here](Self::is_online_here).
    pub fn publisher_generation(&self, path: &PathName) -> Option<u32> {
        let publisher = self.inner.directory.find(path)?.active()?;
        Some(publisher.target.lock().generation)
    }

    /// Reports this node's publishers from now on.
    pub fn add_publisher_observer(&self, observer: Arc<dyn PublisherObserver>) {
        self.inner.directory.observers.write().push(observer);
    }

    /// Reads a path. `waker` is woken when there is something to read.
    pub async fn subscribe(
        &self,
        path: PathName,
        info: SessionInfo,
        join: Join,
        waker: &Arc<WorkerWaker>,
    ) -> Result<Subscription, SubscribeError> {
        self.read(path, info, ReaderRole::Viewer, join, waker).await
    }

    /// Reads a path for the node itself, on behalf of viewers who [`attend`](Self::attend), or of a recording: counts
    /// for nobody, is not listed and wants no publisher.
    pub async fn subscribe_internal(
        &self,
        path: PathName,
        info: SessionInfo,
        join: Join,
        waker: &Arc<WorkerWaker>,
    ) -> Result<Subscription, SubscribeError> {
        self.read(path, info, ReaderRole::Internal, join, waker).await
    }

    /// Takes a viewer's place among the readers of a path without reading from its log: somebody who is served by an
    /// internal reader. Bound by `maxReaders`, listed, kicked and held as any other.
    pub async fn attend(&self, path: PathName, info: SessionInfo) -> Result<ReaderHandle, SubscribeError> {
        self.place(path, info, ReaderRole::Viewer).await
    }

    /// The tracks that a reader would get now, of a path here or on another node; where its publisher has to be brought it is
    /// waited for, as if to read.
    pub async fn tracks(&self, path: &PathName, info: SessionInfo) -> Result<Tracks, SubscribeError> {
        let live = self.inner.directory.find(path).filter(|shared| shared.publisher.lock().is_some());
        if let Some(tracks) = live.and_then(|shared| shared.stream.tracks()) {
            return Ok(tracks);
        }
        self.place(path.clone(), info, ReaderRole::Asking).await?.stream().tracks().ok_or(SubscribeError::NoStream)
    }

    async fn read(
        &self,
        path: PathName,
        info: SessionInfo,
        role: ReaderRole,
        join: Join,
        waker: &Arc<WorkerWaker>,
    ) -> Result<Subscription, SubscribeError> {
        self.inner.directory.policy.path(&path).ok_or(SubscribeError::NotConfigured)?;
        self.subscribe_at(Arc::new(self.place(path, info, role).await?), join, waker)
    }

    /// Reads at a place that [`attend`](Self::attend) has given, for a viewer who counts before it reads and while it pauses.
    pub fn subscribe_at(
        &self,
        place: Arc<ReaderHandle>,
        join: Join,
        waker: &Arc<WorkerWaker>,
    ) -> Result<Subscription, SubscribeError> {
        let start = self.inner.directory.policy.path(place.stream().path()).ok_or(SubscribeError::NotConfigured)?.start;
        let tracks = place.stream().tracks().ok_or(SubscribeError::NoStream)?;
        Ok(Subscription::new(place, waker, Cursor::new(join, start), tracks))
    }

    async fn place(&self, path: PathName, info: SessionInfo, role: ReaderRole) -> Result<ReaderHandle, SubscribeError> {
        // Other nodes still take what is published here, and whoever reads here still gets it.
        if self.is_draining() && matches!(role, ReaderRole::Viewer | ReaderRole::Asking) {
            return Err(SubscribeError::Draining);
        }
        ReaderHandle::open(self.inner.registry.clone(), path, info, role).await
    }

    /// Which sources this node is to pull, as that changes.
    pub fn assignments(&self) -> watch::Receiver<Vec<Assignment>> {
        self.inner.directory.assignments.watch()
    }

    /// Ends the session with this public id; says whether there was one.
    pub fn kick(&self, id: &str) -> bool {
        self.inner.directory.paths.read().values().any(|shared| {
            let publisher = shared.publisher_with(|slot| slot.info.id == id);
            let reader = shared.readers.lock().values().find(|slot| slot.info.id == id).cloned();
            if let Some(slot) = &publisher {
                slot.end(EndReason::Kicked);
            }
            if let Some(slot) = &reader {
                let _ = slot.ended.set(EndReason::Kicked);
                shared.stream.wakers().wake();
            }
            publisher.is_some() || reader.is_some()
        })
    }

    /// Pulls the source of a path that another node pulls, and takes the path over when it is published here. Whether the
    /// configuration has a source for it.
    pub fn take_source(&self, path: &PathName) -> bool {
        let has_source = self.inner.directory.policy.path(path).is_some_and(|policy| policy.source.is_some());
        if has_source {
            self.inner.registry.notify(TakeSource { path: path.clone() });
        }
        has_source
    }

    /// Whether this node is part of a quorum, as it changes: only then sources may be pulled that are exclusive.
    pub fn quorum(&self) -> watch::Receiver<bool> {
        self.inner.quorum.subscribe()
    }

    /// The [`Policy`] answers differently from now on: live paths follow it. Publishers and readers stay, unless their
    /// path is not allowed any more.
    pub fn reconfigured(&self) {
        self.inner.registry.notify(Reconfigured);
    }

    /// Ends every session: the node shuts down.
    pub fn shut_down(&self) {
        self.inner.draining.store(true, Ordering::Release);
        for shared in self.inner.directory.paths.read().values() {
            shared.end_all(EndReason::Shutdown);
        }
    }

    /// The node's label.
    pub fn node(&self) -> &str {
        &self.inner.node
    }

    /// The node's clock.
    pub fn clock(&self) -> Clock {
        self.inner.directory.clock
    }

    /// Makes the path's actor panic at its next message; for the test of the rebuild.
    #[doc(hidden)]
    pub fn panic_next(&self, path: &PathName) {
        if let Some(shared) = self.inner.directory.find(path) {
            shared.panic_next.store(true, Ordering::Release);
        }
    }

    /// What the cluster tells this fabric of its paths.
    pub fn host(&self) -> Arc<dyn OwnershipEvents> {
        self.inner.clone()
    }
}

#[cfg(test)]
#[path = "fabric_test.rs"]
mod tests;
