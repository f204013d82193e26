//! A reader's handle. Ends when dropped.
//!
//! A [`Subscription`] takes units from the log. A [`ReaderHandle`] takes none: it stands for a viewer who is served by
//! a reader that several share (a viewer of ready-made segments, a member of a multicast group).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use weft_proto::id::PathName;
use weft_proto::media::{Kind, Track, TrackId, Tracks};

use crate::metrics::{LatencySample, METRICS, SAMPLE_EVERY};
use crate::path::{
    EndReason, PathShared, ReaderRole, ReaderSlot, RegistryHandle, SessionInfo, SubscribeError, SubscribeRequest,
};
use crate::stream::{Cursor, Delivery, Join, ReadState, Start, StartLimits, Stream, StreamKey, Times, WorkerWaker};
use crate::trace::{FirstFrame, SpanKey, TraceSpan};

/// A place among the readers of a path. Ends when dropped.
#[derive(Debug)]
pub struct ReaderHandle {
    registry: Arc<RegistryHandle>,
    shared: Arc<PathShared>,
    slot: Arc<ReaderSlot>,
    /// The span in which it was opened, if that was recorded.
    span_key: Option<SpanKey>,
}

impl ReaderHandle {
    /// Asks the registry to accept a reader.
    pub(crate) async fn open(
        registry: Arc<RegistryHandle>,
        path: PathName,
        info: SessionInfo,
        role: ReaderRole,
    ) -> Result<Self, SubscribeError> {
        let span = match role {
            // The relay has a span already.
            ReaderRole::Relay => TraceSpan::NONE,
            ReaderRole::Asking => TraceSpan::of_reader("describe", &path),
            _ => TraceSpan::of_reader("subscribe", &path),
        };
        let (span_key, span) = (span.key(), span.session(info.kind, &info.id).fail("the client left while it waited"));
        let request = SubscribeRequest { path, info, role };
        let handle = move |registry, (shared, slot)| Self { registry, shared, slot, span_key };
        let opened = registry.open(request, handle).await.unwrap_or(Err(SubscribeError::Unavailable));
        span.outcome(&opened);
        opened
    }

    /// The stream that is read.
    pub fn stream(&self) -> &Arc<Stream> {
        &self.shared.stream
    }

    /// Why it is over, if it is.
    pub fn ended(&self) -> Option<EndReason> {
        self.slot.ended.get().copied()
    }

    /// Whether the node is being drained and this reader was not asked to connect elsewhere yet; says so once. The
    /// worker is woken when it is.
    pub fn take_drain(&self) -> bool {
        self.slot.drain.load(Ordering::Relaxed) && self.slot.drain.swap(false, Ordering::AcqRel)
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

/// What a reader reads from.
#[derive(Debug)]
pub struct Subscription {
    handle: Arc<ReaderHandle>,
    waker: Arc<WorkerWaker>,
    cursor: Cursor,
    joined: Tracks,
    /// Those of them that the reader has set up.
    relied: Vec<TrackId>,
    /// The publication that it was last compared with.
    generation: u32,
    /// Batches until the next one is measured.
    until_sample: u8,
    latency_sample: Option<LatencySample>,
    first_frame: Option<FirstFrame>,
}

impl Subscription {
    pub(crate) fn new(handle: Arc<ReaderHandle>, waker: &Arc<WorkerWaker>, cursor: Cursor, joined: Tracks) -> Self {
        handle.stream().wakers().add(waker);
        let first_frame = handle.span_key.map(FirstFrame::after);
        Self {
            handle,
            waker: waker.clone(),
            cursor,
            joined,
            relied: Vec::new(),
            generation: 0,
            until_sample: 0,
            latency_sample: None,
            first_frame,
        }
    }

    /// The stream's name for the worker's pump.
    pub fn key(&self) -> StreamKey {
        self.stream().key()
    }

    /// The stream that is read.
    pub fn stream(&self) -> &Arc<Stream> {
        self.handle.stream()
    }

    /// The tracks as they were when the subscription began.
    pub const fn tracks(&self) -> &Tracks {
        &self.joined
    }

    /// The reader has set up these of the tracks. When a publisher comes with something else in place of one of them, the
    /// subscription ends ([`EndReason::TracksChanged`]), so that the reader comes anew and is told what there is now. One that merely
    /// lacks it ends nobody, and neither does a programme that is cut into a source.
    #[must_use]
    pub fn relying_on(mut self, tracks: impl IntoIterator<Item = TrackId>) -> Self {
        self.relied = tracks.into_iter().collect();
        self
    }

    /// Looks whether another publisher has come, and what it has.
    fn compare(&mut self, out: &[Delivery]) {
        let Some(entry) = out.last().map(|last| &last.entry).filter(|entry| entry.generation != self.generation) else {
            return;
        };
        self.generation = entry.generation;
        if self.relied.iter().any(|track| is_replaced(&self.joined, &entry.tracks, *track))
            && !self.handle.shared.policy().life.has_cuts
        {
            // It may have ended for another reason: the first counts.
            let _ = self.handle.slot.ended.set(EndReason::TracksChanged);
        }
    }

    /// Takes the next batch. Never waits: the worker is woken when there is more.
    pub fn read(&mut self, out: &mut Vec<Delivery>) -> ReadState {
        self.read_within(None, out)
    }

    /// The same for a reader whose way carries a known rate: `room` bytes of pictures may go now, and the picture that
    /// crosses that. What waits for more than a second is skipped up to the newest random access point, also within a burst; where
    /// none comes pictures are left out after three seconds, and the publisher is asked for one. Not before: narrow ways of few must not
    /// cost all others the quality that keyframes take.
    pub fn read_within(&mut self, room: Option<usize>, out: &mut Vec<Delivery>) -> ReadState {
        let ReaderHandle { registry, shared, slot, .. } = &*self.handle;
        let state = shared.stream.read(&mut self.cursor, registry.now(), room, out);
        slot.skipped.fetch_add(self.cursor.take_skipped(), Ordering::Relaxed);
        self.compare(out);
        self.sample(out);
        state
    }

    /// The sample of a batch that was read, if it is one of the few that are timed. Finish it when the batch is written.
    pub const fn take_latency_sample(&mut self) -> Option<LatencySample> {
        self.latency_sample.take()
    }

    /// Measures the first batch, and then one in [`SAMPLE_EVERY`].
    fn sample(&mut self, batch: &[Delivery]) {
        let Some(Delivery { entry, .. }) = batch.first() else { return };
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

    /// Takes of the next batch only what depends on nothing before it: sound goes on while a reader has no room for pictures, which
    /// wait for [`Self::read`] and are skipped there when they have waited for too long.
    pub fn read_independent(&mut self, out: &mut Vec<Delivery>) -> ReadState {
        let state = self.handle.shared.stream.read_independent(&mut self.cursor, out);
        self.compare(out);
        state
    }

    /// The reader cannot decode what it was given: goes on at the newest random access point, if that is still to come
    /// or, where `again` is set, was given before. It is not done for a group of more than `bytes_max` bytes or beyond
    /// `startMax`, nor again before pictures have waited for a tenth of a second, into which their times are
    /// compressed. Says whether it was done.
    pub fn repair(&mut self, again: bool, bytes_max: usize) -> bool {
        let ReaderHandle { registry, shared, slot, .. } = &*self.handle;
        let is_done = shared.stream.repair(&mut self.cursor, registry.now(), again, bytes_max);
        slot.skipped.fetch_add(self.cursor.take_skipped(), Ordering::Relaxed);
        is_done
    }

    /// The beginning of what is kept, without moving this reader's place.
    pub fn peek(&self, out: &mut Vec<Delivery>) {
        let ReaderHandle { registry, shared, .. } = &*self.handle;
        let everything = Join { from: Start::Everything, times: Times::True, pace: None };
        shared.stream.read(&mut Cursor::new(everything, StartLimits::default()), registry.now(), None, out);
    }

    /// This reader cannot decode what it gets: the publisher should make a random access point, if it can. Requests are
    /// coalesced.
    pub fn want_keyframe(&self) {
        self.stream().want_keyframe();
    }

    /// Units skipped since the last call, because this reader was too slow.
    pub fn take_skipped(&self) -> u64 {
        self.handle.slot.skipped.swap(0, Ordering::Relaxed)
    }

    /// Why it is over, if it is.
    pub fn ended(&self) -> Option<EndReason> {
        self.handle.ended()
    }

    /// The same as [`ReaderHandle::take_drain`].
    pub fn take_drain(&self) -> bool {
        self.handle.take_drain()
    }

    /// Counts bytes sent to this reader, as its protocol counts them.
    pub fn count_sent(&self, bytes: usize) {
        self.handle.count_sent(bytes);
    }

    /// Which of the tracks the reader joined with continues each of `current`.
    pub fn map_tracks(&self, current: &Tracks) -> Vec<Option<TrackId>> {
        map_tracks(&self.joined, current)
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.stream().wakers().remove(&self.waker);
    }
}

/// For each track of `current` the one of `old` that it continues: matched by kind, codec, clock rate and channels, then
/// by order. An old track continues in one new track at most.
pub fn map_tracks(old: &Tracks, current: &Tracks) -> Vec<Option<TrackId>> {
    let mut taken = vec![false; old.len()];
    current
        .iter()
        .map(|(_, track)| {
            let (id, _) = old.iter().find(|(id, known)| !taken[usize::from(id.0)] && track.continues(known))?;
            taken[usize::from(id.0)] = true;
            Some(id)
        })
        .collect()
}

/// Whether `current` has something else in place of this track of `old`: nothing continues it, and there is a picture, or sound, that
/// continues nothing.
fn is_replaced(old: &Tracks, current: &Tracks, track: TrackId) -> bool {
    let Some(kind) = old.get(track).map(Track::kind).filter(|kind| *kind != Kind::Data) else { return false };
    let map = map_tracks(old, current);
    let is_new =
        |((_, new), continued): ((TrackId, &Track), &Option<TrackId>)| continued.is_none() && new.kind() == kind;
    !map.contains(&Some(track)) && current.iter().zip(&map).any(is_new)
}

#[cfg(test)]
mod tests {
    use weft_proto::media::{Codec, H265Config, OpusConfig, Track};
    use weft_proto::time::ClockRate;

    use super::*;
    use crate::stream::testing::tracks;

    #[test]
    fn tracks_match_by_codec_then_by_order() {
        let old = tracks();
        let (video, audio) = (old.get(TrackId(0)).unwrap().clone(), old.get(TrackId(1)).unwrap().clone());
        let swapped = Tracks::new(vec![audio.clone(), video, audio]).unwrap();
        assert_eq!(map_tracks(&old, &swapped), [Some(TrackId(1)), Some(TrackId(0)), None]);
        let hevc = Track { codec: Codec::H265(H265Config::default()), clock_rate: ClockRate::VIDEO };
        assert_eq!(map_tracks(&old, &Tracks::new(vec![hevc]).unwrap()), [None]);
    }

    #[test]
    fn a_track_is_replaced_by_another_of_its_kind_and_by_nothing_else() {
        let (picture, sound) = (TrackId(0), TrackId(1));
        let old = tracks();
        let (video, audio) = (old.get(picture).unwrap().clone(), old.get(sound).unwrap().clone());
        let hevc = Track { codec: Codec::H265(H265Config::default()), ..video };
        let mono = Track { codec: Codec::Opus(OpusConfig { channels: 1 }), ..audio };
        let replaced = |new: &[&Track]| {
            let new = Tracks::new(new.iter().copied().cloned().collect()).unwrap();
            [picture, sound].map(|track| is_replaced(&old, &new, track))
        };
        assert_eq!(replaced(&[&audio, &video]), [false, false]);
        assert_eq!(replaced(&[&hevc, &audio]), [true, false]);
        assert_eq!(replaced(&[&video, &mono]), [false, true]);
        assert_eq!(replaced(&[&video]), [false, false], "it has no sound now");
        assert_eq!(replaced(&[&hevc, &video, &audio]), [false, false], "one picture more");
    }
}
