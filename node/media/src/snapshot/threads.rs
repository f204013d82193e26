//! Runs decoders on a bounded number of threads. A thread cannot be stopped, so one that stalls gives up its place.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tracing::warn;
use weft_cluster::task::spawn;
use weft_proto::id::PathName;

use super::SnapshotError;
use crate::limits::SNAPSHOT_STALLED_THREADS_MAX;

/// Longer than the time after which a decoder gets no further slice, and half of what a request may wait.
const STALL_TIMEOUT: Duration = Duration::from_secs(7);

pub(super) struct DecoderThreads {
    running: Arc<Semaphore>,
    stalled: Arc<Semaphore>,
}

/// The right to start one thread.
pub(super) struct ThreadSlot {
    running: OwnedSemaphorePermit,
    stalled: Arc<Semaphore>,
}

impl DecoderThreads {
    pub(super) fn new(count: usize) -> Self {
        Self {
            running: Arc::new(Semaphore::new(count)),
            stalled: Arc::new(Semaphore::new(SNAPSHOT_STALLED_THREADS_MAX)),
        }
    }

    pub(super) async fn reserve(&self) -> Result<ThreadSlot, SnapshotError> {
        let running = self.running.clone().acquire_owned().await.map_err(|_| SnapshotError::Busy)?;
        Ok(ThreadSlot { running, stalled: self.stalled.clone() })
    }
}

impl ThreadSlot {
    /// Runs `work` on a new thread, which continues if the caller gives up.
    pub(super) async fn run<T: Send + 'static>(
        self,
        path: PathName,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, SnapshotError> {
        let (result_tx, result_rx) = oneshot::channel();
        let (ended_tx, ended_rx) = oneshot::channel();
        let thread = move || {
            let _ = result_tx.send(work());
            drop(ended_tx);
        };
        std::thread::Builder::new().name("snapshot".into()).spawn(thread).map_err(|_| SnapshotError::Busy)?;
        spawn(self.hold(path, ended_rx));
        result_rx.await.map_err(|_| SnapshotError::panicked())
    }

    /// Keeps the slot until the thread ends, or until it counts as stalled instead.
    async fn hold(self, path: PathName, mut ended: oneshot::Receiver<()>) {
        if tokio::time::timeout(STALL_TIMEOUT, &mut ended).await.is_ok() {
            return;
        }
        warn!(%path, "a snapshot's decoder has stalled: the path has no new JPEG until it ends");
        tokio::select! {
            _ = &mut ended => {}
            _stalled = self.stalled.acquire() => {
                drop(self.running);
                let _ = ended.await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use tokio::time::timeout;

    use super::*;

    fn path() -> PathName {
        PathName::new("cam").unwrap()
    }

    /// Starts a thread that runs until the result is dropped.
    async fn stall(threads: &DecoderThreads) -> mpsc::Sender<()> {
        let (release, released) = mpsc::channel();
        let stalled = threads.reserve().await.unwrap().run(path(), move || released.recv());
        assert!(timeout(Duration::from_secs(1), stalled).await.is_err());
        release
    }

    #[tokio::test]
    async fn panic_frees_the_slot() {
        let threads = DecoderThreads::new(1);
        let panicked: Result<(), _> = threads.reserve().await.unwrap().run(path(), || panic!("on purpose")).await;
        assert_eq!(panicked, Err(SnapshotError::panicked()));
        assert_eq!(threads.reserve().await.unwrap().run(path(), || 1).await, Ok(1));
    }

    #[tokio::test(start_paused = true)]
    async fn stall_frees_the_slot() {
        let threads = DecoderThreads::new(1);
        let _stalled = stall(&threads).await;
        let slot = timeout(STALL_TIMEOUT, threads.reserve()).await.unwrap().unwrap();
        assert_eq!(slot.run(path(), || 1).await, Ok(1));
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_threads_are_bounded() {
        let threads = DecoderThreads::new(1);
        let mut stalled = Vec::new();
        for _ in 0..=SNAPSHOT_STALLED_THREADS_MAX {
            stalled.push(stall(&threads).await);
        }
        assert!(timeout(STALL_TIMEOUT * 10, threads.reserve()).await.is_err());
        stalled.remove(0);
        assert!(threads.reserve().await.is_ok());
    }
}
