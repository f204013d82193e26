//! Subscribes a reader that has its permit: finds its rendition, starts an on-demand source, and converts its audio.

use std::sync::Arc;

use tokio::sync::mpsc;
use weft_cluster::path::{ReaderRole, SessionInfo};
use weft_cluster::stream::{Join, Start, StartMode, Times, WorkerWaker};
use weft_cluster::{ReaderHandle, SubscribeError, Subscription};
use weft_config::renditions::VideoRendition;
use weft_proto::id::PathName;
use weft_proto::media::{Track, VideoSet};
use weft_proto::query::parameter;

use super::catalog::ReadTarget;
use super::choose::{self, CodecSupport, FixedChoice};
use crate::data::{DataForms, MessageFollower};
use crate::session::Services;
use crate::session::permit::{Permit, Refusal};

/// A session that reads. Whichever renditions it opens, it counts once, for the path of its permit.
pub struct Viewer<'a> {
    services: &'a Services,
    permit: &'a Permit,
    info: SessionInfo,
}

impl Services {
    /// The handle through which a session reads.
    pub const fn viewer<'a>(&'a self, permit: &'a Permit, info: SessionInfo) -> Viewer<'a> {
        Viewer { services: self, permit, info }
    }

    /// Starts a rendition's path for a reader inside the node, and keeps it running while the handle lives.
    pub async fn demand(
        &self,
        path: &PathName,
        videos: VideoSet,
        info: SessionInfo,
    ) -> Result<Arc<ReaderHandle>, SubscribeError> {
        let _demand = self.hooks.demand(path, "", "");
        self.fabric.register(path.clone(), info, ReaderRole::Asking, videos).await.map(Arc::new)
    }
}

impl Viewer<'_> {
    /// Subscribes to the rendition that the query names, or else to the best one that the client plays, and to the path's
    /// messages. The other methods are its steps, for protocols that take them separately.
    pub async fn subscribe<S: Into<CodecSupport>>(
        &self,
        start: (Join, &Arc<WorkerWaker>),
        support: impl Fn(&Track) -> S,
    ) -> Result<Subscription, Refusal> {
        let mut target = self.services.read_target(&self.permit.path, &self.permit.query)?;
        if target.rendition.is_none() {
            target.rendition = self.choose(&support).await?;
        }
        let accepts = |track: &Track| support(track).into() > CodecSupport::No;
        let subscription = self.read(self.attend(&target).await?, &target, start, accepts).await?;
        Ok(self.list(self.with_messages(subscription, start.1), &target))
    }

    /// Subscribes to the path's timed data, for which no relay needs to carry video.
    pub async fn subscribe_to_data(&self, waker: &Arc<WorkerWaker>) -> Result<Subscription, SubscribeError> {
        let path = &self.permit.path;
        let handle = self.register(path, VideoSet::NONE).await?;
        self.services.fabric.await_publisher(path).await?;
        let join = Join { from: Start::NewestGroup, times: Times::True, pace: None };
        Ok(self.services.fabric.subscribe_to(handle, VideoSet::NONE, join, waker)?.with_messages())
    }

    /// The path in which a reader finds its messages, if it stays with `media`. A transcoded output has a copy of them,
    /// which begins with its frames on every node. A relay of the original may begin later.
    pub fn message_path(&self, media: &Subscription) -> PathName {
        let read = media.stream().path();
        let is_copy = read.split_transcoded().is_some_and(|(original, _)| original == self.permit.path);
        if is_copy { read.clone() } else { self.permit.path.clone() }
    }

    /// Subscribes to the messages in `path` for a viewer that is counted already, and is about to read `media`. It gets a
    /// subscription each time that the path has a new stream.
    pub fn follow_messages(
        &self,
        path: PathName,
        media: &Subscription,
        waker: &Arc<WorkerWaker>,
    ) -> mpsc::Receiver<Subscription> {
        let follower = MessageFollower {
            fabric: self.services.fabric.clone(),
            config: self.services.config.clone(),
            path,
            waker: waker.clone(),
        };
        follower.start(media.stream())
    }

    /// Gives a subscription to any rendition the messages of the requested path.
    pub fn with_messages(&self, subscription: Subscription, waker: &Arc<WorkerWaker>) -> Subscription {
        let path = self.message_path(&subscription);
        if path == *subscription.stream().path() {
            return subscription.with_messages();
        }
        if self.services.config.load().data_names(&self.permit.path).is_empty() {
            return subscription;
        }
        let others = self.follow_messages(path, &subscription, waker);
        subscription.with_messages_of(others)
    }

    /// The forms in which it gets them, if its protocol is not made for them.
    pub fn data_forms(&self) -> DataForms {
        DataForms::new(self.services.config.load().data_names(&self.permit.path), &self.permit.query)
    }

    /// Applies [`choose::fixed`], and opens the paths on which that depends. `None` is the requested path itself.
    pub async fn choose<S: Into<CodecSupport>>(
        &self,
        support: impl Fn(&Track) -> S,
    ) -> Result<Option<VideoRendition>, SubscribeError> {
        let mut catalog = self.services.catalog(&self.permit.path);
        loop {
            let entry = match choose::fixed(&catalog, |track| support(track).into()) {
                FixedChoice::Path => return Ok(None),
                FixedChoice::Rendition(index) => return Ok(Some(catalog.entries.swap_remove(index).rendition)),
                FixedChoice::Refuse(error) => return Err(error),
                FixedChoice::Probe(index) => &mut catalog.entries[index],
            };
            let path = entry.rendition.path.clone();
            let _demand = self.services.hooks.demand(&path, &self.permit.query, &self.permit.user);
            let handle = self
                .services
                .fabric
                .register(path.clone(), self.info.clone(), ReaderRole::Asking, VideoSet::NONE)
                .await;
            let handle = match handle {
                Ok(handle) => self.services.fabric.await_publisher(&path).await.map(|()| handle),
                refused => refused,
            };
            entry.tracks = Some(handle.and_then(|handle| handle.stream().tracks().ok_or(SubscribeError::NoStream)));
        }
    }

    /// Registers at the target's path, and waits for a takeover or an on-demand source.
    pub async fn attend(&self, target: &ReadTarget) -> Result<Arc<ReaderHandle>, SubscribeError> {
        let videos = target.rendition.as_ref().map_or(VideoSet::ALL, |rendition| VideoSet::only(rendition.track));
        let handle = self.register(target.path(), videos).await?;
        self.services.fabric.await_publisher(target.path()).await?;
        Ok(handle)
    }

    /// Like [`Self::attend`], for a viewer of shared muxers, which request the renditions that they need. They
    /// also serve it while the publisher is away.
    pub async fn attend_shared(&self, target: &ReadTarget) -> Result<Arc<ReaderHandle>, SubscribeError> {
        let is_plain = self.services.renditions_of(target.path()).is_empty();
        self.register(target.path(), if is_plain { VideoSet::ALL } else { VideoSet::NONE }).await
    }

    /// Subscribes with a handle from [`Self::attend`], and converts audio that the client does not accept.
    pub async fn read(
        &self,
        handle: Arc<ReaderHandle>,
        target: &ReadTarget,
        (join, waker): (Join, &Arc<WorkerWaker>),
        accepts: impl Fn(&Track) -> bool,
    ) -> Result<Subscription, Refusal> {
        let Services { fabric, renditions, .. } = self.services;
        let mut subscription = match &target.rendition {
            Some(rendition) => renditions.subscribe(fabric, handle, rendition.track, (join, waker))?,
            None => fabric.subscribe_at(handle, join, waker)?,
        };
        if let Some(mode) = parameter(&self.permit.query, "start").and_then(StartMode::named) {
            subscription.set_start_mode(mode);
        }
        self.services.with_audio(subscription, target, &self.permit.query, accepts).await
    }

    /// Lists the session as a reader of the target's rendition for as long as the subscription lives.
    pub fn list(&self, subscription: Subscription, target: &ReadTarget) -> Subscription {
        let Some(rendition) = &target.rendition else { return subscription };
        subscription.keeping(self.services.renditions.add_reader(
            &target.requested,
            &rendition.name,
            self.info.id.clone(),
        ))
    }

    async fn register(&self, carrier: &PathName, videos: VideoSet) -> Result<Arc<ReaderHandle>, SubscribeError> {
        let Permit { path, query, user, .. } = self.permit;
        let fabric = &self.services.fabric;
        let _demand = self.services.hooks.demand(carrier, query, user);
        let handle = if self.services.renditions_of(path).is_empty() {
            fabric.register(carrier.clone(), self.info.clone(), ReaderRole::Viewer, videos).await
        } else {
            Box::pin(fabric.register_viewer(path, carrier.clone(), self.info.clone(), videos)).await
        };
        handle.map(Arc::new)
    }
}
