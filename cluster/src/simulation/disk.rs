//! A simulated disk. Writes become durable in order after a delay, and a crash loses pending ones.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::raft::{Disk, DiskFailure, DiskImage, Write, WriteCallback};

/// A node's disk, which outlives its processes. Clones share state.
#[derive(Clone)]
pub(super) struct SimDisk {
    inner: Arc<Mutex<Inner>>,
    written: Arc<Notify>,
}

struct Inner {
    rng: SmallRng,
    durable: DiskImage,
    view: Option<Vec<u8>>,
    incarnation: u64,
    pending: VecDeque<(Write, Option<WriteCallback>)>,
    /// The maximum fsync latency.
    latency: Duration,
    full: bool,
    /// Writes are acknowledged before they are durable.
    lies: bool,
}

/// The contents of a disk at some moment.
#[derive(Clone, Default)]
pub(super) struct DiskCopy {
    log: DiskImage,
    pub(super) view: Option<Vec<u8>>,
    incarnation: u64,
}

/// Writes at once to a disk that no process uses.
pub(super) struct OfflineDisk(pub(super) SimDisk);

impl Disk for OfflineDisk {
    fn load(&self) -> io::Result<DiskImage> {
        self.0.load()
    }

    fn write(&self, write: Write, done: WriteCallback) {
        self.0.inner.lock().durable.apply(write);
        done(Ok(()));
    }
}

impl SimDisk {
    pub(super) fn new(seed: u64, lies: bool) -> Self {
        let inner = Inner {
            rng: SmallRng::seed_from_u64(seed),
            durable: DiskImage::default(),
            view: None,
            incarnation: 0,
            pending: VecDeque::new(),
            latency: Duration::from_millis(2),
            full: false,
            lies,
        };
        Self { inner: Arc::new(Mutex::new(inner)), written: Arc::default() }
    }

    /// Sets the maximum write latency.
    pub(super) fn set_latency(&self, latency: Duration) {
        self.inner.lock().latency = latency;
    }

    /// Blocks or unblocks writes.
    pub(super) fn set_full(&self, full: bool) {
        self.inner.lock().full = full;
        self.written.notify_one();
    }

    /// Returns the next incarnation, which is durable immediately.
    pub(super) fn next_incarnation(&self) -> u64 {
        let mut inner = self.inner.lock();
        inner.incarnation += 1;
        inner.incarnation
    }

    /// Simulates a crash, keeping a prefix of the pending writes. Returns whether any were lost.
    pub(super) fn crash(&self, lose: bool) -> bool {
        let mut inner = self.inner.lock();
        let count = inner.pending.len();
        let kept = if lose { inner.rng.random_range(0..=count) } else { count };
        let survivors: Vec<Write> = inner.pending.drain(..).take(kept).map(|(write, _)| write).collect();
        survivors.into_iter().for_each(|write| inner.durable.apply(write));
        kept < count
    }

    /// Erases the disk.
    pub(super) fn wipe(&self) {
        self.overwrite(DiskCopy::default());
    }

    pub(super) fn copy(&self) -> DiskCopy {
        let inner = self.inner.lock();
        DiskCopy { log: inner.durable.clone(), view: inner.view.clone(), incarnation: inner.incarnation }
    }

    pub(super) fn overwrite(&self, copy: DiskCopy) {
        let mut inner = self.inner.lock();
        (inner.durable, inner.view, inner.incarnation) = (copy.log, copy.view, copy.incarnation);
        inner.pending.clear();
    }

    /// Makes writes durable. Runs as part of the process.
    pub(super) async fn run(self) {
        loop {
            let latency = {
                let mut inner = self.inner.lock();
                let most = inner.latency.as_micros() as u64;
                let some = inner.rng.random_range(100..=most.max(101));
                (!inner.pending.is_empty() && !inner.full).then_some((inner.pending.len(), Duration::from_micros(some)))
            };
            let Some((count, latency)) = latency else {
                self.written.notified().await;
                continue;
            };
            sleep(latency).await;
            for done in self.sync(count) {
                done(Ok(()));
            }
        }
    }

    fn sync(&self, count: usize) -> Vec<WriteCallback> {
        let mut inner = self.inner.lock();
        let batch: Vec<(Write, Option<WriteCallback>)> = inner.pending.drain(..count).collect();
        batch
            .into_iter()
            .filter_map(|(write, done)| {
                inner.durable.apply(write);
                done
            })
            .collect()
    }
}

impl Disk for SimDisk {
    fn load(&self) -> io::Result<DiskImage> {
        Ok(self.inner.lock().durable.clone())
    }

    fn write(&self, write: Write, done: WriteCallback) {
        let mut inner = self.inner.lock();
        if inner.lies {
            inner.pending.push_back((write, None));
            drop(inner);
            done(Ok(()));
        } else {
            inner.pending.push_back((write, Some(done)));
        }
        self.written.notify_one();
    }

    fn load_view(&self) -> Option<Vec<u8>> {
        self.inner.lock().view.clone()
    }

    fn store_view(&self, view: Vec<u8>, done: WriteCallback) {
        let mut inner = self.inner.lock();
        if inner.full {
            return done(Err(io::ErrorKind::StorageFull.into()));
        }
        inner.view = Some(view);
        inner.durable = DiskImage::default();
        inner.pending.iter_mut().for_each(|(write, _)| *write = Write::Append(Vec::new()));
        done(Ok(()));
    }

    fn failure(&self) -> Option<DiskFailure> {
        let cause = || io::Error::from(io::ErrorKind::StorageFull).to_string();
        self.inner.lock().full.then(|| DiskFailure { cause: cause(), waits: true })
    }
}
