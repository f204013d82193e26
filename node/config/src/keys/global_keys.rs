//! The top-level keys of a configuration, which include all its users. A change copies them many times, and rarely
//! alters them.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value as Json;
use serde_json::value::RawValue;

use super::USERS;
use super::shared::KeyValues;
use crate::syntax::user_list::UserList;

/// Keys and values that are copied only when they are altered. Comparing copies costs nothing until then.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GlobalKeys {
    users: Option<UserList>,
    /// `authInternalUsers` is among these only if it is not a list.
    others: Arc<KeyValues>,
}

impl GlobalKeys {
    /// The list of users, if it is set.
    pub const fn users(&self) -> Option<&UserList> {
        self.users.as_ref()
    }

    pub(crate) fn set_users(&mut self, users: UserList) {
        self.remove(USERS);
        self.users = Some(users);
    }

    /// All keys but the list of users.
    pub fn others(&self) -> &KeyValues {
        &self.others
    }

    pub(crate) fn others_mut(&mut self) -> &mut KeyValues {
        Arc::make_mut(&mut self.others)
    }

    /// A copy of all keys. With many users, it takes milliseconds.
    pub fn to_values(&self) -> KeyValues {
        self.keys().filter_map(|key| Some((key.to_owned(), self.value(key)?))).collect()
    }

    /// The names of the keys that are set, in no particular order.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.users.iter().map(|_| USERS).chain(self.others.keys().map(String::as_str))
    }

    pub(crate) fn contains_key(&self, key: &str) -> bool {
        self.keys().any(|known| known == key)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.keys().next().is_none()
    }

    /// A copy of one key's value.
    pub(crate) fn value(&self, key: &str) -> Option<Json> {
        match &self.users {
            Some(users) if key == USERS => Some(users.to_json().into()),
            _ => self.others.get(key).cloned(),
        }
    }

    pub(crate) fn insert(&mut self, key: String, value: Json) {
        self.remove(&key);
        match value {
            Json::Array(users) if key == USERS => self.users = Some(users.into_iter().collect()),
            value => drop(self.others_mut().insert(key, value)),
        }
    }

    pub(crate) fn remove(&mut self, key: &str) {
        self.users.take_if(|_| key == USERS);
        if self.others.contains_key(key) {
            self.others_mut().remove(key);
        }
    }

    /// The keys that pass a filter.
    pub(crate) fn filtered(&self, filter: impl Fn(&str) -> bool) -> Self {
        let mut kept = self.clone();
        self.keys().filter(|key| !filter(key)).for_each(|key| kept.remove(key));
        kept
    }

    /// The keys that only one side has, or whose values differ.
    pub(crate) fn differing<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a str> {
        let differs =
            |key: &&str| self.others.get(*key) != other.others.get(*key) || *key == USERS && self.users != other.users;
        self.keys().chain(other.keys().filter(|key| !self.contains_key(key))).filter(differs)
    }

    /// The edits that turn these keys into the `wanted` ones.
    pub(crate) fn edits_to(&self, wanted: &Self) -> Self {
        let differing: Vec<_> = self.differing(wanted).collect();
        let mut edits = wanted.filtered(|key| differing.contains(&key));
        let gone = self.keys().filter(|key| !wanted.contains_key(key));
        edits.extend(gone.map(|key| (key.to_owned(), Json::Null)));
        edits
    }

    /// Returns these keys with others in their place. A `null` removes a key.
    pub(crate) fn with_edits(&self, edits: &Self) -> Self {
        let mut edited = self.clone();
        for (key, value) in edits.others() {
            if value.is_null() { edited.remove(key) } else { edited.insert(key.clone(), value.clone()) }
        }
        if let Some(users) = &edits.users {
            edited.set_users(users.clone());
        }
        edited
    }
}

impl Extend<(String, Json)> for GlobalKeys {
    fn extend<T: IntoIterator<Item = (String, Json)>>(&mut self, values: T) {
        values.into_iter().for_each(|(key, value)| self.insert(key, value));
    }
}

impl FromIterator<(String, Json)> for GlobalKeys {
    fn from_iter<T: IntoIterator<Item = (String, Json)>>(values: T) -> Self {
        let mut keys = Self::default();
        keys.extend(values);
        keys
    }
}

impl From<KeyValues> for GlobalKeys {
    fn from(values: KeyValues) -> Self {
        values.into_iter().collect()
    }
}

impl Serialize for GlobalKeys {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        #[serde(untagged)]
        enum KeyValue<'a> {
            Users(&'a UserList),
            Other(&'a Json),
        }
        let users = self.users.iter().map(|users| (USERS, KeyValue::Users(users)));
        let others = self.others.iter().map(|(key, value)| (key.as_str(), KeyValue::Other(value)));
        users.chain(others).collect::<BTreeMap<_, _>>().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for GlobalKeys {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut keys = Self::default();
        for (key, text) in BTreeMap::<String, Box<RawValue>>::deserialize(deserializer)? {
            if key == USERS && text.get().starts_with('[') {
                keys.set_users(serde_json::from_str(text.get()).map_err(D::Error::custom)?);
            } else {
                keys.insert(key, serde_json::from_str(text.get()).map_err(D::Error::custom)?);
            }
        }
        Ok(keys)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn users_behave_like_any_other_key() {
        let sides = [
            json!({}),
            json!({"authMethod": "jwt", "api": true}),
            json!({USERS: [], "api": true}),
            json!({USERS: [{"user": "a"}], "authMethod": "http"}),
            json!({USERS: [{"user": "b"}, 3]}),
            json!({USERS: "from a newer release"}),
        ];
        let read = |side: &Json| -> (GlobalKeys, KeyValues) {
            (serde_json::from_str(&side.to_string()).unwrap(), serde_json::from_value(side.clone()).unwrap())
        };
        for (keys, values) in sides.iter().map(read) {
            assert_eq!(serde_json::to_string(&keys).unwrap(), serde_json::to_string(&values).unwrap());
            assert_eq!((&keys.to_values(), &keys), (&values, &values.clone().into()));
            for (wanted, _) in sides.iter().map(read) {
                let edits = keys.edits_to(&wanted);
                assert_eq!((edits.is_empty(), &keys.with_edits(&edits)), (keys == wanted, &wanted));
            }
        }
    }
}
