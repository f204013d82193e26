//! The compact forms in which a node holds many configured paths.

use std::sync::Arc;

use serde::de::Error as _;
use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;

use super::shared::KeyValues;

/// A sorted map by path name. Copies share their entries, so copying it and changing one entry is cheap at any size.
pub(crate) type PathMap<V> = rpds::RedBlackTreeMapSync<String, V>;

/// The keys of one path as JSON text, which takes a tenth of the memory of a parsed map.
#[derive(Clone, Debug)]
pub struct StoredKeys(Arc<str>);

impl StoredKeys {
    /// Encodes a path's keys.
    pub fn of(values: &KeyValues) -> Self {
        // Cannot fail: all map keys are strings.
        Self(serde_json::to_string(values).unwrap_or_default().into())
    }

    /// Takes stored text without copying it; `None` if it is not a JSON object.
    pub(crate) fn parse(text: Arc<str>) -> Option<Self> {
        (text.starts_with('{') && serde_json::from_str::<&RawValue>(&text).is_ok()).then_some(Self(text))
    }

    /// Parses the keys.
    pub fn values(&self) -> KeyValues {
        // Only excessive nesting could fail here, and such a change is never committed.
        serde_json::from_str(&self.0).unwrap_or_default()
    }

    pub(crate) const fn text(&self) -> &Arc<str> {
        &self.0
    }
}

impl Default for StoredKeys {
    fn default() -> Self {
        Self::of(&KeyValues::new())
    }
}

impl PartialEq for StoredKeys {
    fn eq(&self, other: &Self) -> bool {
        // The fields of nested objects may come in any order, which does not change the length.
        self.0 == other.0 || self.0.len() == other.0.len() && self.values() == other.values()
    }
}

impl Serialize for StoredKeys {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serde_json::from_str::<&RawValue>(&self.0).map_err(S::Error::custom)?.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for StoredKeys {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let raw = Box::<RawValue>::deserialize(deserializer)?;
        let is_object = raw.get().starts_with('{');
        is_object.then(|| Self(raw.get().into())).ok_or_else(|| D::Error::custom("expected the keys of a path"))
    }
}

/// Copies the named entries of a map.
pub(crate) fn only<'a, V: Clone>(map: &PathMap<V>, names: impl IntoIterator<Item = &'a str>) -> PathMap<V> {
    names.into_iter().filter_map(|name| Some((name.to_owned(), map.get(name)?.clone()))).collect()
}

/// Sets or removes an entry.
pub(crate) fn set<V>(map: &mut PathMap<V>, name: &str, value: Option<V>) {
    match value {
        Some(value) => map.insert_mut(name.to_owned(), value),
        None => _ = map.remove_mut(name),
    }
}

/// Makes the named entries of `map` the same as in `from`.
pub(crate) fn splice<'a, V: Clone>(map: &mut PathMap<V>, names: impl IntoIterator<Item = &'a str>, from: &PathMap<V>) {
    for name in names {
        set(map, name, from.get(name).cloned());
    }
}

/// The names whose entries differ, in order.
pub(crate) fn differing<'a, V: PartialEq>(a: &'a PathMap<V>, b: &'a PathMap<V>) -> impl Iterator<Item = &'a str> {
    let (mut left, mut right) = (a.iter().peekable(), b.iter().peekable());
    std::iter::from_fn(move || {
        loop {
            let name = [left.peek(), right.peek()].into_iter().flatten().map(|(name, _)| *name).min()?;
            let is_it = |(other, _): &(&String, &V)| *other == name;
            if left.next_if(is_it) != right.next_if(is_it) {
                return Some(name.as_str());
            }
        }
    })
}
