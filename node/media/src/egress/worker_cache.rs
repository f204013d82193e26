//! A worker's own cache in front of an egress that all workers share.
//!
//! A worker serves the readers of a stream one after another, so only the first of them takes the egress's lock.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};

/// Enough for the units of a second. If a merged write had more, all would miss just when the worker is behind.
const ENTRIES_MAX: usize = 96;

/// Identifies an egress in caches. Unlike an address, it is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EgressId(u64);

impl Default for EgressId {
    fn default() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        Self(NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

/// The latest results of one kind of egress on one thread.
#[derive(Debug)]
pub struct WorkerCache<K, V> {
    /// The newest is first.
    entries: RefCell<VecDeque<(EgressId, K, V)>>,
    /// The position of the last entry that was found.
    found: Cell<usize>,
}

impl<K: PartialEq, V> WorkerCache<K, V> {
    /// An empty cache.
    #[expect(clippy::new_without_default, reason = "thread-locals need a const constructor")]
    pub const fn new() -> Self {
        Self { entries: RefCell::new(VecDeque::new()), found: Cell::new(0) }
    }

    /// Reads the value that was inserted for the key, if it is still there.
    pub fn get<T>(&self, egress: EgressId, key: &K, read: impl FnOnce(&V) -> T) -> Option<T> {
        let entries = self.entries.borrow();
        let is_wanted = |entry: &(EgressId, K, V)| entry.0 == egress && entry.1 == *key;
        // A reader asks for its units in order, so the next newer entry usually saves the search.
        let next = self.found.get().checked_sub(1).filter(|next| entries.get(*next).is_some_and(is_wanted));
        let position = next.or_else(|| entries.iter().position(is_wanted))?;
        self.found.set(position);
        Some(read(&entries[position].2))
    }

    /// Adds or replaces a value, and drops the oldest if the cache is full.
    pub fn insert(&self, egress: EgressId, key: K, value: V) {
        let mut entries = self.entries.borrow_mut();
        entries.retain(|entry| entry.0 != egress || entry.1 != key);
        entries.truncate(ENTRIES_MAX - 1);
        entries.push_front((egress, key, value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_latest_values_of_each_egress() {
        let (cache, [one, other]) = (WorkerCache::new(), [EgressId::default(), EgressId::default()]);
        (0..100).for_each(|key| cache.insert(one, key, key * 2));
        cache.insert(one, 98, 0);
        assert_eq!([0, 97, 98].map(|key| cache.get(one, &key, u32::clone)), [None, Some(194), Some(0)]);
        assert_eq!(cache.get(other, &97, u32::clone), None);
    }
}
