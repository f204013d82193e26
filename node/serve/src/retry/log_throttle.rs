//! Keeps a failure that repeats from filling the log.

use std::time::Duration;

use tokio::time::Instant;
use weft_cluster::LogThrottle;

/// Throttles the failure messages of a source or forward. Performs no I/O.
///
/// An offline camera would produce 17,000 lines a day, so each reason is logged at most once an hour.
#[derive(Debug)]
pub(crate) struct RetryLogThrottle {
    reasons: LogThrottle<String>,
    /// A failure has been logged, but no recovery yet.
    is_failing: bool,
    healthy_since: Option<Instant>,
}

/// How often a persistent reason is logged.
const REPEAT_INTERVAL: Duration = Duration::from_secs(3600);

/// The limit on distinct reasons per hour, for servers whose message differs every time.
const REASONS_MAX: usize = 8;

/// A failure after this much uptime is new. An earlier one counts as flapping.
const FLAP_WINDOW: Duration = Duration::from_secs(60);

impl Default for RetryLogThrottle {
    fn default() -> Self {
        Self { reasons: LogThrottle::keyed(REPEAT_INTERVAL, REASONS_MAX), is_failing: false, healthy_since: None }
    }
}

impl RetryLogThrottle {
    /// Whether to log this failure.
    pub(crate) fn should_log_failure(&mut self, reason: &str, now: Instant) -> bool {
        if self.healthy_since.take().is_some_and(|since| now - since >= FLAP_WINDOW) {
            self.reasons.clear();
        }
        let is_due = self.reasons.record(reason.to_owned(), now).is_some();
        self.is_failing |= is_due;
        is_due
    }

    /// Records a recovery and returns whether to log it.
    pub(crate) fn should_log_recovery(&mut self, now: Instant) -> bool {
        self.healthy_since = Some(now);
        core::mem::take(&mut self.is_failing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn persistent_failure_is_logged_hourly() {
        let (mut logged, start) = (RetryLogThrottle::default(), Instant::now());
        let lines =
            (0..86_400).step_by(5).filter(|at| logged.should_log_failure("off", start + Duration::from_secs(*at)));
        assert_eq!(lines.count(), 24);
        let reasons =
            (0..1000).filter(|n| logged.should_log_failure(&n.to_string(), start + Duration::from_secs(90_000)));
        assert_eq!(reasons.count(), REASONS_MAX);
    }

    #[test]
    fn flapping_is_not_logged() {
        let (mut logged, start) = (RetryLogThrottle::default(), Instant::now());
        let at = |secs| start + Duration::from_secs(secs);
        assert!(logged.should_log_failure("off", at(0)) && !logged.should_log_failure("off", at(5)));
        assert!(logged.should_log_recovery(at(10)) && !logged.should_log_recovery(at(11)));
        assert!(!logged.should_log_failure("off", at(20)), "it flaps");
        assert!(!logged.should_log_recovery(at(25)), "the failure was not logged");
        assert!(logged.should_log_failure("off", at(90)));
    }
}
