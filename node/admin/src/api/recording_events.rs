//! `/v3/recordings/events`: clips on request.

use std::time::Duration;

use axum::Json;
use axum::extract::{Path, Query, State};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_proto::id::PathName;
use weft_proto::wire::recording::{EventCommand, EventStart};
use weft_recording::archive::{Archive, Gathered};
use weft_recording::limits::RECORDING_EVENT_MAX;

use super::openapi::{Routes, Schema, post};
use super::recordings::{configured, timestamp};
use super::shapes::Timestamp;
use super::source::ApiError;

pub(super) fn routes() -> Routes<Archive> {
    let starts = post("/v3/recordings/events/start/{*name}", "Record a clip around now, or extend the running one")
        .query("before", "number", "Seconds before now; at most, and by default, `recordPreRoll`")
        .required_query("after", "number")
        .query("protect", "boolean", "Protect the clip from deletion")
        .returns(Schema::of::<RecordingEventView>());
    let stops =
        post("/v3/recordings/events/stop/{*name}", "End the running clip").returns(Schema::of::<RecordingEventView>());
    Routes::default().route(starts, start).route(stops, stop)
}

#[derive(Deserialize)]
struct EventQuery {
    before: Option<f64>,
    after: Option<f64>,
    protect: Option<String>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct RecordingEventView {
    start: Timestamp,
    end: Timestamp,
    protected: bool,
    /// The node that records the path; null while the path has no publisher.
    node: Option<String>,
    /// The nodes that did not answer. They will not continue the clip if the path moves to them.
    missing_nodes: Vec<String>,
}

async fn start(
    State(archive): State<Archive>,
    Path(name): Path<String>,
    Query(query): Query<EventQuery>,
) -> Result<Json<RecordingEventView>, ApiError> {
    let path = configured(&archive, &name)?;
    if !archive.is_recordable(&path) {
        return Err(ApiError::BadRequest(format!("path '{path}' has no usable `recordPath`")));
    }
    let is_protected = match query.protect.as_deref() {
        Some("1" | "true" | "yes") => true,
        None | Some("0" | "false" | "no") => false,
        Some(_) => return Err(ApiError::BadRequest("invalid 'protect' parameter: expected true or false".into())),
    };
    let after = query.after.ok_or_else(|| {
        ApiError::BadRequest("missing 'after' parameter: give the seconds to record from now, as in ?after=30".into())
    })?;
    let before_micros = query.before.map(|seconds| micros("before", seconds)).transpose()?;
    let request = EventStart { before_micros, after_micros: micros("after", after)?, is_protected };
    send(&archive, &path, EventCommand::Start(request)).await
}

async fn stop(State(archive): State<Archive>, Path(name): Path<String>) -> Result<Json<RecordingEventView>, ApiError> {
    send(&archive, &configured(&archive, &name)?, EventCommand::Stop).await
}

async fn send(archive: &Archive, path: &PathName, command: EventCommand) -> Result<Json<RecordingEventView>, ApiError> {
    let Gathered { found, missing } = archive.event(path, command).await?;
    let (status, node) = found.ok_or_else(|| ApiError::NotFound(format!("path '{path}' has no running event")))?;
    Ok(Json(RecordingEventView {
        start: timestamp(status.dates.start),
        end: timestamp(status.dates.end),
        protected: status.is_protected,
        node: status.is_recording.then_some(node),
        missing_nodes: missing.into_iter().collect(),
    }))
}

fn micros(name: &str, seconds: f64) -> Result<u64, ApiError> {
    let duration = Duration::try_from_secs_f64(seconds).ok().filter(|duration| *duration <= RECORDING_EVENT_MAX);
    duration.map(|duration| duration.as_micros() as u64).ok_or_else(|| {
        let most = RECORDING_EVENT_MAX.as_secs();
        ApiError::BadRequest(format!("invalid '{name}' parameter: expected 0 to {most} seconds"))
    })
}
