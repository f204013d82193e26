//! Drains a service or a pool node before it stops, so that its streams and viewers move to other nodes first.

use std::time::Duration;

use tokio::time::{sleep, timeout};
use tracing::info;
use weft_admin::api::{ApiSource as _, DrainCommand};
use weft_cluster::Occupants;
use weft_cluster::fitness::Task;

use super::Node;

/// How often to check for remaining clients.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Node {
    /// Returns when the node is empty, or after `serviceDrainTimeout`. Does nothing if no other node could take over.
    pub(super) async fn drain_before_stop(&self) {
        let (limit, me) = (self.effective.config.service_drain_timeout, self.cluster.id());
        let has_peer = self.cluster.nodes_fit_for(Task::Ingest).iter().any(|node| *node != me);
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
            while self.is_handing_vote_on().await {
                sleep(POLL_INTERVAL).await;
            }
        };
        if timeout(limit, drained).await.is_err() {
            let Occupants { publishers, readers } = self.fabric.occupants();
            info!(publishers, readers, "`serviceDrainTimeout` has passed: disconnecting the remaining clients");
        }
    }

    /// Whether this draining node is the only voter and has an heir, or is in the middle of changing the voters.
    async fn is_handing_vote_on(&self) -> bool {
        let Some(status) = self.cluster.status().await else { return false };
        let raft = &status.raft_status;
        let fit = self.cluster.nodes_fit_for(Task::StandIn);
        let mut others = status.nodes.iter().filter(|node| Some(node.id) != raft.leader);
        let has_heir = others.any(|node| fit.contains(&node.id) && node.is_dialable == Some(true));
        raft.leads && (raft.voters.len() == 1 && has_heir || raft.changing_to.is_some())
    }
}
