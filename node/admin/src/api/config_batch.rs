//! `/v3/config/paths/batch`: adds, changes and deletes many paths in one revision, either all or none.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::body::Bytes;
use axum::http::HeaderMap;
use serde::Deserialize;
use utoipa::ToSchema;
use weft_base::text::sanitize;
use weft_config::{Edit, EditError, EditFields, keys, without_nulls};

use super::config::{Caller, ChangedBody, ConfigError, ConfigResult, ConfigSource, ConfigState, change, conditional};
use super::openapi::{Routes, Schema, post};

/// Builds the route.
pub(super) fn routes() -> Routes<Arc<dyn ConfigSource>> {
    let operation = conditional(post("/v3/config/paths/batch", "Add, change and delete many paths at once"));
    Routes::default().route(operation.takes(Schema::of::<BatchRequest>()).returns(Schema::of::<ChangedBody>()), batch)
}

/// Changes to paths. Each works like the route of the same name, and a path may appear only once.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
struct BatchRequest {
    /// The keys of new paths, by name.
    #[schema(value_type = BTreeMap<String, Object>)]
    add: BTreeMap<String, EditFields>,
    /// The keys to change, by name.
    #[schema(value_type = BTreeMap<String, Object>)]
    patch: BTreeMap<String, EditFields>,
    /// All keys of paths that are replaced or added, by name.
    #[schema(value_type = BTreeMap<String, Object>)]
    replace: BTreeMap<String, EditFields>,
    /// The names of the paths to delete.
    delete: Vec<String>,
}

async fn batch(source: ConfigState, caller: Caller, headers: HeaderMap, body: Bytes) -> ConfigResult {
    let ignores_null = source.in_force().config.patch_ignores_null;
    let parsed = tokio::task::spawn_blocking(move || parse(&body, ignores_null)).await;
    change(source, parsed.map_err(|error| ConfigError::Internal(error.to_string()))??, caller, &headers).await
}

fn parse(body: &[u8], ignores_null: bool) -> Result<Edit, EditError> {
    let expected = "expected an object with `add`, `patch`, `replace` or `delete`";
    // serde would also take an array of the four fields.
    if !body.trim_ascii_start().starts_with(b"{") {
        return Err(EditError::Invalid(expected.into()));
    }
    let BatchRequest { add, patch, replace, delete } =
        serde_json::from_slice(body).map_err(|error| EditError::Invalid(format!("{expected}: {error}")))?;
    let patched = |fields| if ignores_null { without_nulls(&keys::PATH, fields) } else { fields };
    let edits: Vec<Edit> = (add.into_iter().map(|(name, fields)| Edit::AddPath(name, fields)))
        .chain(patch.into_iter().map(|(name, fields)| Edit::PatchPath(name, patched(fields))))
        .chain(replace.into_iter().map(|(name, fields)| Edit::ReplacePath(name, fields)))
        .chain(delete.into_iter().map(Edit::DeletePath))
        .collect();
    let mut seen = BTreeSet::new();
    match edits.iter().filter_map(Edit::path).find(|name| !seen.insert(*name)) {
        Some(name) => Err(EditError::Invalid(format!("path `{}` appears twice", sanitize(name)))),
        None => Ok(Edit::Batch(edits)),
    }
}
