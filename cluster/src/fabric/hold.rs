//! Keeps new sessions out of a path whose readers are held without a publisher.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use weft_proto::id::PathName;

use super::Fabric;
use crate::ownership::OwnedBy;
use crate::path::{PathShared, SubscribeError};

/// How long a new session waits for a takeover, which usually takes under a second.
const TAKEOVER_WAIT: Duration = Duration::from_secs(3);

/// A takeover changes the owner, the relay and the log, in any order, so a waiting session polls.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Fabric {
    /// Returns once the path has a publisher. Waits for a takeover or an on-demand source, for which the caller must be
    /// registered as a reader, and otherwise fails at once.
    pub async fn await_publisher(&self, path: &PathName) -> Result<(), SubscribeError> {
        let began = Instant::now();
        while let Some(shared) = self.inner.directory.find(path) {
            if self.has_publisher(&shared) {
                return Ok(());
            }
            if began.elapsed() >= self.wait_max(&shared) {
                break;
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(SubscribeError::NoStream)
    }

    /// Whether a publisher or a filler feeds the path, here or at the other end of its relay.
    pub(super) fn has_publisher(&self, shared: &PathShared) -> bool {
        let Some(slot) = shared.publisher.lock().clone() else { return false };
        if !slot.relayed {
            return true;
        }
        // An owner that was declared down may still be sending.
        let has_owner = self.inner.directory.is_elsewhere(shared.stream.path());
        !shared.has_left_elsewhere() && (has_owner || !slot.stall_detector.has_stalled(self.clock().now()))
    }

    fn wait_max(&self, shared: &PathShared) -> Duration {
        let directory = &self.inner.directory;
        let policy = shared.policy();
        if let Some(on_demand) = policy.life.on_demand {
            return on_demand.start_timeout;
        }
        let ownership = directory.ownership.standing(shared.stream.path());
        let may_be_moving = directory.is_clustered() && ownership.owner != OwnedBy::This;
        let has_standby = ownership.best_elsewhere.is_some() || !shared.standbys.lock().is_empty();
        if may_be_moving || has_standby || policy.source.is_some() { TAKEOVER_WAIT } else { Duration::ZERO }
    }
}
