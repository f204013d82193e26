//! Derives a timeout from a link's recent round-trip times. Performs no I/O.

use std::collections::VecDeque;
use std::time::Duration;

/// With one sample per 50 ms tick, this covers 1.6 s.
const SAMPLES_MAX: usize = 32;

/// This covers 1 s between core nodes, and 10 s with an edge.
const SHORTEST_OF: usize = 20;

const PERCENTILE: usize = 90;

/// Headroom over the percentile. openraft abandons a heartbeat after one interval, so an interval near the usual round trip
/// costs the leader its lease.
const MARGIN_PERCENT: u32 = 150;

/// Delays above this multiple of the minimum are attributed to a busy machine, not to the link. Load on a LAN therefore does
/// not slow down failover.
const SPREAD_MAX: u32 = 4;

/// The latest round-trip samples of a link.
#[derive(Clone, Debug, Default)]
pub(super) struct RttWindow {
    samples: VecDeque<Duration>,
}

impl RttWindow {
    pub(super) fn push(&mut self, round_trip: Duration) {
        if self.samples.len() == SAMPLES_MAX {
            self.samples.pop_front();
        }
        self.samples.push_back(round_trip);
    }

    /// The shortest recent sample. It describes the link, whereas the others also describe how busy its ends are.
    pub(super) fn shortest(&self) -> Option<Duration> {
        self.samples.iter().rev().take(SHORTEST_OF).min().copied()
    }

    /// How long to allow for a round trip on this link; `None` before the first sample.
    pub(super) fn timeout(&self) -> Option<Duration> {
        let mut sorted = Vec::from(self.samples.clone());
        sorted.sort_unstable();
        let high = *sorted.get(sorted.len() * PERCENTILE / 100)?;
        Some(high.min(sorted[0] * SPREAD_MAX) * MARGIN_PERCENT / 100)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timeout_ms(samples: impl IntoIterator<Item = u64>) -> Option<u128> {
        let mut window = RttWindow::default();
        samples.into_iter().for_each(|ms| window.push(Duration::from_millis(ms)));
        window.timeout().map(|timeout| timeout.as_millis())
    }

    #[test]
    fn timeout_exceeds_the_usual_round_trip() {
        assert_eq!(timeout_ms([]), None);
        assert_eq!(timeout_ms([80]), Some(120));
        assert_eq!(timeout_ms([76, 84, 86, 90].repeat(8)), Some(135));
    }

    #[test]
    fn outliers_are_ignored() {
        assert_eq!(timeout_ms([vec![80; 29], vec![900; 3]].concat()), Some(120));
    }

    #[test]
    fn lan_load_does_not_inflate_timeout() {
        assert_eq!(timeout_ms([1, 90, 200, 60].repeat(8)), Some(6));
    }

    #[test]
    fn old_samples_expire() {
        assert_eq!(timeout_ms([[1; SAMPLES_MAX], [300; SAMPLES_MAX]].concat()), Some(450));
    }

    #[test]
    fn shortest_ignores_load_but_follows_the_route() {
        let mut window = RttWindow::default();
        let mut shortest_after = |ms| {
            window.push(Duration::from_millis(ms));
            window.shortest().unwrap().as_millis()
        };
        assert!([1, 90, 200, 60].repeat(30).into_iter().all(|ms| shortest_after(ms) == 1));
        assert_eq!([150; SHORTEST_OF].map(shortest_after).last(), Some(&150));
    }
}
