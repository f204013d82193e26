//! Keeps what variables and flags supply when a file is imported.
//!
//! A variable addresses a list's entry by its index, which means nothing in another file. So users are matched by name,
//! and other lists must be unchanged.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

use super::users::{self, name_of};
use crate::keys::global_keys::GlobalKeys;
use crate::keys::layers::{KeyLevel, Layers};
use crate::keys::place::KeyPlace;
use crate::keys::shared::{SharedConfig, is_shared};
use crate::keys::{USERS, json};
use crate::syntax::error::Origin;

/// A shared setting that comes from a variable or a flag.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SuppliedSetting {
    place: KeyPlace,
    value: Json,
    /// Whether variables have changed single entries of a list.
    is_patched: bool,
    /// That list before the change, unless it was the default.
    base: Option<Json>,
    /// The variable or flag, for messages.
    origin: String,
}

/// The node that has the variables.
#[derive(Clone, Copy)]
pub(super) enum Supplier {
    /// The node whose own file is imported. They override it, as at a start.
    OwnerOfFile,
    /// The node that imports another file. They override it unless it says what is in effect, as an export does.
    Importer,
    /// Another node. They count only where they are in effect.
    Peer,
}

impl Supplier {
    fn wins(self, [stated, present, supplied]: [Option<&Json>; 3]) -> bool {
        stated != supplied
            && match self {
                Self::OwnerOfFile => true,
                Self::Importer => stated != present,
                Self::Peer => supplied == present,
            }
    }
}

impl SuppliedSetting {
    /// Lists a node's supplied settings. A path comes before its keys.
    pub(super) fn all(layers: &Layers) -> Vec<Self> {
        let is_supplied = |origin: &Origin| match origin {
            Origin::File(file, _) => layers.file.as_ref().is_none_or(|own| own.name != file.name),
            _ => matches!(origin, Origin::Environment(_) | Origin::CommandLine(_)),
        };
        let new = |place: KeyPlace, value, origin: &Origin| {
            let base = layers.patched_lists.get(&place.to_string()).cloned();
            Self { place, value, is_patched: base.is_some(), base: base.flatten(), origin: origin.to_string() }
        };
        let paths = layers.paths.iter().filter(|(_, layer)| is_supplied(&layer.origin));
        let paths = paths.map(|(name, layer)| new(KeyPlace::Path(name.clone()), Map::new().into(), &layer.origin));
        let keys = layers.settings().filter(|(level, key, setting)| {
            is_supplied(&setting.origin)
                && (!matches!(level, KeyLevel::Global) || level.table().find(key).is_some_and(is_shared))
        });
        let keys = keys.map(|(level, key, it)| new(KeyPlace::new(level, key), json::of(&it.value), &it.origin));
        paths.chain(keys).collect()
    }

    pub(super) fn has_place_of(&self, other: &Self) -> bool {
        self.place == other.place
    }

    pub(super) fn is_users(&self) -> bool {
        matches!(&self.place, KeyPlace::Global(key) if key == USERS)
    }

    /// Puts the setting into a file that replaces the `present` settings. Returns a warning if that overrides a value of
    /// the file, and fails if the file leaves no place for it.
    pub(super) fn keep(
        &self,
        file: &mut SharedConfig,
        present: &SharedConfig,
        supplier: Supplier,
    ) -> Result<Option<String>, String> {
        let Self { place, value, origin, .. } = self;
        let [stated, present] = [&*file, present].map(|shared| shared.get(place));
        let wins = supplier.wins([stated.as_ref(), present.as_ref(), Some(value)]);
        if !self.is_patched || stated == self.base && wins {
            if wins {
                file.set(place, value.clone());
            }
            let overrides = wins && !self.is_patched && stated.is_some();
            return Ok(overrides.then(|| format!("`{place}` is not imported, because {origin} overrides it")));
        }
        if self.is_users() {
            let mut users = entries(stated.as_ref()).to_vec();
            self.keep_users(&mut users, entries(present.as_ref()), supplier)?;
            if users != entries(stated.as_ref()) {
                file.set(place, users.into());
            }
        } else if wins && !matches!(place, KeyPlace::PathKey(name, _) if !file.paths.contains_key(name)) {
            return Err(self.refusal());
        }
        Ok(None)
    }

    fn keep_users(&self, stated: &mut Vec<Json>, present: &[Json], supplier: Supplier) -> Result<(), String> {
        let base = self
            .base
            .as_ref()
            .map_or_else(|| users::stored(&GlobalKeys::default()).to_json(), |it| entries(Some(it)).to_vec());
        let supplied = entries(Some(&self.value));
        for (index, entry) in supplied.iter().enumerate().filter(|(index, entry)| base.get(*index) != Some(entry)) {
            let name = name_of(entry);
            let count = |list: &[Json]| list.iter().filter(|other| name_of(other) == name).count();
            // A name may have several entries, which only their order tells apart.
            let nth = count(&supplied[..index]);
            let position = |list: &[Json]| (0..list.len()).filter(|at| name_of(&list[*at]) == name).nth(nth);
            let in_effect = position(present).map(|at| &present[at]);
            let original = base.get(index).filter(|original| name_of(original) == name);
            let Some(at) = position(stated) else {
                // The file may remove its own users, but not those that variables have named.
                if original.is_none() && supplier.wins([None, in_effect, Some(entry)]) {
                    stated.retain(|other| Some(other) != base.get(index));
                    stated.push(entry.clone());
                }
                continue;
            };
            for field in ["pass", "ips", "permissions"] {
                let is_supplied = original.is_none_or(|original| original[field] != entry[field]);
                let values = [Some(&stated[at]), in_effect, Some(entry)].map(|user| user?.get(field));
                if is_supplied && entry.get(field).is_some() && supplier.wins(values) {
                    if count(stated) != count(supplied) && count(stated) > 1 {
                        return Err(self.refusal());
                    }
                    stated[at][field] = entry[field].clone();
                }
            }
        }
        Ok(())
    }

    fn refusal(&self) -> String {
        let Self { place, origin, .. } = self;
        format!(
            "{origin} changes an entry of `{place}`, and cannot be applied to this file's list: make it the node's own \
             file first, or remove the variable"
        )
    }
}

fn entries(list: Option<&Json>) -> &[Json] {
    list.and_then(Json::as_array).map_or(&[], Vec::as_slice)
}
