//! Who needs a log's older entries: readers that may join, and those that are present.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// What a log keeps for readers that may join. Within its [limits](super::LogLimits), it also keeps whatever a present
/// reader has not read yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum History {
    /// Everything within the limits, for readers that resume at a position.
    #[default]
    Everything,
    /// The groups whose keyframe is within the limits, for readers that start with several segments.
    WholeGroups,
    /// The group that players start with.
    NewestGroup,
}

/// The index of a reader that has left.
const GONE: u64 = u64::MAX;

/// Tells a log which entries a reader has yet to read. It starts with all of them.
#[derive(Debug)]
pub(crate) struct Bookmark(Arc<AtomicU64>);

impl Bookmark {
    /// Releases the entries before `index`.
    pub(crate) fn set(&self, index: u64) {
        self.0.store(index, Ordering::Relaxed);
    }
}

impl Drop for Bookmark {
    fn drop(&mut self) {
        self.set(GONE);
    }
}

/// The bookmarks of one log.
#[derive(Debug)]
pub(super) struct Bookmarks(Vec<Arc<AtomicU64>>);

impl Bookmarks {
    pub(super) const fn new() -> Self {
        Self(Vec::new())
    }

    pub(super) fn add(&mut self) -> Bookmark {
        // Cleaning up only instead of growing keeps a join cheap among thousands of readers.
        if self.0.len() == self.0.capacity() {
            self.0.retain(|index| index.load(Ordering::Relaxed) != GONE);
            self.0.reserve(self.0.len());
        }
        let index = Arc::<AtomicU64>::default();
        self.0.push(index.clone());
        Bookmark(index)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.oldest() == GONE
    }

    /// The first index that any reader has yet to read.
    pub(super) fn oldest(&self) -> u64 {
        self.0.iter().map(|index| index.load(Ordering::Relaxed)).min().unwrap_or(GONE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readers_that_left_are_forgotten() {
        let mut bookmarks = Bookmarks::new();
        let present = bookmarks.add();
        present.set(7);
        (0..1000).for_each(|_| drop(bookmarks.add()));
        assert_eq!(bookmarks.oldest(), 7);
        assert!(bookmarks.0.len() < 10);
    }
}
