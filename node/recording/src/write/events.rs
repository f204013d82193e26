//! Events: intervals in which a path is recorded although it has `record: no`.
//!
//! Every node learns of an event and keeps it in memory, so the clip continues on whichever node owns the path. The
//! recorder compares an event with the arrival times of units, so neither the publisher's clock nor a step of the
//! node's changes its length.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use weft_config::record::RecordConfig;
use weft_proto::time::{Now, WallClock};
use weft_proto::wire::recording::{EventStart, EventStatus};

use crate::limits::{RECORDING_EVENT_MAX, RECORDING_PRE_ROLL_BYTES_MAX};

/// A clip ends at the first keyframe after its event, or after this time without one.
pub(super) const KEYFRAME_WAIT: Duration = Duration::from_secs(10);

/// A path's event as its recorder sees it. It is `None` again [`KEYFRAME_WAIT`] after the end.
pub(super) type SharedEvent = Arc<Mutex<Option<EventWindow>>>;

/// The interval of an event, on the monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EventWindow {
    pub(super) from: Now,
    pub(super) until: Now,
    pub(super) is_protected: bool,
    /// The time of the latest request, which tells a new event from one that has been recorded.
    pub(super) requested: Now,
    /// Nothing has happened, but the camera's events are down. Only the path's owner knows of such an interval.
    pub(super) is_fallback: bool,
}

/// The newest units of a path, in whole groups.
pub(super) struct PreRoll<T> {
    groups: VecDeque<HeldGroup<T>>,
    bytes: usize,
    /// The bytes in the pre-rolls of all paths, and their limit.
    total_bytes: Arc<AtomicUsize>,
    total_bytes_max: usize,
    /// How much more than the pre-roll is held while memory is plentiful.
    pub(super) reserve: Duration,
}

struct HeldGroup<T> {
    arrived: Now,
    units: Vec<T>,
    bytes: usize,
}

/// The properties of a unit that decide how long it is held.
#[derive(Clone, Copy)]
pub(super) struct HeldUnit {
    pub(super) arrived: Now,
    pub(super) starts_group: bool,
    pub(super) bytes: usize,
}

/// How far before its event a clip begins.
pub(crate) fn lead_of(request: &EventStart, config: &RecordConfig) -> Duration {
    let available = if config.enabled { RECORDING_EVENT_MAX } else { config.pre_roll };
    request.before_micros.map_or(config.pre_roll, Duration::from_micros).min(available)
}

impl EventWindow {
    /// Starts an event, or extends `current` if it has not ended.
    pub(super) fn start(current: Option<Self>, request: &EventStart, config: &RecordConfig, now: Now) -> Self {
        let before = lead_of(request, config);
        let from = Now::from_micros(now.micros().saturating_sub(before.as_micros() as u64));
        let until = now.after(Duration::from_micros(request.after_micros).min(RECORDING_EVENT_MAX));
        let new = Self { from, until, is_protected: request.is_protected, requested: now, is_fallback: false };
        current.filter(|current| now < current.until).map_or(new, |current| Self {
            // What precedes a running clip is no longer in memory.
            from: if config.enabled { from.min(current.from) } else { current.from },
            until: until.max(current.until),
            is_protected: new.is_protected || current.is_protected,
            ..new
        })
    }

    /// Describes the event in the dates of the clock that shows `wall` at `now`.
    pub(super) fn status(&self, now: Now, wall: WallClock, is_recording: bool) -> EventStatus {
        let date = |at: Now| wall.unix_micros() + (at.micros().cast_signed() - now.micros().cast_signed());
        EventStatus { dates: date(self.from)..date(self.until), is_protected: self.is_protected, is_recording }
    }
}

impl<T> PreRoll<T> {
    pub(super) const fn new(total_bytes: Arc<AtomicUsize>, total_bytes_max: usize) -> Self {
        Self { groups: VecDeque::new(), bytes: 0, total_bytes, total_bytes_max, reserve: Duration::ZERO }
    }

    /// Holds a unit, and drops the groups that are not needed to go back by `length`. Returns `false` if others had to
    /// be dropped for lack of memory.
    pub(super) fn push(
        &mut self,
        unit: T,
        HeldUnit { arrived, starts_group, bytes }: HeldUnit,
        length: Duration,
    ) -> bool {
        if starts_group {
            self.groups.push_back(HeldGroup { arrived, units: Vec::new(), bytes: 0 });
        }
        let Some(group) = self.groups.back_mut() else { return true };
        group.units.push(unit);
        group.bytes += bytes;
        self.bytes += bytes;
        self.total_bytes.fetch_add(bytes, Ordering::Relaxed);
        let has_space = self.bytes < RECORDING_PRE_ROLL_BYTES_MAX / 2
            && self.total_bytes.load(Ordering::Relaxed) < self.total_bytes_max / 2;
        let length = if has_space { length + self.reserve } else { length };
        self.drop_before(Now::from_micros(arrived.micros().saturating_sub(length.as_micros() as u64)));
        let groups = self.groups.len();
        while self.bytes > RECORDING_PRE_ROLL_BYTES_MAX && self.drop_oldest() {}
        // Over the common limit each path gives up its own groups, but not the newest, with which a clip begins.
        while self.total_bytes.load(Ordering::Relaxed) > self.total_bytes_max && self.groups.len() > 1 {
            self.drop_oldest();
        }
        self.groups.len() == groups
    }

    /// Removes all units, and returns those from the last group that began at or before `from`.
    pub(super) fn take(&mut self, from: Now) -> Vec<T> {
        self.drop_before(from);
        self.total_bytes.fetch_sub(std::mem::take(&mut self.bytes), Ordering::Relaxed);
        self.groups.drain(..).flat_map(|group| group.units).collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    pub(super) fn clear(&mut self) {
        while self.drop_oldest() {}
    }

    fn drop_before(&mut self, from: Now) {
        while self.groups.get(1).is_some_and(|second| second.arrived <= from) {
            self.drop_oldest();
        }
    }

    fn drop_oldest(&mut self) -> bool {
        let Some(group) = self.groups.pop_front() else { return false };
        self.bytes -= group.bytes;
        self.total_bytes.fetch_sub(group.bytes, Ordering::Relaxed);
        true
    }
}

impl<T> Drop for PreRoll<T> {
    fn drop(&mut self) {
        self.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_media::testing::cam;
    use weft_serve::session::testing::TestNode;

    const fn at(seconds: u64) -> Now {
        Now::from_micros(seconds * 1_000_000)
    }

    /// Pushes one unit per second, from 1 to 30, in groups of four. Also returns whether memory sufficed.
    fn filled(bytes: usize, total_bytes_max: usize) -> (PreRoll<u64>, bool) {
        let (mut pre_roll, mut fits) = (PreRoll::new(Arc::default(), total_bytes_max), true);
        for second in 1..=30 {
            let unit = HeldUnit { arrived: at(second), starts_group: second % 4 == 0, bytes };
            fits &= pre_roll.push(second, unit, Duration::from_secs(9));
        }
        (pre_roll, fits)
    }

    #[test]
    fn pre_roll_begins_with_a_group() {
        for (from, first) in [(0, 20), (23, 20), (24, 24), (30, 28)] {
            let (mut pre_roll, fits) = filled(1, usize::MAX);
            assert_eq!((pre_roll.take(at(from)), fits), ((first..=30).collect(), true));
            assert!(pre_roll.take(at(0)).is_empty());
        }
    }

    #[test]
    fn reserve_yields_to_other_paths() {
        for (total_bytes_max, first) in [(1000, 20), (16, 28)] {
            let (mut pre_roll, _) = filled(1, total_bytes_max);
            pre_roll.reserve = Duration::from_secs(15);
            assert!(pre_roll.push(
                31,
                HeldUnit { arrived: at(31), starts_group: false, bytes: 1 },
                Duration::from_secs(1)
            ));
            assert_eq!(pre_roll.take(at(0))[0], first);
        }
    }

    #[test]
    fn memory_limits_shorten_the_pre_roll() {
        let own_max = RECORDING_PRE_ROLL_BYTES_MAX;
        for (bytes, total, held) in [(own_max / 8, usize::MAX, 7), (own_max / 2, usize::MAX, 0), (1, 0, 3)] {
            let (mut pre_roll, fits) = filled(bytes, total);
            assert_eq!((pre_roll.take(at(0)).len(), fits), (held, false));
        }
    }

    #[actix::test]
    async fn running_event_is_extended() {
        let node = TestNode::start("paths: {cam: {recordPreRoll: 10s}}");
        let config = node.services.config.load().path(&cam()).unwrap().1.record.clone();
        let start = |current, now, before: Option<u64>, after: u64, is_protected| {
            let (before_micros, after_micros) = (before.map(|it| it * 1_000_000), after * 1_000_000);
            EventWindow::start(current, &EventStart { before_micros, after_micros, is_protected }, &config, at(now))
        };
        let shape = |event: EventWindow| (event.from, event.until, event.is_protected);
        let first = start(None, 100, Some(3), 20, true);
        assert_eq!(shape(first), (at(97), at(120), true));
        assert_eq!(shape(start(Some(first), 110, None, 5, false)), (at(97), at(120), true));
        assert_eq!(shape(start(Some(first), 110, None, 30, false)), (at(97), at(140), true));
        assert_eq!(shape(start(Some(first), 200, Some(60), 0, false)), (at(190), at(200), false));
    }
}
