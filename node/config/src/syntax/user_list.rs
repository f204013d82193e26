//! The entries of `authInternalUsers`. There may be thousands, and a change rarely concerns more than one.
//!
//! All lists share each entry, also those that are read back from the log. So an entry is parsed, checked and hashed once,
//! and an unchanged one is recognized by its address.

use std::any::Any;
use std::collections::HashMap;
use std::ops::Deref;
use std::sync::{Arc, LazyLock, OnceLock, Weak};

use parking_lot::Mutex;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value as Json;
use serde_json::value::{RawValue, to_raw_value};
use uuid::Uuid;

/// The entries that are in use, by their JSON text.
static IN_USE: LazyLock<Mutex<HashMap<Box<str>, Weak<SharedEntry>>>> = LazyLock::new(Mutex::default);

/// The value of `authInternalUsers`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct UserList(Arc<[StoredUser]>);

/// One entry as it is stored. It may be invalid.
#[derive(Clone)]
pub struct StoredUser(Arc<SharedEntry>);

struct SharedEntry {
    text: Box<RawValue>,
    json: Json,
    name: Box<str>,
    checked_bytes: OnceLock<Option<usize>>,
    /// Its type belongs to a higher layer.
    parsed: OnceLock<Box<dyn Any + Send + Sync>>,
    id: OnceLock<Uuid>,
}

impl UserList {
    /// The entries as JSON.
    pub(crate) fn records(&self) -> impl Iterator<Item = &Json> + Clone {
        self.iter().map(|user| &**user)
    }

    /// Copies the entries, which takes milliseconds for a long list.
    pub fn to_json(&self) -> Vec<Json> {
        self.records().cloned().collect()
    }
}

impl Deref for UserList {
    type Target = [StoredUser];

    fn deref(&self) -> &[StoredUser] {
        &self.0
    }
}

impl<T: Into<StoredUser>> FromIterator<T> for UserList {
    fn from_iter<I: IntoIterator<Item = T>>(users: I) -> Self {
        Self(users.into_iter().map(Into::into).collect())
    }
}

impl StoredUser {
    fn find(text: &RawValue) -> Option<Self> {
        IN_USE.lock().get(text.get())?.upgrade().map(Self)
    }

    fn share(text: Box<RawValue>, json: Json) -> Self {
        let entry = Arc::new(SharedEntry {
            name: json["user"].as_str().unwrap_or_default().into(),
            text,
            json,
            checked_bytes: OnceLock::new(),
            parsed: OnceLock::new(),
            id: OnceLock::new(),
        });
        IN_USE.lock().insert(entry.text.get().into(), Arc::downgrade(&entry));
        Self(entry)
    }

    /// Its `user`.
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// The meaning that `parse` gives it. All callers must pass the same function.
    pub(crate) fn parsed_or_init<T: Any + Send + Sync>(&self, parse: fn(&Json) -> T) -> &T {
        let parsed = self.0.parsed.get_or_init(|| Box::new(parse(self)));
        parsed.downcast_ref().expect("an entry has one parser")
    }

    /// The id that `derive` gives for its contents.
    pub(crate) fn id_or_init(&self, derive: impl FnOnce() -> Uuid) -> Uuid {
        *self.0.id.get_or_init(derive)
    }

    /// The size that `check` finds, or `None` if it would refuse or change the entry.
    pub(crate) fn checked_bytes_or_init(&self, check: impl FnOnce() -> Option<usize>) -> Option<usize> {
        *self.0.checked_bytes.get_or_init(check)
    }
}

impl From<Json> for StoredUser {
    fn from(json: Json) -> Self {
        let text = to_raw_value(&json).expect("all keys of a JSON value are strings");
        Self::find(&text).unwrap_or_else(|| Self::share(text, json))
    }
}

impl Deref for StoredUser {
    type Target = Json;

    fn deref(&self) -> &Json {
        &self.0.json
    }
}

impl PartialEq for StoredUser {
    fn eq(&self, other: &Self) -> bool {
        // Equal entries may have their fields in another order.
        Arc::ptr_eq(&self.0, &other.0) || self.0.json == other.0.json
    }
}

impl Eq for StoredUser {}

impl std::fmt::Debug for StoredUser {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.json.fmt(f)
    }
}

impl Serialize for StoredUser {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.text.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for StoredUser {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = Box::<RawValue>::deserialize(deserializer)?;
        let parse = || serde_json::from_str::<Json>(text.get()).map(Self::from).map_err(serde::de::Error::custom);
        Self::find(&text).map_or_else(parse, Ok)
    }
}

impl Drop for SharedEntry {
    fn drop(&mut self) {
        let mut in_use = IN_USE.lock();
        // Another thread may have made a new entry with this text meanwhile.
        if in_use.get(self.text.get()).is_some_and(|entry| entry.strong_count() == 0) {
            in_use.remove(self.text.get());
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn stored_entries_are_shared_while_in_use() {
        let list = UserList::from_iter([json!({"user": "only here", "pass": "x"})]);
        let read: UserList = serde_json::from_str(&serde_json::to_string(&list).unwrap()).unwrap();
        assert!(Arc::ptr_eq(&list[0].0, &read[0].0));
        let text = list[0].0.text.to_string();
        drop((list, read));
        assert!(!IN_USE.lock().contains_key(text.as_str()));
    }

    #[test]
    fn only_a_list_that_needs_no_check_is_checked() {
        let is_checked = |user: Json, copies| vec![user; copies].into_iter().collect::<UserList>().is_checked();
        assert!(is_checked(json!({"user": "a", "permissions": [{"action": "read"}]}), 1000));
        for user in [json!({}), json!("a"), json!({"user": 1}), json!({"user": "a", "password": "x"})] {
            assert!(!is_checked(user.clone(), 1), "{user}");
        }
        assert!(!is_checked(json!({"user": "a".repeat(1000)}), 1100));
    }
}
