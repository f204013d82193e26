//! `/v3/recordings`. This version records nothing, so it answers as MediaMTX does when there are no segments.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;
use weft_proto::id::PathName;

use super::OkBody;
use super::aggregate::MergedPage;
use super::config::{ConfigSource, ConfigState};
use super::list::{Page, PageQuery};
use super::openapi::{Routes, Schema, delete, get};
use super::source::ApiError;

pub(super) fn routes() -> Routes<Arc<dyn ConfigSource>> {
    let recording = Schema::of::<RecordingView>;
    let deletion = delete("/v3/recordings/deletesegment", "Delete a segment")
        .required_query("path", "string")
        .required_query("start", "date-time");
    Routes::default()
        .route(get("/v3/recordings/list", "List the recordings: none yet").lists(recording()), list)
        .route(get("/v3/recordings/get/{*name}", "The segments of a path").returns(recording()), one)
        .route(deletion.returns(Schema::of::<OkBody>()), delete_segment)
}

#[derive(Serialize, ToSchema)]
struct RecordingView {
    name: String,
    segments: Vec<Value>,
}

async fn list(Query(query): Query<PageQuery>) -> Result<Json<Page>, ApiError> {
    Ok(Json(query.window()?.page(MergedPage::default())))
}

async fn one(State(source): ConfigState, Path(name): Path<String>) -> Result<Json<RecordingView>, ApiError> {
    let path = PathName::new(&name).map_err(|error| ApiError::BadRequest(error.to_string()))?;
    if source.in_force().config.path(&path).is_none() {
        return Err(ApiError::BadRequest(format!("path '{path}' is not configured")));
    }
    Ok(Json(RecordingView { name, segments: Vec::new() }))
}

async fn delete_segment() -> ApiError {
    ApiError::BadRequest("there is no such segment: this version does not record".into())
}
