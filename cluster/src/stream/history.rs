//! Who needs a log's older entries: readers that may join, and those that are present.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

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

    /// The first index that any reader has yet to read.
    pub(super) fn oldest(&self) -> u64 {
        self.0.iter().map(|index| index.load(Ordering::Relaxed)).min().unwrap_or(GONE)
    }
}

/// How long a log keeps a reader's unread entries, even if its own time limit is shorter.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BacklogHold {
    pub(crate) length: Duration,
    /// The backlog uses only memory that the node's budget has left, and is dropped before any other media.
    pub(crate) is_spare: bool,
}

impl BacklogHold {
    pub(crate) const fn firm(length: Duration) -> Self {
        Self { length, is_spare: false }
    }
}

/// The bookmarks of one log that have a hold. There are few.
#[derive(Debug)]
pub(super) struct HoldingBookmarks(Vec<(Arc<AtomicU64>, BacklogHold)>);

impl HoldingBookmarks {
    pub(super) const fn new() -> Self {
        Self(Vec::new())
    }

    pub(super) fn add(&mut self, hold: BacklogHold) -> Bookmark {
        self.0.retain(|(index, _)| index.load(Ordering::Relaxed) != GONE);
        let index = Arc::<AtomicU64>::default();
        self.0.push((index.clone(), hold));
        Bookmark(index)
    }

    /// The first index that any reader has yet to read.
    pub(super) fn oldest(&self) -> u64 {
        self.0.iter().map(|(index, _)| index.load(Ordering::Relaxed)).min().unwrap_or(GONE)
    }

    /// The holds of the readers that have yet to read an entry.
    pub(super) fn waiting_for(&self, entry: u64) -> impl Iterator<Item = BacklogHold> {
        let waiting = self.0.iter().filter(move |(index, _)| index.load(Ordering::Relaxed) <= entry);
        waiting.map(|(_, hold)| *hold)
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
