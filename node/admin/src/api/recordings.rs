//! `/v3/recordings`: the recorded segments of all nodes.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::ToSchema;
use weft_base::clock::from_unix_micros;
use weft_proto::id::PathName;
use weft_proto::time::parse_iso8601;
use weft_proto::wire::recording::SegmentHealth;
use weft_recording::Recording;
use weft_recording::archive::{Archive, ArchiveError, ArchiveScope, Deletion, Gathered, is_remuxed};
use weft_recording::limits::RECORDING_PAGE_SEGMENTS_MAX;
use weft_serve::audit::AuditAct;
use weft_serve::http::ErrorCode;

use super::aggregate::MergedPage;
use super::list::PageQuery;
use super::openapi::{Operation, Routes, Schema, delete, get, post};
use super::shapes::Timestamp;
use super::source::{ApiError, ApiSource};
use super::v3::{ScopeQuery, with_missing_nodes};
use super::{OK, OkBody};

/// The default `limit` of a page of segments.
const SEGMENTS_PER_PAGE: u32 = 1000;

/// This route hides the segments of a path named `delete`, so it serves those too.
const DELETE_SEGMENT: &str = "/v3/recordings/segments/delete";

pub(super) fn routes(service: Arc<Recording>) -> Routes<Arc<dyn ApiSource>> {
    let recording = Schema::of::<RecordingView>;
    let [lists, gets, pages, verifies, deletes] = [
        get("/v3/recordings/list", "List the paths that have recordings").lists(recording()),
        get("/v3/recordings/get/{*name}", "The segments of a path").returns(recording()),
        get("/v3/recordings/segments/{*name}", "The segments of a path that start in an interval, in pages")
            .query("start", "date-time", "The earliest start, or `next` of the previous page")
            .query("end", "date-time", "Segments start before this time")
            .query("limit", "integer", "The most segments in the page: 1000 by default, and at most 5000")
            .returns(Schema::of::<SegmentPageView>()),
        get("/v3/recordings/verify/{*name}", "Read a segment on each node that has it, and check its structure")
            .required_query("start", "date-time")
            .returns(Schema::of::<VerificationView>()),
        delete("/v3/recordings/deletesegment", "Delete a segment")
            .audited_as(AuditAct::Delete)
            .also(DELETE_SEGMENT)
            .required_query("path", "string")
            .required_query("start", "date-time")
            .returns(Schema::of::<OkBody>()),
    ]
    .map(|operation: Operation| operation.query("local", "boolean", "Query only this node"));
    let repairs =
        post("/v3/recordings/repair/{*name}", "Check a segment, and replace its damaged files by intact ones")
            .required_query("start", "date-time")
            .returns(Schema::of::<VerificationView>());
    let mut routes = Routes::default();
    let hidden = |archive, interval, limit, scope| segments(archive, Path("delete".into()), interval, limit, scope);
    routes.router = routes.router.route(DELETE_SEGMENT, axum::routing::get(hidden));
    routes
        .route(repairs, repair)
        .route(lists, list)
        .route(gets, one)
        .route(pages, segments)
        .route(verifies, verify)
        .route(deletes, delete_segment)
        .merge(super::recording_events::routes())
        .merge(super::recording_gaps::routes())
        .with_state(service.archive().clone())
        .merge(super::recording_evacuation::routes(service.evacuations().clone()))
        .merge(super::recording_status::routes(service))
}

#[derive(Serialize, ToSchema)]
struct RecordingView {
    name: String,
    segments: Vec<RecordingSegmentView>,
}

#[derive(Serialize, ToSchema)]
struct RecordingSegmentView {
    start: Timestamp,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct SegmentPageView {
    items: Vec<SegmentDetailsView>,
    /// The `start` of the next page; null on the last one.
    next: Option<Timestamp>,
    /// The nodes that did not answer.
    missing_nodes: Vec<String>,
}

#[derive(Serialize, ToSchema)]
struct SegmentDetailsView {
    start: Timestamp,
    /// In seconds; null if the playback server cannot read the file.
    duration: Option<f64>,
    bytes: u64,
    protected: bool,
    /// The nodes that have the file.
    nodes: Vec<String>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct VerificationView {
    /// One for each node that has the segment.
    items: Vec<SegmentHealthView>,
    /// The nodes that did not answer.
    missing_nodes: Vec<String>,
}

#[derive(Serialize, ToSchema)]
struct SegmentHealthView {
    node: String,
    /// `intact`, `unfinished`, `remuxed` to plain MP4, `damaged`, or `repaired` by this request.
    state: &'static str,
    /// The damage.
    error: Option<String>,
}

#[derive(Deserialize)]
struct StartQuery {
    start: String,
}

#[derive(Deserialize)]
pub(super) struct IntervalQuery {
    start: Option<String>,
    end: Option<String>,
}

#[derive(Deserialize)]
struct LimitQuery {
    limit: Option<u64>,
}

#[derive(Deserialize)]
struct SegmentQuery {
    path: String,
    start: String,
}

async fn list(State(archive): State<Archive>, Query(query): Query<PageQuery>) -> Result<Response, ApiError> {
    let (window, scope) = (query.window()?, scope(query.is_local()));
    let Gathered { found: paths, mut missing } = archive.paths(scope).await?;
    let (skip, take) = window.range();
    let page: Vec<&PathName> = paths.iter().skip(skip).take(take).collect();
    let mut starts = archive.starts(scope, &page).await?;
    missing.append(&mut starts.missing);
    let items = page.iter().map(|path| json!(RecordingView::new(path, starts.found.remove(*path)))).collect();
    let page = window.page(MergedPage { count: paths.len(), items, missing: missing.clone() });
    Ok(with_missing_nodes(&missing, Json(page).into_response()))
}

async fn one(
    State(archive): State<Archive>,
    Path(name): Path<String>,
    Query(query): Query<ScopeQuery>,
) -> Result<Response, ApiError> {
    let path = known(&archive, &name).await?;
    let Gathered { mut found, missing } = archive.starts(scope(query.is_local()), &[&path]).await?;
    Ok(with_missing_nodes(&missing, Json(RecordingView::new(&path, found.remove(&path))).into_response()))
}

async fn segments(
    State(archive): State<Archive>,
    Path(name): Path<String>,
    Query(interval): Query<IntervalQuery>,
    Query(LimitQuery { limit }): Query<LimitQuery>,
    Query(query): Query<ScopeQuery>,
) -> Result<Response, ApiError> {
    let (path, starts) = (known(&archive, &name).await?, interval.parse()?);
    let limit = limit.map_or(SEGMENTS_PER_PAGE, |limit| limit.clamp(1, RECORDING_PAGE_SEGMENTS_MAX as u64) as u32);
    let Gathered { found, missing } = archive.list(scope(query.is_local()), &path, starts, limit).await?;
    let items = found.segments.into_iter().map(|(segment, nodes)| SegmentDetailsView {
        start: timestamp(segment.start_micros),
        duration: segment.duration_micros.map(|micros| micros as f64 / 1e6),
        bytes: segment.bytes,
        protected: segment.is_protected,
        nodes,
    });
    let missing_nodes = missing.iter().cloned().collect();
    let page = SegmentPageView { items: items.collect(), next: found.next.map(timestamp), missing_nodes };
    Ok(with_missing_nodes(&missing, Json(page).into_response()))
}

async fn verify(
    State(archive): State<Archive>,
    Path(name): Path<String>,
    Query(StartQuery { start }): Query<StartQuery>,
    Query(query): Query<ScopeQuery>,
) -> Result<Response, ApiError> {
    let (path, start) = (known(&archive, &name).await?, time("start", &start)?);
    let Gathered { found, missing } = archive.verify(scope(query.is_local()), &path, start).await?;
    Ok(VerificationView::respond(found.into_iter().map(|(node, health)| SegmentHealthView::of(node, health)), &missing))
}

async fn repair(
    State(archive): State<Archive>,
    Path(name): Path<String>,
    Query(StartQuery { start }): Query<StartQuery>,
) -> Result<Response, ApiError> {
    let Gathered { found, missing } = archive.repair(&known(&archive, &name).await?, time("start", &start)?).await?;
    let items = found.into_iter().map(|file| match SegmentHealthView::of(file.node, file.health) {
        view if file.is_repaired => SegmentHealthView { state: "repaired", ..view },
        view => view,
    });
    Ok(VerificationView::respond(items, &missing))
}

async fn delete_segment(
    State(archive): State<Archive>,
    Query(segment): Query<SegmentQuery>,
    Query(query): Query<ScopeQuery>,
) -> Result<Json<OkBody>, ApiError> {
    let path = known(&archive, &segment.path).await?;
    let start = time("start", &segment.start)?;
    match archive.delete(scope(query.is_local()), &path, start).await? {
        Gathered { found: Deletion::Deleted, missing } if missing.is_empty() => Ok(Json(OK)),
        Gathered { found: Deletion::Deleted, missing } => {
            let message = format!(
                "segment deleted where possible, but it may remain on a holder that does not answer or may not delete \
                 it; repeat the request later: {}",
                Vec::from_iter(missing).join(", ")
            );
            Err(ApiError::Specific(StatusCode::SERVICE_UNAVAILABLE, ErrorCode::PartlyDeleted, message))
        }
        Gathered { found: Deletion::Protected, .. } => {
            Err(ApiError::BadRequest("the segment is protected: call /v3/recordings/unprotect first".into()))
        }
        // 400, as in MediaMTX.
        Gathered { missing, .. } if missing.is_empty() => {
            Err(ApiError::Specific(StatusCode::BAD_REQUEST, ErrorCode::NoSegment, "there is no such segment".into()))
        }
        Gathered { missing, .. } => Err(ApiError::Unavailable(format!(
            "segment not deleted, but it may be on a node that does not answer or cannot delete it: {}",
            Vec::from_iter(missing).join(", ")
        ))),
    }
}

/// Returns a path that is configured or has recordings.
pub(super) async fn known(archive: &Archive, name: &str) -> Result<PathName, ApiError> {
    let path = path_name(name)?;
    if archive.is_known(&path).await { Ok(path) } else { Err(not_configured(&path)) }
}

pub(super) fn configured(archive: &Archive, name: &str) -> Result<PathName, ApiError> {
    let path = path_name(name)?;
    if archive.is_configured(&path) { Ok(path) } else { Err(not_configured(&path)) }
}

pub(super) fn path_name(name: &str) -> Result<PathName, ApiError> {
    PathName::new(name).map_err(|error| ApiError::BadRequest(error.to_string()))
}

fn not_configured(path: &PathName) -> ApiError {
    ApiError::Specific(
        StatusCode::BAD_REQUEST,
        ErrorCode::PathNotConfigured,
        format!("path '{path}' is not configured"),
    )
}

/// Parses the parameter `name` as Unix microseconds.
pub(super) fn time(name: &str, text: &str) -> Result<i64, ApiError> {
    let invalid = || ApiError::BadRequest(format!("invalid '{name}' parameter: expected a time in RFC 3339"));
    Ok(parse_iso8601(text).ok_or_else(invalid)?.unix_micros())
}

pub(super) fn timestamp(micros: i64) -> Timestamp {
    Timestamp(from_unix_micros(micros))
}

pub(super) const fn scope(is_local: bool) -> ArchiveScope {
    if is_local { ArchiveScope::Local } else { ArchiveScope::Cluster }
}

impl IntervalQuery {
    /// Either end may be open.
    pub(super) fn parse(&self) -> Result<Range<i64>, ApiError> {
        let start = self.start.as_ref().map_or(Ok(i64::MIN), |text| time("start", text))?;
        Ok(start..self.end.as_ref().map_or(Ok(i64::MAX), |text| time("end", text))?)
    }
}

impl VerificationView {
    fn respond(items: impl Iterator<Item = SegmentHealthView>, missing: &BTreeSet<String>) -> Response {
        let view = Self { items: items.collect(), missing_nodes: missing.iter().cloned().collect() };
        with_missing_nodes(missing, Json(view).into_response())
    }
}

impl SegmentHealthView {
    fn of(node: String, health: SegmentHealth) -> Self {
        match health {
            SegmentHealth::Intact => Self { node, state: "intact", error: None },
            SegmentHealth::Unfinished => Self { node, state: "unfinished", error: None },
            other if is_remuxed(&other) => Self { node, state: "remuxed", error: None },
            SegmentHealth::Damaged(why) => Self { node, state: "damaged", error: Some(why) },
        }
    }
}

impl RecordingView {
    fn new(path: &PathName, starts: Option<BTreeSet<i64>>) -> Self {
        let segment = |micros| RecordingSegmentView { start: timestamp(micros) };
        Self { name: path.to_string(), segments: starts.into_iter().flatten().map(segment).collect() }
    }
}

impl From<ArchiveError> for ApiError {
    fn from(error: ArchiveError) -> Self {
        match error {
            ArchiveError::NotFromEdge | ArchiveError::OfRenamedCamera(_) => Self::Conflict(error.to_string()),
            _ => Self::Unavailable(error.to_string()),
        }
    }
}
