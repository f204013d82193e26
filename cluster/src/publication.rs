//! A publisher's handle. Ends when dropped.

use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::sync::mpsc;
use weft_proto::id::{Epoch, PathName};
use weft_proto::media::{Codec, TrackId, Tracks, Unit};
use weft_proto::time::Now;

use crate::path::{
    AcceptedPublisher, PathShared, PublishError, PublishRequest, PublisherEvent, PublisherSlot, RegistryHandle,
    RelayRequest, SessionInfo,
};
use crate::stream::{RelayedUnit, Replaced, Stream};
use crate::trace::{FirstFrame, Trace, Waiter};

/// What a publisher pushes into.
#[derive(Debug)]
pub struct Publication {
    registry: Arc<RegistryHandle>,
    shared: Arc<PathShared>,
    slot: Arc<PublisherSlot>,
    tracks: Tracks,
    staged: Vec<Unit>,
    first_frame: Option<FirstFrame>,
    events: mpsc::Receiver<PublisherEvent>,
}

impl Publication {
    /// Asks the registry to accept a publisher.
    pub(crate) async fn open(registry: Arc<RegistryHandle>, request: PublishRequest) -> Result<Self, PublishError> {
        let tracks = request.tracks.clone();
        let PublishRequest { path, info, .. } = &request;
        let span = Trace::Path(path).span("publish").session(info.kind, &info.id).waiting_as(Waiter::Publisher, path);
        let key = span.key();
        let handle = move |registry, (shared, AcceptedPublisher { slot, events })| Self {
            registry,
            shared,
            slot,
            tracks,
            staged: Vec::new(),
            first_frame: key.map(FirstFrame::after),
            events,
        };
        let opened = registry.open(request, handle).await.unwrap_or(Err(PublishError::Unavailable));
        match &opened {
            Ok(publication) => span.set("weft.result", if publication.is_active() { "active" } else { "standby" }),
            Err(error) => span.fail(error),
        };
        opened
    }

    /// The path.
    pub fn path(&self) -> &PathName {
        self.shared.stream.path()
    }

    /// The stream that is published.
    pub fn stream(&self) -> &Arc<Stream> {
        &self.shared.stream
    }

    /// Whether this publisher is the active one; a standby waits its turn.
    pub fn is_active(&self) -> bool {
        self.slot.ended.get().is_none() && !self.slot.waits(&self.shared)
    }

    /// Stages a unit. Its times are the publisher's own, with one zero for all tracks; the fabric ties them to path time.
    pub fn push(&mut self, unit: Unit) {
        self.staged.push(unit);
    }

    /// Hands the staged units to the readers: one append, one wake-up per worker.
    pub fn flush(&mut self) -> Result<(), Replaced> {
        self.flush_arrived(self.registry.now())
    }

    /// The same for units that were held back: they count as having come `at` then, not after what was flushed later.
    pub fn flush_arrived(&mut self, at: Now) -> Result<(), Replaced> {
        if self.staged.is_empty() {
            return Ok(());
        }
        if let Some(wait) = self.first_frame.take() {
            wait.finish("first frame", self.path());
        }
        let (now, wall) = self.registry.clocks();
        self.slot.stall_detector.note_activity(now);
        // Whoever makes it the active publisher, or no longer, waits until the batch has its place.
        let target = self.slot.target.lock();
        target.stream.see_clocks(now, wall);
        target.stream.push(target.generation, &mut self.staged, at.min(now))
    }

    /// Units were lost on the way in; readers see a hole in positions.
    pub fn lose(&mut self, units: u32) {
        let target = self.slot.target.lock();
        target.stream.lose(target.generation, units);
    }

    /// A track's parameters changed in the stream. What is staged is flushed under the old ones.
    pub fn set_codec(&mut self, track: TrackId, codec: Codec) -> Result<(), Replaced> {
        self.flush()?;
        self.tracks = self.tracks.with_codec(track, codec);
        let target = self.slot.target.lock();
        target.stream.set_tracks(target.generation, self.tracks.clone())
    }

    /// Whether a reader waits for a random access point. Requests are coalesced until this takes them.
    pub fn take_keyframe_wanted(&self) -> bool {
        self.slot.target.lock().stream.take_keyframe_wanted()
    }

    /// Whether there is such a request.
    pub fn is_keyframe_wanted(&self) -> bool {
        self.slot.target.lock().stream.is_keyframe_wanted()
    }

    /// Whether anybody reads, be it the node itself.
    pub fn is_read(&self) -> bool {
        !self.shared.readers.lock().is_empty()
    }

    /// Waits for what the fabric has to say.
    pub async fn event(&mut self) -> PublisherEvent {
        std::future::poll_fn(|cx| self.poll_event(cx)).await
    }

    /// The same for a session that polls by hand. After [`PublisherEvent::Ended`] it says so for ever.
    pub fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<PublisherEvent> {
        self.slot.poll_event(&mut self.events, cx)
    }
}

impl Drop for Publication {
    fn drop(&mut self) {
        let _ = self.flush();
        let (info, reason) = (&self.slot.info, self.slot.ended.get().map_or("it left", |reason| reason.as_str()));
        Trace::Path(self.path()).span("unpublish").session(info.kind, &info.id).set("weft.reason", reason);
        self.shared.publisher.lock().take_if(|slot| slot.id == self.slot.id);
        self.shared.standbys.lock().retain(|slot| slot.id != self.slot.id);
        self.registry.notice(self.path().clone(), true, self.slot.id);
    }
}

/// What a relay pushes into: another node's publisher, as it is heard here. Ends when dropped.
#[derive(Debug)]
pub(crate) struct RelayPublication {
    registry: Arc<RegistryHandle>,
    shared: Arc<PathShared>,
    slot: Arc<PublisherSlot>,
    generation: u32,
    /// The publisher of the last unit, as its owner counts it.
    last: Option<(Epoch, u32)>,
    events: mpsc::Receiver<PublisherEvent>,
}

impl RelayPublication {
    /// Asks the registry to accept a relay as the publisher of a path.
    pub(crate) async fn open(
        registry: Arc<RegistryHandle>,
        shared: Arc<PathShared>,
        info: SessionInfo,
        tracks: Tracks,
    ) -> Result<Self, PublishError> {
        let request = RelayRequest { shared: shared.clone(), info, tracks };
        let handle = |registry, AcceptedPublisher { slot, events }| {
            let generation = slot.target.lock().generation;
            Self { registry, shared, slot, generation, last: None, events }
        };
        registry.open(request, handle).await.ok_or(PublishError::Unavailable)?
    }

    /// Appends units, in order.
    pub(crate) fn push(&mut self, units: &mut Vec<RelayedUnit>) -> Result<(), Replaced> {
        let now = self.registry.now();
        self.slot.stall_detector.note_activity(now);
        self.shared.stream.relay(&mut self.generation, &mut self.last, units, now)
    }

    /// What the path's actor has to say; see [`Publication::poll_event`].
    pub(crate) fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<PublisherEvent> {
        self.slot.poll_event(&mut self.events, cx)
    }
}

impl Drop for RelayPublication {
    fn drop(&mut self) {
        self.shared.publisher.lock().take_if(|slot| slot.id == self.slot.id);
        self.registry.notice(self.shared.stream.path().clone(), true, self.slot.id);
    }
}
