//! The settings that all nodes of a cluster share: users, `pathDefaults`, `paths`, and every other key marked as
//! shared. Values are JSON, and only explicitly set keys are stored.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use utoipa::ToSchema;

use super::catch_all::ALL_OTHERS;
use super::edge_profile::EdgeProfile;
use super::global_keys::GlobalKeys;
use super::layers::{KeyLevel, Layers, Values};
use super::stored_keys::{self, PathMap, StoredKeys};
use super::{ADDED_IN, Key, KeyTable, Scope, USERS, json};
use crate::keys;
use crate::syntax::error::{Origin, Problem};
use crate::syntax::url_secrets::REDACTED;
use crate::syntax::user_list::UserList;
use crate::syntax::value::Value;

/// Keys and their values.
pub type KeyValues = BTreeMap<String, Json>;

/// The shared part of a configuration. Copying it costs the same for any number of paths and users.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SharedConfig {
    /// Top-level keys.
    #[serde(skip_serializing_if = "GlobalKeys::is_empty")]
    pub global: GlobalKeys,
    /// `pathDefaults`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub path_defaults: KeyValues,
    /// `paths`, by name.
    pub paths: PathMap<StoredKeys>,
    /// Set if this is the part of a configuration that an edge gets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub edge: Option<EdgeProfile>,
}

/// A key that was changed, added or removed. Secrets are redacted.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct Difference {
    /// Its dotted name: `paths.cam.source`; `paths.cam` for the path itself.
    pub key: String,
    /// The old value, if the key was set.
    #[schema(value_type = Value)]
    pub from: Option<Json>,
    /// The new value, if the key is set.
    #[schema(value_type = Value)]
    pub to: Option<Json>,
}

impl Difference {
    /// Whether the old value contains a secret.
    pub fn changes_secret(&self) -> bool {
        self.from.as_ref().is_some_and(json::holds_redacted)
    }
}

/// Whether a top-level key is shared by the cluster.
pub(crate) fn is_shared(key: &Key) -> bool {
    key.scope == Scope::Cluster
}

impl SharedConfig {
    /// The `title` of a path's own entry.
    pub(crate) fn title(&self, path: &str) -> Option<String> {
        let keys = self.paths.get(path).filter(|keys| keys.text().contains("title"))?;
        Some(keys.values().get("title")?.as_str()?.to_owned())
    }

    /// Extracts the shared settings from the layers.
    pub(crate) fn of(layers: &Layers) -> Self {
        let global = layers.global.iter().filter(|(name, _)| keys::GLOBAL.find(name).is_some_and(is_shared));
        let mut paths: PathMap<StoredKeys> =
            layers.paths.iter().map(|(name, layer)| (name.clone(), StoredKeys::of(&values(&layer.values)))).collect();
        if layers.has_implicit_path() {
            paths.insert_mut(ALL_OTHERS.to_owned(), StoredKeys::default());
        }
        Self {
            global: global.map(|(name, setting)| ((*name).to_owned(), json::of(&setting.value))).collect(),
            path_defaults: values(&layers.path_defaults),
            paths,
            edge: None,
        }
    }

    /// A copy with only these paths. A change is examined on such copies, so that its cost does not depend on the rest.
    pub fn only<'a>(&self, names: impl IntoIterator<Item = &'a str>) -> Self {
        let paths = stored_keys::only(&self.paths, names);
        Self { global: self.global.clone(), path_defaults: self.path_defaults.clone(), paths, edge: self.edge.clone() }
    }

    /// The names of the paths that differ, in order.
    pub(crate) fn changed_paths<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a str> {
        stored_keys::differing(&self.paths, &other.paths)
    }

    /// The changes from `self` to `to`, sorted by name.
    pub fn differences(&self, to: &Self) -> Vec<Difference> {
        // A key that this version does not know may be a secret.
        let show: ShowValue = |key, value| key.map_or_else(|| REDACTED.into(), |key| json::shown(&key.kind, value));
        self.compare(to, GlobalKeys::value, show)
    }

    /// The names of those changes. Their values may have thousands of users.
    pub(crate) fn differing_keys(&self, to: &Self) -> Vec<String> {
        self.compare(to, |_, _| None, |_, _| Json::Null).into_iter().map(|difference| difference.key).collect()
    }

    fn compare(
        &self,
        to: &Self,
        global_value: fn(&GlobalKeys, &str) -> Option<Json>,
        show: ShowValue,
    ) -> Vec<Difference> {
        let mut all = Vec::new();
        for key in self.global.differing(&to.global) {
            let [from, to] = [self, to].map(|it| Some(show(keys::GLOBAL.find(key), &global_value(&it.global, key)?)));
            all.push(Difference { key: key.to_owned(), from, to });
        }
        compare(&mut all, &keys::PATH, "pathDefaults.", [&self.path_defaults, &to.path_defaults], show);
        for name in self.changed_paths(to) {
            let sides = [self, to].map(|shared| shared.paths.get(name));
            let [from, to] = sides.map(|keys| keys.map(|_| Json::Object(serde_json::Map::new())));
            if from != to {
                all.push(Difference { key: format!("paths.{name}"), from, to });
            }
            let [before, after] = sides.map(|keys| keys.map(StoredKeys::values).unwrap_or_default());
            compare(&mut all, &keys::PATH, &format!("paths.{name}."), [&before, &after], show);
        }
        all.sort_by(|a, b| a.key.cmp(&b.key));
        all
    }
}

/// Returns a key's value for display.
type ShowValue = fn(Option<&Key>, &Json) -> Json;

/// Appends the keys of one level whose values differ.
fn compare(all: &mut Vec<Difference>, table: &KeyTable, prefix: &str, sides: [&KeyValues; 2], show: ShowValue) {
    let names: BTreeSet<&String> = sides.into_iter().flat_map(KeyValues::keys).collect();
    for name in names.into_iter().filter(|name| *name != ADDED_IN && sides[0].get(*name) != sides[1].get(*name)) {
        let [from, to] = sides.map(|values| values.get(name).map(|value| show(table.find(name), value)));
        all.push(Difference { key: format!("{prefix}{name}"), from, to });
    }
}

pub(crate) fn values(values: &Values) -> KeyValues {
    values.iter().map(|(name, setting)| ((*name).to_owned(), json::of(&setting.value))).collect()
}

impl Layers {
    /// Replaces all shared settings in the layers. Invalid values are recorded as problems.
    pub(crate) fn replace_shared(&mut self, shared: &SharedConfig, origin: &Origin) {
        self.global.retain(|name, _| !keys::GLOBAL.find(name).is_some_and(is_shared));
        self.path_defaults.clear();
        self.paths.clear();
        self.file_has_paths = true;
        self.edge.clone_from(&shared.edge);
        if let Some(users) = shared.global.users() {
            self.apply_users(origin, users);
        }
        for (key, value) in shared.global.others() {
            if keys::GLOBAL.find(key).is_none_or(is_shared) {
                self.apply_json(KeyLevel::Global, key, origin, value);
            }
        }
        for (key, value) in &shared.path_defaults {
            self.apply_json(KeyLevel::PathDefaults, key, origin, value);
        }
        for (name, keys) in &shared.paths {
            self.apply_stored(name, keys, origin);
        }
    }

    /// Checking thousands of users takes long, and most changes leave them alone.
    fn apply_users(&mut self, origin: &Origin, users: &UserList) {
        if users.is_checked() {
            self.set(KeyLevel::Global, USERS, Value::Users(users.clone()), origin);
        } else {
            self.apply_json(KeyLevel::Global, USERS, origin, &users.to_json().into());
        }
    }

    /// Adds a path with its keys.
    pub(crate) fn apply_stored(&mut self, name: &str, keys: &StoredKeys, origin: &Origin) {
        self.add_path(name, origin);
        for (key, value) in &keys.values() {
            self.apply_json(KeyLevel::Path(name), key, origin, value);
        }
    }

    pub(crate) fn apply_json(&mut self, level: KeyLevel<'_>, key: &str, origin: &Origin, value: &Json) {
        self.apply_entry(level, key, origin, &std::sync::Arc::new(json::node(value, origin)));
    }
}

/// Joins problems into one line for an API response.
pub(crate) fn join_messages(problems: &[Problem]) -> String {
    problems.iter().map(|problem| problem.message.as_str()).collect::<Vec<_>>().join("; ")
}
