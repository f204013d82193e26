//! Tries a source again and again, and says so without filling the log.

use std::pin::pin;
use std::time::Duration;

use tokio::time::Instant;
use tracing::{info, warn};
use weft_cluster::PublishError;

use super::{PullContext, SourceEnd};

/// Pulls until it is enough. A source that fails is tried again, sooner than MediaMTX does it after 5 s.
pub async fn keep(pull: PullContext, attempt: impl AsyncFn(&PullContext) -> SourceEnd) {
    let (path, kind) = (&pull.path, pull.config.kind.name);
    info!(%path, source = kind, "source started");
    let mut backoff = Backoff::default();
    loop {
        let begun = Instant::now();
        let end = watched(&pull, attempt(&pull)).await;
        if is_final(&end) {
            pull.record.mend();
            info!(%path, source = kind, "source stopped: {end}");
            return;
        }
        let (pause, reason) = (backoff.next(begun.elapsed()), pull.record.fail(&end));
        if pull.record.logged.lock().is_news(&reason, Instant::now()) {
            warn!(%path, source = kind, "source failed: {reason}; retrying in {} s", pause.as_secs());
        }
        tokio::select! {
            biased;
            () = pull.stop.cancelled() => {
                pull.record.mend();
                info!(%path, source = kind, "source stopped");
                return;
            }
            () = tokio::time::sleep(pause) => {}
        }
    }
}

/// An attempt at a source that has failed before: notes when it gives media again, whichever protocol it is of.
async fn watched(pull: &PullContext, attempt: impl Future<Output = SourceEnd>) -> SourceEnd {
    let mut attempt = pin!(attempt);
    let received = || pull.fabric.describe(&pull.path).map_or(0, |path| path.inbound_bytes);
    let before = received();
    while pull.record.is_troubled() {
        tokio::select! {
            biased;
            end = &mut attempt => return end,
            () = tokio::time::sleep(LOOK_EVERY) => {}
        }
        let by_now = received();
        if by_now != 0 && by_now != before && pull.fabric.is_online_here(&pull.path) {
            pull.record.mend();
            if pull.record.logged.lock().is_well(Instant::now()) {
                info!(path = %pull.path, source = pull.config.kind.name, "source recovered");
            }
        }
    }
    attempt.await
}

/// How soon the API shows that a source is well again.
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// Whether nothing comes of another attempt.
const fn is_final(end: &SourceEnd) -> bool {
    matches!(
        end,
        SourceEnd::Stopped
            | SourceEnd::Refused(PublishError::Draining | PublishError::NotConfigured)
            | SourceEnd::Fabric(weft_cluster::path::EndReason::Shutdown)
    )
}

/// What the log has said of a source. Pure.
///
/// A camera that is off would write 17,000 lines a day. So each reason is said once, and once an hour while it lasts.
#[derive(Debug, Default)]
pub(super) struct RetryLogThrottle {
    /// Reasons, and when they were said last.
    reasons: Vec<(String, Instant)>,
    /// It was said that it fails, and not yet that it is well.
    is_failing: bool,
    well_since: Option<Instant>,
}

/// How often a reason is said that lasts.
const SAY_AGAIN: Duration = Duration::from_secs(3600);

/// Reasons of one source that are said in an hour. A server that finds new words each time says no more than that.
const REASONS_MAX: usize = 8;

/// Who was well for so long fails anew; who fails sooner flaps.
const FAILS_ANEW: Duration = Duration::from_secs(60);

impl RetryLogThrottle {
    /// Whether a failure is to be said.
    fn is_news(&mut self, reason: &str, now: Instant) -> bool {
        if self.well_since.take().is_some_and(|since| now - since >= FAILS_ANEW) {
            self.reasons.clear();
        }
        self.reasons.retain(|(_, said)| now - *said < SAY_AGAIN);
        if self.reasons.len() == REASONS_MAX || self.reasons.iter().any(|(known, _)| known == reason) {
            return false;
        }
        self.reasons.push((reason.to_owned(), now));
        self.is_failing = true;
        true
    }

    /// Whether it is to be said that the source is well again.
    fn is_well(&mut self, now: Instant) -> bool {
        self.well_since = Some(now);
        core::mem::take(&mut self.is_failing)
    }
}

/// How long to wait between attempts. Pure.
#[derive(Debug, Default)]
struct Backoff {
    failures: u32,
}

/// The first pause: what a server needs that has just dropped a connection.
const FIRST: Duration = Duration::from_secs(1);

/// The longest: cameras come back by themselves, and somebody waits for the picture.
const LONGEST: Duration = Duration::from_secs(5);

/// A source that gave media for so long has not failed before.
const WAS_WELL: Duration = Duration::from_secs(10);

impl Backoff {
    /// The pause after an attempt that lasted so long.
    fn next(&mut self, lasted: Duration) -> Duration {
        if lasted >= WAS_WELL {
            self.failures = 0;
        }
        let pause = FIRST.saturating_mul(1 << self.failures.min(8)).min(LONGEST);
        self.failures += 1;
        pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_while_it_fails_and_begin_anew_when_it_was_well() {
        let mut backoff = Backoff::default();
        let mut after = |secs| backoff.next(Duration::from_secs(secs)).as_secs();
        assert_eq!([after(0), after(0), after(0), after(0), after(3)], [1, 2, 4, 5, 5]);
        assert_eq!([after(60), after(0)], [1, 2]);
    }

    #[test]
    fn a_source_that_is_off_for_a_day_is_said_to_be_24_times() {
        let (mut logged, start) = (RetryLogThrottle::default(), Instant::now());
        let lines = (0..86_400).step_by(5).filter(|at| logged.is_news("off", start + Duration::from_secs(*at)));
        assert_eq!(lines.count(), 24);
        let reasons = (0..1000).filter(|n| logged.is_news(&n.to_string(), start + Duration::from_secs(90_000)));
        assert_eq!(reasons.count(), REASONS_MAX);
    }

    #[test]
    fn that_it_is_well_again_is_said_once_and_that_it_fails_anew_too() {
        let (mut logged, start) = (RetryLogThrottle::default(), Instant::now());
        let at = |secs| start + Duration::from_secs(secs);
        assert!(logged.is_news("off", at(0)) && !logged.is_news("off", at(5)));
        assert!(logged.is_well(at(10)) && !logged.is_well(at(11)));
        assert!(!logged.is_news("off", at(20)), "it flaps");
        assert!(!logged.is_well(at(25)), "nobody heard that it had failed");
        assert!(logged.is_news("off", at(90)));
    }
}
