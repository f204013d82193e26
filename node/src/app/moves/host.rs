//! Tells the mover about this node's sources, and sends its moves to their targets.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::sleep;
use weft_cluster::Assignment;
use weft_cluster::membership::{LocalSource, MOVE_TIMEOUT, MovableGroup, Move, MoveHost, MoveReason, SourceCondition};
use weft_cluster::ownership::NodeId;
use weft_proto::id::PathName;

use super::SourceMoves;
use super::queries::{AdoptSource, MovableSources, OfferSource};

/// The timeout for a node's list of sources.
pub(super) const LIST_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a node may take to learn that it has lost a path, and then to stop its source.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);
const STOP_DURATION: Duration = Duration::from_millis(250);

const NO_RESPONSE: &str = "it did not answer";

impl MoveHost for SourceMoves {
    fn sources(&self) -> BTreeMap<PathName, LocalSource> {
        let assignments = self.fabric.assignments().borrow().clone();
        let describe = |Assignment { path, source }| {
            let condition = match self.sources.unreachable(&path) {
                Some(unreachable) => SourceCondition::Unreachable { has_worked: unreachable.has_worked },
                None if self.fabric.is_online_here(&path) => SourceCondition::Online,
                None => SourceCondition::Offline,
            };
            let local = LocalSource {
                condition,
                is_exclusive: source.exclusive,
                is_tied: source.is_hosted() || self.sources.listens_here(&path),
                is_on_demand: self.policy.config.load().path(&path).is_none_or(|(_, it)| it.on_demand().is_some()),
            };
            (path, local)
        };
        assignments.into_iter().filter(|it| self.fabric.is_movable(&it.path)).map(describe).collect()
    }

    fn is_draining(&self) -> bool {
        self.is_draining.load(Ordering::Relaxed)
    }

    fn has_quorum(&self) -> bool {
        *self.fabric.quorum().borrow()
    }

    async fn leads(&self) -> bool {
        self.cluster.leader().await == Some(self.cluster.id())
    }

    fn rebalance_delay(&self) -> Option<Duration> {
        self.policy.config.load().balance.rebalance_delay
    }

    async fn movable(self: &Arc<Self>, owner: NodeId) -> Vec<MovableGroup> {
        self.ask(owner, MovableSources, LIST_TIMEOUT).await.into_iter().flatten().map(Into::into).collect()
    }

    async fn carry_out(self: &Arc<Self>, step: &Move) -> Result<(), String> {
        let response = if step.reason == MoveReason::Unreachable {
            self.offer(&step.path, step.to).await
        } else {
            self.ask(step.to, AdoptSource { path: step.path.to_string(), epoch: step.epoch.0 }, MOVE_TIMEOUT).await
        };
        let error = response.unwrap_or_else(|| Some(NO_RESPONSE.to_owned()));
        if step.reason == MoveReason::Balance && !step.path.is_transcoded() {
            self.sources.rebalanced[usize::from(error.is_some())].fetch_add(1, Ordering::Relaxed);
        }
        error.map_or(Ok(()), Err)
    }
}

impl SourceMoves {
    /// Offers a source that this node cannot reach. The node that succeeds records that, with the errors of the others.
    async fn offer(self: &Arc<Self>, path: &PathName, to: NodeId) -> Option<Option<String>> {
        let unreachable = self.sources.unreachable(path);
        let _paused = match &unreachable {
            Some(source) if self.cluster.source_rule(path).is_exclusive => Some(source.status.pause().await),
            _ => None,
        };
        let own_error = unreachable.as_ref().map_or("it receives nothing", |source| &source.reason).to_owned();
        let failures = [(self.cluster.id(), own_error)].into_iter().chain(self.mover.failed_offers(path));
        let failures = failures.map(|(node, error)| (node.0, error)).collect();
        let response = self.ask(to, OfferSource { path: path.to_string(), failures }, MOVE_TIMEOUT).await;
        if response == Some(None) {
            // Until this node has learned that it lost the path, it would connect again.
            let _ = self.cluster.catch_up(CATCH_UP_TIMEOUT).await;
            sleep(STOP_DURATION).await;
        }
        response
    }
}
