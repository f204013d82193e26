//! One memory budget for all media on a node. Spare backlogs are trimmed first, and then the largest holders.

use std::fmt::Debug;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

/// An owner of media in memory: a stream's log, or a protocol server's packaged output.
pub trait Holder: Debug + Send + Sync {
    /// Bytes held.
    fn held(&self) -> usize;

    /// Drops up to `bytes` of the oldest media and [reports](Budget::note) the change. May be called from any thread,
    /// with no locks held.
    fn shed(&self, bytes: usize);

    /// Like [`Self::shed`], for media that is kept only while the budget has space for it.
    fn shed_spare(&self, _bytes: usize) {}
}

/// The node's media budget. Holders register with it and report their usage.
#[derive(Debug)]
pub struct Budget {
    max: usize,
    held: AtomicUsize,
    holders: Mutex<Vec<Weak<dyn Holder>>>,
}

impl Budget {
    /// A budget of `max` bytes for all holders together.
    pub fn new(max: usize) -> Arc<Self> {
        Arc::new(Self { max, held: AtomicUsize::new(0), holders: Mutex::new(Vec::new()) })
    }

    /// The bytes held by all holders.
    pub fn held(&self) -> usize {
        self.held.load(Ordering::Relaxed)
    }

    /// The limit for all holders together.
    pub const fn max(&self) -> usize {
        self.max
    }

    /// Adds a holder, until it is dropped.
    pub fn register(&self, holder: Weak<dyn Holder>) {
        let mut holders = self.holders.lock();
        holders.retain(|known| known.strong_count() > 0);
        holders.push(holder);
    }

    /// Records that a holder changed from `before` to `after` bytes. Returns whether the budget is exceeded, in which
    /// case the caller must release its locks and call [`Self::enforce`].
    pub fn note(&self, before: usize, after: usize) -> bool {
        if after >= before {
            self.held.fetch_add(after - before, Ordering::Relaxed) + (after - before) > self.max
        } else {
            self.held.fetch_sub(before - after, Ordering::Relaxed);
            false
        }
    }

    /// Trims the holders until 90% of the budget is used, so that the next units do not trigger this again.
    pub fn enforce(&self) {
        let target = self.max / 10 * 9;
        let mut holders: Vec<(usize, Arc<dyn Holder>)> =
            self.holders.lock().iter().filter_map(Weak::upgrade).map(|holder| (holder.held(), holder)).collect();
        holders.sort_by_key(|(held, _)| core::cmp::Reverse(*held));
        for shed in [<dyn Holder>::shed_spare, <dyn Holder>::shed] {
            for (_, holder) in &holders {
                let over = self.held().saturating_sub(target);
                if over == 0 {
                    return;
                }
                shed(&**holder, over);
            }
        }
    }
}
