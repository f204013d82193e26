//! Counts live heap bytes: allocated and not yet freed. Unlike resident memory, this reveals a leak immediately.
//!
//! All threads share one counter, which is too expensive for production. Counting starts with the first allocation and
//! stops once the configuration is loaded, unless it has `chaos: yes`.

use std::alloc::{GlobalAlloc, Layout};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};

static IS_COUNTING: AtomicBool = AtomicBool::new(true);
static LIVE_BYTES: AtomicUsize = AtomicUsize::new(0);

/// Stops counting permanently.
pub fn stop_counting() {
    IS_COUNTING.store(false, Relaxed);
}

/// Returns the live heap size, or `None` once counting has stopped.
pub fn live_bytes() -> Option<usize> {
    IS_COUNTING.load(Relaxed).then(|| LIVE_BYTES.load(Relaxed))
}

/// Wraps an allocator and counts its live bytes.
#[derive(Debug)]
pub struct CountingAllocator<A>(pub A);

// SAFETY: each call is passed on unchanged, and counting allocates nothing.
unsafe impl<A: GlobalAlloc> GlobalAlloc for CountingAllocator<A> {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size(), 0);
        // SAFETY: the caller's contract is the same.
        unsafe { self.0.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size(), 0);
        // SAFETY: the caller's contract is the same.
        unsafe { self.0.alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        count(0, layout.size());
        // SAFETY: the caller's contract is the same.
        unsafe { self.0.dealloc(block, layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count(size, layout.size());
        // SAFETY: the caller's contract is the same.
        unsafe { self.0.realloc(block, layout, size) }
    }
}

#[inline]
fn count(taken: usize, freed: usize) {
    if IS_COUNTING.load(Relaxed) {
        LIVE_BYTES.fetch_add(taken.wrapping_sub(freed), Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_bytes_until_freed() {
        let allocator = CountingAllocator(std::alloc::System);
        let [small, large] = [100, 300].map(|size| Layout::from_size_align(size, 8).unwrap());
        // SAFETY: one block, with the layout that it has at each step.
        unsafe {
            let block = allocator.realloc(allocator.alloc(small), small, large.size());
            assert_eq!(live_bytes(), Some(300));
            allocator.dealloc(block, large);
        }
        assert_eq!(live_bytes(), Some(0));
    }
}
