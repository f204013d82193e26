//! `/v3/recordings/evacuate` and `evacuation`: saves the footage that only one node has.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use serde::Deserialize;
use weft_proto::id::PathName;
use weft_recording::evacuation::{EvacuationProgress, Evacuations};

use super::openapi::{Routes, Schema, get, post};
use super::source::{ApiError, ApiSource};

pub(super) fn routes(evacuations: Arc<Evacuations>) -> Routes<Arc<dyn ApiSource>> {
    let starts = post("/v3/recordings/evacuate", "Save the footage that only one node has")
        .required_query("node", "string")
        .query("path", "string", "Only that of this path, even outside an edge's scope")
        .returns(Schema::of::<EvacuationProgress>());
    let reports =
        get("/v3/recordings/evacuation", "The progress of that, which stops unless it is asked for every 30 s")
            .required_query("node", "string")
            .returns(Schema::of::<EvacuationProgress>());
    Routes::default().route(starts, start).route(reports, progress).with_state(evacuations)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct EvacuationTarget {
    node: String,
    path: Option<String>,
}

async fn start(
    State(evacuations): State<Arc<Evacuations>>,
    Query(query): Query<EvacuationTarget>,
) -> Result<Json<EvacuationProgress>, ApiError> {
    let path = query
        .path
        .as_deref()
        .map(PathName::new)
        .transpose()
        .map_err(|error| ApiError::BadRequest(error.to_string()))?;
    evacuations.start(&query.node, path).map(Json).map_err(ApiError::Conflict)
}

async fn progress(
    State(evacuations): State<Arc<Evacuations>>,
    Query(query): Query<EvacuationTarget>,
) -> Result<Json<EvacuationProgress>, ApiError> {
    evacuations
        .progress(&query.node)
        .map(Json)
        .ok_or_else(|| ApiError::NotFound("this node runs no such evacuation".into()))
}
