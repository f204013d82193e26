//! Shows an operator the leader's plan for evening out the sources, and starts it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use weft_admin::api::{ClusterError, PlannedMove, PlannedNode, RebalanceView};
use weft_base::query::{self, Callers, PeerQuery};
use weft_cluster::membership::{BalancePlan, MoveHost as _};
use weft_cluster::ownership::NodeId;

use super::SourceMoves;
use super::host::LIST_TIMEOUT;
use super::queries::MoveQuery;
use crate::app::cluster_api::label;

/// An operator's request for the plan, passed on to the leader. If true, the leader also starts it.
#[derive(Serialize, Deserialize)]
pub(super) struct Rebalance(bool);

impl PeerQuery for Rebalance {
    const NAME: &str = "rebalance";
    const CALLERS: Callers = Callers::Core;
    type Response = RebalanceView;
}

impl MoveQuery for Rebalance {
    async fn answer(self, moves: &Arc<SourceMoves>, _: NodeId) -> Option<Self::Response> {
        if !moves.has_quorum() || !moves.leads().await {
            return None;
        }
        Some(moves.balance_view(self.0).await)
    }
}

impl SourceMoves {
    /// Gets the plan from the leader, and starts it if `starts` is set.
    pub(in crate::app) async fn rebalance(self: &Arc<Self>, starts: bool) -> Result<RebalanceView, ClusterError> {
        let unavailable = |message: &str| ClusterError::Unavailable(message.to_owned());
        let leader = self.cluster.leader().await.ok_or_else(|| unavailable("the cluster has no leader"))?;
        if leader == self.cluster.id() {
            return Ok(self.balance_view(starts).await);
        }
        let view = query::ask_slowly(&self.cluster, leader, &Rebalance(starts), LIST_TIMEOUT * 2).await;
        view.map_err(|error| unavailable(&format!("the leader {error}")))
    }

    async fn balance_view(self: &Arc<Self>, starts: bool) -> RebalanceView {
        let BalancePlan { counts, moves, is_running } = self.balancer.rebalance(self, starts).await;
        let state = self.cluster.state().read();
        let node = |(node, paths): (NodeId, usize)| {
            let gained = moves.iter().filter(|step| step.to == node).count();
            let lost = moves.iter().filter(|step| step.from == node).count();
            PlannedNode { name: label(&state, node), paths, planned: (paths + gained).saturating_sub(lost) }
        };
        let mut nodes: Vec<_> = counts.into_iter().map(node).collect();
        nodes.sort_by(|a, b| a.name.cmp(&b.name));
        let moves = moves.iter().map(|step| PlannedMove {
            path: step.path.to_string(),
            from: label(&state, step.from),
            to: label(&state, step.to),
        });
        let automatic = self.rebalance_delay().is_some();
        RebalanceView { automatic, running: is_running, nodes, moves: moves.collect() }
    }
}
