//! Reconnects a source that keeps its connection but sends no usable video. A new session often cures a camera.

use std::pin::pin;
use std::time::Duration;

use weft_cluster::path::{VIDEO_PATIENCE, VideoFault};

use super::{PullContext, SourceEnd};

/// Each reconnect that brings no video doubles the patience, up to this.
const PATIENCE_MAX: Duration = Duration::from_secs(16 * 60);

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Watches the attempts of one source.
pub(super) struct VideoWatch {
    patience: Duration,
}

impl VideoWatch {
    pub(super) const fn new() -> Self {
        Self { patience: VIDEO_PATIENCE }
    }

    /// Runs an attempt, and ends it if its video is missing.
    pub(super) async fn run(
        &mut self,
        pull: &PullContext,
        attempt: impl AsyncFn(&PullContext) -> SourceEnd,
    ) -> SourceEnd {
        let context = PullContext { stop: pull.stop.child_token(), ..pull.clone() };
        let mut attempt = pin!(attempt(&context));
        let fault = tokio::select! {
            biased;
            end = &mut attempt => return end,
            fault = self.until_missing(pull) => fault,
        };
        // The attempt ends its session, because some cameras allow only one.
        context.stop.cancel();
        attempt.await;
        self.patience = (self.patience * 2).min(PATIENCE_MAX);
        if pull.stop.is_cancelled() { SourceEnd::Stopped } else { SourceEnd::NoVideo(fault) }
    }

    async fn until_missing(&mut self, pull: &PullContext) -> VideoFault {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let Some(health) = pull.input_health() else { continue };
            if health.has_worked() {
                self.patience = VIDEO_PATIENCE;
            }
            // A source that listens has no connection to renew.
            if health.lacks_video(self.patience, pull.fabric.clock().now()) && !pull.record.has_sender() {
                return health.instead();
            }
        }
    }
}
