//! Lists what edits through the API override on this node.

use serde::{Deserialize, Serialize};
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

/// An entry of `paths`, or the entries of one name in `authInternalUsers`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PathOrUser {
    /// The entry's name.
    Path(String),
    /// The user's name.
    User(String),
}

impl PathOrUser {
    /// Whether these settings list it.
    pub fn is_in(&self, shared: &SharedConfig) -> bool {
        match self {
            Self::Path(name) => shared.paths.contains_key(name),
            Self::User(name) => shared.global.users().is_some_and(|users| users.iter().any(|user| user.name() == name)),
        }
    }
}

impl LocalConfig {
    /// The changes that would result from setting these node keys.
    pub fn differences_to(&self, edits: &KeyValues) -> Vec<Difference> {
        let before = SharedConfig { global: self.own().into(), ..SharedConfig::default() };
        let mut after = before.clone();
        after.global.extend(edits.clone());
        before.differences(&after)
    }

    /// The changes that would result from ending the edits of node keys.
    pub fn own_differences(&self) -> Vec<Difference> {
        let side = |value: fn(OverriddenKey) -> Option<Json>| {
            let global = self.overridden().filter_map(|key| Some((key.place.to_string(), value(key)?)));
            SharedConfig { global: global.collect(), ..SharedConfig::default() }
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

    /// The users and paths that the API has added, and that the file has come to list too.
    pub fn added_entries_of_file(&self) -> impl Iterator<Item = PathOrUser> {
        let users = self.document.edits.users.iter().flat_map(EditedUsers::added);
        let users = users.map(|name| PathOrUser::User(name.to_owned())).filter(|user| user.is_in(&self.local.shared));
        let paths = self.edited_paths_of_file().into_iter().filter(|name| self.keys_of_added_path(name).is_some());
        users.chain(paths.cloned().map(PathOrUser::Path))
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
