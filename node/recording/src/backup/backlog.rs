//! Detects a queue of uploads that does not shrink. Performs no I/O.
//!
//! Segments arrive in bursts, so the length of a healthy queue goes up and down. Only its lowest length in a period says
//! whether the uploads keep up.

use std::time::Duration;

use tokio::time::Instant;

/// A period lasts as long as a segment, but at least this long.
const PERIOD_MIN: Duration = Duration::from_secs(120);

/// Watches the length of one queue.
#[derive(Debug, Default)]
pub(super) struct BacklogWatch {
    /// The start of this period, and the lowest length in it. `None` while the queue is empty.
    period: Option<(Instant, usize)>,
    /// The lowest length in the previous period.
    previous_low: Option<usize>,
    is_stuck: bool,
}

impl BacklogWatch {
    /// Records the queue's length, and returns whether it has failed to shrink.
    pub(super) fn update(&mut self, length: usize, segment: Duration, now: Instant) -> bool {
        if length == 0 {
            *self = Self::default();
            return false;
        }
        let (begun, low) = self.period.get_or_insert((now, length));
        *low = length.min(*low);
        let has_shrunk = self.previous_low.is_some_and(|previous| *low < previous);
        self.is_stuck &= !has_shrunk;
        if now - *begun >= segment.max(PERIOD_MIN) {
            self.is_stuck = self.previous_low.is_some() && !has_shrunk;
            self.previous_low = Some(*low);
            self.period = Some((now, length));
        }
        self.is_stuck
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Feeds a length for every ten minutes, with segments of an hour. Returns the minutes at which it was stuck.
    fn stuck_minutes(lengths: impl IntoIterator<Item = usize>) -> Vec<u64> {
        let mut watch = BacklogWatch::default();
        let start = Instant::now();
        let mut stuck = Vec::new();
        for (minute, length) in (0..).step_by(10).zip(lengths) {
            if watch.update(length, Duration::from_secs(3600), start + Duration::from_secs(minute * 60)) {
                stuck.push(minute);
            }
        }
        stuck
    }

    #[test]
    fn bursts_on_a_thin_line_are_healthy() {
        assert_eq!(stuck_minutes([4, 4, 3, 2, 1, 0].repeat(24)), [0_u64; 0]);
    }

    #[test]
    fn long_backlog_that_shrinks_is_healthy() {
        let lengths = (0..24).flat_map(|hour| (0..6).map(move |step| 100 - hour * 2 - step));
        assert_eq!(stuck_minutes(lengths), [0_u64; 0]);
    }

    #[test]
    fn growing_backlog_is_stuck_until_it_shrinks() {
        let lengths = [4, 4, 3, 3, 2, 2, 6, 6, 5, 5, 4, 4, 8, 8, 5, 3, 1];
        assert_eq!(stuck_minutes(lengths), [120, 130, 140]);
    }
}
