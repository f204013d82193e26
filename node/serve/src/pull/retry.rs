//! Retries a source with backoff and throttled logging.

use std::pin::pin;
use std::time::Duration;

use tokio::time::Instant;
use tracing::{info, warn};
use weft_cluster::PublishError;
use weft_cluster::trace::Trace;

use super::{PullContext, SourceEnd};

/// Pulls a source until it is stopped. Retries start sooner than MediaMTX's fixed 5 s.
pub async fn run_with_retries(pull: PullContext, attempt: impl AsyncFn(&PullContext) -> SourceEnd) {
    let (path, kind) = (&pull.path, pull.config.kind.name);
    info!(%path, source = kind, "source started");
    let mut backoff = Backoff::default();
    loop {
        let begun = Instant::now();
        let end = tokio::select! {
            biased;
            _turn = pull.record.pause() => watch_recovery(&pull, attempt(&pull)).await,
            () = pull.stop.cancelled() => SourceEnd::Stopped,
        };
        if is_final(&end) {
            pull.record.clear_failure();
            info!(%path, source = kind, "source stopped: {end}");
            return;
        }
        // A sender does not wait for the port to open again.
        let pause = if matches!(end, SourceEnd::Silent(_)) { Duration::ZERO } else { backoff.next(begun.elapsed()) };
        let reason = pull.record.fail(&end);
        if pull.record.logged.lock().should_log_failure(&reason, Instant::now()) {
            let next =
                if pause.is_zero() { "still listening".into() } else { format!("retrying in {} s", pause.as_secs()) };
            warn!(%path, source = kind, "source failed: {reason}; {next}");
            if let Some(summary) = end.summary() {
                Trace::Path(path).span("pull source").set("weft.session.kind", kind).fail(summary);
            }
        }
        tokio::select! {
            biased;
            () = pull.stop.cancelled() => {
                pull.record.clear_failure();
                info!(%path, source = kind, "source stopped");
                return;
            }
            () = tokio::time::sleep(pause) => {}
        }
    }
}

/// Runs an attempt and detects when a failing source delivers media again, regardless of protocol.
async fn watch_recovery(pull: &PullContext, attempt: impl Future<Output = SourceEnd>) -> SourceEnd {
    let mut attempt = pin!(attempt);
    let received = || pull.fabric.describe(&pull.path).map_or(0, |path| path.inbound_bytes);
    let before = received();
    while pull.record.is_failing() {
        tokio::select! {
            biased;
            end = &mut attempt => return end,
            () = tokio::time::sleep(RECOVERY_POLL_INTERVAL) => {}
        }
        let by_now = received();
        if by_now != 0 && by_now != before && pull.fabric.is_online_here(&pull.path) {
            pull.record.clear_failure();
            if pull.record.logged.lock().should_log_recovery(Instant::now()) {
                info!(path = %pull.path, source = pull.config.kind.name, "source recovered");
            }
        }
    }
    attempt.await
}

/// Bounds how long the API takes to show a recovery.
const RECOVERY_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Whether retrying is pointless.
const fn is_final(end: &SourceEnd) -> bool {
    matches!(
        end,
        SourceEnd::Stopped
            | SourceEnd::Refused(PublishError::Draining | PublishError::NotConfigured)
            | SourceEnd::Fabric(weft_cluster::path::EndReason::Shutdown)
    )
}

/// Throttles the failure messages of a source or forward. Performs no I/O.
///
/// An offline camera would produce 17,000 lines a day, so each reason is logged at most once an hour.
#[derive(Debug, Default)]
pub(crate) struct RetryLogThrottle {
    /// Each reason and when it was last logged.
    reasons: Vec<(String, Instant)>,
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

impl RetryLogThrottle {
    /// Whether to log this failure.
    pub(crate) fn should_log_failure(&mut self, reason: &str, now: Instant) -> bool {
        if self.healthy_since.take().is_some_and(|since| now - since >= FLAP_WINDOW) {
            self.reasons.clear();
        }
        self.reasons.retain(|(_, logged_at)| now - *logged_at < REPEAT_INTERVAL);
        if self.reasons.len() == REASONS_MAX || self.reasons.iter().any(|(known, _)| known == reason) {
            return false;
        }
        self.reasons.push((reason.to_owned(), now));
        self.is_failing = true;
        true
    }

    /// Records a recovery and returns whether to log it.
    pub(crate) fn should_log_recovery(&mut self, now: Instant) -> bool {
        self.healthy_since = Some(now);
        core::mem::take(&mut self.is_failing)
    }
}

/// How long to wait between attempts. Pure.
#[derive(Debug, Default)]
pub(crate) struct Backoff {
    failures: u32,
}

/// The first delay, which gives a server time to recover from a dropped connection.
const BACKOFF_MIN: Duration = Duration::from_secs(1);

/// The longest delay. It is short because cameras recover on their own and viewers are waiting.
const BACKOFF_MAX: Duration = Duration::from_secs(5);

/// An attempt that lasts this long resets the backoff.
const BACKOFF_RESET: Duration = Duration::from_secs(10);

impl Backoff {
    /// Returns the delay after an attempt of the given duration.
    pub(crate) fn next(&mut self, lasted: Duration) -> Duration {
        if lasted >= BACKOFF_RESET {
            self.failures = 0;
        }
        let pause = BACKOFF_MIN.saturating_mul(1 << self.failures.min(8)).min(BACKOFF_MAX);
        self.failures += 1;
        pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_grows_and_resets() {
        let mut backoff = Backoff::default();
        let mut after = |secs| backoff.next(Duration::from_secs(secs)).as_secs();
        assert_eq!([after(0), after(0), after(0), after(0), after(3)], [1, 2, 4, 5, 5]);
        assert_eq!([after(60), after(0)], [1, 2]);
    }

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
