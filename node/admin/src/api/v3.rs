//! The cluster-wide list, get and kick handlers of `/v3`.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderName, HeaderValue};
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;
use weft_proto::id::PathName;
use weft_serve::session::registry::CollectionKind;

use super::aggregate::{Aggregator, MissingNodes};
use super::config::Caller;
use super::list::PageQuery;
use super::openapi::{Operation, Routes, Schema, get, post};
use super::rows::PATHS;
use super::shapes::{PathBody, Timestamp};
use super::source::{ApiError, ApiSource};
use super::{OK, OkBody, RouterOptions, forwards};

type AggregatorState = State<Aggregator>;
type ApiResult = Result<Response, ApiError>;

/// Names the nodes that did not respond, so that a partial response is not mistaken for a complete one.
const MISSING_NODES: HeaderName = HeaderName::from_static("weft-missing-nodes");

/// Builds the routes. A server's routes exist only while it runs.
pub(super) fn routes(source: Arc<dyn ApiSource>, access: &RouterOptions) -> Routes<Arc<dyn ApiSource>> {
    let served = source.collections().iter().filter(|collection| access.listeners.contains(&collection.listener));
    let mut first = Routes::default()
        .route(get("/v3/info", "Version and start time").returns(Schema::of::<InfoBody>()), info)
        .merge(forwards::routes());
    first.router = first.router.route("/v3/paths/get/", axum::routing::get(no_name));
    let there = [PATHS].into_iter().chain(served.map(|collection| collection.kind));
    there.fold(first, with).with_state(Aggregator::new(source, access.others.clone()))
}

fn with(routes: Routes<Aggregator>, kind: CollectionKind) -> Routes<Aggregator> {
    let (word, noun, name) = (kind.name, kind.noun, if kind.is_named { "{*name}" } else { "{id}" });
    let item = if kind == PATHS { Schema::of::<PathBody<'_>>() } else { Schema::Row(kind) };
    let [lists, gets, kicks] = [
        get(&format!("/v3/{word}/list"), &format!("List the {noun}s")).lists(item.clone()),
        get(&format!("/v3/{word}/get/{name}"), &format!("One {noun}")).returns(item),
        post(&format!("/v3/{word}/kick/{name}"), &format!("End a {noun}")).returns(Schema::of::<OkBody>()),
    ]
    .map(|operation: Operation| operation.query("local", "boolean", "Query only this node"));
    let routes = routes
        .route(lists, move |source, caller, query| list(kind, source, caller, query))
        .route(gets, move |source, caller, name, query| one(kind, source, caller, name, query));
    if kind.kick.is_none() {
        return routes;
    }
    routes.route(kicks, move |source, name, query| kick(kind, source, name, query))
}

#[derive(Serialize, ToSchema)]
struct InfoBody {
    version: String,
    started: Timestamp,
}

async fn info(State(aggregator): AggregatorState) -> Json<InfoBody> {
    let info = aggregator.source.info();
    Json(InfoBody { version: info.version, started: info.started })
}

async fn no_name() -> ApiError {
    ApiError::BadRequest("invalid name".into())
}

async fn list(
    kind: CollectionKind,
    State(aggregator): AggregatorState,
    caller: Caller,
    Query(query): Query<PageQuery>,
) -> ApiResult {
    let window = query.window()?;
    let listed = aggregator.for_caller(&caller).list(kind, window.range(), query.is_local()).await?;
    let missing = listed.missing.clone();
    Ok(with_missing_nodes(&missing, Json(window.page(listed)).into_response()))
}

/// `?local=1` limits a request to this node.
#[derive(Debug, Default, Deserialize)]
pub(super) struct ScopeQuery {
    local: Option<String>,
}

impl ScopeQuery {
    pub(super) fn is_local(&self) -> bool {
        super::list::is_set(self.local.as_deref())
    }
}

async fn one(
    kind: CollectionKind,
    State(aggregator): AggregatorState,
    caller: Caller,
    Path(name): Path<String>,
    Query(scope): Query<ScopeQuery>,
) -> ApiResult {
    let name = named(kind, name)?;
    let (value, missing) = aggregator.for_caller(&caller).get(kind, &name, scope.is_local()).await?;
    Ok(with_missing_nodes(&missing, Json(value).into_response()))
}

async fn kick(
    kind: CollectionKind,
    State(aggregator): AggregatorState,
    Path(name): Path<String>,
    Query(scope): Query<ScopeQuery>,
) -> ApiResult {
    aggregator.kick(kind, &named(kind, name)?, scope.is_local()).await?;
    Ok(Json(OK).into_response())
}

/// Validates a name or id from a URL and converts it to the form used in lists.
fn named(kind: CollectionKind, text: String) -> Result<String, ApiError> {
    if kind.is_named {
        // An invalid name matches no path.
        return PathName::new(&text).map(|_| text).map_err(|_| ApiError::not_found(kind));
    }
    let id = Uuid::try_parse(&text).map_err(|error| ApiError::BadRequest(format!("invalid UUID: {error}")))?;
    Ok(id.to_string())
}

/// Adds the header that names the nodes that did not answer.
pub(super) fn with_missing_nodes(missing: &MissingNodes, mut response: Response) -> Response {
    let names = missing.iter().map(String::as_str).collect::<Vec<_>>().join(",");
    // A label with a line break is not a valid header value. Lists also report it in their body.
    if !missing.is_empty()
        && let Ok(names) = HeaderValue::from_str(&names)
    {
        response.headers_mut().insert(MISSING_NODES, names);
    }
    response
}
