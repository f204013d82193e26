//! `/v3/paths/forward`. This version forwards nothing, so it answers as MediaMTX does for a path without destinations.

use axum::Json;
use axum::extract::{Query, State};
use serde::Deserialize;
use uuid::Uuid;

use super::aggregate::{Aggregator, MergedPage};
use super::list::{Page, PageQuery};
use super::openapi::{Routes, Schema, get};
use super::rows::PATHS;
use super::source::ApiError;

pub(super) fn routes() -> Routes<Aggregator> {
    let of_path = |route, summary| get(route, summary).required_query("path", "string");
    let destination = of_path("/v3/paths/forward/get", "One destination of a path").required_query("id", "uuid");
    Routes::default()
        .route(of_path("/v3/paths/forward/list", "List a path's destinations: none yet").lists(Schema::Object), list)
        .route(destination.returns(Schema::Object), one)
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ForwardQuery {
    path: String,
    id: String,
}

async fn list(
    State(aggregator): State<Aggregator>,
    Query(query): Query<ForwardQuery>,
    Query(page): Query<PageQuery>,
) -> Result<Json<Page>, ApiError> {
    find_path(&aggregator, &query.path).await?;
    Ok(Json(page.window()?.page(MergedPage::default())))
}

async fn one(State(aggregator): State<Aggregator>, Query(query): Query<ForwardQuery>) -> Result<(), ApiError> {
    Uuid::try_parse(&query.id).map_err(|error| ApiError::BadRequest(format!("invalid UUID: {error}")))?;
    find_path(&aggregator, &query.path).await?;
    Err(ApiError::NotFound("destination not found".into()))
}

async fn find_path(aggregator: &Aggregator, name: &str) -> Result<(), ApiError> {
    if name.is_empty() {
        return Err(ApiError::BadRequest("the query parameter `path` is missing".into()));
    }
    aggregator.get(PATHS, name, false).await.map(drop)
}
