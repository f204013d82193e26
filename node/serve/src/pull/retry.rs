//! Retries a source with backoff and throttled logging.

use std::pin::pin;
use std::time::Duration;

use tokio::time::Instant;
use tracing::{info, warn};
use weft_cluster::PublishError;
use weft_cluster::trace::{SourceTrace, Trace};

use super::video_watch::VideoWatch;
use super::{PullContext, SourceEnd};
use crate::retry::ReconnectBackoff;

/// How often a source whose login is held asks again, because another path or node may find that the login works.
const LOGIN_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The pause after the cluster has refused a source that works.
const REFUSAL_PAUSE: Duration = Duration::from_secs(1);

/// Pulls a source until it is stopped. Retries start sooner than MediaMTX's fixed 5 s.
pub async fn run_with_retries(pull: PullContext, attempt: impl AsyncFn(&PullContext) -> SourceEnd) {
    let (path, kind) = (&pull.path, pull.config.kind.name);
    info!(%path, source = kind, "source started");
    let _listed = pull.record.activity.start();
    let trace = SourceTrace::begin(path);
    let mut pauses = RetryPauses::default();
    let mut video = VideoWatch::new();
    loop {
        let begun = Instant::now();
        let end = tokio::select! {
            biased;
            _turn = pull.record.pause() => {
                let end = watch_recovery(&pull, video.run(&pull, &attempt)).await;
                pull.record.clear_connection();
                end
            }
            () = pull.stop.cancelled() => SourceEnd::Stopped,
        };
        if is_final(&end) {
            pull.record.stopped(pull.config.on_demand.is_some());
            info!(%path, source = kind, "source stopped: {end}");
            return;
        }
        let pause = pauses.after(&end, begun.elapsed());
        let reason = pull.record.fail(&end);
        let summary = end.summary().inspect(|summary| trace.set_error(summary));
        if pull.record.logged.lock().should_log_failure(&reason, Instant::now()) {
            let next = if pause.is_zero() {
                "still listening".into()
            } else {
                format!("retrying in {} s", pause.as_millis().div_ceil(1000))
            };
            warn!(%path, source = kind, "source failed: {reason}; {next}");
            if let Some(summary) = summary {
                Trace::Path(path).span("pull source").set("weft.session.kind", kind).fail(summary);
            }
        }
        let is_held = matches!(&end, SourceEnd::Login(hold) if !hold.wait.is_zero());
        let pause = if is_held { pause.min(LOGIN_POLL_INTERVAL) } else { pause };
        tokio::select! {
            biased;
            () = pull.stop.cancelled() => {
                pull.record.stopped(pull.config.on_demand.is_some());
                info!(%path, source = kind, "source stopped");
                return;
            }
            () = tokio::time::sleep(pause) => {}
        }
    }
}

/// Chooses the pause before each retry.
#[derive(Default)]
struct RetryPauses {
    backoff: ReconnectBackoff,
}

impl RetryPauses {
    fn after(&mut self, end: &SourceEnd, ran_for: Duration) -> Duration {
        match end {
            // A sender does not wait for the port to open again.
            SourceEnd::Silent(_) => Duration::ZERO,
            SourceEnd::Login(hold) if !hold.wait.is_zero() => hold.wait,
            // The node is rejoining, and is about to regain the path or to lose it.
            SourceEnd::Refused(PublishError::NotServing) => {
                *self = Self::default();
                REFUSAL_PAUSE
            }
            _ => self.backoff.next(ran_for),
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
        let awaits_video = pull.input_health().is_some_and(|health| health.awaits_video());
        if by_now != 0 && by_now != before && !awaits_video && pull.fabric.is_online_here(&pull.path) {
            pull.record.recovered();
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logins::LoginHold;

    #[test]
    fn only_the_servers_failures_back_off() {
        let mut pauses = RetryPauses::default();
        let mut third = |end: SourceEnd| [(); 3].map(|()| pauses.after(&end, Duration::ZERO))[2];
        assert!(third(SourceEnd::Closed) > REFUSAL_PAUSE);
        assert_eq!(third(SourceEnd::Refused(PublishError::NotServing)), REFUSAL_PAUSE);
        let held = |seconds| SourceEnd::Login(LoginHold { reason: String::new(), wait: Duration::from_secs(seconds) });
        assert_eq!([180, 0].map(|seconds| third(held(seconds)).as_secs()), [180, 4]);
    }
}
