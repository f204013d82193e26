//! Sends one track of one subscription: reads it from the log and writes each group to its own stream.

use std::collections::VecDeque;
use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use quinn::{SendStream, VarInt};
use smallvec::SmallVec;
use tracing::debug;
use weft_proto::id::Epoch;
use weft_proto::media::{Kind, TrackId, VideoSet};
use weft_proto::time::Now;
use weft_proto::wire::relay::{DroppedGroup, GroupHead, UnitMeta, UnitWriter};

use super::scheduler::SendPriority;
use crate::metrics::{METRICS, SAMPLE_EVERY, SkipReason};
use crate::stream::{Entry, Stream};

/// Maximum bytes read ahead from the log. The rest stays in the log, where it can be dropped.
const AHEAD_BYTES: usize = 64 << 10;

/// Frames within this time after the start of a group are prioritized too, so that viewers see more than one frame of
/// it.
const EARLY: Duration = Duration::from_millis(100);

/// Minimum interval between prioritized group starts.
const LEAD_EVERY: Duration = Duration::from_secs(1);

/// The connection, as seen by a track sender.
pub(super) trait TrackSink {
    /// Opens a new stream once flow control allows it.
    fn poll_open(&mut self, cx: &mut Context<'_>) -> Poll<Result<SendStream, ConnectionClosed>>;

    /// Tells the child that the rest of a group will not arrive.
    fn dropped(&mut self, subscription: u64, dropped: DroppedGroup);
}

/// The connection has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ConnectionClosed;

/// The result of polling a track sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SendProgress {
    /// All available units have been written.
    Idle,
    /// The next unit cannot be written yet.
    Blocked,
}

type Predecessors = SmallVec<(TrackId, u64), 2>;

/// Sends one track of one subscription.
pub(super) struct TrackSender {
    subscription: u64,
    track: TrackId,
    is_audio: bool,
    /// The video tracks whose payloads the child needs.
    videos: VideoSet,
    /// When this sender was created. Older units only count as waiting since then.
    begun: Now,
    /// Log index of the next unit to read.
    next: u64,
    ahead: VecDeque<(Arc<Entry>, Predecessors)>,
    ahead_bytes: usize,
    passed: PredecessorTracker,
    /// Whether units were dropped before the next one.
    jumped: bool,
    out: Option<GroupStream>,
    /// The unit that is being written.
    writing: Option<Arc<Entry>>,
    chunks: SmallVec<Bytes, 4>,
    /// Total bytes written to the connection.
    written: u64,
    lead: KeyframePriority,
}

/// Epoch, publication and group of a unit. Each key gets its own stream.
type GroupKey = (Epoch, u32, u64);

struct GroupStream {
    send: SendStream,
    key: GroupKey,
    writer: UnitWriter,
}

impl TrackSender {
    /// Creates a track sender that starts at log index `next`.
    pub(super) fn new(subscription: u64, track: TrackId, kind: Kind, next: u64, begun: Now) -> Self {
        Self {
            subscription,
            track,
            is_audio: kind != Kind::Video,
            videos: VideoSet::ALL,
            begun,
            next,
            ahead: VecDeque::new(),
            ahead_bytes: 0,
            passed: PredecessorTracker::default(),
            jumped: false,
            out: None,
            writing: None,
            chunks: SmallVec::new(),
            written: 0,
            lead: KeyframePriority::default(),
        }
    }

    /// Follows a change of the track list, in which another track may have got this id, or of the child's needs.
    pub(super) fn configure(&mut self, kind: Kind, videos: VideoSet) {
        (self.is_audio, self.videos) = (kind != Kind::Video, videos);
    }

    /// Whether only the header of a unit is sent. Other tracks wait for it, so it has the priority of audio.
    fn omits(&self, entry: &Entry) -> bool {
        entry.is_omitted() || !self.videos.needs(&entry.tracks, self.track)
    }

    /// Returns the sender's priority while it is not late.
    pub(super) fn class(&self) -> SendPriority {
        match self.next_unit() {
            _ if self.is_audio => SendPriority::Audio,
            Some(entry) if self.omits(entry) => SendPriority::Audio,
            Some(entry) => self.lead.class_of(entry),
            None => SendPriority::Video,
        }
    }

    /// Returns the sender's new priority if its next unit has waited too long and will be skipped for a newer group.
    pub(super) fn class_after(&self, stream: &Stream, now: Now, wait_max: Duration) -> Option<SendPriority> {
        if !self.should_skip(stream, now, wait_max) {
            return None;
        }
        stream.newest_group().map(|(_, newest)| self.lead.class_of(&newest))
    }

    /// Whether the next unit has waited too long and there is a newer group to skip to.
    fn should_skip(&self, stream: &Stream, now: Now, wait_max: Duration) -> bool {
        self.is_old(now, wait_max) && self.may_jump(stream)
    }

    /// Whether the next unit has waited too long. A child that reconnects is sent the backlog from the log, which is
    /// old but no sign of congestion, so the wait counts from `begun` at the earliest.
    fn is_old(&self, now: Now, wait_max: Duration) -> bool {
        self.next_unit().is_some_and(|entry| now.since(entry.arrived.max(self.begun)) > wait_max)
    }

    /// The log index of the next unit to read.
    pub(super) const fn next_index(&self) -> u64 {
        self.next
    }

    /// Returns the total bytes written to the connection.
    pub(super) const fn written(&self) -> u64 {
        self.written
    }

    /// Whether the next video frame has waited too long, but there is no newer group to skip to yet.
    pub(super) fn is_late(&self, stream: &Stream, now: Now, wait_max: Duration) -> bool {
        !self.is_audio && self.is_old(now, wait_max) && !self.may_jump(stream)
    }

    /// Whether there is a newer group than that of the next unit.
    pub(super) fn may_jump(&self, stream: &Stream) -> bool {
        let Some((epoch, _, group)) = self.next_unit().map(|entry| key_of(entry)) else { return false };
        stream.newest_group().is_some_and(|(_, newest)| (newest.position.epoch, newest.group) > (epoch, group))
    }

    fn next_unit(&self) -> Option<&Arc<Entry>> {
        self.writing.as_ref().or_else(|| self.ahead.front().map(|(entry, _)| entry))
    }

    /// Returns the arrival time of the next unit, if one is waiting.
    pub(super) fn waits_since(&self) -> Option<Now> {
        self.next_unit().map(|entry| entry.arrived)
    }

    /// Writes as much as possible. Units older than `wait_max` are dropped as soon as there is a newer group.
    pub(super) fn poll(
        &mut self,
        stream: &Stream,
        sink: &mut impl TrackSink,
        (now, wait_max): (Now, Duration),
        cx: &mut Context<'_>,
    ) -> Result<SendProgress, ConnectionClosed> {
        loop {
            self.give_up_old(stream, sink, now, wait_max);
            if self.writing.is_some() {
                match self.poll_write(cx) {
                    Poll::Ready(WriteOutcome::All) => self.finish_unit(now),
                    Poll::Ready(WriteOutcome::Some) => {}
                    // The child stopped this group because it got it from another parent.
                    Poll::Ready(WriteOutcome::Stopped) => self.forget_unit(),
                    Poll::Ready(WriteOutcome::Closed) => return Err(ConnectionClosed),
                    Poll::Pending => return Ok(SendProgress::Blocked),
                }
                continue;
            }
            let Some((entry, _)) = self.ahead.front() else {
                if !self.read(stream, sink) {
                    return Ok(SendProgress::Idle);
                }
                continue;
            };
            let key = key_of(entry);
            if self.out.as_ref().is_none_or(|out| out.key != key) {
                self.finish();
                match sink.poll_open(cx) {
                    Poll::Ready(Ok(send)) => self.begin(send, key)?,
                    Poll::Ready(Err(closed)) => return Err(closed),
                    Poll::Pending => return Ok(SendProgress::Blocked),
                }
            }
            self.write_next();
        }
    }

    fn begin(&mut self, send: SendStream, key: GroupKey) -> Result<(), ConnectionClosed> {
        let (epoch, publication, group) = key;
        let priority = if self.is_audio { AUDIO } else { VIDEO };
        send.set_priority(priority).map_err(|_| ConnectionClosed)?;
        let head = GroupHead { subscription: self.subscription, epoch, publication, group, track: self.track.0 };
        self.chunks.clear();
        self.chunks.push(head.encode());
        self.out = Some(GroupStream { send, key, writer: UnitWriter::new(group) });
        Ok(())
    }

    fn finish_unit(&mut self, now: Now) {
        if let Some(entry) = self.writing.take()
            && entry.position.seq.is_multiple_of(SAMPLE_EVERY.into())
            && entry.arrived >= self.begun
        {
            METRICS.relay_latency.observe(now.since(entry.arrived));
        }
    }

    fn write_next(&mut self) {
        let omits = self.ahead.front().is_some_and(|(entry, _)| self.omits(entry));
        let (Some((entry, after)), Some(out)) = (self.ahead.pop_front(), &mut self.out) else { return };
        self.ahead_bytes -= entry.unit.payload.len();
        let missed = core::mem::take(&mut self.jumped) || entry.missed;
        let omitted_bytes = if omits { entry.published_bytes() as u32 } else { 0 };
        let placed = UnitMeta { missed, omitted_bytes, ..entry.relay_meta() };
        self.lead.note(&entry);
        let head = out.writer.write(placed, &entry.unit, &entry.tracks, after);
        self.chunks.push(head);
        if !omits {
            self.chunks.extend(entry.unit.payload.frames().flat_map(|frame| frame.slices().iter().cloned()));
        }
        self.writing = Some(entry);
    }

    fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<WriteOutcome> {
        let Some(out) = &mut self.out else { return Poll::Ready(WriteOutcome::All) };
        if self.chunks.is_empty() {
            return Poll::Ready(WriteOutcome::All);
        }
        // Polling once is safe: on `Pending`, the waker is registered and nothing has been written.
        let result = std::task::ready!(pin!(out.send.write_chunks(&mut self.chunks)).poll(cx));
        match result {
            Ok(written) => {
                self.written += written.bytes as u64;
                self.chunks.drain(..written.chunks);
                Poll::Ready(if self.chunks.is_empty() { WriteOutcome::All } else { WriteOutcome::Some })
            }
            Err(quinn::WriteError::Stopped(_) | quinn::WriteError::ClosedStream) => Poll::Ready(WriteOutcome::Stopped),
            Err(_) => Poll::Ready(WriteOutcome::Closed),
        }
    }

    /// Reads ahead in the log. Returns false if there is nothing new.
    fn read(&mut self, stream: &Stream, sink: &mut impl TrackSink) -> bool {
        let Self { track, ahead, ahead_bytes, passed, next, .. } = self;
        let before = *next;
        let read = stream.look(before, |entry| {
            if *ahead_bytes >= AHEAD_BYTES {
                return false;
            }
            if let Some(after) = passed.pass(entry, *track) {
                *ahead_bytes += entry.unit.payload.len();
                ahead.push_back((entry.clone(), after));
            }
            true
        });
        match read {
            Some(next) => self.next = next,
            // The log has been trimmed past our position, so skip to the newest group.
            None => self.jump(stream, sink),
        }
        self.next != before
    }

    /// Skips to the newest group if the next unit belongs to an older one and has waited too long.
    fn give_up_old(&mut self, stream: &Stream, sink: &mut impl TrackSink, now: Now, wait_max: Duration) {
        if self.should_skip(stream, now, wait_max) {
            self.jump(stream, sink);
        }
    }

    /// Drops all unsent units and continues with the newest group.
    fn jump(&mut self, stream: &Stream, sink: &mut impl TrackSink) {
        let mut given_up: Vec<GroupKey> = Vec::new();
        if let Some(mut out) = self.out.take() {
            given_up.push(out.key);
            // Fails if the stream is already closed.
            let _ = out.send.reset(VarInt::from_u32(GIVEN_UP));
        }
        let (first, head) = stream.bounds();
        let (target, newest) =
            stream.newest_group().map_or((head, None), |(index, entry)| (index, Some(key_of(&entry))));
        let mut note = |key| {
            SkipReason::SlowRelay.count((Some(key) != newest).into());
            if given_up.last() != Some(&key) && Some(key) != newest {
                given_up.push(key);
            }
        };
        self.writing.take().iter().for_each(|entry| note(key_of(entry)));
        self.ahead.drain(..).for_each(|(entry, _)| note(key_of(&entry)));
        let mut index = self.next.max(first);
        stream.look(index, |entry| {
            if entry.unit.track == self.track {
                note(key_of(entry));
            }
            index += 1;
            index < target
        });
        debug!(path = %stream.path(), track = self.track.0, groups = given_up.len(), "relay is behind: old groups dropped");
        for (epoch, _, group) in given_up {
            sink.dropped(self.subscription, DroppedGroup { epoch, group, track: self.track.0 });
        }
        self.chunks.clear();
        self.ahead_bytes = 0;
        self.next = target.max(first);
        self.passed = PredecessorTracker::default();
        self.jumped = true;
    }

    fn forget_unit(&mut self) {
        self.writing = None;
        self.chunks.clear();
    }

    /// Ends the group's stream.
    pub(super) fn finish(&mut self) {
        if let Some(mut out) = self.out.take() {
            // Fails when the child has stopped it.
            let _ = out.send.finish();
        }
    }
}

/// Prioritizes the frames at the start of a group, but no more often than a typical stream has keyframes.
#[derive(Debug, Default)]
struct KeyframePriority {
    /// Arrival time of the last prioritized group start.
    last: Option<Now>,
}

impl KeyframePriority {
    fn class_of(&self, entry: &Entry) -> SendPriority {
        let arrived = entry.arrived;
        match self.last {
            _ if entry.group_start && self.may_lead(arrived) => SendPriority::First(arrived),
            Some(last) if arrived.since(last) < EARLY => SendPriority::Early(arrived),
            _ => SendPriority::Video,
        }
    }

    fn may_lead(&self, arrived: Now) -> bool {
        self.last.is_none_or(|last| arrived == last || arrived.since(last) >= LEAD_EVERY)
    }

    /// Records that a frame is being written.
    fn note(&mut self, entry: &Entry) {
        if entry.group_start && self.may_lead(entry.arrived) {
            self.last = Some(entry.arrived);
        }
    }
}

enum WriteOutcome {
    All,
    Some,
    Stopped,
    Closed,
}

fn key_of(entry: &Entry) -> GroupKey {
    (entry.position.epoch, entry.publication, entry.group)
}

/// Tracks the log entries that a sender has passed, so that its units can name their predecessors on other tracks.
#[derive(Debug, Default)]
struct PredecessorTracker {
    /// The epoch of the last unit on any track.
    epoch: Option<Epoch>,
    publication: Option<u32>,
    /// The group of the last unit on the sender's own track.
    key: Option<GroupKey>,
    /// Each track's last sequence number in that epoch, and whether it has been announced on the current stream.
    last: SmallVec<Option<(u64, bool)>, 4>,
    /// The same for the track of messages.
    last_message: Option<(u64, bool)>,
}

impl PredecessorTracker {
    /// Records an entry. For the sender's own track, returns the predecessors not yet announced on its stream.
    fn pass(&mut self, entry: &Entry, track: TrackId) -> Option<Predecessors> {
        let is_own = entry.unit.track == track;
        let key = key_of(entry);
        if self.epoch.replace(key.0).is_some_and(|before| before != key.0) {
            self.last.clear();
            self.last_message = None;
        }
        if self.publication.replace(key.1) != Some(key.1) {
            // A track that the new publisher does not have cannot hold a predecessor.
            self.last.truncate(entry.tracks.len());
        }
        if is_own && self.key != Some(key) {
            // The first unit of a stream names its predecessors on all tracks.
            self.last.iter_mut().flatten().chain(&mut self.last_message).for_each(|(_, told)| *told = false);
            self.key = Some(key);
        }
        let after = is_own.then(|| {
            let listed = self.last.iter_mut().enumerate().map(|(index, last)| (TrackId(index as u8), last));
            let untold = listed.chain([(TrackId::MESSAGES, &mut self.last_message)]).filter_map(|(track, last)| {
                let (seq, told) = last.as_mut().filter(|(_, told)| !*told)?;
                *told = true;
                Some((track, *seq))
            });
            untold.collect()
        });
        if is_own {
            // A track that has left is named once.
            self.last.truncate(entry.tracks.len());
        }
        if entry.unit.is_message() {
            self.last_message = Some((entry.position.seq, is_own));
            return after;
        }
        let index = usize::from(entry.unit.track.0);
        if self.last.len() <= index {
            self.last.resize(index + 1, None);
        }
        // The stream already orders the units of its own track.
        self.last[index] = Some((entry.position.seq, is_own));
        after
    }
}

const AUDIO: i32 = 2;
const VIDEO: i32 = 1;
/// Stream reset code for a group that has become too old.
const GIVEN_UP: u32 = 1;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stream::testing::entry_on;

    /// Builds unit `n` of a track in an epoch.
    fn at(epoch: u64, track: u8, n: u64) -> Entry {
        let mut entry = Arc::into_inner(entry_on(track, n, track == 0, 10)).unwrap();
        entry.position.epoch = Epoch(epoch);
        entry
    }

    #[test]
    fn group_start_priority_is_rate_limited() {
        let mut lead = KeyframePriority::default();
        let mut class = |millis: u64, group_start| {
            let mut entry = Arc::into_inner(entry_on(0, millis, group_start, 10)).unwrap();
            entry.arrived = Now::from_micros(millis * 1_000);
            let class = lead.class_of(&entry);
            lead.note(&entry);
            // The class does not change while the frame is being written.
            assert_eq!(lead.class_of(&entry), class);
            class
        };
        let at = |millis: u64| Now::from_micros(millis * 1_000);
        assert_eq!(class(0, true), SendPriority::First(at(0)));
        assert_eq!(class(99, false), SendPriority::Early(at(99)));
        assert_eq!(class(100, false), SendPriority::Video);
        assert_eq!(class(500, true), SendPriority::Video);
        assert_eq!(class(540, false), SendPriority::Video);
        assert_eq!(class(1_000, true), SendPriority::First(at(1_000)));
    }

    #[test]
    fn backlog_ages_from_subscription_start() {
        let at = |millis: u64| Now::from_micros(millis * 1_000);
        let (wait_max, mut sender) =
            (Duration::from_millis(500), TrackSender::new(1, TrackId(0), Kind::Video, 0, at(9_000)));
        let mut is_old = |arrived: u64, now: u64| {
            let mut entry = Arc::into_inner(entry_on(0, 0, true, 10)).unwrap();
            entry.arrived = at(arrived);
            sender.ahead = VecDeque::from([(Arc::new(entry), Predecessors::new())]);
            sender.is_old(at(now), wait_max)
        };
        assert!(!is_old(7_000, 9_500) && is_old(7_000, 9_501));
        assert!(!is_old(9_400, 9_900) && is_old(9_400, 9_901));
    }

    #[test]
    fn predecessors_reset_on_new_epoch() {
        let (video, audio) = (TrackId(0), TrackId(1));
        let mut passed = PredecessorTracker::default();
        let log = [at(1, 0, 0), at(1, 1, 1), at(1, 1, 2), at(2, 0, 0), at(2, 1, 1), at(2, 0, 2), at(2, 1, 3)];
        let after: Vec<Predecessors> = log.iter().filter_map(|entry| passed.pass(entry, audio)).collect();
        let says = |list: &[(TrackId, u64)]| Predecessors::from(list);
        // A predecessor on the same track is only named at the start of a stream, and never across epochs.
        assert_eq!(after[0], says(&[(video, 0)]));
        assert_eq!(after[2], says(&[(video, 0)]), "the first audio unit of the second epoch");
        assert_eq!(after[3], says(&[(video, 2)]));
    }

    #[test]
    fn track_that_left_is_named_at_most_once() {
        let video_only =
            weft_proto::media::Tracks::new(vec![at(1, 0, 0).tracks.get(TrackId(0)).unwrap().clone()]).unwrap();
        for (publication, expected) in [(0, [1, 0]), (1, [0, 0])] {
            let mut passed = PredecessorTracker::default();
            passed.pass(&at(1, 1, 0), TrackId(0));
            let names_audio = |n| {
                let entry = Entry { publication, group: n, tracks: video_only.clone(), ..at(1, 0, n) };
                passed.pass(&entry, TrackId(0)).unwrap().iter().filter(|(track, _)| track.0 == 1).count()
            };
            assert_eq!([1, 2].map(names_audio), expected);
        }
    }
}
