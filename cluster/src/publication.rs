//! A publisher's handle. Dropping it ends the publication.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::sync::mpsc;
use tracing::info;
use weft_proto::bitstream::has_keyframe_slice;
use weft_proto::id::{Epoch, PathName};
use weft_proto::media::{ClockRepair, Codec, Kind, StampedMessage, TimedMessage, TrackId, Tracks, Unit};
use weft_proto::time::Now;

use crate::path::{
    AcceptedPublisher, PathShared, PublishError, PublishRequest, PublisherEvent, PublisherOrigin, PublisherSlot,
    RegistryHandle, RelayRequest, SessionInfo, VideoFault, Watchers,
};
use crate::stream::{ArrivalEstimator, RelayedUnit, Replaced, Stream};
use crate::trace::{FirstFrame, Trace, Waiter, failover, publisher_arrived};

/// The handle through which a publisher pushes units.
#[derive(Debug)]
pub struct Publication {
    registry: Arc<RegistryHandle>,
    shared: Arc<PathShared>,
    slot: Arc<PublisherSlot>,
    tracks: Tracks,
    staged: Vec<Unit>,
    video_may_pause: bool,
    has_reported_unlisted_data: bool,
    /// `None` if the timestamps are true, whenever they arrive.
    clock_repair: Option<ClockRepair>,
    arrival_window: Option<RangeInclusive<Now>>,
    arrivals: ArrivalEstimator,
    first_frame: Option<FirstFrame>,
    events: mpsc::Receiver<PublisherEvent>,
    counter: Option<Arc<dyn PayloadCounter>>,
}

/// Learns how much a publication pushes.
pub trait PayloadCounter: std::fmt::Debug + Send + Sync {
    /// Counts the payload of a batch.
    fn count(&self, bytes: u64);
}

impl Publication {
    /// Asks the registry to accept a publisher.
    pub(crate) async fn open(registry: Arc<RegistryHandle>, request: PublishRequest) -> Result<Self, PublishError> {
        let tracks = request.tracks.clone();
        let PublishRequest { path, info, origin, .. } = &request;
        let clock_repair = match origin {
            PublisherOrigin::Filler => None,
            origin => Some(ClockRepair::new(&tracks, *origin == PublisherOrigin::Client)),
        };
        publisher_arrived(path, info.kind);
        let span = Trace::Path(path).span("publish").session(info.kind, &info.id).waiting_as(Waiter::Publisher, path);
        let key = span.key();
        let handle = move |registry, (shared, AcceptedPublisher { slot, events })| Self {
            registry,
            shared,
            slot,
            arrival_window: None,
            arrivals: ArrivalEstimator::new(&tracks),
            tracks,
            staged: Vec::new(),
            video_may_pause: false,
            has_reported_unlisted_data: false,
            clock_repair,
            first_frame: key.map(FirstFrame::after),
            events,
            counter: None,
        };
        let opened = registry.open(request, handle).await.unwrap_or(Err(PublishError::Unavailable));
        match &opened {
            Ok(publication) => span.set("weft.result", if publication.is_active() { "active" } else { "standby" }),
            Err(error) => span.fail(error),
        };
        opened.inspect(Self::update_expected_video)
    }

    /// Returns the published path.
    pub fn path(&self) -> &PathName {
        self.shared.stream.path()
    }

    /// Returns the published stream.
    pub fn stream(&self) -> &Arc<Stream> {
        &self.shared.stream
    }

    /// Whether this publisher is the active one, as opposed to a standby.
    pub fn is_active(&self) -> bool {
        self.slot.ended.get().is_none() && !self.slot.waits(&self.shared)
    }

    /// Stages a unit. Its timestamps use the publisher's timeline, which all tracks share; the fabric maps them to path
    /// time.
    pub fn push(&mut self, unit: Unit) {
        self.staged.push(unit);
    }

    /// Publishes a message of timed data, if the path carries its name. Flush the units that preceded it first.
    pub fn push_message(&mut self, message: StampedMessage) {
        let name = &message.content.name;
        if self.stream().carries_message(name) {
            let target = self.slot.target.lock();
            target.stream.push_message(target.generation, message, self.registry.now());
        } else if !std::mem::replace(&mut self.has_reported_unlisted_data, true) {
            info!(path = %self.path(), "skipping timed data: the path's key `data` does not list `{name}`");
        }
    }

    /// Publishes a message of the path that this one is made from, whatever names it carries itself.
    pub fn copy_message(&self, message: &TimedMessage) {
        let target = self.slot.target.lock();
        target.stream.copy_message(target.generation, message, self.registry.now());
    }

    /// Declares that the timestamps are the path time of another path, and are to be kept. The capture times of the video
    /// are then its dates. Call it before the first flush.
    pub fn keep_timestamps(&mut self) {
        self.trust_clock();
        let target = self.slot.target.lock();
        target.stream.keep_timestamps(target.generation);
    }

    /// Reports all further payload to `counter`, also that of a standby.
    pub fn count_with(&mut self, counter: Arc<dyn PayloadCounter>) {
        self.counter = Some(counter);
    }

    /// Declares that the arrival of the units says nothing about their clock, so that they are never rescaled.
    pub fn trust_clock(&mut self) {
        self.clock_repair = None;
    }

    /// Whether a track is being rescaled, because its clock is wrong.
    pub fn has_wrong_clock(&self) -> bool {
        self.clock_repair.as_ref().is_some_and(|repair| repair.wrong_clock().is_some())
    }

    /// Reports video packets that do not fit the declared codec.
    pub fn note_unreadable_video(&self) {
        self.slot.health.lock().note_unusable(VideoFault::OtherCodec);
    }

    /// Reports the undeclared RTP payload type of audio that is being dropped, or that none is.
    pub fn set_dropped_audio(&self, payload_type: Option<u8>) {
        self.slot.health.lock().dropped_audio = payload_type;
    }

    /// Announces a keyframe between the regular ones. It starts no HLS segment, because the first segment fixes the
    /// target duration for all later ones.
    pub fn set_extra_keyframe(&self, dts: i64) {
        let target = self.slot.target.lock();
        target.stream.set_extra_keyframe(target.generation, dts);
    }

    /// The time that the path has reached, also with earlier publishers on other nodes, in microseconds.
    pub fn reached_micros(&self) -> Option<i64> {
        self.stream().reached().map(|progress| progress.path_micros)
    }

    /// Hands the staged units to the readers: one append, one wake-up per worker.
    pub fn flush(&mut self) -> Result<(), Replaced> {
        self.flush_arrived(self.registry.now())
    }

    /// Like [`Self::flush`], for units that were held back. Uses `at` as their arrival time, so that they do not appear
    /// newer than units flushed in the meantime.
    pub fn flush_arrived(&mut self, at: Now) -> Result<(), Replaced> {
        if self.staged.is_empty() {
            return Ok(());
        }
        if let Some(counter) = &self.counter {
            counter.count(self.staged.iter().map(|unit| unit.payload.len() as u64).sum());
        }
        if let Some(wait) = self.first_frame.take() {
            wait.finish("first frame", self.path());
            if self.is_active() {
                let since_relayed = self.slot.target.lock().stream.since_relayed(self.registry.now());
                failover::path_resumed(self.path(), since_relayed);
            }
        }
        let (now, wall) = self.registry.clocks();
        self.slot.stall_detector.note_activity(self.arrival_window.as_ref().map_or(now, |window| *window.end()));
        if let Some(repair) = &mut self.clock_repair {
            self.staged.iter_mut().for_each(|unit| repair.apply(unit, at.min(now)));
        }
        self.note_health(now);
        // Hold the lock so that a promotion or demotion waits until the batch is appended.
        let target = self.slot.target.lock();
        target.stream.sync_clocks(now, wall);
        if self.clock_repair.as_ref().is_some_and(ClockRepair::holds_video_back) {
            target.stream.follow_delay();
        }
        if let Some(window) = self.arrival_window.clone() {
            let arrival = self.arrivals.batch(&self.staged, &self.tracks, window);
            return target.stream.append(target.generation, &mut self.staged, arrival);
        }
        self.arrivals.note(at.min(now));
        target.stream.append(target.generation, &mut self.staged, |_| at.min(now))
    }

    /// Notes whether the staged units have usable video.
    fn note_health(&self, now: Now) {
        let mut health = self.slot.health.lock();
        health.wrong_clock = self.clock_repair.as_ref().and_then(ClockRepair::wrong_clock);
        let mut has_video = false;
        for unit in &self.staged {
            let Some(track) = self.tracks.get(unit.track).filter(|track| track.kind() == Kind::Video) else { continue };
            if unit.random_access || health.has_had_video() {
                health.note_frame(now);
                has_video = true;
            } else if has_keyframe_slice(&track.codec, &unit.payload) {
                health.note_unusable(VideoFault::NoParameterSets);
            } else {
                health.note_unusable(VideoFault::NoKeyframe);
            }
        }
        if has_video || !health.expects_video {
            self.slot.video_detector.note_activity(now);
        }
    }

    fn update_expected_video(&self) {
        self.slot.health.lock().expects_video = !self.video_may_pause && self.tracks.video().next().is_some();
    }

    /// Declares that video which stops is no fault, as with a shared screen.
    pub fn allow_video_pauses(&mut self) {
        self.video_may_pause = true;
        self.update_expected_video();
    }

    /// Those who need this publisher's units at once. Without any, its input may be read in batches.
    pub fn watchers(&self) -> Watchers {
        Watchers { shared: self.shared.clone(), slot: self.slot.clone() }
    }

    /// Declares that the input being handled has waited, and arrived within `window`. Until it is reset with `None`,
    /// flushes estimate each unit's arrival time.
    pub const fn set_arrival_window(&mut self, window: Option<RangeInclusive<Now>>) {
        self.arrival_window = window;
    }

    /// Whether an [arrival window](Self::set_arrival_window) is set.
    pub const fn has_arrival_window(&self) -> bool {
        self.arrival_window.is_some()
    }

    /// Reports that inbound units were lost. Readers see a gap in the positions.
    pub fn lose(&mut self, units: u32) {
        let target = self.slot.target.lock();
        target.stream.lose(target.generation, units);
    }

    /// Updates a track's codec parameters mid-stream. Staged units are first flushed with the old parameters.
    pub fn set_codec(&mut self, track: TrackId, codec: Codec) -> Result<(), Replaced> {
        self.set_tracks(self.tracks.with_codec(track, codec))
    }

    /// Adds, removes or replaces tracks mid-stream. The others continue with their timestamps, even if their ids change.
    /// Staged units are first flushed with the old tracks.
    pub fn set_tracks(&mut self, tracks: Tracks) -> Result<(), Replaced> {
        self.flush()?;
        self.arrivals.reset_tracks(&tracks);
        self.clock_repair.iter_mut().for_each(|repair| repair.set_tracks(&tracks));
        self.tracks = tracks;
        self.update_expected_video();
        let target = self.slot.target.lock();
        target.stream.set_tracks(target.generation, self.tracks.clone())
    }

    /// Takes the pending keyframe request, if any. Requests are coalesced until they are taken.
    pub fn take_keyframe_wanted(&self) -> bool {
        self.slot.target.lock().stream.take_keyframe_wanted()
    }

    /// Whether a keyframe request is pending.
    pub fn is_keyframe_wanted(&self) -> bool {
        self.slot.target.lock().stream.is_keyframe_wanted()
    }

    /// Whether the path has any readers, including internal ones.
    pub fn is_read(&self) -> bool {
        !self.shared.readers.lock().is_empty()
    }

    /// Waits for the next event from the fabric.
    pub async fn event(&mut self) -> PublisherEvent {
        std::future::poll_fn(|cx| self.poll_event(cx)).await
    }

    /// Polling version of [`Self::event`]. After [`PublisherEvent::Ended`], it keeps returning that event.
    pub fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<PublisherEvent> {
        self.slot.poll_event(&mut self.events, cx)
    }
}

impl Drop for Publication {
    fn drop(&mut self) {
        let _ = self.flush();
        let (info, reason) = (&self.slot.info, self.slot.ended.get().map_or("it left", |reason| reason.as_str()));
        Trace::Path(self.path()).span("unpublish").session(info.kind, &info.id).set("weft.reason", reason);
        self.shared.remove_publisher(self.slot.id);
        self.registry.notice(self.path().clone(), true, self.slot.id);
    }
}

/// The handle through which a relay pushes the units of a remote publisher. Dropping it ends the publication.
#[derive(Debug)]
pub(crate) struct RelayPublication {
    registry: Arc<RegistryHandle>,
    shared: Arc<PathShared>,
    slot: Arc<PublisherSlot>,
    generation: u32,
    /// The epoch and the owner's publication number of the last unit.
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
        let (now, wall) = self.registry.clocks();
        self.slot.stall_detector.note_activity(now);
        self.shared.stream.sync_clocks(now, wall);
        self.shared.stream.relay(&mut self.generation, &mut self.last, units, now)
    }

    /// Polls for an event from the path's actor; see [`Publication::poll_event`].
    pub(crate) fn poll_event(&mut self, cx: &mut Context<'_>) -> Poll<PublisherEvent> {
        self.slot.poll_event(&mut self.events, cx)
    }
}

impl Drop for RelayPublication {
    fn drop(&mut self) {
        self.shared.remove_publisher(self.slot.id);
        self.registry.notice(self.shared.stream.path().clone(), true, self.slot.id);
    }
}
