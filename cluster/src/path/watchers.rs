//! Tells a publisher whether anybody needs its units at once.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};

use super::shared::{PathShared, PublisherSlot};

/// Those who would notice if a publisher's units were late: live readers, and standbys, which wait for a stall.
#[derive(Clone, Debug)]
pub struct Watchers {
    pub(crate) shared: Arc<PathShared>,
    pub(crate) slot: Arc<PublisherSlot>,
}

impl Watchers {
    /// Whether there are any. A publisher that is a standby itself always has.
    pub fn are_present(&self) -> bool {
        let PathShared { readers, standbys, .. } = &*self.shared;
        let has_live_reader = readers.lock().values().any(|slot| !slot.tolerates_delay.load(Ordering::Relaxed));
        has_live_reader || !standbys.lock().is_empty()
    }

    /// Ready if there are any. Otherwise `cx` is woken when a reader joins.
    pub fn poll_present(&self, cx: &Context<'_>) -> Poll<()> {
        self.slot.reader_joined.register(cx.waker());
        if self.are_present() { Poll::Ready(()) } else { Poll::Pending }
    }
}
