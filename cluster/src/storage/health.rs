//! The state of the data folder's disk, as the node's durable writes show it.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::faults::DiskFaults;
use crate::raft::{DiskFailure, DiskLatency};

/// A durable write that takes this long is slow. A spinning disk needs a fifth of it.
const SLOW_WRITE: Duration = Duration::from_millis(100);

/// The verdict changes after this many writes in a row have contradicted it, so one snapshot makes no disk slow.
const STREAK: u8 = 3;

/// What the durable writes have shown about a disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct DiskCondition {
    /// Why writes fail, if they do.
    pub failure: Option<String>,
    /// How long the oldest unfinished write has been running.
    pub waiting: Duration,
    /// The duration of the latest slow write, if the disk is slow.
    pub slow_write: Option<Duration>,
    /// Whether more writes are needed to tell that the disk is slow, or that it no longer is.
    pub needs_probe: bool,
}

/// The disk's state, shared by all threads that write to it.
#[derive(Debug, Default)]
pub(super) struct DiskHealth {
    is_alone: AtomicBool,
    cause: Mutex<Option<String>>,
    times: Mutex<WriteTimes>,
    pub(super) faults: DiskFaults,
}

/// Judges the speed of a disk. Performs no I/O.
#[derive(Debug, Default)]
struct WriteTimes {
    /// The start of each unfinished write.
    running: Vec<Instant>,
    is_slow: bool,
    /// The latest writes that contradict `is_slow`.
    streak: u8,
    latest: Duration,
    latest_slow: Duration,
}

impl DiskHealth {
    pub(super) fn stand_alone(&self) {
        self.is_alone.store(true, Ordering::Release);
    }

    pub(super) fn is_alone(&self) -> bool {
        self.is_alone.load(Ordering::Acquire)
    }

    pub(super) fn set_failure(&self, cause: Option<String>) {
        *self.cause.lock() = cause;
    }

    pub(super) fn failure(&self) -> Option<DiskFailure> {
        let cause = self.cause.lock().clone()?;
        Some(DiskFailure { cause, waits: !self.is_alone() })
    }

    /// Runs a write with its fsync, and measures it. Injected faults apply.
    pub(super) fn write(&self, write: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let begun = Instant::now();
        self.times.lock().begin(begun);
        let result = self.faults.around(write);
        self.times.lock().finish(begun, Instant::now());
        result
    }

    pub(super) fn latency(&self) -> DiskLatency {
        let times = self.times.lock();
        DiskLatency { latest: times.latest, waiting: times.waiting(Instant::now()) }
    }

    pub(super) fn condition(&self) -> DiskCondition {
        let failure = self.cause.lock().clone();
        DiskCondition { failure, ..self.times.lock().condition(Instant::now()) }
    }
}

impl WriteTimes {
    fn begin(&mut self, now: Instant) {
        self.running.push(now);
    }

    fn finish(&mut self, begun: Instant, now: Instant) {
        if let Some(index) = self.running.iter().position(|running| *running == begun) {
            self.running.swap_remove(index);
        }
        self.latest = now - begun;
        let is_slow = self.latest >= SLOW_WRITE;
        if is_slow {
            self.latest_slow = self.latest;
        }
        self.streak = if is_slow == self.is_slow { 0 } else { self.streak + 1 };
        if self.streak == STREAK {
            self.is_slow = is_slow;
            self.streak = 0;
        }
    }

    fn waiting(&self, now: Instant) -> Duration {
        self.running.iter().min().map_or(Duration::ZERO, |begun| now - *begun)
    }

    fn condition(&self, now: Instant) -> DiskCondition {
        DiskCondition {
            failure: None,
            waiting: self.waiting(now),
            slow_write: self.is_slow.then_some(self.latest_slow),
            needs_probe: self.running.is_empty() && (self.is_slow || self.streak > 0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_writes(millis: &[u64]) -> DiskCondition {
        let mut times = WriteTimes::default();
        let mut now = Instant::now();
        for millis in millis {
            let begun = now;
            times.begin(begun);
            now += Duration::from_millis(*millis);
            times.finish(begun, now);
        }
        times.condition(now)
    }

    #[test]
    fn single_slow_writes_are_tolerated() {
        let suspected = after_writes(&[2, 900, 900]);
        assert_eq!(suspected.slow_write, None);
        assert!(suspected.needs_probe);
        assert_eq!(after_writes(&[900, 900, 2, 900, 2]), DiskCondition::default());
    }

    #[test]
    fn slow_disk_needs_a_streak_to_recover() {
        assert_eq!(after_writes(&[250, 250, 300, 2, 2]).slow_write, Some(Duration::from_millis(300)));
        assert_eq!(after_writes(&[250, 250, 300, 2, 2, 2]), DiskCondition::default());
    }

    #[test]
    fn unfinished_write_is_seen() {
        let mut times = WriteTimes::default();
        let begun = Instant::now();
        times.begin(begun);
        times.begin(begun + Duration::from_secs(4));
        assert_eq!(times.condition(begun + Duration::from_secs(5)).waiting, Duration::from_secs(5));
    }
}
