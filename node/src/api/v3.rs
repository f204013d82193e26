//! The handlers of `/v3`: lists, one out of them, and an end to it, each for all nodes.

use std::sync::Arc;

use axum::extract::{Path, Query, State};
use axum::http::{HeaderName, HeaderValue};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use serde::Deserialize;
use serde_json::json;
use uuid::Uuid;
use weft_proto::id::PathName;

use super::RouterOptions;
use super::aggregate::{Aggregator, MissingNodes};
use super::list::PageQuery;
use super::rows::PATHS;
use super::source::{ApiError, ApiSource};
use crate::session::record::CollectionKind;

type AggregatorState = State<Aggregator>;
type ApiResult = Result<Response, ApiError>;

/// Names the nodes that did not answer, where what is said would else be taken for all there is.
const MISSING_NODES: HeaderName = HeaderName::from_static("weft-missing-nodes");

/// The routes; those of a server only if it runs.
pub(super) fn routes(source: Arc<dyn ApiSource>, access: &RouterOptions) -> Router<Arc<dyn ApiSource>> {
    let served = source.collections().iter().filter(|collection| access.listeners.contains(&collection.listener));
    let first = Router::new().route("/v3/info", get(info)).route("/v3/paths/get/", get(no_name));
    let there = served.map(|collection| collection.kind).chain([PATHS]);
    there.fold(first, with).with_state(Aggregator { source, others: access.others.clone() })
}

fn with(routes: Router<Aggregator>, kind: CollectionKind) -> Router<Aggregator> {
    let (word, name) = (kind.name, if kind.is_named { "{*name}" } else { "{name}" });
    let routes = routes
        .route(&format!("/v3/{word}/list"), get(move |source, query| list(kind, source, query)))
        .route(&format!("/v3/{word}/get/{name}"), get(move |source, name, query| one(kind, source, name, query)));
    if kind.kick.is_none() {
        return routes;
    }
    routes.route(&format!("/v3/{word}/kick/{name}"), post(move |source, name, query| kick(kind, source, name, query)))
}

async fn info(State(aggregator): AggregatorState) -> Response {
    let info = aggregator.source.info();
    Json(json!({"version": info.version, "started": info.started})).into_response()
}

async fn no_name() -> ApiError {
    ApiError::BadRequest("invalid name".into())
}

async fn list(kind: CollectionKind, State(aggregator): AggregatorState, Query(query): Query<PageQuery>) -> ApiResult {
    let window = query.window()?;
    let listed = aggregator.list(kind, window.range(), query.is_local()).await?;
    let missing = listed.missing.clone();
    Ok(naming(&missing, Json(window.page(listed)).into_response()))
}

/// `?local=1`: only what this node has itself.
#[derive(Debug, Default, Deserialize)]
struct ScopeQuery {
    local: Option<String>,
}

impl ScopeQuery {
    fn is_local(&self) -> bool {
        super::list::is_set(self.local.as_deref())
    }
}

async fn one(
    kind: CollectionKind,
    State(aggregator): AggregatorState,
    Path(name): Path<String>,
    Query(scope): Query<ScopeQuery>,
) -> ApiResult {
    let name = named(kind, name)?;
    let (value, missing) = aggregator.get(kind, &name, scope.is_local()).await?;
    Ok(naming(&missing, Json(value).into_response()))
}

async fn kick(
    kind: CollectionKind,
    State(aggregator): AggregatorState,
    Path(name): Path<String>,
    Query(scope): Query<ScopeQuery>,
) -> ApiResult {
    aggregator.kick(kind, &named(kind, name)?, scope.is_local()).await?;
    Ok(Json(json!({"status": "ok"})).into_response())
}

/// A name or id out of a URL, as it stands in lists.
fn named(kind: CollectionKind, text: String) -> Result<String, ApiError> {
    if kind.is_named {
        // A name that no path can have belongs to no path.
        return PathName::new(&text).map(|_| text).map_err(|_| ApiError::not_found(kind));
    }
    let id = Uuid::try_parse(&text).map_err(|error| ApiError::BadRequest(format!("invalid UUID: {error}")))?;
    Ok(id.to_string())
}

fn naming(missing: &MissingNodes, mut response: Response) -> Response {
    let names = missing.iter().map(String::as_str).collect::<Vec<_>>().join(",");
    // A label with a line break in it cannot stand in a header; lists have it in their body.
    if !missing.is_empty()
        && let Ok(names) = HeaderValue::from_str(&names)
    {
        response.headers_mut().insert(MISSING_NODES, names);
    }
    response
}
