//! `/v3/paths/static-sources`: the state of a path's source on the node that pulls it.

use axum::Json;
use axum::extract::{Path, State};
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;
use weft_proto::id::PathName;
use weft_serve::pull::SOURCES_BY_PATH;

use super::owners_row;
use crate::api::aggregate::Aggregator;
use crate::api::openapi::{Routes, Schema, get};
use crate::api::rows::PATHS;
use crate::api::source::ApiError;

/// The source of a path.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct StaticSourceView {
    /// As in the path's `source`.
    #[serde(rename = "type")]
    kind: &'static str,
    /// `idle`, `running` or `error`.
    state: &'static str,
    /// The cause of the state `error`.
    last_error: String,
    /// When its node began to pull it; otherwise when the answering node started.
    #[schema(format = DateTime)]
    created: String,
    /// The address and the counters of the connection, if there is one. The fields depend on `type`.
    #[schema(value_type = Option<Object>)]
    type_specific: Value,
    /// The node that pulls it; empty if none does.
    node: String,
}

pub(super) fn routes() -> Routes<Aggregator> {
    let operation = get("/v3/paths/static-sources/get/{*name}", "The source of a path");
    Routes::default().route(operation.returns(Schema::of::<StaticSourceView>()), one)
}

async fn one(
    State(aggregator): State<Aggregator>,
    Path(name): Path<String>,
) -> Result<Json<StaticSourceView>, ApiError> {
    let path = PathName::new(&name).map_err(|_| ApiError::not_found(PATHS))?;
    let row = owners_row(&aggregator, SOURCES_BY_PATH, &path).await?;
    let kind = aggregator.source.source_kind(&path).ok_or_else(|| ApiError::not_found(SOURCES_BY_PATH))?;
    let (row, is_running) = match row {
        Some(row) => (row, true),
        // Only a source that is being pulled has a row. The path keeps its last error and its node under the same names.
        None => aggregator.get(PATHS, &name, false).await.map(|(path, _)| (path.clone(), path["online"] == true))?,
    };
    let text = |field: &str| row[field].as_str().map(str::to_owned);
    let error = text("sourceError");
    Ok(Json(StaticSourceView {
        kind,
        state: match (&error, is_running) {
            (Some(_), _) => "error",
            (None, true) => "running",
            (None, false) => "idle",
        },
        node: text("node").filter(|_| is_running || error.is_some()).unwrap_or_default(),
        last_error: error.unwrap_or_default(),
        created: text("created").unwrap_or_else(|| aggregator.source.info().started.to_string()),
        type_specific: row["typeSpecific"].clone(),
    }))
}
