//! `/v3/paths/forward`: a path's destinations, with their state on the node that forwards it.

use axum::Json;
use axum::extract::{Query, State};
use serde::Deserialize;
use serde_json::{Value, json};
use uuid::Uuid;
use weft_proto::id::PathName;
use weft_serve::forward::{FORWARDS_BY_PATH, ForwardView};

use super::aggregate::{Aggregator, MergedPage, MissingNodes};
use super::list::{Page, PageQuery};
use super::openapi::{Routes, Schema, get};
use super::rows::PATHS;
use super::source::ApiError;

pub(super) fn routes() -> Routes<Aggregator> {
    let of_path = |route, summary| get(route, summary).required_query("path", "string");
    let destinations = of_path("/v3/paths/forward/list", "List a path's destinations");
    let destination = of_path("/v3/paths/forward/get", "One destination of a path").required_query("id", "uuid");
    Routes::default()
        .route(destinations.lists(Schema::of::<ForwardView>()), list)
        .route(destination.returns(Schema::of::<ForwardView>()), one)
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
    let (all, window) = (destinations(&aggregator, &query.path).await?, page.window()?);
    let (count, (skip, take)) = (all.len(), window.range());
    let items = all.into_iter().skip(skip).take(take).collect();
    Ok(Json(window.page(MergedPage { count, items, missing: MissingNodes::new() })))
}

async fn one(State(aggregator): State<Aggregator>, Query(query): Query<ForwardQuery>) -> Result<Json<Value>, ApiError> {
    let id = Uuid::try_parse(&query.id).map_err(|error| ApiError::BadRequest(format!("invalid UUID: {error}")))?;
    let (all, id) = (destinations(&aggregator, &query.path).await?, id.to_string());
    all.into_iter().find(|item| item["id"] == id).map(Json).ok_or_else(|| ApiError::not_found(FORWARDS_BY_PATH))
}

async fn destinations(aggregator: &Aggregator, name: &str) -> Result<Vec<Value>, ApiError> {
    if name.is_empty() {
        return Err(ApiError::BadRequest("the query parameter `path` is missing".into()));
    }
    let path = PathName::new(name).map_err(|_| ApiError::not_found(PATHS))?;
    let unanswered = match aggregator.get(FORWARDS_BY_PATH, name, false).await {
        Ok((row, _)) => return Ok(row["items"].as_array().cloned().unwrap_or_default()),
        Err(error) => error,
    };
    // Only the owner forwards, so other nodes that did not respond do not matter.
    let (_, missing) = aggregator.get(PATHS, name, false).await?;
    if matches!(unanswered, ApiError::Unavailable(_)) && aggregator.may_be_missing(PATHS, name, &missing) {
        return Err(unanswered);
    }
    Ok(aggregator.source.idle_forwards(&path).iter().map(|view| json!(view)).collect())
}
