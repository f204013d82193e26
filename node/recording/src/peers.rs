//! Queries in JSON between nodes. A release that does not know a query does not respond.

use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;
use weft_cluster::fitness::Task;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::NodeId;

/// An encoded response that is being worked out.
pub(crate) type PendingResponse = LocalBoxFuture<'static, Vec<u8>>;

/// Returns `None` if the node does not respond.
pub(crate) async fn query<T: DeserializeOwned>(
    cluster: &Cluster,
    node: NodeId,
    query: impl Serialize,
    within: Duration,
) -> Option<T> {
    let queries = vec![(node, serde_json::to_vec(&query).ok()?)];
    let responses = cluster.query_client().query_slowly(queries, within).await;
    serde_json::from_slice(&responses.parts.first()?.answer).ok()
}

pub(crate) fn respond(response: impl Future<Output: Serialize> + 'static) -> PendingResponse {
    response.map(|response| serde_json::to_vec(&response).unwrap_or_default()).boxed_local()
}

/// The core nodes that take media, in an order on which all nodes agree.
pub(crate) fn serving_cores(cluster: &Cluster) -> Vec<NodeId> {
    cluster.nodes_fit_for(Task::StandIn)
}
