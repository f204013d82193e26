//! Finds the edits of this node's file that a change through the API overrides. Performs no I/O.
//!
//! It is normal for the API to override what the file said before. Only the past tells that from an edit of the file
//! that came later, so the node remembers what the file said when each change was made.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use uuid::Uuid;
use weft_config::users::id_of;
use weft_config::{EffectiveConfig, OverriddenKey};

use super::file_history::FileHistory;

/// Fingerprints of the file as the node has last seen it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct SeenOverrides {
    /// The whole file, with the variables and flags.
    file: Option<Uuid>,
    keys: BTreeMap<String, SeenOverride>,
    pub(super) copied_paths: CopiedPaths,
    pub(super) history: FileHistory,
}

/// The paths that the API has added and that the file has had too, with a fingerprint of their keys in effect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CopiedPaths(BTreeMap<String, Uuid>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct SeenOverride {
    in_effect: Uuid,
    /// The file's value when that change was made; `None` if the file has only come to differ later.
    in_file: Option<Uuid>,
}

impl SeenOverrides {
    /// Returns the keys that have changed in the `file` since the API has set them.
    pub(super) fn update(&mut self, file: Uuid, overridden: &[OverriddenKey]) -> Vec<String> {
        let has_file_changed = self.file.replace(file).is_some_and(|before| before != file);
        let fingerprint = |value: &Option<Value>| id_of(&value.clone().unwrap_or_default().to_string());
        let before = std::mem::take(&mut self.keys);
        let mut edited = Vec::new();
        for key in overridden {
            let (name, in_file, in_effect) =
                (key.place.to_string(), fingerprint(&key.in_file), fingerprint(&key.in_effect));
            let known = before.get(&name).copied().filter(|seen| seen.in_effect == in_effect);
            let seen = known.unwrap_or(SeenOverride { in_effect, in_file: (!has_file_changed).then_some(in_file) });
            // A file without the key leaves it to the API.
            if seen.in_file != Some(in_file) && key.in_file.is_some() {
                edited.push(name.clone());
            }
            self.keys.insert(name, seen);
        }
        edited
    }
}

impl CopiedPaths {
    /// Returns the paths that were deleted from the file and are still in effect, as dotted keys.
    pub(super) fn update(&mut self, config: &EffectiveConfig) -> Vec<String> {
        let fingerprint = |name: &str| config.keys_of_added_path(name).map(id_of);
        let in_file = &config.local.shared.paths;
        // A later change through the API shows that the path is meant to stay.
        self.0.retain(|name, seen| !in_file.contains_key(name) && fingerprint(name) == Some(*seen));
        let deleted = self.0.keys().map(|name| format!("paths.{name}")).collect();
        for name in config.edited_paths_of_file() {
            self.0.extend(fingerprint(name).map(|keys| (name.clone(), keys)));
        }
        deleted
    }
}

#[cfg(test)]
mod tests {
    use weft_config::KeyPlace;

    use super::*;

    #[test]
    fn only_an_edit_after_the_change_counts() {
        let mut seen = SeenOverrides::default();
        let mut is_listed = |file: &str, in_file: Option<u32>, in_effect: u32| {
            let place = KeyPlace::Defaults("maxReaders".into());
            let key = OverriddenKey { place, in_file: in_file.map(Value::from), in_effect: Some(in_effect.into()) };
            !seen.update(id_of(file), &[key]).is_empty()
        };
        assert!(!is_listed("first", Some(1), 2), "the API overrides the file");
        assert!(!is_listed("other keys", Some(1), 2));
        assert!(is_listed("edited", Some(3), 2) && is_listed("edited", Some(3), 2));
        assert!(!is_listed("first", Some(1), 2), "the edit is taken back");
        assert!(!is_listed("removed", None, 2));
        assert!(is_listed("edited", Some(3), 2));
        assert!(!is_listed("edited", Some(3), 4), "the API has the last word again");
    }
}
