//! Returns freed memory to the system.
//!
//! mimalloc keeps pages for each thread, and reviews them only after thousands of allocations. Without help, a node that
//! has become quiet would keep much of the memory of its busiest moment, and each helper thread the pages of all its jobs.

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use mimalloc::MiMalloc;
use weft_cluster::task::spawn_local;
use weft_serve::io::worker::WorkerPool;

const RELEASE_INTERVAL: Duration = Duration::from_secs(10);

/// Increases once in each [`RELEASE_INTERVAL`].
static ROUND: AtomicU32 = AtomicU32::new(0);

thread_local! {
    /// The last round in which this thread has released its pages.
    static RELEASED_ROUND: Cell<u32> = const { Cell::new(0) };
}

/// mimalloc, except that each thread releases its empty pages at its first allocation in a round. That also reaches the
/// threads of blocking pools, which cannot run a timer.
#[derive(Debug)]
pub struct ReleasingAllocator;

// SAFETY: all calls go to mimalloc unchanged, and releasing pages does not call the global allocator.
unsafe impl GlobalAlloc for ReleasingAllocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        release_if_due();
        // SAFETY: the caller's contract is the same.
        unsafe { MiMalloc.alloc(layout) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's contract is the same.
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller's contract is the same.
        unsafe { MiMalloc.dealloc(block, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller's contract is the same.
        unsafe { MiMalloc.realloc(block, layout, size) }
    }
}

/// Starts the rounds on this thread.
pub(super) fn start(pool: &WorkerPool) {
    spawn_local(repeat(|| {
        ROUND.fetch_add(1, Ordering::Relaxed);
    }));
    // A worker whose readers have left may not allocate again.
    pool.run(vec![(); pool.len()], |_, ()| drop(spawn_local(repeat(release_if_due))));
}

async fn repeat(work: fn()) {
    loop {
        tokio::time::sleep(RELEASE_INTERVAL).await;
        work();
    }
}

#[inline]
fn release_if_due() {
    let round = ROUND.load(Ordering::Relaxed);
    if RELEASED_ROUND.replace(round) != round {
        // SAFETY: any thread may call this. It frees the thread's empty pages, and purges the free memory of the process.
        unsafe { libmimalloc_sys::mi_collect(true) };
    }
}
