//! A reader's handle. Dropping it ends the subscription.
//!
//! A [`Subscription`] reads units from the log. A [`ReaderHandle`] reads none: it represents a viewer that is served by
//! a shared reader, such as a viewer of prebuilt segments or a member of a multicast group.

use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use weft_proto::id::{PathName, Position};
use weft_proto::media::{TrackId, Tracks, VideoSet};
use weft_proto::wire::relay::LiveEdge;

use crate::message_merge::messages_after;
use crate::metrics::{LatencySample, METRICS, SAMPLE_EVERY};
use crate::path::{
    CountedViewer, EndReason, PathShared, ReaderRole, ReaderSlot, RegistryHandle, SessionInfo, SubscribeError,
    SubscribeRequest, VideoNeed, ViewerSeat,
};
use crate::stream::{
    BacklogHold, Bookmark, Cursor, Delivery, Entry, Join, ReadState, Start, StartLimits, StartMode, Stream, StreamKey,
    Times, WorkerWaker,
};
use crate::trace::{FirstFrame, SpanKey, TraceSpan, ViewerStep};
use crate::track_watch::{TrackTolerance, TrackWatch};

/// A registration as a reader of a path. Dropping it unregisters the reader.
#[derive(Debug)]
pub struct ReaderHandle {
    registry: Arc<RegistryHandle>,
    shared: Arc<PathShared>,
    slot: Arc<ReaderSlot>,
    /// The span in which it was opened, if that was recorded.
    span_key: Option<SpanKey>,
    viewer: Option<CountedViewer>,
    pub(crate) seat: Option<ViewerSeat>,
    need: Mutex<VideoNeed>,
}

impl ReaderHandle {
    /// Asks the registry to accept a reader.
    pub(crate) async fn open(
        registry: Arc<RegistryHandle>,
        path: PathName,
        info: SessionInfo,
        role: ReaderRole,
        videos: VideoSet,
    ) -> Result<Self, SubscribeError> {
        let span = match role {
            // The relay has a span already.
            ReaderRole::Relay => TraceSpan::NONE,
            ReaderRole::Asking => TraceSpan::of_reader("describe", &path),
            _ => TraceSpan::of_reader("subscribe", &path),
        };
        let step = ViewerStep::opening(&info.id, info.kind, &path);
        let span = span.child_of(step.as_ref().map_or(SpanKey::ROOT, ViewerStep::parent));
        let span = span.session(info.kind, &info.id).fail("the client disconnected while waiting");
        let span_key = span.key();
        let viewer = (role == ReaderRole::Viewer).then(|| registry.viewers.add());
        let need = Mutex::new(registry.need(&path, videos));
        let request = SubscribeRequest { path, info, role };
        let handle =
            move |registry, (shared, slot)| Self { registry, shared, slot, span_key, viewer, seat: None, need };
        let opened = registry.open(request, handle).await.unwrap_or(Err(SubscribeError::Unavailable));
        span.outcome(&opened);
        if let Some(step) = step {
            step.end(&opened);
        }
        opened
    }

    /// Returns the stream being read.
    pub fn stream(&self) -> &Arc<Stream> {
        &self.shared.stream
    }

    /// Watches where the path's publishers leave.
    pub(crate) fn departures(&self) -> watch::Receiver<Option<LiveEdge>> {
        self.shared.left_at.subscribe()
    }

    /// Resolves when the path's publisher next leaves without a successor, here or at the owner.
    pub async fn publisher_leaves(&self) {
        let mut departures = self.departures();
        let before = *departures.borrow_and_update();
        // The path outlives this handle.
        let _ = departures.wait_for(|left_at| *left_at != before).await;
    }

    /// The video tracks that the reader needs, besides those of its subscriptions.
    pub(crate) fn videos(&self) -> VideoSet {
        self.need.lock().videos()
    }

    /// Changes those tracks.
    pub(crate) fn set_videos(&self, videos: VideoSet) {
        *self.need.lock() = self.shared.video_demand.add(videos);
    }

    /// Returns why the reader was ended, if it was.
    pub fn ended(&self) -> Option<EndReason> {
        self.slot.ended.get().copied()
    }

    /// Returns true once per drain, when this reader should be asked to reconnect elsewhere. The worker is woken when a
    /// drain starts.
    pub fn take_drain(&self) -> bool {
        self.slot.drain.load(Ordering::Relaxed) && self.slot.drain.swap(false, Ordering::AcqRel)
    }

    /// Sets whether another node serves and counts the same viewer. If so, descriptions, samples and the node's
    /// load leave it out; a path's limit and drains do not.
    pub fn set_counted_elsewhere(&self, is_elsewhere: bool) {
        self.slot.is_counted_elsewhere.store(is_elsewhere, Ordering::Relaxed);
        if let Some(viewer) = &self.viewer {
            viewer.set_counted(!is_elsewhere);
        }
        if let Some(seat) = &self.seat {
            seat.set_counted(!is_elsewhere);
        }
    }

    /// Counts bytes sent to this reader, as its protocol counts them.
    pub fn count_sent(&self, bytes: usize) {
        self.shared.stream.counters().outbound_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }
}

impl Drop for ReaderHandle {
    fn drop(&mut self) {
        self.shared.readers.lock().remove(&self.slot.id);
        self.registry.notice(self.shared.stream.path().clone(), false, self.slot.id);
    }
}

/// The handle through which a reader reads units.
#[derive(Debug)]
pub struct Subscription {
    handle: Arc<ReaderHandle>,
    /// The path's stream, or one that is derived from it.
    stream: Arc<Stream>,
    /// Dropped with the reader. Some keep a derived stream running.
    guards: Vec<Box<dyn Any + Send + Sync>>,
    waker: Arc<WorkerWaker>,
    cursor: Cursor,
    _need: VideoNeed,
    bookmark: Bookmark,
    tracks: TrackWatch,
    /// Batches until the next one is measured.
    until_sample: u8,
    latency_sample: Option<LatencySample>,
    first_frame: Option<FirstFrame>,
    first_keyframe: Option<Box<ViewerStep>>,
    messages_from: Option<Box<OtherPathMessages>>,
}

/// The reader of another path, whose messages a subscription gets.
#[derive(Debug)]
struct OtherPathMessages {
    current: Option<Subscription>,
    successors: mpsc::Receiver<Subscription>,
}

impl Subscription {
    pub(crate) fn new(
        handle: Arc<ReaderHandle>,
        waker: &Arc<WorkerWaker>,
        cursor: Cursor,
        (joined, videos): (Tracks, VideoSet),
    ) -> Self {
        let need = handle.shared.video_demand.add(videos);
        // A reader of one track may go on to another with the same handle.
        if handle.videos() != VideoSet::ALL {
            handle.set_videos(VideoSet::NONE);
        }
        handle.stream().wakers().add(waker);
        let left_micros = handle.shared.left_at.borrow().map(|end| end.micros);
        let first_frame = handle.span_key.map(FirstFrame::after);
        let first_keyframe = ViewerStep::begin(&handle.slot.info.id, "first keyframe").map(Box::new);
        Self {
            stream: handle.stream().clone(),
            bookmark: handle.stream().bookmark(),
            guards: Vec::new(),
            tracks: TrackWatch::new(joined, newest(handle.stream(), &handle)),
            handle,
            waker: waker.clone(),
            cursor: cursor.of_videos(videos).after_publisher(left_micros),
            _need: need,
            until_sample: 0,
            latency_sample: None,
            first_frame,
            first_keyframe,
            messages_from: None,
        }
    }

    /// Returns the key that identifies the stream in the worker's wake-ups.
    pub fn key(&self) -> StreamKey {
        self.stream().key()
    }

    /// Returns the stream being read.
    pub const fn stream(&self) -> &Arc<Stream> {
        &self.stream
    }

    /// Reads a [derived](crate::stream::Derivation) stream with these tracks instead. Call it before the first read.
    /// The reader remains one of its path, and `guard` is dropped with it.
    #[must_use]
    pub fn switched_to(mut self, derived: Arc<Stream>, tracks: Tracks, guard: impl Any + Send + Sync) -> Self {
        derived.wakers().add(&self.waker);
        self.bookmark = derived.bookmark();
        std::mem::replace(&mut self.stream, derived).wakers().remove(&self.waker);
        self.tracks = TrackWatch::new(tracks, newest(&self.stream, &self.handle));
        self.keeping(guard)
    }

    /// Keeps `guard` for as long as the subscription lives.
    #[must_use]
    pub fn keeping(mut self, guard: impl Any + Send + Sync) -> Self {
        self.guards.push(Box::new(guard));
        self
    }

    /// Declares that the client was told these tracks, by another subscription that this one replaces.
    #[must_use]
    pub fn described_as(mut self, tracks: Tracks) -> Self {
        self.tracks.joined = tracks;
        self
    }

    /// The reader's registration, with which it can subscribe again without counting twice.
    pub const fn handle(&self) -> &Arc<ReaderHandle> {
        &self.handle
    }

    /// The tracks as they were when the subscription began.
    pub const fn tracks(&self) -> &Tracks {
        &self.tracks.joined
    }

    /// Declares the tracks that the reader has set up. If one of them is replaced with a track that it cannot
    /// follow, the subscription ends with [`EndReason::TracksChanged`], so that the client reconnects and learns the new
    /// tracks. It does not end if the track is merely absent, or if a programme is spliced into a source.
    #[must_use]
    pub fn relying_on(mut self, tracks: impl IntoIterator<Item = TrackId>) -> Self {
        self.tracks.relied = tracks.into_iter().collect();
        self
    }

    /// Declares that this reader does not mind getting units a moment late; see [`Publication::watchers`].
    ///
    /// [`Publication::watchers`]: crate::Publication::watchers
    pub fn tolerate_delay(&self) {
        self.handle.slot.tolerates_delay.store(true, Ordering::Relaxed);
    }

    /// Overrides the path's start mode for this reader. Call it before the first read.
    pub const fn set_start_mode(&mut self, mode: StartMode) {
        self.cursor.set_start_mode(mode);
    }

    /// Also reads [covered audio](weft_proto::media::Unit::is_covered_audio), whose timestamps go back behind the silence.
    #[must_use]
    pub const fn with_covered_audio(mut self) -> Self {
        self.cursor.take_covered_audio();
        self
    }

    /// Also reads the path's [messages](Entry::message).
    #[must_use]
    pub const fn with_messages(mut self) -> Self {
        self.cursor.take_messages();
        self
    }

    /// Also reads the messages that the newest of `others` reads. They come with this subscription's next batch.
    #[must_use]
    pub fn with_messages_of(mut self, others: mpsc::Receiver<Self>) -> Self {
        self.messages_from = Some(Box::new(OtherPathMessages { current: None, successors: others }));
        self
    }

    /// Declares which changes of a publisher's tracks the reader can follow.
    #[must_use]
    pub const fn tolerating(mut self, tolerance: TrackTolerance) -> Self {
        self.tracks.tolerance = tolerance;
        self
    }

    /// Makes the log keep this reader's units for `backlog_max`. If it falls further behind, it skips video only.
    #[must_use]
    pub fn holding_backlog(mut self, backlog_max: Duration) -> Self {
        self.cursor.hold_backlog(backlog_max);
        // The reader notices its lag only when it has sent its last batch.
        self.bookmark = self.stream.holding_bookmark(BacklogHold::firm(backlog_max.saturating_mul(3)));
        self
    }

    /// Makes the log keep this reader's unread units for `length`, as far as the node's budget has space to spare. Call it
    /// once the stream to read is chosen.
    #[must_use]
    pub fn with_spare_backlog(mut self, length: Duration) -> Self {
        self.bookmark = self.stream.holding_bookmark(BacklogHold { length, is_spare: true });
        self
    }

    /// Whether a unit is older than the subscription, so that its tracks may be older than [`Self::tracks`].
    pub fn is_before_join(&self, entry: &Entry) -> bool {
        self.tracks.is_before_join(entry)
    }

    /// Ends the subscription if the tracks have changed in a way that the reader cannot follow.
    fn compare(&mut self, out: &[Delivery]) {
        let Some(Delivery { entry, .. }) = out.last() else { return };
        if entry.is_relayed && self.tracks.joined_at.is_none() {
            // A relay that has just started learns the live edge after its first reader has joined.
            self.tracks.joined_at = newest(&self.stream, &self.handle);
        }
        if self.tracks.is_broken_by(entry) && !self.handle.shared.policy().life.has_cuts {
            // If the reader has already ended, keep the original reason.
            let _ = self.handle.slot.ended.set(EndReason::TracksChanged);
        }
    }

    /// Sets how long this node has delayed the reader on purpose. That time does not count towards skipping.
    pub const fn excuse_wait(&mut self, wait: Duration) {
        self.cursor.excuse_wait(wait);
    }

    /// Takes the next batch. Never waits: the worker is woken when there is more.
    pub fn read(&mut self, out: &mut Vec<Delivery>) -> ReadState {
        self.read_within(None, out)
    }

    /// Like [`Self::read`], for a reader whose link has a known rate. Takes `room` bytes of video, plus the frame that
    /// crosses that limit.
    ///
    /// Video that has waited for more than a second is skipped up to the newest random access point, even within a
    /// burst. If there is none, frames are dropped after three seconds and a keyframe is requested from the publisher.
    /// This is not done earlier because keyframes cost quality, and a few slow readers must not degrade the stream for
    /// everyone.
    pub fn read_within(&mut self, room: Option<usize>, out: &mut Vec<Delivery>) -> ReadState {
        let ReaderHandle { registry, slot, .. } = &*self.handle;
        let state = self.stream.read(&mut self.cursor, registry.now(), room, out);
        self.bookmark.set(self.cursor.next_index());
        slot.skipped.fetch_add(self.cursor.take_skipped(), Ordering::Relaxed);
        self.compare(out);
        self.sample(out);
        self.add_other_messages(out);
        state
    }

    fn add_other_messages(&mut self, out: &mut Vec<Delivery>) {
        let (Some(other), Some(last)) = (&mut self.messages_from, out.last()) else { return };
        if let Ok(successor) = other.successors.try_recv() {
            other.current = Some(successor);
        }
        let Some(current) = &mut other.current else { return };
        let last = last.entry.clone();
        let mut others = Vec::new();
        while current.read(&mut others).more {}
        out.extend(messages_after(&last, self.cursor.squeeze(), &others));
    }

    /// Takes the latency sample of the last batch, if it was sampled. Finish it once the batch is written.
    pub const fn take_latency_sample(&mut self) -> Option<LatencySample> {
        self.latency_sample.take()
    }

    /// Measures the first batch, and then one in [`SAMPLE_EVERY`].
    fn sample(&mut self, batch: &[Delivery]) {
        let Some(Delivery { entry, .. }) = batch.first() else { return };
        let is_playable = |it: &Delivery| it.entry.group_start || it.entry.tracks.video().next().is_none();
        if let Some(step) = self.first_keyframe.take_if(|_| batch.iter().any(is_playable)) {
            step.served();
        }
        if self.until_sample == 0 {
            self.until_sample = SAMPLE_EVERY;
            if let Some(wait) = self.first_frame.take() {
                wait.finish("first frame out", self.stream().path());
            }
            if let Some(backlog) = self.cursor.backlog(entry, self.stream().bounds().1) {
                let arrived = self.handle.registry.instant(entry.arrived).into();
                self.latency_sample.get_or_insert(LatencySample { arrived });
                METRICS.reader_queue.observe(backlog as f64 + batch.len() as f64);
            }
        }
        self.until_sample -= 1;
    }

    /// Reads only the units of the next batch that do not depend on earlier ones, so that audio continues while the
    /// reader has no capacity for video. Video waits for [`Self::read`], which skips it if it has waited too long.
    pub fn read_independent(&mut self, out: &mut Vec<Delivery>) -> ReadState {
        let state = self.stream.read_independent(&mut self.cursor, out);
        self.compare(out);
        state
    }

    /// Recovers a reader that cannot decode by jumping to the newest random access point, if that is still ahead or
    /// `again` allows replaying it. Returns whether it jumped.
    ///
    /// It does not jump if the group exceeds `bytes_max` bytes or `startMax`. It also does not jump again until video
    /// has waited for 100 ms, the interval into which the group's timestamps are compressed.
    pub fn repair(&mut self, again: bool, bytes_max: usize) -> bool {
        let ReaderHandle { registry, slot, .. } = &*self.handle;
        let is_done = self.stream.repair(&mut self.cursor, registry.now(), again, bytes_max);
        self.bookmark.set(self.cursor.next_index());
        slot.skipped.fetch_add(self.cursor.take_skipped(), Ordering::Relaxed);
        is_done
    }

    /// Reads the oldest retained units without moving this reader's cursor.
    pub fn peek(&self, out: &mut Vec<Delivery>) {
        let now = self.handle.registry.now();
        let everything = Join { from: Start::Everything, times: Times::True, pace: None };
        self.stream.read(&mut Cursor::new(everything, StartLimits::default()), now, None, out);
    }

    /// Asks the publisher for a random access point, if it can produce one, because this reader cannot decode. Requests
    /// are coalesced.
    pub fn want_keyframe(&self) {
        self.stream().want_keyframe();
    }

    /// Units skipped since the last call, because this reader was too slow.
    pub fn take_skipped(&self) -> u64 {
        self.handle.slot.skipped.swap(0, Ordering::Relaxed)
    }

    /// Returns why the subscription was ended, if it was.
    pub fn ended(&self) -> Option<EndReason> {
        self.handle.ended()
    }

    /// See [`ReaderHandle::take_drain`].
    pub fn take_drain(&self) -> bool {
        self.handle.take_drain()
    }

    /// Counts bytes sent to this reader, as its protocol counts them.
    pub fn count_sent(&self, bytes: usize) {
        self.handle.count_sent(bytes);
    }

    /// Maps each track in `current` to the track that the reader joined with, as far as it can follow.
    pub fn map_tracks(&self, current: &Tracks) -> Vec<Option<TrackId>> {
        self.tracks.tolerance.map(&self.tracks.joined, current)
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.stream().wakers().remove(&self.waker);
    }
}

/// The newest unit of a stream, including those still in transit from another node.
fn newest(stream: &Stream, handle: &ReaderHandle) -> Option<Position> {
    stream.live(handle.registry.now()).map(|live| live.newest)
}
