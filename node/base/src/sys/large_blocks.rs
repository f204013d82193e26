//! Takes large blocks of memory straight from the system, and returns them when they are freed.
//!
//! An allocator keeps freed memory until it is next busy, which on an idle node is never. Argon2 alone would leave 19 MB.

use std::alloc::{GlobalAlloc, Layout};

#[cfg(unix)]
use self::mapped::Pages;
// The heap of Windows maps each block of this size by itself.
#[cfg(windows)]
use std::alloc::System as Pages;

/// QUIC's receive buffers are larger. They are mostly unused, and zeroing reused memory would make all of them resident.
/// Frames are smaller, and are better served from reused memory.
const LARGE_BYTES: usize = 2 << 20;

/// Every system's pages are aligned to this.
const PAGE_BYTES_MIN: usize = 4096;

/// Wraps an allocator, and leaves only the smaller blocks to it.
#[derive(Debug)]
pub struct MapLargeBlocks<A>(pub A);

#[inline]
const fn is_large(layout: Layout) -> bool {
    layout.size() >= LARGE_BYTES && layout.align() <= PAGE_BYTES_MIN
}

// SAFETY: the layout decides who owns a block, and callers free a block with the layout that it has.
unsafe impl<A: GlobalAlloc> GlobalAlloc for MapLargeBlocks<A> {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's contract is the same.
        unsafe { if is_large(layout) { Pages.alloc(layout) } else { self.0.alloc(layout) } }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's contract is the same.
        unsafe { if is_large(layout) { Pages.alloc_zeroed(layout) } else { self.0.alloc_zeroed(layout) } }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller's contract is the same.
        unsafe { if is_large(layout) { Pages.dealloc(block, layout) } else { self.0.dealloc(block, layout) } }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller guarantees that `size` is valid for this alignment, and that `block` has `layout`. A new block
        // does not overlap it.
        unsafe {
            let resized = Layout::from_size_align_unchecked(size, layout.align());
            if !is_large(layout) && !is_large(resized) {
                return self.0.realloc(block, layout, size);
            }
            let moved = self.alloc(resized);
            if !moved.is_null() {
                moved.copy_from_nonoverlapping(block, size.min(layout.size()));
                self.dealloc(block, layout);
            }
            moved
        }
    }
}

#[cfg(unix)]
mod mapped {
    use std::alloc::{GlobalAlloc, Layout};
    use std::ptr::null_mut;

    pub(super) struct Pages;

    // SAFETY: a new mapping is zeroed and overlaps nothing. Only layouts that a page's alignment satisfies come here.
    unsafe impl GlobalAlloc for Pages {
        unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
            let access = libc::PROT_READ | libc::PROT_WRITE;
            let flags = libc::MAP_PRIVATE | libc::MAP_ANON;
            // SAFETY: the system chooses a free address.
            let block = unsafe { libc::mmap(null_mut(), layout.size(), access, flags, -1, 0) };
            if block == libc::MAP_FAILED { null_mut() } else { block.cast() }
        }

        unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
            // SAFETY: the caller's contract is the same.
            unsafe { self.alloc(layout) }
        }

        unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
            // SAFETY: `alloc` mapped exactly this range.
            unsafe { libc::munmap(block.cast(), layout.size()) };
        }
    }
}

#[cfg(test)]
mod tests {
    use std::alloc::System;

    use super::*;

    #[test]
    fn contents_survive_resizing_across_the_threshold() {
        let allocator = MapLargeBlocks(System);
        let mut layout = Layout::new::<[u8; LARGE_BYTES]>();
        // SAFETY: one block, with the layout that it has at each step.
        unsafe {
            let mut block = allocator.alloc_zeroed(layout);
            block.add(99).write(7);
            for size in [2 * LARGE_BYTES, 100, LARGE_BYTES - 1, LARGE_BYTES] {
                block = allocator.realloc(block, layout, size);
                layout = Layout::array::<u8>(size).unwrap();
                assert_eq!([block.read(), block.add(99).read()], [0, 7]);
            }
            allocator.dealloc(block, layout);
        }
    }
}
