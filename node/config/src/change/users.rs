//! Edits single entries of `authInternalUsers`, which the API addresses by id.
//!
//! The entries have no field for an id, and 0.5.0 would refuse one. So an id is derived from the entry's
//! contents, except the password. When an edit changes that, a record maps the new derived id to the original.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use aws_lc_rs::digest::{SHA256, digest};
use serde::Serialize;
use serde_json::{Value as Json, json};
use uuid::Uuid;
use weft_base::text::sanitize;

use super::edit;
use super::effective::EffectiveConfig;
use super::protected::normalized;
use crate::keys::json::{self, EditFields};
use crate::keys::key_set::default_value;
use crate::keys::layers::KeyLevel;
use crate::keys::shared::KeyValues;
use crate::keys::{GLOBAL, USERS, compatibility};
use crate::limits::LOGIN_BYTES_MAX;
use crate::records::{Contents, Records};
use crate::settings::auth::{UserConfig, login_revision};
use crate::syntax::error::EditError;
use crate::syntax::url_secrets::REDACTED;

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
            Self::Delete(_) => "delete",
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
            Self::Patch(id, _) | Self::Replace(id, _) | Self::Delete(id) => *id,
            Self::Password(ids, _) => ids.first().copied().unwrap_or_default(),
        };
        let user = identified(&before.shared.global, &before.records).into_iter().find(|(known, _)| *known == id);
        user.map_or_else(|| id.to_string(), |(_, user)| name_of(&user).to_owned())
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
                let base = if matches!(self, Self::Patch(..)) { old.clone() } else { json!({}) };
                users[at].1 = changed(base, fields, &old["pass"])?;
            }
            Self::Password(ids, fields) => {
                for at in ids.iter().map(position).collect::<Result<Vec<_>, _>>()? {
                    users[at].1 = changed(users[at].1.take(), fields, &Json::Null)?;
                }
            }
            Self::Delete(id) => drop(users.remove(position(id)?)),
            Self::Setup(id, fields, kept) => {
                // Anybody may have made a link without a login.
                let links = &mut contents.records.links;
                links.retain(|link| !link.user.is_empty() || kept.iter().any(|it| it == link.action.as_str()));
                users.retain_mut(|(_, user)| user["user"] != "any" || keep_actions(user, kept));
                users.push((*id, changed(json!({}), fields, &Json::Null)?));
            }
        }
        store(contents, users)
    }
}

/// Validates and stores the users, who keep their ids.
fn store(Contents { shared, records }: &mut Contents, users: Vec<(Uuid, Json)>) -> Result<(), EditError> {
    let (ids, mut entries): (Vec<Uuid>, Vec<Json>) = users.into_iter().unzip();
    // The entries before the first change have been checked, and there may be thousands.
    let old = shared.global.get(USERS).and_then(Json::as_array).into_iter().flatten();
    let unchanged = old.zip(&entries).take_while(|(old, new)| old == new).count();
    let rest = EditFields::from_iter([(USERS.to_owned(), entries.split_off(unchanged).into())]);
    let (mut checked, _) = edit::checked(KeyLevel::Global, &rest, &shared.global)?;
    entries.extend(checked.get_mut(USERS).and_then(Json::as_array_mut).map_or_default(std::mem::take));
    shared.global.insert(USERS.to_owned(), entries.into());
    let pairs = derived_ids(&stored(&shared.global)).into_iter().zip(ids);
    records.user_ids = pairs.filter(|(derived, id)| derived != id).collect();
    Ok(())
}

/// Edits the permissions of each user.
pub(crate) fn edit_permissions(contents: &mut Contents, edit: impl FnMut(&mut Vec<Json>)) -> Result<(), EditError> {
    let before = identified(&contents.shared.global, &contents.records);
    let mut users = before.clone();
    users.iter_mut().filter_map(|(_, user)| user.get_mut("permissions")?.as_array_mut()).for_each(edit);
    if users == before { Ok(()) } else { store(contents, users) }
}

/// Removes a user's permissions for other actions. Returns whether any are left.
fn keep_actions(user: &mut Json, actions: &[String]) -> bool {
    user["permissions"].as_array_mut().is_some_and(|permissions| {
        permissions.retain(|permission| actions.iter().any(|action| permission["action"] == **action));
        !permissions.is_empty()
    })
}

/// Returns the users in order, with their ids and without their passwords.
pub fn shown(config: &EffectiveConfig) -> Vec<(Uuid, Json)> {
    let show = |record| GLOBAL.find(USERS).map_or(Json::Null, |key| json::shown(&key.kind, &json!([record]))[0].take());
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
fn changed(mut record: Json, fields: &EditFields, old_password: &Json) -> Result<Json, EditError> {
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
    Ok(record)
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
pub(crate) fn stored(global: &KeyValues) -> Cow<'_, [Json]> {
    let default = match global.get(USERS) {
        Some(list) => return list.as_array().map_or_default(Cow::from),
        None if compatibility::is_stated(global) => compatibility::mediamtx_users(),
        None => default_value(&GLOBAL, USERS).as_ref().map(json::of).unwrap_or_default(),
    };
    if let Json::Array(records) = default { records.into() } else { Cow::default() }
}

fn identified(global: &KeyValues, records: &Records) -> Vec<(Uuid, Json)> {
    let mut originals = records.user_ids.clone();
    let entries = stored(global);
    let derived = derived_ids(&entries);
    let present: BTreeSet<&Uuid> = derived.iter().collect();
    originals.retain(|derived, _| present.contains(derived));
    // The list may have been edited as a whole, and now hold a user who looks like an edited one did before.
    let mut taken: BTreeSet<Uuid> = originals.values().copied().collect();
    let id = |derived: &Uuid| {
        originals.get(derived).copied().unwrap_or_else(|| {
            let mut id = *derived;
            while !taken.insert(id) {
                id = id_of(&id.to_string());
            }
            id
        })
    };
    derived.iter().map(id).zip(entries.into_owned()).collect()
}

/// The password is left out, because its hash would allow guessing it. Equal entries are numbered.
fn derived_ids(records: &[Json]) -> Vec<Uuid> {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    let id = |record: &Json| {
        let permissions = record["permissions"].as_array().into_iter().flatten();
        let permissions: Vec<Json> = permissions.map(|it| json!([it["action"], it["path"]])).collect();
        let contents = normalized(&json!([record["user"], record["ips"], permissions])).to_string();
        let count = counts.entry(contents.clone()).and_modify(|count| *count += 1).or_default();
        id_of(&format!("{count} {contents}"))
    };
    records.iter().map(id).collect()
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
        assert_eq!(edited.shared.global[USERS], expected);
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
        for user in [json!({"user": "a", "pass": REDACTED}), json!({"user": "a", "password": "x"}), long] {
            let result = UserEdit::Add(id_of("new"), fields(&user)).apply(&mut Contents::default());
            assert!(matches!(result, Err(EditError::Invalid(_))), "{user}");
        }
    }
}
