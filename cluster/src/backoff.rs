//! Exponential backoff: the delay between attempts grows up to a limit. Reads no clock.

use std::time::Duration;

/// The delays between the attempts of one operation.
#[derive(Clone, Debug)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    factor: u32,
    last: Duration,
}

impl Backoff {
    /// Creates a backoff whose delays start at `first` and double up to `max`.
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max, factor: 2, last: Duration::ZERO }
    }

    /// Makes the delays grow by another factor than two.
    #[must_use]
    pub const fn with_factor(mut self, factor: u32) -> Self {
        self.factor = factor;
        self
    }

    /// Returns the delay before the next attempt, and advances.
    pub fn next_delay(&mut self) -> Duration {
        self.last = self.last.saturating_mul(self.factor).max(self.first).min(self.max);
        self.last
    }

    /// Returns the last delay, or zero if there has been none since the start or a reset.
    pub const fn last_delay(&self) -> Duration {
        self.last
    }

    /// Like [`Self::next_delay`], if the other side has asked for a delay. Later delays grow from this one.
    pub fn requested_delay(&mut self, requested: Duration) -> Duration {
        self.last = requested.min(self.max);
        self.last
    }

    /// Starts again at the first delay.
    pub const fn reset(&mut self) {
        self.last = Duration::ZERO;
    }

    /// Returns the delay that follows this many earlier ones, for a caller that counts its attempts itself.
    pub fn delay_after(&self, earlier: u32) -> Duration {
        self.first.saturating_mul(self.factor.saturating_pow(earlier)).min(self.max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BACKOFF: Backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(15));

    #[test]
    fn delay_doubles_up_to_the_limit() {
        let mut backoff = BACKOFF;
        assert_eq!([(); 5].map(|()| backoff.next_delay().as_secs()), [2, 4, 8, 15, 15]);
        assert_eq!(backoff.last_delay().as_secs(), 15);
        assert_eq!([0, 1, 2, 3, u32::MAX].map(|count| BACKOFF.delay_after(count).as_secs()), [2, 4, 8, 15, 15]);
    }

    #[test]
    fn factor_sets_the_growth() {
        let mut backoff = BACKOFF.with_factor(5);
        assert_eq!([(); 3].map(|()| backoff.next_delay().as_secs()), [2, 10, 15]);
        assert_eq!(backoff.delay_after(1).as_secs(), 10);
    }

    #[test]
    fn reset_returns_to_the_first_delay() {
        let mut backoff = BACKOFF;
        backoff.next_delay();
        backoff.reset();
        assert_eq!(backoff.last_delay(), Duration::ZERO);
        assert_eq!(backoff.next_delay().as_secs(), 2);
    }

    #[test]
    fn requested_delay_is_limited_and_doubled() {
        let mut backoff = BACKOFF;
        assert_eq!(backoff.requested_delay(Duration::from_secs(60)).as_secs(), 15);
        assert_eq!(backoff.requested_delay(Duration::from_secs(3)).as_secs(), 3);
        assert_eq!(backoff.next_delay().as_secs(), 6);
    }
}
