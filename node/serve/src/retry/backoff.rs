//! The pause between two attempts.

use std::time::Duration;

use weft_cluster::Backoff;

/// How long to wait between attempts. Pure.
#[derive(Debug)]
pub(crate) struct ReconnectBackoff(Backoff);

/// The first delay, which gives a server time to recover from a dropped connection.
const BACKOFF_MIN: Duration = Duration::from_secs(1);

/// The longest delay. It is short because cameras recover on their own and viewers are waiting.
const BACKOFF_MAX: Duration = Duration::from_secs(5);

/// An attempt that lasts this long resets the backoff.
const BACKOFF_RESET: Duration = Duration::from_secs(10);

impl Default for ReconnectBackoff {
    fn default() -> Self {
        Self::starting_at(BACKOFF_MIN)
    }
}

impl ReconnectBackoff {
    pub(crate) const fn starting_at(first: Duration) -> Self {
        Self(Backoff::new(first, BACKOFF_MAX))
    }

    /// Returns the delay after an attempt of the given duration.
    pub(crate) fn next(&mut self, lasted: Duration) -> Duration {
        if lasted >= BACKOFF_RESET {
            self.0.reset();
        }
        self.0.next_delay()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_grows_and_resets() {
        let mut backoff = ReconnectBackoff::default();
        let mut after = |secs| backoff.next(Duration::from_secs(secs)).as_secs();
        assert_eq!([after(0), after(0), after(0), after(0), after(3)], [1, 2, 4, 5, 5]);
        assert_eq!([after(60), after(0)], [1, 2]);
    }
}
