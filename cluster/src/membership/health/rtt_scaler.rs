//! Scales the cluster timings to the round-trip time between nodes. Performs no I/O.
//!
//! The base timings assume a round trip of at most one heartbeat interval. For longer round trips, all timings are
//! multiplied by an integer factor. A single-site cluster therefore uses exactly the documented timings, and other
//! clusters get timings that are long enough for their links.

use std::time::Duration;

use weft_proto::time::Now;

/// Tracks the longest round trip to the other voters and derives a scale factor.
#[derive(Clone, Debug)]
pub(crate) struct RttScaler {
    /// The longest round trip that the base timings support.
    step: Duration,
    factor: u32,
    /// The change that recent samples call for.
    other: Option<PendingScale>,
}

#[derive(Clone, Copy, Debug)]
struct PendingScale {
    is_longer: bool,
    since: Now,
    /// The factor closest to the current one among the samples since then.
    factor: u32,
}

/// How long all samples must be higher before scaling up. A busy machine delays some round trips, but rarely all.
const SCALE_UP_AFTER: Duration = Duration::from_secs(1);

/// How long all samples must be lower before scaling down. Long timings only slow down failover, while short ones cause
/// spurious elections.
const SCALE_DOWN_AFTER: Duration = Duration::from_secs(10);

/// With 40 ms heartbeats this allows a round trip of one second, more than any terrestrial link needs.
const FACTOR_MAX: u32 = 25;

impl RttScaler {
    /// Creates a scaler for base timings that support round trips up to `step`.
    pub(crate) const fn new(step: Duration) -> Self {
        Self { step, factor: 1, other: None }
    }

    /// Takes the round trip to allow for, margin included. Returns the new factor for the timings if it changes.
    pub(crate) fn update(&mut self, round_trip: Option<Duration>, now: Now) -> Option<u32> {
        let wanted = self.wanted(round_trip?);
        if wanted == self.factor {
            self.other = None;
            return None;
        }
        let is_longer = wanted > self.factor;
        let known = self.other.filter(|other| other.is_longer == is_longer);
        let other = known.map_or(PendingScale { is_longer, since: now, factor: wanted }, |known| {
            let factor = if is_longer { known.factor.min(wanted) } else { known.factor.max(wanted) };
            PendingScale { factor, ..known }
        });
        self.other = Some(other);
        let delay = if is_longer { SCALE_UP_AFTER } else { SCALE_DOWN_AFTER };
        if now.since(other.since) < delay {
            return None;
        }
        self.other = None;
        self.factor = other.factor;
        Some(other.factor)
    }

    /// The longest round trip that the current timings support.
    pub(crate) fn max_round_trip(&self) -> Duration {
        self.step * self.factor
    }

    fn wanted(&self, round_trip: Duration) -> u32 {
        ratio(round_trip, self.step).min(FACTOR_MAX)
    }
}

/// How many times `step` is needed to cover `whole`; at least once.
pub(crate) fn ratio(whole: Duration, step: Duration) -> u32 {
    u32::try_from(whole.as_micros().div_ceil(step.as_micros().max(1))).unwrap_or(u32::MAX).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEP: Duration = Duration::from_millis(40);

    /// Feeds one sample every 50 ms. Returns the time and factor of each change.
    fn changes(round_trips: impl IntoIterator<Item = u64>) -> Vec<(u64, u32)> {
        let mut distance = RttScaler::new(STEP);
        let look = |(n, ms): (u64, u64)| {
            let at = n * 50;
            Some((at, distance.update(Some(Duration::from_millis(ms)), Now::from_micros(at * 1000))?))
        };
        (0..).zip(round_trips).filter_map(look).collect()
    }

    fn of(ms: u64, count: usize) -> impl Iterator<Item = u64> {
        std::iter::repeat_n(ms, count)
    }

    #[test]
    fn single_site_keeps_base_timings() {
        assert_eq!(changes(of(0, 1000).chain(of(40, 1000))), []);
        // An intermittently busy machine changes nothing.
        assert_eq!(changes((0..1000).map(|n| if n % 10 == 0 { 1 } else { 90 })), []);
    }

    #[test]
    fn scales_up_after_one_second() {
        assert_eq!(changes(of(41, 100)), [(1000, 2)]);
        assert_eq!(changes(of(300, 100)), [(1000, 8)]);
        assert_eq!(changes(of(60_000, 100)), [(1000, FACTOR_MAX)]);
        // The smallest factor wins, so sustained delay is followed and spikes are ignored.
        assert_eq!(changes(of(100, 10).chain(of(900, 10)).chain(of(100, 10))), [(1000, 3)]);
    }

    #[test]
    fn scales_down_after_ten_seconds() {
        let back = of(300, 40).chain(of(1, 199)).chain(of(90, 1)).chain(of(1, 250));
        // The 90 ms sample limits the first reduction to 3. After another 10 s the factor drops to 1.
        assert_eq!(changes(back), [(1000, 8), (12_000, 3), (22_050, 1)]);
    }

    #[test]
    fn no_change_without_samples() {
        let mut distance = RttScaler::new(STEP);
        assert_eq!(distance.update(None, Now::from_micros(0)), None);
        assert_eq!(distance.max_round_trip(), STEP);
    }
}
