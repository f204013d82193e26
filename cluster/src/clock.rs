//! The node's clocks. No other part of the fabric reads the wall clock.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::time::Instant;

use weft_proto::time::{Now, WallClock};

/// A monotonic clock shared by all parts of a node, paired with the wall clock.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    start: Instant,
    /// In the simulation, Unix time in microseconds at the clock's start. Elapsed monotonic time is added to it.
    simulated_start: Option<&'static AtomicI64>,
}

impl Clock {
    /// Starts a clock whose [`Now`] begins at one hour, so that subtracting a short duration never underflows.
    pub fn start() -> Self {
        Self { start: Instant::now(), simulated_start: None }
    }

    /// Starts a simulated clock. It follows the runtime's time, which may be paused. Its wall clock is `start_micros`
    /// plus the elapsed time.
    #[cfg(test)]
    pub(crate) fn simulated(start_micros: &'static AtomicI64) -> Self {
        Self { start: Instant::now(), simulated_start: Some(start_micros) }
    }

    /// Returns the current monotonic time.
    pub fn now(&self) -> Now {
        Now::from_micros(HEAD_START_MICROS + u64::try_from(self.start.elapsed().as_micros()).unwrap_or(u64::MAX / 2))
    }

    /// Reads both clocks as close together as possible. Their difference is used to detect wall clock steps, so the
    /// reading is retried if there was a delay in between.
    pub(crate) fn both(&self) -> (Now, WallClock) {
        let read = || (self.now(), self.wall(), self.now());
        let (mut before, mut wall, mut after) = read();
        for _ in 0..READ_RETRIES {
            if after.since(before) < READ_GAP_MAX {
                break;
            }
            (before, wall, after) = read();
        }
        (before, wall)
    }

    /// Converts `at` to an instant for the runtime's timers.
    pub fn instant(&self, at: Now) -> std::time::Instant {
        self.start.into_std() + Duration::from_micros(at.micros().saturating_sub(HEAD_START_MICROS))
    }

    /// Returns the current wall clock time. Only for display and capture times: correctness never depends on it.
    pub fn wall(&self) -> WallClock {
        if let Some(start) = self.simulated_start {
            let passed = i64::try_from(self.start.elapsed().as_micros()).unwrap_or(i64::MAX);
            return WallClock::from_unix_micros(start.load(Ordering::Relaxed).saturating_add(passed));
        }
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        WallClock::from_unix_micros(i64::try_from(since.as_micros()).unwrap_or(i64::MAX))
    }
}

const HEAD_START_MICROS: u64 = 3_600_000_000;

/// Two consecutive clock readings are closer than this, unless the thread was preempted in between.
const READ_GAP_MAX: Duration = Duration::from_millis(1);

/// Limits retries: a thread that is preempted three times in a row has bigger problems.
const READ_RETRIES: u32 = 2;
