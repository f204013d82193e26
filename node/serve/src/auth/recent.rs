//! A bounded map that untrusted clients can safely fill.

use std::collections::HashMap;
use std::hash::Hash;

use crate::limits::AUTH_RECENT_MAX;

/// Keeps at least the [`AUTH_RECENT_MAX`] most recently written entries, and at most twice as many.
#[derive(Debug)]
pub struct RecentMap<K, V> {
    current: HashMap<K, V>,
    previous: HashMap<K, V>,
}

impl<K, V> Default for RecentMap<K, V> {
    fn default() -> Self {
        Self { current: HashMap::new(), previous: HashMap::new() }
    }
}

impl<K: Eq + Hash, V> RecentMap<K, V> {
    /// Returns the value, unless it has been evicted.
    pub fn get(&self, key: &K) -> Option<&V> {
        self.current.get(key).or_else(|| self.previous.get(key))
    }

    /// Sets a value.
    pub fn insert(&mut self, key: K, value: V) {
        if self.current.len() >= AUTH_RECENT_MAX {
            std::mem::swap(&mut self.current, &mut self.previous);
            self.current.clear();
        }
        self.current.insert(key, value);
    }

    /// Removes and returns a value.
    pub fn remove(&mut self, key: &K) -> Option<V> {
        let older = self.previous.remove(key);
        self.current.remove(key).or(older)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_entries_are_evicted() {
        let (mut map, count) = (RecentMap::default(), 2 * AUTH_RECENT_MAX + 1);
        (0..count).for_each(|key| map.insert(key, ()));
        assert!(map.get(&0).is_none() && (count - AUTH_RECENT_MAX..count).all(|key| map.get(&key).is_some()));
        map.insert(count - 2, ());
        assert_eq!([map.remove(&(count - 2)), map.remove(&(count - 2))], [Some(()), None]);
    }
}
