//! Bounds the memory of all publishers together. Each caller chooses its own latency, and thus how much it holds.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::limits::{SRT_BUFFERED_BYTES_FREE, SRT_BUFFERED_BYTES_MAX};

/// One publisher's part of the node's total; released on drop.
pub(super) struct BufferShare {
    total: Arc<AtomicUsize>,
    own: usize,
}

impl BufferShare {
    pub(super) const fn new(total: Arc<AtomicUsize>) -> Self {
        Self { total, own: 0 }
    }

    /// Records what the publisher holds now, and returns whether it may continue.
    pub(super) fn hold(&mut self, bytes: usize) -> bool {
        let change = bytes.wrapping_sub(std::mem::replace(&mut self.own, bytes));
        let total = self.total.fetch_add(change, Ordering::Relaxed).wrapping_add(change);
        total <= SRT_BUFFERED_BYTES_MAX || bytes <= SRT_BUFFERED_BYTES_FREE
    }
}

impl Drop for BufferShare {
    fn drop(&mut self) {
        self.hold(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_large_buffers_are_refused() {
        let total = Arc::<AtomicUsize>::default();
        let [mut large, mut other] = [(); 2].map(|()| BufferShare::new(total.clone()));
        assert!(large.hold(SRT_BUFFERED_BYTES_MAX));
        assert!(other.hold(SRT_BUFFERED_BYTES_FREE) && !other.hold(SRT_BUFFERED_BYTES_FREE + 1));
        drop(large);
        assert!(other.hold(SRT_BUFFERED_BYTES_FREE + 1));
    }
}
