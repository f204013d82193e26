//! `/v3/recordings/gaps`: the footage that was not stored, or was deleted before its time.

use axum::Json;
use axum::extract::{Path, Query, State};
use serde::Serialize;
use utoipa::ToSchema;
use weft_recording::archive::{Archive, GapCause, Gathered};

use super::openapi::{Routes, Schema, get};
use super::recordings::{IntervalQuery, known, path_name, timestamp};
use super::shapes::Timestamp;
use super::source::ApiError;

pub(super) fn routes() -> Routes<Archive> {
    let lists = get("/v3/recordings/gaps/{*name}", "The footage of a path that was not stored, or was deleted early")
        .query("start", "date-time", "Only the time from this on")
        .query("end", "date-time", "Only the time before this")
        .returns(Schema::of::<GapListView>());
    Routes::default().route(lists, list)
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct GapListView {
    /// Oldest first.
    items: Vec<GapView>,
    /// The nodes that did not answer.
    missing_nodes: Vec<String>,
}

#[derive(Serialize, ToSchema)]
struct GapView {
    start: Timestamp,
    end: Timestamp,
    cause: GapCause,
    /// The cause in words.
    reason: &'static str,
    /// When the last of it was lost or deleted.
    time: Timestamp,
    /// The node that should have it.
    node: String,
}

async fn list(
    State(archive): State<Archive>,
    Path(name): Path<String>,
    Query(interval): Query<IntervalQuery>,
) -> Result<Json<GapListView>, ApiError> {
    let Gathered { found, missing } = archive.gaps(&path_name(&name)?, &interval.parse()?).await?;
    // A removed camera is unknown once all of its footage has made way.
    if found.is_empty() {
        known(&archive, &name).await?;
    }
    let items = found.into_iter().map(|(gap, node)| GapView {
        start: timestamp(gap.dates.start),
        end: timestamp(gap.dates.end),
        cause: gap.cause,
        reason: gap.cause.reason(),
        time: timestamp(gap.noted_at),
        node,
    });
    Ok(Json(GapListView { items: items.collect(), missing_nodes: Vec::from_iter(missing) }))
}
