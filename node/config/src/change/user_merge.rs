//! Merges the users of a standalone node's file with those that were edited through the API, name by name.
//!
//! A document stores the whole merged list, as 0.5.0 expects after a downgrade. [`EditedUsers`] says which names
//! the API has edited. The file decides all others, and whatever the API has left alone in those.

use std::collections::{BTreeMap, HashMap};

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::protected::normalized;
use super::users::stored;
use crate::keys::USERS;
use crate::keys::compatibility::default_user_lists;
use crate::keys::global_keys::GlobalKeys;
use crate::settings::auth::Action;
use crate::syntax::user_list::{StoredUser, UserList};

const LOGIN_FIELDS: [&str; 2] = ["pass", "ips"];

/// The names whose entries do not follow the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EditedUsers(BTreeMap<String, UserOrigin>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "origin", rename_all = "camelCase")]
enum UserOrigin {
    /// The API has added the user.
    Api,
    /// The API has changed or deleted a user of the file. The file had the entries `base` then.
    File {
        base: Vec<Json>,
        /// Whether the user has chosen the password. A later one in the file then applies.
        #[serde(default, rename = "takesPassword")]
        takes_password: bool,
    },
    /// An earlier release has stored the user, who may have been added through the API or deleted from the file.
    #[serde(other)]
    Unknown,
}

/// The entries of one name. Fields that are empty do not count in a comparison.
#[derive(Default)]
struct UserEntries<'a>(Vec<&'a StoredUser>);

impl UserEntries<'_> {
    fn normalized(&self) -> Vec<Json> {
        self.0.iter().map(|user| normalized(user)).collect()
    }
}

impl PartialEq for UserEntries<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0 || self.0.len() == other.0.len() && self.normalized() == other.normalized()
    }
}

fn by_name(records: &UserList) -> HashMap<&str, UserEntries<'_>> {
    let mut users = HashMap::<_, UserEntries<'_>>::with_capacity(records.len());
    for record in records.iter() {
        users.entry(record.name()).or_default().0.push(record);
    }
    users
}

/// Whether these normalized entries are a default list.
fn is_default(entries: &[Json]) -> bool {
    // The list may have been stored under the other default: with `compatibility`, or by release 0.5.0.
    default_user_lists().iter().any(|default| default.records().map(normalized).eq(entries.iter().cloned()))
}

impl EditedUsers {
    /// For a list that has replaced the file's users as a whole. Merging it gives the same list.
    pub(crate) fn of_whole_list(list: &UserList, file: &GlobalKeys) -> Self {
        let mut edited = Self::default().after_edit(&stored(file), list, file);
        for origin in edited.0.values_mut().filter(|origin| **origin == UserOrigin::Api && file.contains_key(USERS)) {
            *origin = UserOrigin::Unknown;
        }
        edited
    }

    /// Returns the users in effect, given the stored `list`.
    pub(crate) fn merge(&self, list: &UserList, file: &GlobalKeys) -> UserList {
        let file_records = stored(file);
        let in_file = by_name(&file_records);
        let in_list = by_name(list);
        // The default entries need no login, so they can stay but never return.
        let has_list = file.contains_key(USERS);
        let mut replaced = BTreeMap::new();
        for name in in_list.keys().chain(in_file.keys().filter(|name| !in_list.contains_key(*name))) {
            let origin = self.0.get(*name);
            let sides = [&in_list, &in_file].map(|users| users.get(name));
            // Most users end here, which is much cheaper than normalizing them.
            if origin.map_or_else(|| sides[0] == sides[1], |origin| !matches!(origin, UserOrigin::File { .. })) {
                continue;
            }
            let [ours, theirs] = &sides.map(|entries| entries.map_or_default(UserEntries::normalized));
            let entries = match origin {
                None if has_list => theirs.clone(),
                None if is_default(ours) => continue,
                None => Vec::new(),
                Some(UserOrigin::File { .. }) if theirs.is_empty() => Vec::new(),
                Some(UserOrigin::File { base, takes_password })
                    if has_list && base != theirs && is_edited_in_place(base, ours) =>
                {
                    merge_entries([base, ours, theirs], *takes_password)
                }
                Some(_) => continue,
            };
            replaced.insert(*name, entries);
        }
        if replaced.is_empty() {
            return list.clone();
        }
        let kept = list.iter().filter(|record| !replaced.contains_key(record.name())).cloned();
        let merged: UserList = kept.chain(replaced.values().flatten().cloned().map(StoredUser::from)).collect();
        // A file that has come to agree also decides the order.
        if by_name(&merged) == in_file { file_records.clone() } else { merged }
    }

    /// Notes a change from the stored `list` to `after`. A user who is the same as in the file follows the file again.
    pub(crate) fn after_edit(self, list: &UserList, after: &UserList, file: &GlobalKeys) -> Self {
        let before = self.merge(list, file);
        let file_records = stored(file);
        let [in_list, before, after, in_file] = [list, &before, after, &file_records].map(by_name);
        let mut edited = self.0;
        let added = after.keys().filter(|name| !before.contains_key(*name));
        for name in before.keys().filter(|name| before.get(*name) != after.get(*name)).chain(added) {
            let origin = edited.entry((*name).to_owned()).or_insert(UserOrigin::Api);
            if !in_file.contains_key(name) {
                *origin = UserOrigin::Api;
            }
        }
        edited.retain(|name, origin| {
            let name = name.as_str();
            if let Some(entries) = in_file.get(name) {
                let takes_password = matches!(origin, UserOrigin::File { takes_password: true, .. });
                *origin = UserOrigin::File { base: entries.normalized(), takes_password };
            }
            // It outlasts a time in which the file lacks the user too.
            let is_deletion = [&in_list, &before, &after].iter().all(|users| !users.contains_key(name));
            is_deletion || after.get(name) != in_file.get(name)
        });
        Self(edited)
    }

    /// Notes that a user has chosen a password, which must not keep the file from replacing it.
    pub(crate) fn note_own_password(&mut self, name: &str) {
        if let Some(UserOrigin::File { takes_password, .. }) = self.0.get_mut(name) {
            *takes_password = true;
        }
    }

    /// The users that the API has added.
    pub(crate) fn added(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter(|(_, origin)| **origin == UserOrigin::Api).map(|(name, _)| name.as_str())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The users that an earlier release has stored, and that the file lacks.
    pub fn of_unknown_origin(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter(|(_, origin)| **origin == UserOrigin::Unknown).map(|(name, _)| name.as_str())
    }
}

/// Whether each entry can still be recognized by its login or its permissions.
fn is_edited_in_place(base: &[Json], ours: &[Json]) -> bool {
    let is_related = |(old, new): (&Json, &Json)| has_same_login(old, new) || old["permissions"] == new["permissions"];
    base.len() == ours.len() && (base.len() == 1 || base.iter().zip(ours).all(is_related))
}

fn has_same_login(one: &Json, other: &Json) -> bool {
    LOGIN_FIELDS.iter().all(|field| one[field] == other[field])
}

/// Applies the file's edits of a user (`theirs`) to the API's (`ours`). A new entry is left out, because it could undo a
/// restriction.
fn merge_entries([base, ours, theirs]: [&[Json]; 3], takes_password: bool) -> Vec<Json> {
    let merge = |(position, entry): (usize, &Json)| {
        let has_login = |old: &Json| has_same_login(old, entry);
        let in_place = (base.len() == theirs.len()).then_some(position);
        let same = base.iter().position(|old| old == entry).or(in_place.filter(|at| has_login(&base[*at])));
        let at = same.or_else(|| base.iter().position(has_login)).or(in_place)?;
        let mut merged = entry.clone();
        for field in LOGIN_FIELDS.into_iter().filter(|field| ours[at][field] != base[at][field]) {
            merged[field] = ours[at][field].clone();
        }
        if takes_password
            && entry["pass"] != base[at]["pass"]
            && entry["pass"].as_str().is_some_and(|it| !it.is_empty())
        {
            merged["pass"] = entry["pass"].clone();
        }
        merged["permissions"] = merge_permissions([&base[at], &ours[at], entry]).into();
        Some(normalized(&merged))
    };
    theirs.iter().enumerate().filter_map(merge).collect()
}

/// A permission that either side has removed is gone.
fn merge_permissions(entries: [&Json; 3]) -> Vec<Json> {
    let [base, ours, theirs] = entries.map(|entry| entry["permissions"].as_array().map_or(&[][..], Vec::as_slice));
    // A rename replaces a permission, or copies one for playback. The result ends when the file drops the original.
    let has_lost_original = |added: &Json| {
        let mut dropped = base.iter().filter(|old| old["action"] == added["action"] && !theirs.contains(old));
        dropped.any(|old| !ours.contains(old) || old["action"] == Action::Playback.as_str())
    };
    let from_file = theirs.iter().filter(|one| ours.contains(one) || !base.contains(one));
    let from_api = ours.iter().filter(|one| !base.contains(one) && !theirs.contains(one) && !has_lost_original(one));
    from_file.chain(from_api).cloned().collect()
}
