//! The cluster-wide list, get and kick handlers of `/v3`.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderName, HeaderValue};
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;
use weft_media::transcode::EncoderStatus;
use weft_proto::id::PathName;
use weft_recording::Recording;
use weft_recording::archive::Gathered;
use weft_serve::audit::AuditAct;
use weft_serve::session::registry::CollectionKind;

use super::aggregate::{Aggregator, MissingNodes, PathSelection};
use super::config::RequestUser;
use super::list::{PageQuery, is_set};
use super::openapi::{Operation, Routes, Schema, get, post};
use super::rows::PATHS;
use super::shapes::{PathBody, Timestamp};
use super::source::{ApiError, ApiSource};
use super::{OK, OkBody, RouterOptions, audit, paths, recordings};

type AggregatorState = State<Aggregator>;
type ApiResult = Result<Response, ApiError>;

/// Names the nodes that did not respond, so that a partial response is not mistaken for a complete one.
const MISSING_NODES: HeaderName = HeaderName::from_static("weft-missing-nodes");

/// `weft sessions` of every release reads the lists whose description has this route, so each session may be in only one
/// of them. Other kick routes name their parameter differently.
const SESSION_KICK: &str = "kick/{id}";
const OTHER_KICK: &str = "kick/{uuid}";

/// Builds the routes. A server's routes exist only while it runs.
pub(super) fn routes(source: Arc<dyn ApiSource>, access: &RouterOptions) -> Routes<Arc<dyn ApiSource>> {
    let served = source.collections().iter().filter(|collection| access.listeners.contains(&collection.listener));
    let mut first = Routes::default()
        .route(get("/v3/info", "Version and start time").returns(Schema::of::<InfoBody>()), info)
        .merge(paths::routes());
    first.router = first.router.route("/v3/paths/get/", axum::routing::get(no_name));
    let recording = access.recordings.clone();
    let paths = list_operation(PATHS).searchable().query(
        "includeRecordings",
        "boolean",
        "Also list the paths that exist only as recordings",
    );
    let first = with_items(first, PATHS)
        .route(
            get("/v3/transcoding/encoder", "The result of this node's trials of its encoders")
                .returns(Schema::of::<EncoderStatus>()),
            encoder,
        )
        .route(paths, move |source, query, selection| list_paths(recording, source, query, selection));
    let with_list = |routes, kind| {
        with_items(routes, kind)
            .route(list_operation(kind), move |source, caller, query| list(kind, source, caller, query))
    };
    served
        .map(|collection| collection.kind)
        .fold(first, with_list)
        .with_state(Aggregator::new(source, access.others.clone()))
}

/// Describes a route of a list. MediaMTX has renamed these: `rtspconns` is now `rtsp/conns`.
fn operation(method: fn(&str, &str) -> Operation, kind: CollectionKind, verb: &str, summary: &str) -> Operation {
    let split = |items: &&str| Some(format!("{}/{items}", kind.name.strip_suffix(items)?));
    let renamed = ["conns", "sessions", "muxers"].iter().find_map(split).unwrap_or_else(|| kind.name.to_owned());
    method(&format!("/v3/{}/{verb}", kind.name), summary)
        .also(&format!("/v3/{renamed}/{}", verb.replace(SESSION_KICK, OTHER_KICK)))
        .query("local", "boolean", "Query only this node")
}

fn item_schema(kind: CollectionKind) -> Schema {
    if kind == PATHS { Schema::of::<PathBody<'_>>() } else { Schema::Row(kind) }
}

fn list_operation(kind: CollectionKind) -> Operation {
    operation(get, kind, "list", &format!("List the {}s", kind.noun)).lists(item_schema(kind))
}

/// Adds the routes for single items.
fn with_items(routes: Routes<Aggregator>, kind: CollectionKind) -> Routes<Aggregator> {
    let name = if kind.is_named { "{*name}" } else { "{id}" };
    let gets = operation(get, kind, &format!("get/{name}"), &format!("One {}", kind.noun)).returns(item_schema(kind));
    let routes = routes.route(gets, move |source, caller, name, query| one(kind, source, caller, name, query));
    if kind.kick.is_none() {
        return routes;
    }
    let verb = if kind.has_sessions() { SESSION_KICK } else { OTHER_KICK };
    let kicks = operation(post, kind, verb, &format!("End a {}", kind.noun)).audited_as(AuditAct::Kick);
    routes.route(kicks.returns(Schema::of::<OkBody>()), move |source, name, query| kick(kind, source, name, query))
}

#[derive(Serialize, ToSchema)]
struct InfoBody {
    version: String,
    started: Timestamp,
}

async fn info(State(aggregator): AggregatorState) -> Json<InfoBody> {
    let info = aggregator.source.info();
    // Tools compare the version with MediaMTX's releases, and ignore the build metadata after `+`.
    let matched =
        info.matched_release.map(|release| format!("{release}+weft.{}", info.version.trim_start_matches('v')));
    Json(InfoBody { version: matched.unwrap_or(info.version), started: info.started })
}

async fn encoder(State(aggregator): AggregatorState) -> Json<EncoderStatus> {
    Json(aggregator.source.encoder())
}

async fn no_name() -> ApiError {
    ApiError::BadRequest("invalid name".into())
}

async fn list(
    kind: CollectionKind,
    State(aggregator): AggregatorState,
    caller: RequestUser,
    Query(query): Query<PageQuery>,
) -> ApiResult {
    let window = query.window()?;
    let listed = aggregator.for_caller(&caller).list(kind, window.range(), query.is_local()).await?;
    let missing = listed.missing.clone();
    let page = window.page(listed);
    page.items.iter().for_each(audit::show_session);
    Ok(with_missing_nodes(&missing, Json(page).into_response()))
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RecordedPathsQuery {
    include_recordings: Option<String>,
}

async fn list_paths(
    recording: Option<Arc<Recording>>,
    State(aggregator): AggregatorState,
    Query(query): Query<PageQuery>,
    Query(RecordedPathsQuery { include_recordings }): Query<RecordedPathsQuery>,
) -> ApiResult {
    let window = query.window()?;
    let mut selection = PathSelection { search: query.search(), ..PathSelection::default() };
    let mut missing = MissingNodes::new();
    if let Some(recording) = recording.filter(|_| is_set(include_recordings.as_deref())) {
        Gathered { found: selection.recorded, missing } =
            recording.archive().paths(recordings::scope(query.is_local())).await?;
    }
    let listed = aggregator.list_selected(PATHS, window.range(), query.is_local(), selection).await?;
    missing.extend(listed.missing.iter().cloned());
    Ok(with_missing_nodes(&missing, Json(window.page(listed).with_missing(missing.clone())).into_response()))
}

/// `?local=1` limits a request to this node.
#[derive(Debug, Default, Deserialize)]
pub(super) struct ScopeQuery {
    local: Option<String>,
}

impl ScopeQuery {
    pub(super) fn is_local(&self) -> bool {
        is_set(self.local.as_deref())
    }
}

async fn one(
    kind: CollectionKind,
    State(aggregator): AggregatorState,
    caller: RequestUser,
    Path(name): Path<String>,
    Query(scope): Query<ScopeQuery>,
) -> ApiResult {
    let name = named(kind, name)?;
    let (value, missing) = aggregator.for_caller(&caller).get(kind, &name, scope.is_local()).await?;
    audit::show_session(&value);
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
    Ok(parse_id(&text)?.to_string())
}

pub(super) fn parse_id(text: &str) -> Result<Uuid, ApiError> {
    Uuid::try_parse(text).map_err(|error| ApiError::BadRequest(format!("invalid UUID: {error}")))
}

/// Adds the header that names the nodes that did not answer.
pub(super) fn with_missing_nodes(missing: &MissingNodes, mut response: Response) -> Response {
    let names = missing.iter().map(String::as_str).collect::<Vec<_>>().join(",");
    // A label with a line break is not a valid header value. Lists also report it in their body.
    if !missing.is_empty()
        && let Ok(names) = HeaderValue::from_bytes(names.as_bytes())
    {
        response.headers_mut().insert(MISSING_NODES, names);
    }
    response
}
