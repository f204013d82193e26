//! One track of one subscription on its way out: read from the log, written to a stream for each group.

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
use weft_proto::media::{Kind, TrackId};
use weft_proto::time::Now;
use weft_proto::wire::relay::{DroppedGroup, GroupHead, UnitMeta, UnitWriter};

use super::scheduler::SendPriority;
use crate::metrics::{METRICS, SAMPLE_EVERY, SkipReason};
use crate::stream::{Entry, Stream};

/// Bytes of units that are read from the log at once; the rest stays there, where it can be dropped.
const AHEAD_BYTES: usize = 64 << 10;

/// What comes within this time after the first picture of a group goes before what others go on with, so that more than one
/// picture of it is seen.
const EARLY: Duration = Duration::from_millis(100);

/// Groups that begin more often do not go first.
const LEAD_EVERY: Duration = Duration::from_secs(1);

/// What a track sender needs of the connection.
pub(super) trait TrackSink {
    /// A new stream, when one may be opened.
    fn poll_open(&mut self, cx: &mut Context<'_>) -> Poll<Result<SendStream, ConnectionClosed>>;

    /// Tells the child of units that do not come.
    fn dropped(&mut self, subscription: u64, dropped: DroppedGroup);
}

/// The connection has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ConnectionClosed;

/// How far a track sender came.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SendProgress {
    /// All that is there is written.
    Idle,
    /// The next unit cannot be written yet.
    Blocked,
}

type Predecessors = SmallVec<[(TrackId, u64); 2]>;

/// One track of one subscription.
pub(super) struct TrackSender {
    subscription: u64,
    track: TrackId,
    is_audio: bool,
    /// Since when there is this track sender: what was in the log before has not waited for longer.
    begun: Now,
    /// Index in the log of what comes next.
    next: u64,
    ahead: VecDeque<(Arc<Entry>, Predecessors)>,
    ahead_bytes: usize,
    passed: PredecessorTracker,
    /// Something was given up before the next unit.
    jumped: bool,
    out: Option<GroupStream>,
    /// The unit that is being written.
    writing: Option<Arc<Entry>>,
    chunks: SmallVec<[Bytes; 4]>,
    /// Bytes that the connection took.
    written: u64,
    lead: KeyframePriority,
}

/// Epoch, publisher and group of a unit: what has a stream of its own.
type GroupKey = (Epoch, u32, u64);

struct GroupStream {
    send: SendStream,
    key: GroupKey,
    writer: UnitWriter,
}

impl TrackSender {
    /// A track sender that begins now, at this index of the log.
    pub(super) fn new(subscription: u64, track: TrackId, kind: Kind, next: u64, begun: Now) -> Self {
        Self {
            subscription,
            track,
            is_audio: kind != Kind::Video,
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

    /// Where it is served while it is not late.
    pub(super) fn class(&self) -> SendPriority {
        match self.next_unit() {
            _ if self.is_audio => SendPriority::Audio,
            Some(entry) => self.lead.class_of(entry),
            None => SendPriority::Video,
        }
    }

    /// Where it is served when what is next gives way to a newer group, because it has waited too long.
    pub(super) fn class_after(&self, stream: &Stream, now: Now, wait_max: Duration) -> Option<SendPriority> {
        if !self.gives_way(stream, now, wait_max) {
            return None;
        }
        stream.newest_group().map(|(_, newest)| self.lead.class_of(&newest))
    }

    /// Whether what is next has waited too long, and there is a newer group to go on with.
    fn gives_way(&self, stream: &Stream, now: Now, wait_max: Duration) -> bool {
        self.is_old(now, wait_max) && self.may_jump(stream)
    }

    /// A child that comes back after its way was cut gets what the log still holds: that is old, but no connection was too
    /// narrow for it.
    fn is_old(&self, now: Now, wait_max: Duration) -> bool {
        self.next_unit().is_some_and(|entry| now.since(entry.arrived.max(self.begun)) > wait_max)
    }

    /// Bytes that the connection has taken so far.
    pub(super) const fn written(&self) -> u64 {
        self.written
    }

    /// Whether what is next has waited too long, and there is no newer group yet that it could give way to.
    pub(super) fn is_late(&self, stream: &Stream, now: Now, wait_max: Duration) -> bool {
        !self.is_audio && self.is_old(now, wait_max) && !self.may_jump(stream)
    }

    /// Whether there is a newer group than that of what is next.
    pub(super) fn may_jump(&self, stream: &Stream) -> bool {
        let Some((epoch, _, group)) = self.next_unit().map(|entry| key_of(entry)) else { return false };
        stream.newest_group().is_some_and(|(_, newest)| (newest.position.epoch, newest.group) > (epoch, group))
    }

    fn next_unit(&self) -> Option<&Arc<Entry>> {
        self.writing.as_ref().or_else(|| self.ahead.front().map(|(entry, _)| entry))
    }

    /// Since when the unit that is next has been in the log, if one waits.
    pub(super) fn waits_since(&self) -> Option<Now> {
        self.next_unit().map(|entry| entry.arrived)
    }

    /// Writes what can be written. `wait_max`: what is older is given up as soon as there is a newer group.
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
                    // The child does not want this group: it has been taken from elsewhere.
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
        let (Some((entry, after)), Some(out)) = (self.ahead.pop_front(), &mut self.out) else { return };
        self.ahead_bytes -= entry.unit.payload.len();
        let Entry { position, marks, group_start, missed, .. } = *entry;
        let missed = core::mem::take(&mut self.jumped) || missed;
        let placed = UnitMeta { seq: position.seq, marks, group_start, missed };
        self.lead.note(&entry);
        let head = out.writer.write(placed, &entry.unit, &entry.tracks, after);
        self.chunks.push(head);
        self.chunks.extend(entry.unit.payload.frames().flat_map(|frame| frame.slices().iter().cloned()));
        self.writing = Some(entry);
    }

    fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<WriteOutcome> {
        let Some(out) = &mut self.out else { return Poll::Ready(WriteOutcome::All) };
        if self.chunks.is_empty() {
            return Poll::Ready(WriteOutcome::All);
        }
        // Polled once: if it cannot write it has noted the waker, and nothing was written.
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

    /// Reads on in the log; false when there is nothing.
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
            // Trimmed: with the newest group it goes on.
            None => self.jump(stream, sink),
        }
        self.next != before
    }

    /// What has waited too long gives way to the newest group, when that is another one.
    fn give_up_old(&mut self, stream: &Stream, sink: &mut impl TrackSink, now: Now, wait_max: Duration) {
        if self.gives_way(stream, now, wait_max) {
            self.jump(stream, sink);
        }
    }

    /// Gives up what has not been sent, and goes on with the newest group.
    fn jump(&mut self, stream: &Stream, sink: &mut impl TrackSink) {
        let mut given_up: Vec<GroupKey> = Vec::new();
        if let Some(mut out) = self.out.take() {
            given_up.push(out.key);
            // Fails when it is over already.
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

/// Which pictures of a track sender go before those of others: with which a group begins, but not more of them than a
/// usual stream has.
#[derive(Debug, Default)]
struct KeyframePriority {
    /// When the first picture of the last group was there that went first.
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

    /// It is being written.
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

/// What a track sender has passed in the log: its units tell the child what comes before them on other tracks.
#[derive(Debug, Default)]
struct PredecessorTracker {
    /// Of the last unit, of whichever track.
    epoch: Option<Epoch>,
    /// Of the last unit of the track sender's own track.
    key: Option<GroupKey>,
    /// The last unit of each track in that epoch, and whether it was told in the present stream.
    last: SmallVec<[Option<(u64, bool)>; 4]>,
}

impl PredecessorTracker {
    /// Passes an entry. For the track sender's own: what comes before it, as far as that is news in its stream.
    fn pass(&mut self, entry: &Entry, track: TrackId) -> Option<Predecessors> {
        let is_own = entry.unit.track == track;
        let key = key_of(entry);
        if self.epoch.replace(key.0).is_some_and(|before| before != key.0) {
            self.last.clear();
        }
        if is_own && self.key != Some(key) {
            // A stream's first unit names what comes before it on all tracks.
            self.last.iter_mut().flatten().for_each(|(_, told)| *told = false);
            self.key = Some(key);
        }
        let after = is_own.then(|| {
            let untold = self.last.iter_mut().enumerate().filter_map(|(index, last)| {
                let (seq, told) = last.as_mut().filter(|(_, told)| !*told)?;
                *told = true;
                Some((TrackId(index as u8), *seq))
            });
            untold.collect()
        });
        let index = usize::from(entry.unit.track.0);
        if self.last.len() <= index {
            self.last.resize(index + 1, None);
        }
        // The own track's units are in order in their stream anyway.
        self.last[index] = Some((entry.position.seq, is_own));
        after
    }
}

const AUDIO: i32 = 2;
const VIDEO: i32 = 1;
/// Why a stream is reset: what it carries is too old.
const GIVEN_UP: u32 = 1;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stream::testing::entry_on;

    /// Unit `n` of a track under an epoch.
    fn at(epoch: u64, track: u8, n: u64) -> Entry {
        let mut entry = Arc::into_inner(entry_on(track, n, track == 0, 10)).unwrap();
        entry.position.epoch = Epoch(epoch);
        entry
    }

    #[test]
    fn groups_go_first_once_a_second_and_the_pictures_right_after_with_them() {
        let mut lead = KeyframePriority::default();
        let mut class = |millis: u64, group_start| {
            let mut entry = Arc::into_inner(entry_on(0, millis, group_start, 10)).unwrap();
            entry.arrived = Now::from_micros(millis * 1_000);
            let class = lead.class_of(&entry);
            lead.note(&entry);
            // While it is being written it stays where it is.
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
    fn what_was_there_before_a_child_asked_is_too_old_only_when_it_has_waited_since() {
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
    fn sound_of_a_new_epoch_says_that_it_comes_after_the_pictures_before_it() {
        let (picture, sound) = (TrackId(0), TrackId(1));
        let mut passed = PredecessorTracker::default();
        let log = [at(1, 0, 0), at(1, 1, 1), at(1, 1, 2), at(2, 0, 0), at(2, 1, 1), at(2, 0, 2), at(2, 1, 3)];
        let after: Vec<Predecessors> = log.iter().filter_map(|entry| passed.pass(entry, sound)).collect();
        let says = |list: &[(TrackId, u64)]| Predecessors::from_slice(list);
        // What comes before on the own track is named where a stream may begin; nothing of another epoch is.
        assert_eq!(after[0], says(&[(picture, 0)]));
        assert_eq!(after[2], says(&[(picture, 0)]), "the first sound of the second epoch");
        assert_eq!(after[3], says(&[(picture, 2)]));
    }
}
