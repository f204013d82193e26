//! Lists what edits through the API override on this node.

use serde_json::Value as Json;

use super::edit::Edit;
use super::effective::{EffectiveConfig, LocalConfig};
use super::user_merge::EditedUsers;
use crate::keys::place::KeyPlace;
use crate::keys::shared::{Difference, KeyValues, SharedConfig};

/// A setting for which an edit and the file disagree. The values include secrets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OverriddenKey {
    /// The setting.
    pub place: KeyPlace,
    /// The value from the file, the variables and the flags.
    pub in_file: Option<Json>,
    /// The value from the edit.
    pub in_effect: Option<Json>,
}

impl LocalConfig {
    /// The changes that would result from setting these node keys.
    pub fn differences_to(&self, edits: &KeyValues) -> Vec<Difference> {
        let before = SharedConfig { global: self.own(), ..SharedConfig::default() };
        let mut after = before.clone();
        after.global.extend(edits.clone());
        before.differences(&after)
    }

    /// The changes that would result from ending the edits of node keys.
    pub fn own_differences(&self) -> Vec<Difference> {
        let side = |value: fn(OverriddenKey) -> Option<Json>| {
            let global = self.overridden().filter_map(|key| Some((key.place.to_string(), value(key)?)));
            SharedConfig { global: global.collect::<KeyValues>(), ..SharedConfig::default() }
        };
        side(|key| key.in_effect).differences(&side(|key| key.in_file))
    }
}

impl EffectiveConfig {
    /// The stored keys of a path that the API has added, and that therefore does not depend on the file.
    pub fn keys_of_added_path(&self, name: &str) -> Option<&str> {
        let edit = self.document.edits.paths.get(name)?.as_ref()?;
        edit.added.then(|| &**edit.keys.text())
    }

    /// The paths of the file that have edits.
    pub fn edited_paths_of_file(&self) -> Vec<&String> {
        self.document.edits.paths_in(&self.local.shared)
    }

    /// The number of paths and users that have edits.
    pub fn edited_paths_and_users(&self) -> usize {
        let edits = &self.document.edits;
        edits.paths.size() + edits.users.as_ref().map_or(0, EditedUsers::len)
    }

    /// Whether the latest revision has only ended edits that the file agreed with.
    pub fn follows_settling(&self) -> bool {
        self.document.write.what == Edit::Settle.what(self)
    }

    /// The overridden settings. A path that only the API has added overrides nothing, and costs no time here.
    pub fn overridden(&self) -> Vec<OverriddenKey> {
        let file = &self.local.shared;
        let shared = self.document.edits.places(file).into_iter().filter_map(|place| {
            // The deletion of a path overrides all that the file says about it.
            let in_file = match &place {
                KeyPlace::Path(name) => file.paths.get(name).map(|keys| Json::from_iter(keys.values())),
                _ => file.get(&place),
            };
            let in_effect = self.shared.get(&place);
            (in_file != in_effect).then_some(OverriddenKey { place, in_file, in_effect })
        });
        self.local.overridden().chain(shared).collect()
    }
}
