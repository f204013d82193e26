//! Restores the position order of a path's units. Pure.
//!
//! Each track of each group arrives on its own stream, so one may be delayed while another is not. A unit is released
//! once each predecessor that it names has been released or belongs to a dropped stream. A unit that has waited too
//! long is released anyway. Predecessors that arrive after that are discarded, which readers see as a gap, and the unit
//! after the gap is flagged as `missed`. Nothing is skipped while the parent is failing, because its successor has the
//! missing units.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use weft_proto::id::{Epoch, Position};
use weft_proto::media::TrackId;
use weft_proto::time::Now;
use weft_proto::wire::relay::{GroupHead, ReceivedUnit};

use crate::limits::RELAY_WAITING_BYTES_MAX;
use crate::stream::RelayedUnit;

/// Identifies a stream of a subscription: one track of one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct GroupStreamKey {
    pub(super) epoch: Epoch,
    pub(super) group: u64,
    pub(super) track: TrackId,
}

#[derive(Debug, Default)]
struct GroupQueue {
    publication: u32,
    waiting: VecDeque<(Now, ReceivedUnit)>,
    /// The highest sequence number received.
    highest: Option<u64>,
    end: Option<GroupEnd>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum GroupEnd {
    /// The whole stream has arrived.
    Whole,
    /// The rest of the stream will not arrive.
    Dropped,
}

/// The reorder buffer of one path.
#[derive(Debug)]
pub(super) struct ReorderBuffer {
    wait_max: Duration,
    last: Option<Position>,
    /// The last position from before this buffer was created. Units up to it do not count as missed.
    begun: Option<Position>,
    /// The current epoch, and the last sequence number released for each track in it.
    passed: (Epoch, BTreeMap<TrackId, u64>),
    queues: BTreeMap<GroupStreamKey, GroupQueue>,
    waiting: usize,
    waiting_bytes: usize,
    /// A message has followed a loss. Most readers do not see it, so the next unit must tell them too.
    is_miss_pending: bool,
}

/// Maximum tracked streams per path: three groups with the maximum number of tracks.
pub(super) const QUEUES_MAX: usize = 96;

/// How long to wait for units of an old epoch once units of the next one have arrived.
const EPOCH_WAIT_MAX: Duration = Duration::from_millis(100);

impl From<&GroupHead> for GroupStreamKey {
    fn from(head: &GroupHead) -> Self {
        Self { epoch: head.epoch, group: head.group, track: TrackId(head.track) }
    }
}

impl ReorderBuffer {
    /// Creates a buffer that continues after `last`. No unit waits longer than `wait_max`.
    pub(super) const fn new(last: Option<Position>, wait_max: Duration) -> Self {
        let passed = (Epoch(0), BTreeMap::new());
        Self {
            wait_max,
            last,
            begun: last,
            passed,
            queues: BTreeMap::new(),
            waiting: 0,
            waiting_bytes: 0,
            is_miss_pending: false,
        }
    }

    /// Registers a new stream. Returns false if there are more streams than a well-behaved parent would open.
    pub(super) fn begin(&mut self, head: &GroupHead) -> bool {
        self.prune();
        if self.queues.len() >= QUEUES_MAX {
            return false;
        }
        let queue = self.queues.entry(head.into()).or_default();
        queue.publication = head.publication;
        // A previous parent may have dropped this stream.
        queue.end = None;
        true
    }

    /// Adds a unit that arrived on a registered stream.
    pub(super) fn arrived(&mut self, key: GroupStreamKey, relayed: ReceivedUnit, now: Now) {
        let Some(queue) = self.queues.get_mut(&key) else { return };
        let position = Position { epoch: key.epoch, seq: relayed.seq };
        let is_passed = self.last.is_some_and(|last| position <= last);
        let is_first = queue.highest.is_none_or(|highest| relayed.seq > highest);
        if is_first {
            queue.highest = Some(relayed.seq);
        }
        if is_passed || !is_first {
            return;
        }
        self.waiting_bytes += relayed.unit.payload.len();
        queue.waiting.push_back((now, relayed));
        self.waiting += 1;
    }

    /// Marks a stream as complete.
    pub(super) fn finished(&mut self, key: GroupStreamKey) {
        if let Some(queue) = self.queues.get_mut(&key) {
            queue.end.get_or_insert(GroupEnd::Whole);
        }
    }

    /// Marks the rest of a track's group as dropped. Its stream may never have been opened.
    pub(super) fn dropped(&mut self, key: GroupStreamKey) {
        if self.queues.len() < QUEUES_MAX || self.queues.contains_key(&key) {
            self.queues.entry(key).or_default().end = Some(GroupEnd::Dropped);
        }
    }

    /// Takes the units that can be released now, in order.
    pub(super) fn take(&mut self, now: Now, is_parent_failing: impl Fn() -> bool, out: &mut Vec<RelayedUnit>) {
        while self.waiting > 0 {
            let Some(key) = self.next(now, &is_parent_failing) else { return };
            let Some(queue) = self.queues.get_mut(&key) else { return };
            let Some((_, relayed)) = queue.waiting.pop_front() else { return };
            self.waiting -= 1;
            self.waiting_bytes -= relayed.unit.payload.len();
            let position = Position { epoch: key.epoch, seq: relayed.seq };
            if self.last.is_some_and(|last| position <= last) {
                continue;
            }
            self.last = Some(position);
            let publication = queue.publication;
            let missed = self.pass(key, &relayed);
            out.push(RelayedUnit { position, publication, group: key.group, missed, relayed });
        }
    }

    /// Records a unit as released. Returns whether any of its predecessors was missed.
    fn pass(&mut self, key: GroupStreamKey, unit: &ReceivedUnit) -> bool {
        let (epoch, passed) = &mut self.passed;
        if *epoch != key.epoch {
            *epoch = key.epoch;
            passed.clear();
        }
        let begun = self.begun;
        // If the parent no longer had the unit after our last one, it resumed at its newest group.
        let is_later = begun.is_some_and(|begun| begun.epoch == key.epoch && unit.seq > begun.seq + 1);
        let resumed_late = passed.is_empty() && is_later;
        let missed = resumed_late
            || self.is_miss_pending
            || unit.missed
            || unit.after.iter().any(|(track, seq)| {
                let was_here = begun.is_some_and(|begun| begun >= (Position { epoch: key.epoch, seq: *seq }));
                !was_here && passed.get(track) != Some(seq)
            });
        passed.insert(key.track, unit.seq);
        self.is_miss_pending = missed && unit.unit.is_message();
        missed
    }

    /// Returns the next deadline at which to call `take`, even if nothing arrives.
    pub(super) fn wake_at(&self) -> Option<Now> {
        if self.waiting == 0 {
            return None;
        }
        let fronts = self.fronts();
        let first = fronts.clone().next().map(|(key, ..)| key.epoch)?;
        let due = |key: GroupStreamKey, came: Now| {
            came.after(if key.epoch > first { EPOCH_WAIT_MAX.min(self.wait_max) } else { self.wait_max })
        };
        fronts.map(|(key, came, _)| due(key, came)).min()
    }

    /// Iterates over the first unit of each stream with its arrival time, oldest epoch first.
    fn fronts(&self) -> impl Iterator<Item = (GroupStreamKey, Now, &ReceivedUnit)> + Clone {
        self.queues.iter().filter_map(|(key, queue)| queue.waiting.front().map(|(came, unit)| (*key, *came, unit)))
    }

    /// Returns the stream that holds the next unit to release.
    fn next(&self, now: Now, is_parent_failing: impl Fn() -> bool) -> Option<GroupStreamKey> {
        let lowest = self.fronts().min_by_key(|(key, _, unit)| (key.epoch, unit.seq))?;
        let (key, came, unit) = lowest;
        if self.waiting_bytes > RELAY_WAITING_BYTES_MAX {
            return Some(key);
        }
        let would_skip = unit.after.iter().any(|(_, seq)| self.last < Some(Position { epoch: key.epoch, seq: *seq }));
        if would_skip && is_parent_failing() {
            return None;
        }
        if self.is_ready(key, unit) && !self.waits_for_older(key, came, now) {
            return Some(key);
        }
        // If any unit has waited too long, release the lowest one even if its predecessors are missing.
        let is_over = |key: GroupStreamKey, came: Now| {
            let newer = key.epoch > lowest.0.epoch;
            now.since(came) >= if newer { EPOCH_WAIT_MAX.min(self.wait_max) } else { self.wait_max }
        };
        self.fronts().any(|(key, came, _)| is_over(key, came)).then_some(key)
    }

    /// Whether to keep waiting because streams of an older epoch are still open and this unit arrived only recently.
    fn waits_for_older(&self, key: GroupStreamKey, came: Now, now: Now) -> bool {
        now.since(came) < EPOCH_WAIT_MAX
            && self.last.is_some_and(|last| last.epoch < key.epoch)
            && self
                .queues
                .range(..GroupStreamKey { epoch: key.epoch, group: 0, track: TrackId(0) })
                .any(|(_, l)| l.end.is_none())
    }

    /// Whether all predecessors of a unit have been released or dropped.
    fn is_ready(&self, key: GroupStreamKey, unit: &ReceivedUnit) -> bool {
        unit.after.iter().all(|(track, seq)| self.is_settled(key.epoch, *track, *seq))
    }

    fn is_settled(&self, epoch: Epoch, track: TrackId, seq: u64) -> bool {
        if self.last.is_some_and(|last| last >= (Position { epoch, seq })) {
            return true;
        }
        let queues = self.queues.range(
            GroupStreamKey { epoch, group: 0, track: TrackId(0) }..=GroupStreamKey {
                epoch,
                group: seq,
                track: TrackId(u8::MAX),
            },
        );
        let queue = queues.rev().find(|(key, _)| key.track == track).map(|(_, queue)| queue);
        queue.is_some_and(|queue| {
            queue.end == Some(GroupEnd::Dropped) && queue.highest.is_none_or(|highest| highest < seq)
        })
    }

    /// Removes the streams that no unit can be waiting for any more.
    fn prune(&mut self) {
        let Some(last) = self.last else { return };
        // Keep each track's newest fully released stream, because the first unit of a later stream may refer to it.
        let newer = |key: &GroupStreamKey, all: &BTreeSet<GroupStreamKey>| {
            all.range((std::ops::Bound::Excluded(*key), std::ops::Bound::Unbounded))
                .any(|other| other.track == key.track && last >= (Position { epoch: other.epoch, seq: other.group }))
        };
        let keys: BTreeSet<GroupStreamKey> = self.queues.keys().copied().collect();
        self.queues.retain(|key, queue| {
            let is_done = queue.end.is_some() && queue.waiting.is_empty();
            let is_old = key.epoch < last.epoch || newer(key, &keys);
            !(is_done && is_old)
        });
    }
}

#[cfg(test)]
#[path = "reorder_test.rs"]
mod tests;
