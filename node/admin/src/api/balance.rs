//! `/cluster/route` and `/cluster/rebalance`: the best node for a viewer, and the plan that evens out the sources.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_proto::id::PathName;
use weft_proto::wire::load::LoadReport;

use super::cluster::{ClusterError, ClusterFuture};
use super::failure;
use super::openapi::{Routes, Schema, get, post};

/// The backend of these routes.
pub trait BalanceSource: Send + Sync {
    /// Chooses the node for a new viewer, in `zone` if one there has capacity.
    fn route(&self, path: &PathName, zone: Option<&str>) -> Result<RouteView, ClusterError>;

    /// Returns the plan that evens out the sources, and starts it if `starts` is set.
    fn rebalance(&self, starts: bool) -> ClusterFuture<'_, RebalanceView>;
}

/// A node's load. Rates are averages over five seconds.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoadView {
    /// The bitrate sent to viewers and to other nodes.
    egress_bits_per_second: u64,
    /// The share of all its cores that the node uses.
    cpu_percent: f64,
    /// The number of viewers.
    readers: u32,
    /// The number of publishers, sources included.
    publishers: u32,
    /// The used share of its tightest capacity; null if none is configured and it has under 100 viewers.
    capacity_percent: Option<f64>,
    /// Whether it turns new viewers away.
    full: bool,
}

/// The best node for a new viewer.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RouteView {
    /// The node's label.
    pub node: String,
    /// Its `cluster.publicHost`.
    pub host: String,
    /// Whether it already owns or relays the path.
    pub carries_path: bool,
    /// The path's URLs there, by protocol.
    pub urls: BTreeMap<String, String>,
    /// Its load.
    pub load: LoadView,
}

/// The moves that would even out the nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RebalanceView {
    /// Whether rebalancing starts by itself.
    pub automatic: bool,
    /// Whether sources are being moved.
    pub running: bool,
    /// The nodes that are up.
    pub nodes: Vec<PlannedNode>,
    /// The next moves, at most 1,000.
    pub moves: Vec<PlannedMove>,
}

/// A node before and after a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlannedNode {
    /// Its label.
    pub name: String,
    /// The number of paths that it owns.
    pub paths: usize,
    /// The number after the moves.
    pub planned: usize,
}

/// One move of a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlannedMove {
    /// The source's path.
    pub path: String,
    /// The label of the node that pulls it.
    pub from: String,
    /// The label of the node that will.
    pub to: String,
}

impl LoadView {
    /// Converts a node's report.
    pub fn of(report: &LoadReport) -> Self {
        let percent = |permille: u32| f64::from(permille) / 10.0;
        Self {
            egress_bits_per_second: report.egress_bits_per_second,
            cpu_percent: percent(report.cpu_permille),
            readers: report.readers,
            publishers: report.publishers,
            capacity_percent: report.capacity_permille.map(percent),
            full: report.is_full(),
        }
    }
}

#[derive(Deserialize)]
struct RouteQuery {
    path: String,
    zone: Option<String>,
}

type BalanceState = State<Arc<dyn BalanceSource>>;

pub(super) fn routes<S>(source: Arc<dyn BalanceSource>) -> Routes<S> {
    let best = get("/cluster/route", "The best node for a new viewer, and its URLs")
        .required_query("path", "string")
        .query("zone", "string", "Prefer the nodes of this zone, edges included");
    let [show, start] = [
        get("/cluster/rebalance", "The moves that would even out the nodes"),
        post("/cluster/rebalance", "Start these moves"),
    ]
    .map(|operation| operation.returns(Schema::of::<RebalanceView>()));
    Routes::default()
        .route(best.returns(Schema::of::<RouteView>()), route)
        .route(show, |source| rebalance(source, false))
        .route(start, |source| rebalance(source, true))
        .with_state(source)
}

async fn route(State(source): BalanceState, Query(query): Query<RouteQuery>) -> Result<Json<RouteView>, Response> {
    let path = PathName::new(&query.path).map_err(|error| failure(StatusCode::BAD_REQUEST, &error.to_string()))?;
    source.route(&path, query.zone.as_deref()).map(Json).map_err(IntoResponse::into_response)
}

async fn rebalance(State(source): BalanceState, starts: bool) -> Result<Json<RebalanceView>, ClusterError> {
    source.rebalance(starts).await.map(Json)
}
