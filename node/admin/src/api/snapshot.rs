//! `/cluster/snapshot/PATH`: a JPEG image of a live path, for the console's thumbnails. It never starts a source or a
//! relay, so looking at the cluster does not change it.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, Query, State};
use axum::http::HeaderMap;
use axum::response::{IntoResponse as _, Response};
use serde::Deserialize;
use weft_cluster::Fabric;
use weft_media::snapshot::{SnapshotError, SnapshotFormat, SnapshotRequest, Snapshots};
use weft_proto::id::PathName;
use weft_serve::audit::AuditAct;
use weft_web::files::FileRequest;
use weft_web::snapshot::{error_code, success};

use super::access::{IMAGES_NEED_LOGIN, User};
use super::openapi::{Routes, Schema, get};
use super::{ApiError, audit, failure_with_code, needs_credentials};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SnapshotParameters {
    width: Option<String>,
    height: Option<String>,
    max_age: Option<String>,
}

pub(super) fn routes<S>(fabric: Fabric, snapshots: Arc<Snapshots>) -> Routes<S> {
    let operation = get("/cluster/snapshot/{*path}", "The newest keyframe of a live path as an image")
        .query("width", "integer", "The greatest width in pixels, from 16 to 8192")
        .query("height", "integer", "The greatest height in pixels, from 16 to 8192")
        .query("maxAge", "number", "The greatest age of the keyframe in seconds; 0 waits for the next one")
        .audited_as(AuditAct::Snapshot)
        .returns(Schema::Jpeg);
    Routes::default().route(operation, snapshot).with_state((fabric, snapshots))
}

async fn snapshot(
    State((fabric, snapshots)): State<(Fabric, Arc<Snapshots>)>,
    Path(path): Path<String>,
    Query(query): Query<SnapshotParameters>,
    Extension(user): Extension<User>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    audit::set_detail("API");
    if !user.may_see_images() {
        return Ok(needs_credentials(IMAGES_NEED_LOGIN));
    }
    let path = PathName::new(&path).map_err(|error| ApiError::BadRequest(error.to_string()))?;
    let response = async {
        let format = SnapshotFormat::jpeg(query.width.as_deref(), query.height.as_deref())?;
        let request = SnapshotRequest::new(format, query.max_age.as_deref())?;
        let snapshot = snapshots.of_live_path(&fabric, &path, request).await?;
        Ok(success(snapshot, format, &FileRequest::of(&headers)).into_response())
    };
    Ok(response.await.unwrap_or_else(|error: SnapshotError| {
        failure_with_code(error.status(), error_code(&error), &error.to_string())
    }))
}
