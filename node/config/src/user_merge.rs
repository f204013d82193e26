//! Merges the users of a standalone node's file with those that were edited through the API, name by name.
//!
//! A document stores the whole merged list, because that is what earlier releases read. [`EditedUsers`] says which names
//! that list decides. The file decides all others.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::protected::normalized;
use super::shared::KeyValues;
use super::users::{USERS, name_of, stored};

/// The names whose entries do not follow the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EditedUsers(BTreeMap<String, UserOrigin>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum UserOrigin {
    /// The API has added the user.
    Api,
    /// The API has changed or deleted a user of the file. Deleting the user there still counts.
    File,
    /// An earlier release has stored the user, who may have been added through the API or deleted from the file.
    #[serde(other)]
    Unknown,
}

/// The entries of each name, in a form that can be compared.
fn by_name(records: &[Json]) -> BTreeMap<&str, Vec<Json>> {
    let mut users = BTreeMap::<_, Vec<_>>::new();
    for record in records {
        users.entry(name_of(record)).or_default().push(normalized(record));
    }
    users
}

impl EditedUsers {
    /// For a list that has replaced the file's users as a whole. Merging it gives the same list.
    pub(super) fn of_whole_list(list: &[Json], file: &KeyValues) -> Self {
        let mut edited = Self::default().after_edit(&stored(file), list, file);
        for origin in edited.0.values_mut().filter(|origin| **origin == UserOrigin::Api && file.contains_key(USERS)) {
            *origin = UserOrigin::Unknown;
        }
        edited
    }

    /// Returns the users in effect, given the stored `list`.
    pub(super) fn merge(&self, list: &[Json], file: &KeyValues) -> Vec<Json> {
        let file_records = stored(file);
        let in_file = by_name(&file_records);
        let in_list = by_name(list);
        let is_same = |name: &str| in_list.get(name) == in_file.get(name);
        let stays = |record: &&Json| match self.0.get(name_of(record)) {
            Some(UserOrigin::File) => in_file.contains_key(name_of(record)),
            Some(UserOrigin::Api | UserOrigin::Unknown) => true,
            None => is_same(name_of(record)),
        };
        // The default entries admit everybody, so they can stay but never return.
        let is_new = |record: &&Json| {
            file.contains_key(USERS) && !self.0.contains_key(name_of(record)) && !is_same(name_of(record))
        };
        list.iter().filter(stays).chain(file_records.iter().filter(is_new)).cloned().collect()
    }

    /// Notes an edit of the users in effect. A user who is made the same as in the file follows the file again.
    pub(super) fn after_edit(mut self, before: &[Json], after: &[Json], file: &KeyValues) -> Self {
        let file_records = stored(file);
        let [before, after, in_file] = [before, after, &file_records].map(by_name);
        let names: BTreeSet<&str> = before.keys().chain(after.keys()).copied().collect();
        for name in names.into_iter().filter(|name| before.get(name) != after.get(name)) {
            if after.get(name) == in_file.get(name) {
                self.0.remove(name);
            } else {
                self.0.insert(name.to_owned(), UserOrigin::Api);
            }
        }
        for (_, origin) in self.0.iter_mut().filter(|(name, _)| in_file.contains_key(name.as_str())) {
            *origin = UserOrigin::File;
        }
        self
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The users that an earlier release has stored, and that the file lacks.
    pub fn of_unknown_origin(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter(|(_, origin)| **origin == UserOrigin::Unknown).map(|(name, _)| name.as_str())
    }
}
