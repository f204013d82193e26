//! `/cluster/nodes/{node}/plan`: the consequences of a removal, a retirement, a drain or a scope.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use serde::Serialize;
use serde_json::json;
use utoipa::ToSchema;
use weft_cluster::ownership::PathScope;
use weft_config::ChangeEffect;

use super::cluster::{ClusterSource, ClusterState};
use super::failure;
use super::openapi::{Routes, Schema, get};

/// A change of one node.
pub enum NodeChange {
    /// It is removed.
    Remove,
    /// It is drained, its footage is saved, and it is removed.
    Retire,
    /// It is drained, and then stopped.
    Drain,
    /// It is an edge, and gets this scope.
    Scope(PathScope),
}

#[derive(Serialize, ToSchema)]
struct NodePlanView {
    plan: Vec<ChangeEffect>,
}

pub(super) fn routes() -> Routes<Arc<dyn ClusterSource>> {
    let changes = json!({"type": "string", "enum": ["remove", "retire", "drain", "scope"]});
    let operation = get("/cluster/nodes/{node}/plan", "The consequences of a change of a node")
        .parameter(json!({"in": "query", "name": "change", "required": true, "schema": changes}))
        .query("paths", "string", "A pattern of the new scope; may be repeated");
    Routes::default().route(operation.returns(Schema::of::<NodePlanView>()), plan)
}

async fn plan(
    State(source): ClusterState,
    Path(node): Path<String>,
    Query(query): Query<Vec<(String, String)>>,
) -> Response {
    match parse(&query) {
        Ok(change) => source.plan(node, change).await.map(|plan| Json(NodePlanView { plan })).into_response(),
        Err(mistake) => failure(StatusCode::BAD_REQUEST, &mistake),
    }
}

fn parse(query: &[(String, String)]) -> Result<NodeChange, String> {
    let values =
        |name: &str| Vec::from_iter(query.iter().filter(|(key, _)| key == name).map(|(_, value)| value.clone()));
    match values("change").concat().as_str() {
        "remove" => Ok(NodeChange::Remove),
        "retire" => Ok(NodeChange::Retire),
        "drain" => Ok(NodeChange::Drain),
        "scope" => PathScope::parse(&values("paths")).map(NodeChange::Scope).map_err(|error| error.to_string()),
        _ => Err("`change` expects remove, retire, drain or scope".to_owned()),
    }
}
