//! The top-level keys of a configuration, which include all its users. A change copies them many times, and rarely
//! alters them.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::shared::KeyValues;

/// Keys and values that are copied only when they are altered. Comparing copies costs nothing until then.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct GlobalKeys(Arc<KeyValues>);

impl GlobalKeys {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns these keys with others in their place. A `null` removes a key.
    pub(crate) fn with_edits(&self, edits: &Self) -> Self {
        if edits.is_empty() {
            return self.clone();
        }
        let kept = self.iter().filter(|(key, _)| !edits.contains_key(*key));
        let all = kept.chain(edits.iter().filter(|(_, value)| !value.is_null()));
        all.map(|(key, value)| (key.clone(), value.clone())).collect()
    }
}

impl Deref for GlobalKeys {
    type Target = KeyValues;

    fn deref(&self) -> &KeyValues {
        &self.0
    }
}

impl DerefMut for GlobalKeys {
    fn deref_mut(&mut self) -> &mut KeyValues {
        Arc::make_mut(&mut self.0)
    }
}

impl From<KeyValues> for GlobalKeys {
    fn from(values: KeyValues) -> Self {
        Self(Arc::new(values))
    }
}

impl FromIterator<(String, Json)> for GlobalKeys {
    fn from_iter<T: IntoIterator<Item = (String, Json)>>(values: T) -> Self {
        KeyValues::from_iter(values).into()
    }
}
