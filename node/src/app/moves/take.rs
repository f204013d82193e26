//! The target's side of a move: it connects to the source, and claims the path once it has media.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use tokio::time::{sleep, timeout};
use tracing::info;
use weft_cluster::membership::MoveReason;
use weft_cluster::ownership::{Entry, NodeId};
use weft_proto::id::PathName;

use super::SourceMoves;

/// How long a node tries a source, and how often it checks the result.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(8);
const TRIAL_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long an operator's request waits for a quorum, and then for the cluster's state.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(2);

/// The timeout for recording that this node reaches a source.
const RECORD_TIMEOUT: Duration = Duration::from_secs(1);

impl SourceMoves {
    /// Starts taking over a source. Returns whether this node may pull it.
    pub(in crate::app) fn start_taking(self: &Arc<Self>, path: &PathName, is_by_operator: bool) -> bool {
        if !is_by_operator {
            // The owner's own queue has paced this one.
            return self.take_exclusive(path) || self.fabric.take_source(path);
        }
        let is_permitted = self.fabric.permitted_source(path).is_some();
        if is_permitted {
            self.control.spawn(self.clone().request_for_operator(path.clone()));
        }
        is_permitted
    }

    /// A node that has just come back is listed as up before it has a quorum and knows the path's present owner. The
    /// mover would drop its request, or try it against the wrong owner.
    async fn request_for_operator(self: Arc<Self>, path: PathName) {
        let mut quorum = self.fabric.quorum();
        let _ = timeout(REJOIN_TIMEOUT, quorum.wait_for(|has_quorum| *has_quorum)).await;
        let _ = self.cluster.catch_up(REJOIN_TIMEOUT).await;
        drop(self.mover.request(&path, None, self.cluster.id(), MoveReason::Operator));
    }

    /// Takes over a source that still has this epoch.
    pub(super) async fn adopt(self: &Arc<Self>, path: &PathName, epoch: u64) -> Result<(), String> {
        // This node's copy of the state may be older than the sender's.
        if self.cluster.state().read().paths().get(path).is_some_and(|record| record.epoch.0 > epoch) {
            return Err("the source has moved meanwhile".to_owned());
        }
        if self.take_exclusive(path) { Ok(()) } else { self.take(path, false).await }
    }

    /// Takes over a source that its owner cannot reach, and records that, so that this node is preferred from now on.
    pub(super) async fn accept_offer(&self, path: PathName, failures: Vec<(NodeId, String)>) -> Result<(), String> {
        self.take(&path, true).await?;
        info!(%path, "took over a source that its previous node cannot reach");
        // Without the record, the source is found again by the same search.
        let found = Entry::SourceFound { path, node: self.cluster.id(), failures };
        let _ = self.cluster.propose(found, RECORD_TIMEOUT).await;
        Ok(())
    }

    /// Takes a source over, and waits until this node owns it or has failed to pull it. With `may_be_silent`, a source
    /// that listens on an address of this node needs no media.
    pub(super) async fn take(&self, path: &PathName, may_be_silent: bool) -> Result<(), String> {
        let (begun, deadline) = (SystemTime::now(), Instant::now() + TRIAL_TIMEOUT);
        let previous = self.owner(path);
        if !self.fabric.take_source(path) {
            return Err("its configuration does not let it pull the source".to_owned());
        }
        loop {
            let error = match (self.owner(path), self.sources.failure(path)) {
                (Some(owner), _) if owner == self.cluster.id() => return Ok(()),
                // A claim would move the source a second time.
                (owner @ Some(_), _) if previous.is_some() && owner != previous => "another node was faster".to_owned(),
                (_, Some(failure)) if failure.since >= begun => failure.reason,
                _ if Instant::now() >= deadline => "timed out".to_owned(),
                _ => {
                    if may_be_silent && self.sources.listens_here(path) {
                        // Its sender may not start until somebody listens.
                        self.fabric.complete_take(path);
                    }
                    sleep(TRIAL_POLL_INTERVAL).await;
                    continue;
                }
            };
            self.fabric.cancel_take(path);
            return Err(error);
        }
    }
}
