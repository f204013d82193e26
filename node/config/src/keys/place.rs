//! Addresses one setting on any level of the file.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

use super::layers::{KeyLevel, Layers, Setting};
use super::shared::SharedConfig;
use super::stored_keys::StoredKeys;

/// Where a setting is. It is displayed as its dotted name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum KeyPlace {
    /// A top-level key.
    Global(String),
    /// A key of `pathDefaults`.
    Defaults(String),
    /// A path itself, whose value is an empty map.
    Path(String),
    /// A path, and one of its keys.
    PathKey(String, String),
}

impl KeyPlace {
    pub(crate) fn new(level: KeyLevel<'_>, key: &str) -> Self {
        match level {
            KeyLevel::Global => Self::Global(key.to_owned()),
            KeyLevel::PathDefaults => Self::Defaults(key.to_owned()),
            KeyLevel::Path(name) => Self::PathKey(name.to_owned(), key.to_owned()),
        }
    }

    /// The level and name of the key; `None` for a path itself.
    pub(crate) fn key(&self) -> Option<(KeyLevel<'_>, &str)> {
        match self {
            Self::Global(key) => Some((KeyLevel::Global, key)),
            Self::Defaults(key) => Some((KeyLevel::PathDefaults, key)),
            Self::Path(_) => None,
            Self::PathKey(name, key) => Some((KeyLevel::Path(name), key)),
        }
    }
}

impl fmt::Display for KeyPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Global(key) => f.write_str(key),
            Self::Defaults(key) => write!(f, "pathDefaults.{key}"),
            Self::Path(name) => write!(f, "paths.{name}"),
            Self::PathKey(name, key) => write!(f, "paths.{name}.{key}"),
        }
    }
}

impl SharedConfig {
    /// The value of a setting, if it is set.
    pub(crate) fn get(&self, place: &KeyPlace) -> Option<Json> {
        match place {
            KeyPlace::Global(key) => self.global.value(key),
            KeyPlace::Defaults(key) => self.path_defaults.get(key).cloned(),
            KeyPlace::Path(name) => self.paths.get(name).map(|_| Map::new().into()),
            KeyPlace::PathKey(name, key) => self.paths.get(name)?.values().remove(key),
        }
    }

    /// Sets a value. A key of a missing path is skipped.
    pub(crate) fn set(&mut self, place: &KeyPlace, value: Json) {
        match place {
            KeyPlace::Global(key) => self.global.insert(key.clone(), value),
            KeyPlace::Defaults(key) => drop(self.path_defaults.insert(key.clone(), value)),
            KeyPlace::Path(name) if self.paths.contains_key(name) => {}
            KeyPlace::Path(name) => self.paths.insert_mut(name.clone(), StoredKeys::default()),
            KeyPlace::PathKey(name, key) => {
                let Some(mut values) = self.paths.get(name).map(StoredKeys::values) else { return };
                values.insert(key.clone(), value);
                self.paths.insert_mut(name.clone(), StoredKeys::of(&values));
            }
        }
    }
}

impl Layers {
    /// Every key that is set, except those inside sections.
    pub(crate) fn settings(&self) -> impl Iterator<Item = (KeyLevel<'_>, &'static str, &Setting)> {
        let paths = self.paths.iter().map(|(name, layer)| (KeyLevel::Path(name), &layer.values));
        let levels = [(KeyLevel::Global, &self.global), (KeyLevel::PathDefaults, &self.path_defaults)];
        let levels = levels.into_iter().chain(paths);
        levels.flat_map(|(level, values)| values.iter().map(move |(key, setting)| (level, *key, setting)))
    }
}
