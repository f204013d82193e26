//! `/cluster/inspect/PATH`: reads a stream for a few seconds and reports on it.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Path, Query, State};
use serde::Deserialize;
use tokio::sync::Semaphore;
use weft_cluster::SubscribeError;
use weft_media::inspect::{SECONDS_DEFAULT, SECONDS_MAX, StreamReport, watch};
use weft_serve::session::Services;

use weft_proto::id::PathName;

use super::ApiError;
use super::aggregate::Aggregator;
use super::openapi::{Routes, Schema, get};
use super::rows::PATHS;

#[derive(Deserialize)]
struct InspectQuery {
    seconds: Option<u64>,
}

pub(super) fn routes<S>(services: Arc<Services>, aggregator: Aggregator) -> Routes<S> {
    let operation = get("/cluster/inspect/{*path}", "Measure a stream and list the players that cannot play it")
        .query("seconds", "integer", "How long to read it, from 1 to 60")
        .returns(Schema::of::<StreamReport>());
    Routes::default().route(operation, inspect).with_state((services, aggregator))
}

async fn inspect(
    State((services, aggregator)): State<(Arc<Services>, Aggregator)>,
    Path(path): Path<String>,
    Query(query): Query<InspectQuery>,
) -> Result<Json<StreamReport>, ApiError> {
    /// Limits concurrent inspections, which share the control thread.
    static RUNNING: Semaphore = Semaphore::const_new(8);
    let path = PathName::new(&path).map_err(|error| ApiError::BadRequest(error.to_string()))?;
    let seconds @ 1..=SECONDS_MAX = query.seconds.unwrap_or(SECONDS_DEFAULT) else {
        return Err(ApiError::BadRequest(format!("`seconds` expects a number from 1 to {SECONDS_MAX}")));
    };
    let _slot =
        RUNNING.try_acquire().map_err(|_| ApiError::Unavailable("too many inspections: try again later".into()))?;
    let watched = watch(&services.fabric, &services.conversions, path.clone(), Duration::from_secs(seconds)).await;
    // Only the node that pulls a source knows why it fails, and each node knows only its own readers.
    let (merged, _) = aggregator.get(PATHS, path.as_str(), false).await.unwrap_or_default();
    let error = match watched {
        Ok(mut report) => {
            for conversion in &mut report.conversions {
                let same =
                    merged["conversions"].as_array().into_iter().flatten().filter(|it| it["to"] == conversion.to);
                conversion.readers = same.filter_map(|it| it["readers"].as_u64()).sum();
            }
            report.renditions = serde_json::from_value(merged["renditions"].clone()).unwrap_or_default();
            return Ok(Json(report));
        }
        Err(error) => error,
    };
    Err(ApiError::NotFound(match merged["sourceError"].as_str() {
        Some(reason) => format!("the source of this path is failing: {reason}"),
        None if merged["ready"] == true
            && matches!(error, SubscribeError::NoStream | SubscribeError::OwnerUnreachable) =>
        {
            "the path has a stream on another node, but it does not arrive here: see `weft problems`".to_owned()
        }
        None => error.to_string(),
    }))
}
