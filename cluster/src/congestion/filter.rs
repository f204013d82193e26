//! Windowed filters for the maximum rate and the minimum round-trip time (RTT). Pure.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Window of the rate filter, in round trips.
const ROUNDS: u64 = 10;

/// Tracks the maximum rate over the last [`ROUNDS`] round trips.
#[derive(Clone, Debug, Default)]
pub(super) struct MaxRateFilter {
    /// Pairs of round trip and rate, with strictly decreasing rates.
    kept: VecDeque<(u64, f64)>,
}

impl MaxRateFilter {
    pub(super) fn get(&self) -> f64 {
        self.kept.front().map_or(0.0, |(_, value)| *value)
    }

    pub(super) fn note(&mut self, round: u64, value: f64) {
        while self.kept.back().is_some_and(|(_, known)| *known <= value) {
            self.kept.pop_back();
        }
        self.kept.push_back((round, value));
        while self.kept.front().is_some_and(|(noted, _)| noted + ROUNDS < round) {
            self.kept.pop_front();
        }
    }

    /// Discards all but the newest sample, because the link has changed.
    pub(super) fn forget_older(&mut self) {
        self.kept = self.kept.pop_back().into_iter().collect();
    }
}

/// Window of the RTT filter, in seconds.
const SECONDS: usize = 10;

/// The assumed RTT before the first sample.
const INITIAL_RTT: Duration = Duration::from_millis(50);

/// Tracks the minimum RTT over the last [`SECONDS`] seconds.
#[derive(Clone, Debug)]
pub(super) struct MinRttFilter {
    /// The minimum of each past second.
    past: VecDeque<Duration>,
    present: Option<Duration>,
    since: Instant,
}

impl MinRttFilter {
    pub(super) const fn new(now: Instant) -> Self {
        Self { past: VecDeque::new(), present: None, since: now }
    }

    pub(super) fn get(&self) -> Duration {
        self.past.iter().copied().chain(self.present).min().unwrap_or(INITIAL_RTT)
    }

    pub(super) fn note(&mut self, value: Duration) {
        self.present = Some(self.present.map_or(value, |known| known.min(value)));
    }

    /// Advances the window once per second, and returns the minimum of the second that has just ended.
    pub(super) fn turn(&mut self, now: Instant) -> Option<Duration> {
        if now.saturating_duration_since(self.since) < Duration::from_secs(1) {
            return None;
        }
        self.since = now;
        let least = self.present.take()?;
        self.past.push_back(least);
        if self.past.len() > SECONDS {
            self.past.pop_front();
        }
        Some(least)
    }

    /// Replaces all samples with a freshly probed value.
    pub(super) fn set(&mut self, value: Duration) {
        self.past.clear();
        self.present = Some(value);
    }
}
