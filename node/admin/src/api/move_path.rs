//! `/cluster/paths/move`: moves a path's source to another node. The new node connects first and then takes
//! ownership, after which the old node disconnects.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_base::query::{Caller, Callers, PeerQuery, QueryRouter};
use weft_cluster::ownership::{NodeId, State as ClusterState};
use weft_proto::id::PathName;

use super::aggregate::Aggregator;
use super::audit;
use super::cluster::{ClusterError, ClusterSource, PathView};
use super::failure;
use super::openapi::{Routes, Schema, post};
use super::source::ApiSource;

#[derive(Deserialize, ToSchema)]
struct MoveRequest {
    path: String,
    node: String,
}

/// The destination of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveTarget {
    /// The node that pulls the source already.
    Owner,
    /// The local node.
    This,
    /// Another node.
    Other(NodeId),
}

/// Asks a node to take a path's source over from its owner. The response tells whether it accepts.
#[derive(Serialize, Deserialize)]
pub struct TakeSource {
    /// The path.
    pub path: String,
    /// Whether an operator has chosen the node, so that rebalancing leaves the source there.
    #[serde(default)]
    pub pinned: bool,
}

impl PeerQuery for TakeSource {
    const NAME: &str = "take";
    const CALLERS: Callers = Callers::Trusted;
    type Response = bool;

    fn permits(&self, caller: &Caller, state: &ClusterState) -> bool {
        // A pool node that stops hands over its own transcoded outputs.
        caller.is_among(Callers::Core) || !self.pinned && caller.owns(state, &self.path)
    }
}

pub(super) fn add_queries(source: &Arc<dyn ApiSource>, router: &mut QueryRouter) {
    router.add(source, async |source, _, TakeSource { path, pinned }| {
        Some(PathName::new(&path).is_ok_and(|path| source.take_source(&path, pinned)))
    });
}

pub(super) fn routes(aggregator: Aggregator) -> Routes<Arc<dyn ClusterSource>> {
    let operation = post("/cluster/paths/move", "Move a source to another node")
        .takes(Schema::of::<MoveRequest>())
        .returns(Schema::of::<PathView>());
    Routes::default().route(operation, move |source, body| move_source(aggregator, source, body))
}

/// Moves the source and responds when the move is complete.
async fn move_source(
    aggregator: Aggregator,
    State(source): State<Arc<dyn ClusterSource>>,
    body: Bytes,
) -> Result<Json<PathView>, Response> {
    let request = serde_json::from_slice::<MoveRequest>(&body).ok();
    let request = request.and_then(|request| Some((PathName::new(&request.path).ok()?, request.node)));
    let (path, node) = request
        .ok_or_else(|| failure(StatusCode::BAD_REQUEST, "expected {\"path\": …, \"node\": …}, its label or its id"))?;
    audit::set_object(format!("{path} to node {node}"));
    let failed = |error: ClusterError| error.into_response();
    let mover = source.mover(path.clone(), node.clone()).await.map_err(failed)?;
    let is_accepted = match (mover, &aggregator.others) {
        (MoveTarget::Owner, _) => true,
        (MoveTarget::This, _) => aggregator.source.take_source(&path, true),
        (MoveTarget::Other(to), Some(others)) => {
            others.ask(to, TakeSource { path: path.to_string(), pinned: true }).await == Some(true)
        }
        (MoveTarget::Other(_), None) => false,
    };
    if !is_accepted {
        let message = format!("node {node} does not answer, or its configuration has no source for {path}");
        return Err(failed(ClusterError::Conflict(message)));
    }
    source.moved(path, node).await.map(Json).map_err(failed)
}
