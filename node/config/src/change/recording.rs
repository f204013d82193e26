//! The part of a change that concerns recordings. Each node applies it to its own configuration, to find out what the change
//! would do to its footage.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use weft_cluster::ownership::PathScope;

use super::effective::EffectiveConfig;
use crate::keys::shared::{KeyValues, SharedConfig};
use crate::keys::stored_keys::{self, StoredKeys};
use crate::keys::{ADDED_IN, compatibility};
use crate::records::Records;
use crate::records::history::{PastName, name_history};
use crate::records::renames::PathRename;
use crate::settings::model::Config;
use crate::settings::paths::may_concern;
use crate::settings::record::is_record_key;
use crate::syntax::error::Origin;

/// The recording keys after a change, wherever they differ.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RecordingChange {
    defaults: Option<KeyValues>,
    /// `None` removes an entry.
    entries: BTreeMap<String, Option<KeyValues>>,
    renames: Vec<PathRename>,
    past_names: Vec<PastName>,
    /// The same keys before the change. 0.5.0 does not send them.
    before: Option<Box<Self>>,
}

impl RecordingChange {
    /// `records` belongs to `after`, and `only` names the entries that may differ.
    pub fn between(before: &SharedConfig, after: &SharedConfig, records: &Records, only: Option<&[&str]>) -> Self {
        let [old_defaults, defaults] =
            [before, after].map(|side| recording_keys(compatibility::expanded(side).path_defaults.clone()));
        let mut entries = BTreeMap::new();
        let mut old_entries = BTreeMap::new();
        for name in only.map_or_else(|| before.changed_paths(after).collect(), <[_]>::to_vec) {
            let [old, new] = [before, after].map(|side| side.paths.get(name).map(|keys| recording_keys(keys.values())));
            if old != new {
                entries.insert(name.to_owned(), new);
                old_entries.insert(name.to_owned(), old);
            }
        }
        let changes_defaults = defaults != old_defaults;
        let old = Self { defaults: changes_defaults.then_some(old_defaults), entries: old_entries, ..Self::default() };
        Self {
            defaults: changes_defaults.then_some(defaults),
            entries,
            renames: records.renames(after),
            past_names: records.past_names.clone(),
            before: Some(Box::new(old)),
        }
    }

    /// The change that restores the settings from before this one.
    pub fn reverse(&self) -> Option<&Self> {
        self.before.as_deref()
    }

    /// Whether recordings are unaffected.
    pub fn is_empty(&self) -> bool {
        self.defaults.is_none() && self.entries.is_empty()
    }

    /// The entries that change, or `None` if the defaults of all do.
    pub fn entries(&self) -> Option<impl Iterator<Item = &str>> {
        self.defaults.is_none().then(|| self.entries.keys().map(String::as_str))
    }

    /// The part that a node with this scope may know.
    pub fn within(&self, scope: &PathScope) -> Self {
        if scope.is_empty() {
            return Self::default();
        }
        let mut part = self.clone();
        part.entries.retain(|entry, _| may_concern(scope, entry));
        part.renames.retain(|rename| scope.contains(&rename.from) && scope.contains(&rename.to));
        part.past_names.retain(|past| scope.contains(&past.name) && scope.contains(&past.camera));
        part.before = part.before.map(|before| Box::new(before.within(scope)));
        part
    }

    /// Returns a configuration that has the changed recording settings. Its other settings of paths are incomplete.
    pub fn applied_to(&self, present: &EffectiveConfig) -> Config {
        let mut shared = present.shared.clone();
        if let Some(defaults) = &self.defaults {
            shared.path_defaults.clone_from(defaults);
        }
        for (name, keys) in &self.entries {
            stored_keys::set(&mut shared.paths, name, keys.as_ref().map(StoredKeys::of));
        }
        let changed = self.entries.keys().cloned().collect();
        let mut config = present.local.rebuild(&shared, (&present.config.paths, &changed), &Origin::Request).config;
        config.paths.set_history(name_history(&self.renames, &self.past_names));
        config
    }
}

fn recording_keys(mut keys: KeyValues) -> KeyValues {
    keys.retain(|key, _| is_record_key(key) || key == ADDED_IN);
    keys
}
