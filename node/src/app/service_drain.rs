//! Drains a service before it stops, so that an upgrade or a reboot moves its streams to other nodes first.

use std::time::Duration;

use tokio::time::{sleep, timeout};
use tracing::info;
use weft_admin::api::{ApiSource as _, DrainCommand};
use weft_cluster::Occupants;

use super::Node;

/// How often to check for remaining clients.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Node {
    /// Returns when the node is empty, or after `serviceDrainTimeout`. Does nothing if no other node could take over.
    pub(super) async fn drain_before_stop(&self) {
        let (limit, me) = (self.effective.config.service_drain_timeout, self.cluster.id());
        let has_peer = self.cluster.state().read().members().iter().any(|(id, member)| id != me && member.is_serving());
        if limit.is_zero() || !has_peer {
            return;
        }
        let drained = async {
            // The deadline limits `drainDelay` to half of the time. A local drain cannot fail.
            let deadline_seconds = Some(limit.as_secs_f64());
            let _ = self.control.node().drain(DrainCommand::Begin { deadline_seconds }).await;
            while !self.fabric.is_draining() || self.fabric.occupants() != Occupants::default() {
                sleep(POLL_INTERVAL).await;
            }
        };
        if timeout(limit, drained).await.is_err() {
            let Occupants { publishers, readers } = self.fabric.occupants();
            info!(publishers, readers, "`serviceDrainTimeout` has passed: disconnecting the remaining clients");
        }
    }
}
