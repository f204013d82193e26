//! Sizes replication batches to the link. Performs no I/O.

use std::time::Duration;

/// The smallest and first batch. It holds 256 small entries, and a single larger entry is sent alone.
const BATCH_BYTES_MIN: usize = 64 << 10;

/// The largest batch. Two maximum-size configurations exceed it.
pub(super) const BATCH_BYTES_MAX: usize = 4 << 20;

/// How long a batch should take beyond the round trip. Each acknowledgement is progress that a broken link cannot undo.
const BATCH_DURATION: Duration = Duration::from_millis(250);

/// A message of this size fits into the first flight of packets, and needs no extra time.
const FREE_BYTES: usize = 16 << 10;

/// The rate assumed for a first attempt, in bytes per second: 64 kbit/s. It is halved after each timeout.
const ASSUMED_RATE: f64 = 8000.0;
const HALVINGS_MAX: u32 = 2;

/// The time to add to a deadline for sending this much. It can be generous: a dead link ends its calls by itself.
pub(super) fn transfer_time(bytes: usize) -> Duration {
    Duration::from_secs_f64(bytes.saturating_sub(FREE_BYTES) as f64 / ASSUMED_RATE)
}

/// The batch size for one follower.
#[derive(Clone, Copy, Debug)]
pub(super) struct BatchBudget {
    bytes: usize,
    timeouts: u32,
}

impl BatchBudget {
    pub(super) const fn new() -> Self {
        Self { bytes: BATCH_BYTES_MIN, timeouts: 0 }
    }

    /// Returns how many of the entries with these sizes to send, at least one, and their total size.
    pub(super) fn fit(&self, sizes: impl Iterator<Item = usize>) -> (usize, usize) {
        let (mut count, mut total) = (0, 0);
        for size in sizes {
            if count > 0 && total + size > self.bytes {
                break;
            }
            (count, total) = (count + 1, total + size);
        }
        (count, total)
    }

    /// The time to add to the deadline of a batch.
    pub(super) fn transfer_time(&self, bytes: usize) -> Duration {
        transfer_time(bytes) * (1 << self.timeouts.min(HALVINGS_MAX))
    }

    /// Records that a batch was acknowledged, `took` after the first round trip.
    pub(super) fn acknowledged(&mut self, bytes: usize, took: Duration) {
        self.timeouts = 0;
        // A small batch says nothing about the link's rate.
        if bytes >= self.bytes / 2 {
            let fits = bytes as f64 * BATCH_DURATION.as_secs_f64() / took.as_secs_f64().max(0.001);
            self.bytes = (fits as usize).min(self.bytes * 4).clamp(BATCH_BYTES_MIN, BATCH_BYTES_MAX);
        }
    }

    /// Records that a batch was not acknowledged in time.
    pub(super) fn timed_out(&mut self) {
        *self = Self { timeouts: self.timeouts.saturating_add(1), ..Self::new() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The batch size after ten batches of 1 KB entries at this rate.
    fn settled(bytes_per_second: f64) -> usize {
        let mut budget = BatchBudget::new();
        for _ in 0..10 {
            let (_, bytes) = budget.fit(std::iter::repeat(1024));
            budget.acknowledged(bytes, Duration::from_secs_f64(bytes as f64 / bytes_per_second));
        }
        budget.bytes
    }

    #[test]
    fn follows_link_rate() {
        assert_eq!(settled(8e3), BATCH_BYTES_MIN);
        assert!((300_000..320_000).contains(&settled(1.25e6)));
        assert_eq!(settled(1e9), BATCH_BYTES_MAX);
    }

    #[test]
    fn large_entry_is_sent_alone() {
        let mut budget = BatchBudget::new();
        assert_eq!(budget.fit([1 << 20, 10].into_iter()), (1, 1 << 20));
        let first = budget.transfer_time(1 << 20);
        budget.timed_out();
        assert_eq!(budget.transfer_time(1 << 20), first * 2);
        assert_eq!(budget.transfer_time(1000), Duration::ZERO);
    }
}
