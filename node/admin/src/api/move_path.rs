//! `/cluster/paths/move`: moves a path's source to another node. The new node connects first and then takes
//! ownership, after which the old node disconnects.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use utoipa::ToSchema;
use weft_cluster::ownership::NodeId;
use weft_proto::id::PathName;

use super::aggregate::{Aggregator, PEER_TIMEOUT, encode_request};
use super::audit;
use super::cluster::{ClusterError, ClusterSource, PathView};
use super::failure;
use super::openapi::{Routes, Schema, post};
use super::rows::PeerRequest;

#[derive(Deserialize, ToSchema)]
struct MoveRequest {
    path: String,
    node: String,
}

/// The destination of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveTarget {
    /// The local node.
    This,
    /// Another node.
    Other(NodeId),
}

/// Encodes a request that a node take over a path's source. The response is `true` if it accepts.
pub fn take_source(path: &PathName) -> Vec<u8> {
    encode_request(&PeerRequest::Take { path: path.to_string(), pinned: false })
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
        (MoveTarget::This, _) => aggregator.source.take_source(&path, true),
        (MoveTarget::Other(to), Some(others)) => {
            let request = encode_request(&PeerRequest::Take { path: path.to_string(), pinned: true });
            let answers = others.query_each(vec![(to, request)], PEER_TIMEOUT).await;
            answers.parts.iter().any(|part| serde_json::from_slice::<bool>(&part.answer).is_ok_and(|accepted| accepted))
        }
        (MoveTarget::Other(_), None) => false,
    };
    if !is_accepted {
        let message = format!("node {node} does not answer, or its configuration has no source for {path}");
        return Err(failed(ClusterError::Conflict(message)));
    }
    source.moved(path, node).await.map(Json).map_err(failed)
}
