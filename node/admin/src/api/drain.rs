//! `/cluster/nodes/{node}/drain`: drains a node before it is stopped. Any node can serve these routes.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_base::query::{Callers, PeerQuery, QueryRouter};

use super::aggregate::Aggregator;
use super::cluster::{ClusterError, ClusterSource};
use super::failure;
use super::openapi::{Routes, Schema, get, post};
use super::rows::logged;
use super::source::ApiSource;

/// A drain command for one node.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum DrainCommand {
    /// Start draining, and disconnect the remaining clients at the deadline.
    #[serde(rename_all = "camelCase")]
    Begin {
        /// The deadline in seconds. Without one, no client is disconnected.
        deadline_seconds: Option<f64>,
    },
    /// Return to service.
    End,
    /// Report progress.
    Look,
}

impl PeerQuery for DrainCommand {
    const NAME: &str = "drain";
    const CALLERS: Callers = Callers::Core;
    type Response = DrainView;
}

/// The progress of a node's drain.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct DrainView {
    /// The node's label.
    pub node: String,
    /// Whether the node is being drained.
    pub draining: bool,
    /// Whether the drain is committed, after which the cluster assigns the node no work.
    pub agreed: bool,
    /// The number of remaining publishers.
    pub publishers: usize,
    /// The number of remaining readers.
    pub readers: usize,
    /// Time until the remaining clients are disconnected.
    pub seconds_left: Option<f64>,
    /// Time until the node refuses new clients; null once it does.
    #[serde(default)]
    pub delay_seconds_left: Option<f64>,
}

/// A node that was looked up by id or label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedNode {
    /// Its id.
    pub id: weft_cluster::ownership::NodeId,
    /// Its label.
    pub name: String,
    /// Whether it is the local node.
    pub here: bool,
}

#[derive(Default, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct DrainRequest {
    deadline_seconds: Option<f64>,
}

/// The longest deadline: one day.
const DEADLINE_MAX: Duration = Duration::from_secs(86_400);

type DrainState = State<Arc<dyn ClusterSource>>;

pub(super) fn routes(aggregator: &Aggregator) -> Routes<Arc<dyn ClusterSource>> {
    let [for_begin, for_progress, for_end] = [(); 3].map(|()| aggregator.clone());
    let [drain, progress, undrain] = [
        post("/cluster/nodes/{node}/drain", "Drain a node").may_take(Schema::of::<DrainRequest>()),
        get("/cluster/nodes/{node}/drain", "Progress of a drain"),
        post("/cluster/nodes/{node}/undrain", "Return a node to service"),
    ]
    .map(|operation| operation.returns(Schema::of::<DrainView>()));
    Routes::default()
        .route(drain, move |source, node, body| begin(for_begin, source, node, body))
        .route(progress, move |source, node| report_progress(for_progress, source, node))
        .route(undrain, move |source, node| end(for_end, source, node))
}

pub(super) fn add_queries(source: &Arc<dyn ApiSource>, router: &mut QueryRouter) {
    router.add(source, async |source, _, command: DrainCommand| logged(source.drain(command).await));
}

async fn begin(
    aggregator: Aggregator,
    State(source): DrainState,
    Path(node): Path<String>,
    body: Bytes,
) -> Result<Json<DrainView>, Response> {
    let request = if body.is_empty() { Some(DrainRequest::default()) } else { serde_json::from_slice(&body).ok() };
    let is_valid = |seconds: f64| (0.0..=DEADLINE_MAX.as_secs_f64()).contains(&seconds);
    let request =
        request.filter(|request: &DrainRequest| request.deadline_seconds.is_none_or(is_valid)).ok_or_else(|| {
            failure(StatusCode::BAD_REQUEST, "expected an empty body, or {\"deadlineSeconds\": n} with n up to 86400")
        })?;
    let request = DrainCommand::Begin { deadline_seconds: request.deadline_seconds };
    ask(&aggregator, &source, node, request).await.map_err(IntoResponse::into_response)
}

async fn end(
    aggregator: Aggregator,
    State(source): DrainState,
    Path(node): Path<String>,
) -> Result<Json<DrainView>, ClusterError> {
    ask(&aggregator, &source, node, DrainCommand::End).await
}

async fn report_progress(
    aggregator: Aggregator,
    State(source): DrainState,
    Path(node): Path<String>,
) -> Result<Json<DrainView>, ClusterError> {
    ask(&aggregator, &source, node, DrainCommand::Look).await
}

async fn ask(
    aggregator: &Aggregator,
    source: &Arc<dyn ClusterSource>,
    node: String,
    request: DrainCommand,
) -> Result<Json<DrainView>, ClusterError> {
    let NamedNode { id, name, here } = source.named(node).await?;
    let no_response = || ClusterError::Unavailable(format!("node {name} does not answer"));
    if here {
        return aggregator
            .source
            .drain(request)
            .await
            .map(Json)
            .map_err(|error| ClusterError::Unavailable(error.to_string()));
    }
    let others = aggregator.others.as_ref().ok_or_else(no_response)?;
    others.ask(id, request).await.map(Json).ok_or_else(no_response)
}
