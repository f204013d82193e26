//! Edits single entries of `authInternalUsers`, which the API addresses by id.
//!
//! The entries have no field for an id, and 0.5.0 would refuse one. So an id is derived from the entry's
//! contents, except the password. When an edit changes that, a record maps the new derived id to the original.

use std::collections::{BTreeSet, HashMap, HashSet};

use aws_lc_rs::digest::{SHA256, digest};
use serde::Serialize;
use serde_json::{Value as Json, json};
use uuid::Uuid;
use weft_base::text::sanitize;

use super::edit;
use super::effective::EffectiveConfig;
use super::protected::normalized;
use crate::keys::global_keys::GlobalKeys;
use crate::keys::json::{self, EditFields};
use crate::keys::layers::KeyLevel;
use crate::keys::shared::KeyValues;
use crate::keys::{GLOBAL, USERS, compatibility};
use crate::limits::LOGIN_BYTES_MAX;
use crate::records::{Contents, Records};
use crate::settings::auth::{UserConfig, login_revision};
use crate::syntax::error::EditError;
use crate::syntax::url_secrets::REDACTED;
use crate::syntax::user_list::{StoredUser, UserList};

/// A change of one user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum UserEdit {
    /// Appends a user, who gets this id.
    Add(Uuid, EditFields),
    /// Sets the fields that are not `null`.
    Patch(Uuid, EditFields),
    /// Sets all fields.
    Replace(Uuid, EditFields),
    /// Sets the field `pass` of several entries, which are one user's.
    Password(Vec<Uuid>, EditFields),
    /// Removes the user.
    Delete(Uuid),
    /// Removes every entry that has this one's name.
    DeleteAll(Uuid),
    /// Appends the first administrator, and ends anonymous access except for these actions.
    Setup(Uuid, EditFields, Vec<String>),
}

impl UserEdit {
    /// A summary for the history.
    pub(crate) fn what(&self, before: &EffectiveConfig) -> String {
        let verb = match self {
            Self::Add(..) => "add",
            Self::Patch(..) => "patch",
            Self::Replace(..) => "replace",
            Self::Password(..) => "change the password of",
            Self::Delete(_) | Self::DeleteAll(_) => "delete",
            Self::Setup(..) => return "add the first administrator".into(),
        };
        let name = self.name(before);
        // A hashed name is as secret as a password.
        if name.contains(':') {
            format!("{verb} {}", describe(&name))
        } else {
            format!("{verb} user {}", sanitize(&name))
        }
    }

    /// The name of the user, or else its id.
    pub(crate) fn name(&self, before: &EffectiveConfig) -> String {
        let id = match self {
            Self::Add(_, fields) | Self::Setup(_, fields, _) => {
                return fields.get("user").and_then(Json::as_str).unwrap_or_default().to_owned();
            }
            Self::Patch(id, _) | Self::Replace(id, _) | Self::Delete(id) | Self::DeleteAll(id) => *id,
            Self::Password(ids, _) => ids.first().copied().unwrap_or_default(),
        };
        let user = identified(&before.shared.global, &before.records).into_iter().find(|(known, _)| *known == id);
        user.map_or_else(|| id.to_string(), |(_, user)| user.name().to_owned())
    }

    pub(crate) fn apply(&self, contents: &mut Contents) -> Result<(), EditError> {
        let mut users = identified(&contents.shared.global, &contents.records);
        let position = |id: &Uuid| users.iter().position(|(known, _)| known == id).ok_or(EditError::NoUser);
        match self {
            Self::Add(id, _) if position(id).is_ok() => return Err(EditError::Invalid("user already exists".into())),
            Self::Add(id, fields) => users.push((*id, changed(json!({}), fields, &Json::Null)?)),
            Self::Patch(id, fields) | Self::Replace(id, fields) => {
                let at = position(id)?;
                let old = &users[at].1;
                let base = if matches!(self, Self::Patch(..)) { Json::clone(old) } else { json!({}) };
                users[at].1 = changed(base, fields, &old["pass"])?;
            }
            Self::Password(ids, fields) => {
                for at in ids.iter().map(position).collect::<Result<Vec<_>, _>>()? {
                    users[at].1 = changed(Json::clone(&users[at].1), fields, &Json::Null)?;
                }
            }
            Self::Delete(id) => drop(users.remove(position(id)?)),
            Self::DeleteAll(id) => {
                let name = users[position(id)?].1.name().to_owned();
                users.retain(|(_, user)| user.name() != name);
            }
            Self::Setup(id, fields, kept) => {
                // Anybody may have made a link without a login.
                let links = &mut contents.records.links;
                links.retain(|link| !link.user.is_empty() || kept.iter().any(|it| it == link.action.as_str()));
                for (_, user) in users.iter_mut().filter(|(_, user)| user.name() == "any") {
                    edit_user(user, |all| all.retain(|one| kept.iter().any(|action| one["action"] == **action)))?;
                }
                users.retain(|(_, user)| user.name() != "any" || !user["permissions"][0].is_null());
                users.push((*id, changed(json!({}), fields, &Json::Null)?));
            }
        }
        store(contents, users);
        Ok(())
    }
}

/// Stores the users, who keep their ids.
fn store(Contents { shared, records }: &mut Contents, users: Vec<(Uuid, StoredUser)>) {
    let list: UserList = users.iter().map(|(_, user)| user.clone()).collect();
    let pairs = derived_ids(&list).into_iter().zip(users.into_iter().map(|(id, _)| id));
    records.user_ids = pairs.filter(|(derived, id)| derived != id).collect();
    shared.global.set_users(list);
}

/// Edits the permissions of each user.
pub(crate) fn edit_permissions(contents: &mut Contents, mut edit: impl FnMut(&mut Vec<Json>)) -> Result<(), EditError> {
    let before = identified(&contents.shared.global, &contents.records);
    let mut users = before.clone();
    users.iter_mut().try_for_each(|(_, user)| edit_user(user, &mut edit))?;
    if users != before {
        store(contents, users);
    }
    Ok(())
}

/// Edits the permissions of one user.
fn edit_user(user: &mut StoredUser, edit: impl FnOnce(&mut Vec<Json>)) -> Result<(), EditError> {
    let Some(before) = user["permissions"].as_array() else { return Ok(()) };
    let mut permissions = before.clone();
    edit(&mut permissions);
    if permissions != *before {
        let mut record = Json::clone(user);
        record["permissions"] = permissions.into();
        *user = checked(&record)?;
    }
    Ok(())
}

/// Returns the users in order, with their ids and without their passwords.
pub fn shown(config: &EffectiveConfig) -> Vec<(Uuid, Json)> {
    let show = |record: StoredUser| {
        GLOBAL.find(USERS).map_or(Json::Null, |key| json::shown(&key.kind, &json!([*record]))[0].take())
    };
    identified(&config.shared.global, &config.records).into_iter().map(|(id, record)| (id, show(record))).collect()
}

/// The ids of the entries that have the name and the password of one of these users.
pub fn ids_of<'a>(config: &EffectiveConfig, users: impl IntoIterator<Item = &'a UserConfig>) -> Vec<Uuid> {
    let logins: BTreeSet<u64> = users.into_iter().map(|user| user.revision).collect();
    let entries = identified(&config.shared.global, &config.records).into_iter();
    entries
        .filter(|(_, entry)| login_revision(entry).is_some_and(|it| logins.contains(&it)))
        .map(|(id, _)| id)
        .collect()
}

/// Derives an id from a text.
pub fn id_of(text: &str) -> Uuid {
    let hash = digest(&SHA256, text.as_bytes());
    uuid::Builder::from_random_bytes(hash.as_ref().first_chunk().copied().unwrap_or_default()).into_uuid()
}

/// Sets a request's fields in a record. Clients send back what they have read, including the id and the placeholder.
fn changed(mut record: Json, fields: &EditFields, old_password: &Json) -> Result<StoredUser, EditError> {
    for (name, value) in fields.iter().filter(|(name, value)| !value.is_null() && *name != "id" && *name != "pos") {
        if (name == "user" || name == "pass") && value.as_str().is_some_and(|text| text.len() > LOGIN_BYTES_MAX) {
            return Err(EditError::Invalid(format!("`{name}` can have at most {LOGIN_BYTES_MAX} bytes")));
        }
        record[name] = if name == "pass" && *value == REDACTED {
            let message = || format!("`pass` is the placeholder {REDACTED}: send the real password");
            Some(old_password.clone()).filter(Json::is_string).ok_or_else(|| EditError::Invalid(message()))?
        } else {
            value.clone()
        };
    }
    checked(&record)
}

/// Validates an entry, and converts it to its stored form.
fn checked(record: &Json) -> Result<StoredUser, EditError> {
    let list = EditFields::from_iter([(USERS.to_owned(), json!([record]))]);
    let (mut set, _) = edit::checked(KeyLevel::Global, &list, &KeyValues::new())?;
    // Checking removes empty fields, and may leave none.
    let user = set.get_mut(USERS).and_then(|list| list.as_array_mut()?.pop()).filter(|user| *user != json!({}));
    user.map(StoredUser::from).ok_or_else(|| EditError::Invalid("`user` is missing".into()))
}

/// The `user` of an entry.
pub fn name_of(record: &Json) -> &str {
    record["user"].as_str().unwrap_or_default()
}

/// Refers to a user in a message.
pub fn describe(name: &str) -> String {
    // A hashed name is as secret as a password.
    if name.contains(':') {
        format!("the user with the hashed name {:.8}", id_of(name).to_string())
    } else {
        format!("the user `{}`", sanitize(name))
    }
}

/// The entries, or the default ones.
pub(crate) fn stored(global: &GlobalKeys) -> UserList {
    match global.users() {
        Some(users) => users.clone(),
        None if global.contains_key(USERS) => UserList::default(),
        None => compatibility::default_users(compatibility::is_stated(global)),
    }
}

fn identified(global: &GlobalKeys, records: &Records) -> Vec<(Uuid, StoredUser)> {
    let mut originals = records.user_ids.clone();
    let entries = stored(global);
    let derived = derived_ids(&entries);
    let present: HashSet<&Uuid> = derived.iter().collect();
    originals.retain(|derived, _| present.contains(derived));
    // The list may have been edited as a whole, and now hold a user who looks like an edited one did before.
    let mut taken: HashSet<Uuid> = originals.values().copied().collect();
    let id = |derived: &Uuid| {
        originals.get(derived).copied().unwrap_or_else(|| {
            let mut id = *derived;
            while !taken.insert(id) {
                id = id_of(&id.to_string());
            }
            id
        })
    };
    derived.iter().map(id).zip(entries.iter().cloned()).collect()
}

/// Equal entries are numbered.
fn derived_ids(users: &UserList) -> Vec<Uuid> {
    let mut counts = HashMap::with_capacity(users.len());
    let id = |user: &StoredUser| {
        let first = user.id_or_init(|| derived_id(user, 0));
        match *counts.entry(first).and_modify(|count| *count += 1).or_default() {
            0 => first,
            count => derived_id(user, count),
        }
    };
    users.iter().map(id).collect()
}

/// The password is left out, because its hash would allow guessing it.
fn derived_id(record: &Json, count: usize) -> Uuid {
    let permissions = record["permissions"].as_array().into_iter().flatten();
    let permissions: Vec<Json> = permissions.map(|it| json!([it["action"], it["path"]])).collect();
    id_of(&format!("{count} {}", normalized(&json!([record["user"], record["ips"], permissions]))))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn contents(users: &str) -> Contents {
        Contents { shared: crate::testing::shared(&format!("authInternalUsers: {users}")), ..Contents::default() }
    }

    fn ids(contents: &Contents) -> Vec<Uuid> {
        identified(&contents.shared.global, &contents.records).into_iter().map(|(id, _)| id).collect()
    }

    fn fields(json: &Json) -> EditFields {
        json.as_object().unwrap().clone()
    }

    #[test]
    fn ids_survive_edits() {
        let mut edited = contents("[{user: a, pass: x}, {user: a, pass: y}, {user: b, pass: z}]");
        let [first, twin, last] = ids(&edited)[..] else { panic!() };
        let added = id_of("new");
        for edit in [
            UserEdit::Delete(first),
            UserEdit::Patch(last, fields(&json!({"user": "c", "ips": ["10.0.0.1"], "pass": null}))),
            UserEdit::Add(added, fields(&json!({"user": "b", "pass": "w"}))),
            UserEdit::Replace(twin, fields(&json!({"id": twin, "pos": 1, "user": "d", "pass": REDACTED}))),
        ] {
            edit.apply(&mut edited).unwrap();
        }
        assert_eq!(ids(&edited), [twin, last, added]);
        let expected = json!([
            {"pass": "y", "user": "d"}, {"ips": ["10.0.0.1"], "pass": "z", "user": "c"}, {"pass": "w", "user": "b"}
        ]);
        assert_eq!(edited.shared.global.value(USERS), Some(expected));
        assert_eq!(UserEdit::Delete(first).apply(&mut edited), Err(EditError::NoUser));
    }

    #[test]
    fn ids_stay_unique_when_the_list_is_replaced() {
        let mut edited = contents("[{user: a}]");
        let original = ids(&edited)[0];
        UserEdit::Patch(original, fields(&json!({"user": "b"}))).apply(&mut edited).unwrap();
        edited.shared = contents("[{user: a}, {user: b}]").shared;
        assert!(matches!(ids(&edited)[..], [other, kept] if kept == original && other != original));
    }

    #[test]
    fn ids_do_not_depend_on_the_password() {
        assert_eq!(ids(&contents("[{user: a, pass: x}]")), ids(&contents("[{user: a, pass: y, ips: []}]")));
    }

    #[test]
    fn first_user_joins_the_defaults() {
        let mut edited = Contents::default();
        let mut expected = ids(&edited);
        expected.push(id_of("new"));
        UserEdit::Add(id_of("new"), fields(&json!({"user": "a"}))).apply(&mut edited).unwrap();
        assert_eq!((expected.len(), ids(&edited)), (3, expected));
    }

    #[test]
    fn invalid_users_are_refused() {
        let long = json!({"user": "a".repeat(LOGIN_BYTES_MAX + 1)});
        let redacted = json!({"user": "a", "pass": REDACTED});
        for user in [redacted, json!({"user": "a", "password": "x"}), long, json!({}), json!({"permissions": []})] {
            let result = UserEdit::Add(id_of("new"), fields(&user)).apply(&mut Contents::default());
            assert!(matches!(result, Err(EditError::Invalid(_))), "{user}");
        }
    }
}
