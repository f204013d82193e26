//! `/v3/config/paths/batch`: adds, changes, renames and deletes many paths, and changes their defaults, in one revision.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use axum::body::Bytes;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use utoipa::ToSchema;
use weft_base::text::sanitize;
use weft_cluster::task::spawn_blocking;
use weft_config::{Edit, EditError, EditFields};

use super::config::{
    ChangeHead, ChangedBody, ConfigError, ConfigResult, ConfigSource, ConfigState, RequestUser, change, conditional,
};
use super::openapi::{Routes, Schema, post};

/// Builds the route.
pub(super) fn routes() -> Routes<Arc<dyn ConfigSource>> {
    let operation = conditional(post("/v3/config/paths/batch", "Add, change, rename and delete many paths at once"));
    Routes::default().route(operation.takes(Schema::of::<BatchRequest>()).returns(Schema::of::<ChangedBody>()), batch)
}

/// Changes to paths. Each works like the route of the same name, and a path may appear only once, except to be
/// patched and renamed. Either all are made or none.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct BatchRequest {
    /// The keys of new paths, by name.
    #[schema(value_type = BTreeMap<String, Object>)]
    add: NamedFields,
    /// The keys to change, by name. `null` unsets a key.
    #[schema(value_type = BTreeMap<String, Object>)]
    patch: NamedFields,
    /// All keys of paths that are replaced or added, by name.
    #[schema(value_type = BTreeMap<String, Object>)]
    replace: NamedFields,
    /// The new names, by the present ones.
    rename: BTreeMap<String, String>,
    /// The names of the paths to delete.
    delete: Vec<String>,
    /// The keys of `pathDefaults` to change. `null` unsets a key.
    #[schema(value_type = Object)]
    path_defaults: EditFields,
}

/// The members of an object, sorted by name. Unlike a map, it keeps a name that is given twice.
#[derive(Debug, Default)]
struct NamedFields(Vec<(String, EditFields)>);

/// The schema has its default value.
impl Serialize for NamedFields {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(name, fields)| (name, fields)))
    }
}

impl<'de> Deserialize<'de> for NamedFields {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for NamedFields {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut members: A) -> Result<Self, A::Error> {
        while let Some(member) = members.next_entry()? {
            self.0.push(member);
        }
        self.0.sort_by(|one, other| one.0.cmp(&other.0));
        Ok(self)
    }
}

async fn batch(source: ConfigState, caller: RequestUser, head: ChangeHead, body: Bytes) -> ConfigResult {
    let parsed = spawn_blocking(move || parse(&body)).await;
    change(source, parsed.map_err(|error| ConfigError::Internal(error.to_string()))??, caller, &head).await
}

fn parse(body: &[u8]) -> Result<Edit, EditError> {
    let expected = "expected an object with `add`, `patch`, `replace`, `rename`, `delete` or `pathDefaults`";
    // serde would also take an array of the fields.
    if !body.trim_ascii_start().starts_with(b"{") {
        return Err(EditError::Invalid(expected.into()));
    }
    let BatchRequest { add, patch, replace, rename, delete, path_defaults } =
        serde_json::from_slice(body).map_err(|error| EditError::Invalid(format!("{expected}: {error}")))?;
    let is_renamed = |edit: &&Edit| matches!(edit, Edit::PatchPath(name, _) if rename.contains_key(name));
    let edits: Vec<Edit> = (add.0.into_iter().map(|(name, fields)| Edit::AddPath(name, fields)))
        .chain(patch.0.into_iter().map(|(name, fields)| Edit::PatchPath(name, fields)))
        .chain(replace.0.into_iter().map(|(name, fields)| Edit::ReplacePath(name, fields)))
        .chain(rename.iter().map(|(from, to)| Edit::RenamePath(from.clone(), to.clone())))
        .chain(delete.into_iter().map(Edit::DeletePath))
        .chain((!path_defaults.is_empty()).then_some(Edit::Defaults(path_defaults)))
        .collect();
    let mut seen = BTreeSet::new();
    match edits
        .iter()
        .filter(|edit| !is_renamed(edit))
        .filter_map(Edit::paths)
        .flatten()
        .find(|name| !seen.insert(*name))
    {
        Some(name) => Err(EditError::Invalid(format!("path `{}` appears twice", sanitize(name)))),
        None => Ok(Edit::Batch(edits)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_given_twice_is_refused() {
        let refusal = parse(br#"{"add": {"b": {}, "a": {}, "b": {"maxReaders": 1}}}"#).unwrap_err();
        assert_eq!(refusal.to_string(), "path `b` appears twice");
    }
}
