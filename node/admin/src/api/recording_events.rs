//! `/v3/recordings/events`: clips on request, and their labels.

use std::collections::HashMap;
use std::time::Duration;

use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;
use weft_proto::id::PathName;
use weft_proto::wire::recording::EventStart;
use weft_recording::archive::{Archive, EventError, EventLabel, EventOutcome, LabelledStart};
use weft_recording::limits::RECORDING_EVENT_MAX;
use weft_serve::http::ErrorCode;

use super::openapi::{Routes, Schema, post};
use super::recordings::{configured, time, timestamp};
use super::shapes::Timestamp;
use super::source::ApiError;

pub(super) fn routes() -> Routes<Archive> {
    let starts = post("/v3/recordings/events/start/{*name}", "Record a clip around now, or extend the running one")
        .query("before", "number", "Seconds before now; at most, and by default, `recordPreRoll`")
        .required_query("after", "number")
        .query("protect", "boolean", "Protect the clip from deletion")
        .query("label", "string", "As in the body, for clients that cannot send one")
        .query("score", "number", "The same")
        .query("date", "date-time", "The same")
        .query("data", "string", "The same, as JSON")
        .may_take(Schema::of::<EventLabelBody>())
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
    label: Option<String>,
    score: Option<String>,
    date: Option<String>,
    data: Option<String>,
}

/// The label and the date of an event.
#[derive(Deserialize, ToSchema)]
struct EventLabelBody {
    /// The word by which the event is searched: up to 64 bytes, without commas.
    label: String,
    score: Option<f64>,
    /// The date of its frame, from which `before` and `after` count. At most a day back; by default, now.
    #[schema(format = DateTime)]
    date: Option<String>,
    /// Any JSON value of up to 1 KB.
    #[serde(default)]
    #[schema(value_type = Value)]
    data: Option<Box<RawValue>>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct RecordingEventView {
    /// The event's id in searches; null for a stop.
    id: Option<String>,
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
    body: Bytes,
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
    let clip = EventStart { before_micros, after_micros: micros("after", after)?, is_protected };
    let Some(EventLabelBody { label, score, date, data }) = EventLabelBody::of(query, &body)? else {
        return respond(&path, archive.start_event(&path, clip).await?);
    };
    let label = EventLabel { name: label, score, data };
    if let Some(mistake) = label.mistake() {
        return Err(ApiError::BadRequest(mistake.into()));
    }
    let date = date.map(|text| time("date", &text)).transpose()?;
    match archive.start_labelled_event(&path, LabelledStart { label, date, clip }).await {
        Ok(outcome) => respond(&path, Some(outcome)),
        Err(EventError::Archive(error)) => Err(error.into()),
        Err(error @ EventError::BadDate) => Err(ApiError::BadRequest(error.to_string())),
        Err(error @ EventError::TooMany) => {
            let status = StatusCode::TOO_MANY_REQUESTS;
            Err(ApiError::Specific(status, ErrorCode::of_status(status), error.to_string()))
        }
    }
}

async fn stop(State(archive): State<Archive>, Path(name): Path<String>) -> Result<Json<RecordingEventView>, ApiError> {
    let path = configured(&archive, &name)?;
    respond(&path, archive.stop_events(&path).await?)
}

fn respond(path: &PathName, outcome: Option<EventOutcome>) -> Result<Json<RecordingEventView>, ApiError> {
    let outcome = outcome.ok_or_else(|| ApiError::NotFound(format!("path '{path}' has no running event")))?;
    Ok(Json(RecordingEventView {
        id: outcome.id.map(|id| id.to_string()),
        start: timestamp(outcome.clip.start),
        end: timestamp(outcome.clip.end),
        protected: outcome.is_protected,
        node: outcome.node,
        missing_nodes: outcome.missing.into_iter().collect(),
    }))
}

impl EventLabelBody {
    /// Takes the label from the body, or else from the query.
    fn of(query: EventQuery, body: &[u8]) -> Result<Option<Self>, ApiError> {
        let invalid = |what: &str, error| ApiError::BadRequest(format!("invalid {what}: {error}"));
        // Devices send bodies and parameters of their own, which must not keep their clips from being recorded.
        let fields = serde_json::from_slice::<HashMap<String, IgnoredAny>>(body).unwrap_or_default();
        if fields.contains_key("label") {
            return serde_json::from_slice(body).map(Some).map_err(|error| invalid("body", error.to_string()));
        }
        let Some(label) = query.label else { return Ok(None) };
        let score = query.score.map(|text| text.parse::<f64>()).transpose();
        let data = query.data.map(RawValue::from_string).transpose();
        Ok(Some(Self {
            label,
            score: score.map_err(|error| invalid("'score' parameter", error.to_string()))?,
            date: query.date,
            data: data.map_err(|error| invalid("JSON in the 'data' parameter", error.to_string()))?,
        }))
    }
}

fn micros(name: &str, seconds: f64) -> Result<u64, ApiError> {
    let duration = Duration::try_from_secs_f64(seconds).ok().filter(|duration| *duration <= RECORDING_EVENT_MAX);
    duration.map(|duration| duration.as_micros() as u64).ok_or_else(|| {
        let most = RECORDING_EVENT_MAX.as_secs();
        ApiError::BadRequest(format!("invalid '{name}' parameter: expected 0 to {most} seconds"))
    })
}
