//! The interface for protocol servers. It is the same for local paths and paths on other nodes.

#[cfg(test)]
mod claiming_test;
mod description;
mod drain;
mod hold;
mod ownership_events;
mod peek;
mod relays;
mod renditions;
mod samples;
#[cfg(test)]
mod shutdown_test;
mod source_standbys;
mod traffic;

use std::num::NonZeroU8;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::RwLock;
use tokio::sync::watch;
use weft_proto::id::PathName;
use weft_proto::media::{Tracks, VideoSet};

use crate::clock::Clock;
use crate::membership::OwnershipEvents;
use crate::ownership::{NoTranscoder, OwnersChanged, OwnershipClient};
use crate::path::{
    Assignment, Assignments, CancelTake, CompleteTake, Directory, EndReason, Identity, LocalFeed, Policy, PublishError,
    PublishRequest, PublisherObserver, PublisherOrigin, PulledSource, ReaderRole, Reconfigured, RegistryHandle,
    SessionInfo, SubscribeError, TakeSource,
};
use crate::publication::Publication;
use crate::relay::Relays;
use crate::stream::{Budget, Cursor, Join, PostError, PostedMessage, WorkerWaker};
use crate::subscription::{ReaderHandle, Subscription};

pub use description::{PathDescription, SessionDescription, StandbyDescription};
pub use drain::Occupants;
pub use samples::PathSample;
pub use traffic::NodeTraffic;

/// Configuration for [`Fabric::start`].
pub struct FabricConfig {
    /// The node's label.
    pub node: String,
    /// Claims and releases paths for this node.
    pub claimant: Arc<dyn OwnershipClient>,
    /// Memory budget shared by all stream logs, in bytes.
    pub budget_bytes: usize,
    /// Provides the settings of each path.
    pub policy: Arc<dyn Policy>,
    /// The node's clock.
    pub clock: Clock,
}

/// A node's fabric. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Fabric {
    inner: Arc<Inner>,
}

/// State shared by all clones of a fabric.
struct Inner {
    node: String,
    directory: Arc<Directory>,
    registry: Arc<RegistryHandle>,
    relays: OnceLock<Relays>,
    draining: AtomicBool,
    is_shut_down: AtomicBool,
    quorum: watch::Sender<bool>,
}

impl std::fmt::Debug for Inner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Fabric").field("node", &self.node).finish_non_exhaustive()
    }
}

impl Fabric {
    /// Starts the fabric on the current thread, which must run an actix system and becomes the control thread.
    pub fn start(config: FabricConfig) -> Self {
        let directory = Arc::new(Directory {
            video_demands: Default::default(),
            seats: Default::default(),
            shows: Default::default(),
            ownership: config.claimant,
            relays: OnceLock::new(),
            clock: config.clock,
            budget: Budget::new(config.budget_bytes),
            policy: config.policy,
            paths: RwLock::default(),
            assignments: Assignments::default(),
            standby_sources: watch::Sender::default(),
            observers: RwLock::default(),
        });
        let inner = Arc::new(Inner {
            node: config.node,
            directory: directory.clone(),
            registry: RegistryHandle::start(directory),
            relays: OnceLock::new(),
            draining: AtomicBool::new(false),
            is_shut_down: AtomicBool::new(false),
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

    /// Like [`Self::publish`], but the publisher may be a standby. A standby takes over when the active publisher
    /// fails, or immediately if there is none. Until then, this node buffers its newest group. Lower ranks take over
    /// first.
    pub async fn publish_as(
        &self,
        path: PathName,
        info: SessionInfo,
        tracks: Tracks,
        standby: Option<NonZeroU8>,
    ) -> Result<Publication, PublishError> {
        self.admits_publishers()?;
        if self.inner.directory.policy.path(&path).is_some_and(|policy| policy.is_pulled()) {
            return Err(PublishError::Pulled);
        }
        let standby = standby.map(NonZeroU8::get);
        self.push(PublishRequest { path, info, tracks, standby, origin: PublisherOrigin::Client }).await
    }

    /// Publishes a pulled source from this node's [`assignments`](Self::assignments).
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

    /// Publishes a filler to a path in this node's [`assignments`](Self::assignments) that has no publisher. Any other
    /// publisher replaces it, regardless of the path's settings.
    pub async fn publish_filler(&self, path: PathName, tracks: Tracks) -> Result<Publication, PublishError> {
        let identity = Identity { user: String::new(), address: None };
        let info = SessionInfo { kind: "filler", id: String::new(), identity };
        self.push(PublishRequest { path, info, tracks, standby: None, origin: PublisherOrigin::Filler }).await
    }

    async fn push(&self, request: PublishRequest) -> Result<Publication, PublishError> {
        Publication::open(self.inner.registry.clone(), request).await
    }

    /// Checks whether a publisher would currently be accepted. Intended for protocols that must respond before they
    /// know the tracks; [`Self::publish_as`] makes the final decision.
    pub fn may_publish(&self, path: &PathName, identity: &Identity, stands_by: bool) -> Result<(), PublishError> {
        self.admits_publishers()?;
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
        self.inner.directory.find(path).is_some_and(|shared| shared.local_feed().is_some())
    }

    /// Like [`Self::is_published_here`], but ignores fillers.
    pub fn is_online_here(&self, path: &PathName) -> bool {
        self.inner.directory.find(path).is_some_and(|shared| shared.active().is_some())
    }

    /// Adds messages of timed data to a path whose publisher or filler is on this node.
    pub fn post(&self, path: &PathName, post: &[PostedMessage]) -> Result<(), PostError> {
        let shared = self.inner.directory.find(path).filter(|shared| shared.local_feed().is_some());
        shared.ok_or(PostError::NoPublisher)?.stream.post(post, self.clock().now())
    }

    /// Describes the path's publisher or filler, if it is on this node.
    pub fn local_feed(&self, path: &PathName) -> Option<LocalFeed> {
        let slot = self.inner.directory.find(path)?.local_feed()?;
        let target = slot.target.lock();
        let tag = target.stream.publisher_tag();
        Some(LocalFeed {
            generation: target.generation,
            is_filler: slot.is_filler,
            tag,
            continues_from: target.takeover.and_then(Result::ok),
        })
    }

    /// Resolves when the owner of some path may have changed since this call.
    pub fn owners_changed(&self) -> OwnersChanged {
        self.inner.directory.ownership.changed()
    }

    /// Registers an observer for future events of this node's publishers.
    pub fn add_publisher_observer(&self, observer: Arc<dyn PublisherObserver>) {
        self.inner.directory.observers.write().push(observer);
    }

    /// Subscribes to a path. `waker` is woken when there is something to read.
    pub async fn subscribe(
        &self,
        path: PathName,
        info: SessionInfo,
        join: Join,
        waker: &Arc<WorkerWaker>,
    ) -> Result<Subscription, SubscribeError> {
        self.read(path, info, ReaderRole::Viewer, join, waker).await
    }

    /// Subscribes to a path internally, for a recording or on behalf of viewers that [`attend`](Self::attend). The
    /// subscription is not counted or listed as a reader, and creates no demand for a publisher.
    pub async fn subscribe_internal(
        &self,
        path: PathName,
        info: SessionInfo,
        join: Join,
        waker: &Arc<WorkerWaker>,
    ) -> Result<Subscription, SubscribeError> {
        self.read(path, info, ReaderRole::Internal, join, waker).await
    }

    /// Registers a viewer that is served by an internal reader and does not read the log itself. Like any other reader,
    /// it counts towards `maxReaders`, is listed, can be kicked and is held while the publisher is away.
    pub async fn attend(&self, path: PathName, info: SessionInfo) -> Result<ReaderHandle, SubscribeError> {
        self.place(path, info, ReaderRole::Viewer).await
    }

    /// Returns the tracks that a reader of a local or remote path would get now. If the stream has to be pulled or
    /// relayed first, waits for it as a reader would.
    pub async fn tracks(&self, path: &PathName, info: SessionInfo) -> Result<Tracks, SubscribeError> {
        let live = self.inner.directory.find(path).filter(|shared| self.has_publisher(shared));
        if let Some(tracks) = live.and_then(|shared| shared.stream.tracks()) {
            return Ok(tracks);
        }
        let handle = self.place(path.clone(), info, ReaderRole::Asking).await?;
        self.await_publisher(path).await?;
        handle.stream().tracks().ok_or(SubscribeError::NoStream)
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

    /// Subscribes with a handle from [`attend`](Self::attend), for a viewer that also counts as a reader before it
    /// starts playing and while it is paused.
    pub fn subscribe_at(
        &self,
        place: Arc<ReaderHandle>,
        join: Join,
        waker: &Arc<WorkerWaker>,
    ) -> Result<Subscription, SubscribeError> {
        self.subscribe_to(place, VideoSet::ALL, join, waker)
    }

    /// Like [`Self::subscribe_at`], for a reader of only some video tracks. It may get
    /// [omitted](crate::stream::Entry::is_omitted) units: those of other tracks, and old ones of its own.
    pub fn subscribe_to(
        &self,
        place: Arc<ReaderHandle>,
        videos: VideoSet,
        join: Join,
        waker: &Arc<WorkerWaker>,
    ) -> Result<Subscription, SubscribeError> {
        let start = self.inner.directory.policy.path(place.stream().path()).ok_or(SubscribeError::NotConfigured)?.start;
        let tracks = place.stream().tracks().ok_or(SubscribeError::NoStream)?;
        let cursor = Cursor::new(join, start).awaiting_backlog(place.stream().path().is_transcoded());
        Ok(Subscription::new(place, waker, cursor, (tracks, videos)))
    }

    async fn place(&self, path: PathName, info: SessionInfo, role: ReaderRole) -> Result<ReaderHandle, SubscribeError> {
        self.register(path, info, role, VideoSet::ALL).await
    }

    /// Registers a reader that needs only some video tracks. The others do not cross a link for it.
    pub async fn register(
        &self,
        path: PathName,
        info: SessionInfo,
        role: ReaderRole,
        videos: VideoSet,
    ) -> Result<ReaderHandle, SubscribeError> {
        // While draining, still serve relays to other nodes and the internal readers that feed existing viewers.
        if self.is_draining() && (role.is_viewer() || role == ReaderRole::Asking) {
            return Err(SubscribeError::Draining);
        }
        if path.is_transcoded() && role != ReaderRole::Internal && !self.is_available(&path) {
            return Box::pin(self.start_output(path, info, role, videos)).await;
        }
        ReaderHandle::open(self.inner.registry.clone(), path, info, role, videos).await
    }

    /// Checks that a transcoded output is running or has a node to run on.
    pub fn transcoder_vacancy(&self, path: &PathName) -> Result<(), NoTranscoder> {
        self.inner.directory.ownership.transcoder_vacancy(path)
    }

    /// Watches the list of sources that this node should pull.
    pub fn assignments(&self) -> watch::Receiver<Vec<Assignment>> {
        self.inner.directory.assignments.watch()
    }

    /// Ends the session with this public id. Returns whether it existed.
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

    /// Makes a path's viewers, and its other readers of these kinds, reconnect because they get other tracks now.
    pub fn restart_readers(&self, path: &PathName, kinds: &[&str]) {
        let Some(shared) = self.inner.directory.find(path) else { return };
        for slot in
            shared.readers.lock().values().filter(|slot| slot.role.is_viewer() || kinds.contains(&slot.info.kind))
        {
            let _ = slot.ended.set(EndReason::TracksChanged);
        }
        shared.stream.wakers().wake();
    }

    /// Starts pulling a source that another node is pulling, and takes over the path once it is published here. Returns
    /// whether the path has a source that this node may pull.
    pub fn take_source(&self, path: &PathName) -> bool {
        let has_source = self.inner.directory.source_for_here(path).is_some();
        if has_source {
            self.inner.registry.notify(TakeSource { path: path.clone() });
        }
        has_source
    }

    /// Returns a path's source if this node may pull it.
    pub fn permitted_source(&self, path: &PathName) -> Option<PulledSource> {
        self.inner.directory.source_for_here(path)
    }

    /// Completes [`Self::take_source`] without waiting for media.
    pub fn complete_take(&self, path: &PathName) {
        self.inner.registry.notify(CompleteTake { path: path.clone() });
    }

    /// Cancels [`Self::take_source`], unless the source has already delivered media.
    pub fn cancel_take(&self, path: &PathName) {
        self.inner.registry.notify(CancelTake { path: path.clone() });
    }

    /// Watches whether this node is part of a quorum. Exclusive sources may only be pulled while it is.
    pub fn quorum(&self) -> watch::Receiver<bool> {
        self.inner.quorum.subscribe()
    }

    /// Applies a changed [`Policy`] to live paths. Publishers and readers stay connected unless their path is no longer
    /// allowed.
    pub fn reconfigured(&self) {
        self.inner.registry.notify(Reconfigured);
    }

    /// Ends every session because the node is shutting down.
    pub fn shut_down(&self) {
        self.inner.is_shut_down.store(true, Ordering::Release);
        self.inner.draining.store(true, Ordering::Release);
        for shared in self.inner.directory.paths.read().values() {
            shared.end_all(EndReason::Shutdown);
        }
    }

    /// Whether [`Self::shut_down`] has been called.
    pub fn is_shut_down(&self) -> bool {
        self.inner.is_shut_down.load(Ordering::Acquire)
    }

    /// The node's label.
    pub fn node(&self) -> &str {
        &self.inner.node
    }

    /// The node's clock.
    pub fn clock(&self) -> Clock {
        self.inner.directory.clock
    }

    /// Makes the path's actor panic on its next message, to test that it is rebuilt.
    #[cfg(test)]
    pub(crate) fn panic_next(&self, path: &PathName) {
        if let Some(shared) = self.inner.directory.find(path) {
            shared.panic_next.store(true, Ordering::Release);
        }
    }

    /// Returns the handler through which the cluster reports ownership changes to this fabric.
    pub fn host(&self) -> Arc<dyn OwnershipEvents> {
        self.inner.clone()
    }
}

#[cfg(test)]
#[path = "fabric_test.rs"]
mod tests;
