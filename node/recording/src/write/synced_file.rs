//! Syncs a segment in the background, so that a power cut costs only its last seconds.

use std::fs::File;
use std::io::{self, ErrorKind, Write as _};
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use weft_cluster::task::{spawn, spawn_blocking};

/// This leaves the disk a second, and still keeps the promise of five.
const SYNC_EVERY: Duration = Duration::from_secs(4);

/// A file that is being written. It is synced once more when this is dropped.
pub(super) struct SyncedFile(Arc<SyncState>);

struct SyncState {
    file: File,
    is_dirty: AtomicBool,
    is_closed: Notify,
    /// The failure of a sync, until the next write reports it.
    error: Mutex<Option<io::Error>>,
}

impl SyncedFile {
    pub(super) fn new(file: File) -> Self {
        let shared = SyncState { file, is_dirty: false.into(), is_closed: Notify::new(), error: Mutex::default() };
        let shared = Arc::new(shared);
        spawn(shared.clone().keep_synced());
        Self(shared)
    }

    /// Passes bytes to the kernel. Fails also if earlier ones have not reached the disk. Blocks.
    pub(super) fn append(&self, bytes: &[u8]) -> io::Result<()> {
        self.0.error.lock().take().map_or(Ok(()), Err)?;
        (&self.0.file).write_all(bytes)?;
        self.0.is_dirty.store(true, Ordering::Release);
        Ok(())
    }
}

impl Deref for SyncedFile {
    type Target = File;

    fn deref(&self) -> &File {
        &self.0.file
    }
}

impl Drop for SyncedFile {
    fn drop(&mut self) {
        self.0.is_closed.notify_one();
    }
}

impl SyncState {
    /// One sync runs at a time, so a disk that hangs holds one thread for each file.
    async fn keep_synced(self: Arc<Self>) {
        let mut due = Instant::now() + SYNC_EVERY;
        loop {
            let is_closed = timeout_at(due, self.is_closed.notified()).await.is_ok();
            due = Instant::now() + SYNC_EVERY;
            if self.is_dirty.swap(false, Ordering::Acquire) || is_closed {
                let shared = self.clone();
                let error = spawn_blocking(move || shared.file.sync_data()).await.ok().and_then(Result::err);
                // Some file systems cannot sync.
                if let Some(error) =
                    error.filter(|it| !matches!(it.kind(), ErrorKind::Unsupported | ErrorKind::InvalidInput))
                {
                    *self.error.lock() = Some(error);
                }
            }
            if is_closed {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[actix::test]
    async fn each_write_is_synced_within_five_seconds() {
        tokio::time::pause();
        let file = SyncedFile::new(tempfile::tempfile().unwrap());
        for pause_millis in [0, 100, 3_900, 60_000] {
            sleep(Duration::from_millis(pause_millis)).await;
            file.append(b"part").unwrap();
            assert!(file.0.is_dirty.load(Ordering::Acquire));
            sleep(Duration::from_secs(5)).await;
            assert!(!file.0.is_dirty.load(Ordering::Acquire), "after a pause of {pause_millis} ms");
        }
    }
}
