//! `/v3/recordings/status`, `space`, `release`, `adopt` and `forget`: the state of recordings, and the decisions that it may call for.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::response::{IntoResponse as _, Response};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_cluster::task::spawn_blocking;
use weft_recording::archive::ArchiveScope;
use weft_recording::status::RecordingStatus;
use weft_recording::{Amount, Recording, StorageCommandError};
use weft_serve::audit::AuditAct;

use super::openapi::{Routes, Schema, get, post};
use super::recordings::{known, path_name, scope};
use super::source::{ApiError, ApiSource};
use super::v3::{ScopeQuery, with_missing_nodes};

type RecordingState = State<Arc<Recording>>;

pub(super) fn routes(recording: Arc<Recording>) -> Routes<Arc<dyn ApiSource>> {
    let reports = get("/v3/recordings/status", "The state of each recorded path, disk and second storage")
        .query("local", "boolean", "Query only this node")
        .returns(Schema::of::<RecordingStatus>());
    let measures = get("/v3/recordings/space/{*name}", "The free space where this node would record a path")
        .returns(Schema::of::<RecordingSpace>());
    let releases = post("/v3/recordings/release", "Delete the footage that is held")
        .audited_as(AuditAct::Delete)
        .query("path", "string", "Only that of this path")
        .returns(Schema::of::<Amount>());
    let adopts = post("/v3/recordings/adopt", "Make a second storage this installation's")
        .query("storage", "string", "Its location; needed if several are foreign or down")
        .returns(Schema::of::<AdoptionView>());
    let forgets = post("/v3/recordings/forget", "Forget an earlier second storage, or a missing disk")
        .required_query("location", "string")
        .returns(Schema::of::<ForgottenPlace>());
    Routes::default()
        .route(reports, status)
        .route(measures, space)
        .route(releases, release)
        .route(adopts, adopt)
        .route(forgets, forget)
        .with_state(recording)
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct RecordingSpace {
    /// The free space, including `recordMinFree`.
    free_bytes: u64,
    min_free_bytes: u64,
}

/// A misspelled parameter must not release the footage of all paths.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ReleaseQuery {
    path: Option<String>,
}

#[derive(Deserialize)]
struct AdoptionQuery {
    storage: Option<String>,
}

#[derive(Serialize, ToSchema)]
struct AdoptionView {
    /// The storage's location.
    storage: String,
}

#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ForgottenPlace {
    /// The storage or the folder.
    location: String,
}

async fn status(State(recording): RecordingState, Query(query): Query<ScopeQuery>) -> Result<Response, ApiError> {
    let status = recording.status(scope(query.is_local())).await?;
    Ok(with_missing_nodes(&status.missing_nodes.iter().cloned().collect(), Json(status).into_response()))
}

async fn space(State(recording): RecordingState, Path(name): Path<String>) -> Result<Json<RecordingSpace>, ApiError> {
    let path = path_name(&name)?;
    let disk = spawn_blocking(move || recording.disk_for(&path)).await.ok().flatten();
    let disk =
        disk.ok_or_else(|| ApiError::NotFound(format!("the disk in the `recordPath` of '{name}' is not known")))?;
    Ok(Json(RecordingSpace { free_bytes: disk.free_bytes, min_free_bytes: disk.min_free_bytes }))
}

/// Answers with the amount that was held.
async fn release(
    State(recording): RecordingState,
    Query(query): Query<ReleaseQuery>,
) -> Result<Json<Amount>, ApiError> {
    let path = match &query.path {
        Some(name) => Some(known(recording.archive(), name).await?),
        None => None,
    };
    let paths = recording.status(ArchiveScope::Cluster).await?.paths;
    let held =
        paths.iter().filter(|it| query.path.as_ref().is_none_or(|name| *name == it.name)).map(|it| it.held).sum();
    match Vec::from_iter(recording.release(path.as_ref()).await?) {
        missing if missing.is_empty() => Ok(Json(held)),
        missing => Err(ApiError::Unavailable(format!(
            "not released on nodes that do not answer; repeat the request later: {}",
            missing.join(", ")
        ))),
    }
}

async fn adopt(
    State(recording): RecordingState,
    Query(query): Query<AdoptionQuery>,
) -> Result<Json<AdoptionView>, ApiError> {
    Ok(Json(AdoptionView { storage: recording.adopt(query.storage.as_deref()).await? }))
}

async fn forget(
    State(recording): RecordingState,
    Query(query): Query<ForgottenPlace>,
) -> Result<Json<ForgottenPlace>, ApiError> {
    Ok(Json(ForgottenPlace { location: recording.forget(&query.location).await? }))
}

impl From<StorageCommandError> for ApiError {
    fn from(error: StorageCommandError) -> Self {
        match error {
            StorageCommandError::Refused(why) => Self::BadRequest(why),
            StorageCommandError::Failed(_) => Self::Unavailable(error.to_string()),
        }
    }
}
