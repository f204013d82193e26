//! Returns freed memory to the system.
//!
//! mimalloc does that only while a thread keeps allocating. Without help, a node that has become quiet would keep much
//! of the memory of its busiest moment.

use std::time::Duration;

use weft_cluster::task::spawn_local;
use weft_serve::io::worker::WorkerPool;

const RELEASE_INTERVAL: Duration = Duration::from_secs(10);

/// Starts releasing memory on this thread and on the workers.
pub(super) fn start(pool: &WorkerPool) {
    spawn_local(release());
    pool.run(vec![(); pool.len()], |_, ()| drop(spawn_local(release())));
}

async fn release() {
    loop {
        tokio::time::sleep(RELEASE_INTERVAL).await;
        // SAFETY: any thread may call this. It frees the thread's empty pages, and purges the free memory of the process.
        unsafe { libmimalloc_sys::mi_collect(true) };
    }
}
