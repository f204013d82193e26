//! Detects that a node's log stays behind the leader's. Performs no I/O.

use std::time::Duration;

use weft_proto::time::Now;

/// A follower is always a little behind. It lags once it has not reached a known index within this time.
const LAG_AFTER: Duration = Duration::from_secs(1);

/// Compares this node's progress with the indexes that the leader announces.
#[derive(Clone, Debug, Default)]
pub(crate) struct LagTracker {
    /// The highest announced index.
    latest: u64,
    /// The index that this node is trying to reach, and since when.
    target: Option<(u64, Now)>,
    /// Whether the previous target took too long. The node then lags until it reaches one in time.
    is_lagging: bool,
}

impl LagTracker {
    /// Records that the leader has applied the log up to this index.
    pub(crate) fn announced(&mut self, index: u64) {
        self.latest = self.latest.max(index);
    }

    /// Whether an index above this one was announced.
    pub(crate) const fn is_beyond(&self, index: u64) -> bool {
        self.latest > index
    }

    /// Records this node's progress. Called on every tick.
    pub(crate) fn update(&mut self, applied: u64, allowance: Duration, now: Now) {
        let is_late = self.target.is_some_and(|(_, since)| now.since(since) >= LAG_AFTER + allowance);
        if self.target.is_none_or(|(target, _)| applied >= target) {
            self.target = (applied < self.latest).then_some((self.latest, now));
            self.is_lagging = is_late && self.target.is_some();
        } else {
            self.is_lagging |= is_late;
        }
    }

    /// The number of entries that this node is missing, if it lags.
    pub(crate) fn behind(&self, applied: u64) -> Option<u64> {
        self.is_lagging.then(|| self.latest.saturating_sub(applied))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn behind(lag: &mut LagTracker, applied: u64, millis: u64) -> Option<u64> {
        lag.update(applied, Duration::ZERO, Now::from_micros(millis * 1000));
        lag.behind(applied)
    }

    #[test]
    fn busy_follower_does_not_lag() {
        let mut lag = LagTracker::default();
        for step in 0..100 {
            lag.announced(step * 10 + 10);
            assert_eq!(behind(&mut lag, step * 10, step * 50), None);
        }
    }

    #[test]
    fn lags_until_caught_up() {
        let mut lag = LagTracker::default();
        lag.announced(100);
        assert_eq!([behind(&mut lag, 10, 0), behind(&mut lag, 20, 1000)], [None, Some(80)]);
        lag.announced(200);
        assert_eq!([behind(&mut lag, 100, 5000), behind(&mut lag, 200, 5050)], [Some(100), None]);
    }
}
