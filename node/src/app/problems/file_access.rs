//! Finds the users and access keys of this node's file that have not taken effect. Performs no I/O.
//!
//! The file and the settings in effect can differ in both directions. A user whom the console has added or changed is
//! intended; a user who was deleted from the file and still logs in is not. Only the past tells them apart, so the node
//! remembers what the file said when it last was in effect, like the base of a three-way merge.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use uuid::Uuid;
use weft_config::KeyValues;
use weft_config::formation::is_access_key;
use weft_config::keys::USERS;
use weft_config::users::{describe, id_of, name_of};

/// A fingerprint of each user and access key of the file, as of the last time that it was in effect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct AppliedAccess(BTreeMap<String, Uuid>);

impl AppliedAccess {
    /// Returns the users and keys that have changed in the `file` without taking effect, and remembers the others. What was
    /// in effect in another `cluster` does not count.
    pub(super) fn update(&mut self, file: &KeyValues, in_effect: &KeyValues, cluster: Option<&str>) -> Vec<String> {
        let wanted = fingerprints(file, cluster);
        let actual = fingerprints(in_effect, cluster);
        let names: BTreeSet<String> = wanted.keys().chain(self.0.keys()).cloned().collect();
        let mut pending = Vec::new();
        for name in names {
            let fingerprint = wanted.get(&name);
            let is_changed = fingerprint != self.0.get(&name) && fingerprint != actual.get(&name);
            // A file without a key leaves that key to the API.
            let is_stated = fingerprint.is_some() || name.starts_with(USER) && file.contains_key(USERS);
            match fingerprint {
                _ if is_changed && is_stated => pending.push(name),
                Some(fingerprint) => drop(self.0.insert(name, *fingerprint)),
                None => drop(self.0.remove(&name)),
            }
        }
        pending
    }
}

/// Precedes a user's name.
const USER: &str = "the user ";

/// The fingerprints of all users and access keys, by their names in a message.
fn fingerprints(keys: &KeyValues, cluster: Option<&str>) -> BTreeMap<String, Uuid> {
    let mut texts = BTreeMap::<String, String>::new();
    for (key, value) in keys.iter().filter(|(key, _)| is_access_key(key)) {
        match value {
            Value::Array(users) if key == USERS && !users.is_empty() => {
                // Several entries may have the same name.
                for user in users {
                    *texts.entry(describe(name_of(user))).or_default() += &normalized(user).to_string();
                }
            }
            _ => drop(texts.insert(format!("`{key}`"), normalized(value).to_string())),
        }
    }
    texts.into_iter().map(|(name, text)| (name, id_of(&format!("{}{text}", cluster.unwrap_or_default())))).collect()
}

/// Sorts the fields, and removes the empty ones, which the API adds to the entries that it writes.
fn normalized(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(normalized).collect(),
        Value::Object(fields) => {
            let is_set =
                |value: &Value| !value.is_null() && value != "" && value.as_array().is_none_or(|it| !it.is_empty());
            let sorted: BTreeMap<_, _> = fields.iter().filter(|(_, value)| is_set(value)).collect();
            sorted.into_iter().map(|(name, value)| (name.clone(), normalized(value))).collect()
        }
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Takes `name:password` for each user.
    fn users(logins: &str) -> KeyValues {
        let user = |login: &str| json!({"user": &login[..1], "pass": &login[2..]});
        [(USERS.to_owned(), logins.split_whitespace().map(user).collect())].into()
    }

    /// Runs pairs of a file and the users in effect. Returns the pending users after the last.
    fn pending(steps: &[(&str, &str)]) -> Vec<String> {
        let mut applied = AppliedAccess::default();
        steps.iter().fold(Vec::new(), |_, (file, in_effect)| applied.update(&users(file), &users(in_effect), None))
    }

    #[test]
    fn changes_through_the_api_are_intended() {
        for later in ["a:1 b:1 c:1", "a:2 b:1", "a:1"] {
            assert_eq!(pending(&[("a:1 b:1", "a:1 b:1"), ("a:1 b:1", later)]), [""; 0], "{later}");
        }
    }

    #[test]
    fn overridden_edits_of_the_file_are_pending() {
        for (edited, user) in [("a:1", "b"), ("a:2 b:1", "a"), ("a:1 b:1 d:1", "d")] {
            let steps = [("a:1 b:1", "a:1 b:1 c:1"), (edited, "a:1 b:1 c:1"), (edited, "a:1 b:1 c:2")];
            assert_eq!(pending(&steps), [format!("the user `{user}`")]);
            let undone = [steps[0], steps[1], steps[0]];
            let applied = [steps[0], steps[1], (edited, &*format!("{edited} c:1"))];
            assert_eq!([pending(&undone), pending(&applied)], [[""; 0]; 2], "{edited}");
        }
    }

    #[test]
    fn file_that_lost_in_a_new_cluster_is_pending() {
        let mut applied = AppliedAccess::default();
        let mut file = users("a:1");
        file.insert("authMethod".into(), "http".into());
        assert_eq!(applied.update(&file, &file, None), [""; 0]);
        assert_eq!(applied.update(&file, &KeyValues::new(), Some("7")), ["`authMethod`", "the user `a`"]);
        assert_eq!(applied.update(&KeyValues::new(), &users("a:2"), Some("7")), [""; 0]);
    }

    #[test]
    fn order_and_empty_fields_do_not_count() {
        let written = json!({"pass": "1", "ips": [], "user": "a", "permissions": [{"path": "", "action": "read"}]});
        let plain = json!({"user": "a", "pass": "1", "permissions": [{"action": "read"}]});
        assert_eq!(normalized(&written).to_string(), normalized(&plain).to_string());
    }
}
