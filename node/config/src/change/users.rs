//! Edits single entries of `authInternalUsers`, which the API addresses by id.
//!
//! The entries have no field for an id, and earlier releases would refuse one. So an id is derived from the entry's
//! contents, except the password. When an edit changes that, `internalUserIDs` maps the new derived id to the original.

use std::collections::{BTreeMap, BTreeSet};

use aws_lc_rs::digest::{SHA256, digest};
use serde::Serialize;
use serde_json::{Value as Json, json};
use uuid::Uuid;
use weft_base::text::sanitize;

use super::edit;
use super::protected::normalized;
use crate::keys::GLOBAL;
use crate::keys::json::{self, EditFields};
use crate::keys::key_set::default_value;
use crate::keys::layers::KeyLevel;
use crate::keys::shared::{KeyValues, SharedConfig};
use crate::limits::LOGIN_BYTES_MAX;
use crate::settings::auth::retain_links;
use crate::syntax::error::EditError;
use crate::syntax::url_secrets::REDACTED;

pub(crate) const USERS: &str = "authInternalUsers";

/// Holds entries of the form `DERIVED=ORIGINAL`.
const IDS: &str = "internalUserIDs";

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
    /// Removes the user.
    Delete(Uuid),
    /// Appends the first administrator, and ends anonymous access except for these actions.
    Setup(Uuid, EditFields, Vec<String>),
}

impl UserEdit {
    /// A summary for the history. It has no name, which may be a hash.
    pub(crate) fn what(&self) -> String {
        match self {
            Self::Add(id, _) => format!("add user {id}"),
            Self::Patch(id, _) => format!("patch user {id}"),
            Self::Replace(id, _) => format!("replace user {id}"),
            Self::Setup(..) => "add the first administrator".into(),
            Self::Delete(id) => format!("delete user {id}"),
        }
    }

    /// Names the user.
    pub(crate) fn subject(&self, before: &KeyValues) -> String {
        match self {
            Self::Add(_, fields) | Self::Setup(_, fields, _) => {
                describe(fields.get("user").and_then(Json::as_str).unwrap_or_default())
            }
            Self::Patch(id, _) | Self::Replace(id, _) | Self::Delete(id) => {
                let user = identified(before).into_iter().find(|(known, _)| known == id);
                user.map_or_else(|| id.to_string(), |(_, user)| describe(name_of(&user)))
            }
        }
    }

    pub(crate) fn apply(&self, global: &mut KeyValues) -> Result<(), EditError> {
        let mut users = identified(global);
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
            Self::Delete(id) => drop(users.remove(position(id)?)),
            Self::Setup(id, fields, kept) => {
                // Anybody may have made a link without a login.
                retain_links(global, |link| !link.user.is_empty() || kept.iter().any(|it| it == link.action.as_str()));
                users.retain_mut(|(_, user)| user["user"] != "any" || keep_actions(user, kept));
                users.push((*id, changed(json!({}), fields, &Json::Null)?));
            }
        }
        store(global, users)
    }
}

/// Validates and stores the users, who keep their ids.
fn store(global: &mut KeyValues, users: Vec<(Uuid, Json)>) -> Result<(), EditError> {
    let (ids, records): (Vec<Uuid>, Vec<Json>) = users.into_iter().unzip();
    let list = EditFields::from_iter([(USERS.to_owned(), records.into())]);
    global.extend(edit::checked(KeyLevel::Global, &list, &KeyValues::new())?.0);
    let moved = derived_ids(&stored(global)).into_iter().zip(ids).filter(|(derived, id)| derived != id);
    let pairs: Vec<String> = moved.map(|(derived, id)| format!("{derived}={id}")).collect();
    if pairs.is_empty() {
        global.remove(IDS);
    } else {
        global.insert(IDS.to_owned(), pairs.into());
    }
    Ok(())
}

/// Edits the permissions of each user.
pub(crate) fn edit_permissions(global: &mut KeyValues, edit: impl FnMut(&mut Vec<Json>)) -> Result<(), EditError> {
    let before = identified(global);
    let mut users = before.clone();
    users.iter_mut().filter_map(|(_, user)| user.get_mut("permissions")?.as_array_mut()).for_each(edit);
    if users == before { Ok(()) } else { store(global, users) }
}

/// Removes a user's permissions for other actions. Returns whether any are left.
fn keep_actions(user: &mut Json, actions: &[String]) -> bool {
    user["permissions"].as_array_mut().is_some_and(|permissions| {
        permissions.retain(|permission| actions.iter().any(|action| permission["action"] == **action));
        !permissions.is_empty()
    })
}

/// Returns the users in order, with their ids and without their passwords.
pub fn shown(shared: &SharedConfig) -> Vec<(Uuid, Json)> {
    let show = |record| GLOBAL.find(USERS).map_or(Json::Null, |key| json::shown(&key.kind, &json!([record]))[0].take());
    identified(&shared.global).into_iter().map(|(id, record)| (id, show(record))).collect()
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
pub(crate) fn stored(global: &KeyValues) -> Vec<Json> {
    let list = global.get(USERS).cloned().or_else(|| default_value(&GLOBAL, USERS).as_ref().map(json::of));
    if let Some(Json::Array(records)) = list { records } else { Vec::new() }
}

fn identified(global: &KeyValues) -> Vec<(Uuid, Json)> {
    let parse = |pair: &Json| {
        let (derived, id) = pair.as_str()?.split_once('=')?;
        Some((derived.parse().ok()?, id.parse().ok()?))
    };
    let pairs = global.get(IDS).and_then(Json::as_array).into_iter().flatten();
    let mut originals: BTreeMap<Uuid, Uuid> = pairs.filter_map(parse).collect();
    let records = stored(global);
    let derived = derived_ids(&records);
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
    derived.iter().map(id).zip(records).collect()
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

    fn shared(users: &str) -> SharedConfig {
        crate::import("weft.yml", &format!("authInternalUsers: {users}")).unwrap().shared
    }

    fn ids(shared: &SharedConfig) -> Vec<Uuid> {
        shown(shared).into_iter().map(|(id, _)| id).collect()
    }

    fn fields(json: &Json) -> EditFields {
        json.as_object().unwrap().clone()
    }

    #[test]
    fn ids_survive_edits() {
        let mut shared = shared("[{user: a, pass: x}, {user: a, pass: y}, {user: b, pass: z}]");
        let [first, twin, last] = ids(&shared)[..] else { panic!() };
        let added = id_of("new");
        for edit in [
            UserEdit::Delete(first),
            UserEdit::Patch(last, fields(&json!({"user": "c", "ips": ["10.0.0.1"], "pass": null}))),
            UserEdit::Add(added, fields(&json!({"user": "b", "pass": "w"}))),
            UserEdit::Replace(twin, fields(&json!({"id": twin, "pos": 1, "user": "d", "pass": REDACTED}))),
        ] {
            edit.apply(&mut shared.global).unwrap();
        }
        assert_eq!(ids(&shared), [twin, last, added]);
        let expected = json!([
            {"pass": "y", "user": "d"}, {"ips": ["10.0.0.1"], "pass": "z", "user": "c"}, {"pass": "w", "user": "b"}
        ]);
        assert_eq!(shared.global[USERS], expected);
        assert_eq!(UserEdit::Delete(first).apply(&mut shared.global), Err(EditError::NoUser));
    }

    #[test]
    fn ids_stay_unique_when_the_list_is_replaced() {
        let mut edited = shared("[{user: a}]");
        let original = ids(&edited)[0];
        UserEdit::Patch(original, fields(&json!({"user": "b"}))).apply(&mut edited.global).unwrap();
        edited.global.extend(shared("[{user: a}, {user: b}]").global);
        assert!(matches!(ids(&edited)[..], [other, kept] if kept == original && other != original));
    }

    #[test]
    fn ids_do_not_depend_on_the_password() {
        assert_eq!(ids(&shared("[{user: a, pass: x}]")), ids(&shared("[{user: a, pass: y, ips: []}]")));
    }

    #[test]
    fn first_user_joins_the_defaults() {
        let mut shared = SharedConfig::default();
        let mut expected = ids(&shared);
        expected.push(id_of("new"));
        UserEdit::Add(id_of("new"), fields(&json!({"user": "a"}))).apply(&mut shared.global).unwrap();
        assert_eq!((expected.len(), ids(&shared)), (3, expected));
    }

    #[test]
    fn invalid_users_are_refused() {
        let long = json!({"user": "a".repeat(LOGIN_BYTES_MAX + 1)});
        for user in [json!({"user": "a", "pass": REDACTED}), json!({"user": "a", "password": "x"}), long] {
            let result = UserEdit::Add(id_of("new"), fields(&user)).apply(&mut KeyValues::new());
            assert!(matches!(result, Err(EditError::Invalid(_))), "{user}");
        }
    }
}
