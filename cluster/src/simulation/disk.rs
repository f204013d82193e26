//! A simulated disk. Writes become durable in order after a delay, and a crash loses pending ones.

use std::collections::VecDeque;
use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::raft::{Disk, DiskFailure, DiskImage, DiskLatency, Write, WriteCallback};

const FASTEST_FSYNC: Duration = Duration::from_micros(100);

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
    /// How long an fsync takes.
    latency: RangeInclusive<Duration>,
    /// When the running fsync began, and how long the previous one took.
    busy_since: Option<Instant>,
    latest: Duration,
    full: bool,
    /// Writes neither finish nor fail.
    hung: bool,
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
            latency: FASTEST_FSYNC..=Duration::from_millis(2),
            busy_since: None,
            latest: Duration::ZERO,
            full: false,
            hung: false,
            lies,
        };
        Self { inner: Arc::new(Mutex::new(inner)), written: Arc::default() }
    }

    /// Sets the maximum write latency.
    pub(super) fn set_latency(&self, latency: Duration) {
        self.inner.lock().latency = FASTEST_FSYNC..=latency;
    }

    /// Makes every write take about this long.
    pub(super) fn set_slow(&self, latency: Duration) {
        self.inner.lock().latency = latency..=latency + latency / 10;
    }

    /// Holds writes back without an error, or lets them go on.
    pub(super) fn set_hung(&self, hung: bool) {
        self.inner.lock().hung = hung;
        self.written.notify_one();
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
        inner.busy_since = None;
        inner.latest = Duration::ZERO;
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
            let Some((count, latency)) = self.next_fsync() else {
                self.written.notified().await;
                continue;
            };
            sleep(latency).await;
            for done in self.sync(count) {
                done(Ok(()));
            }
        }
    }

    /// The number of writes that the next fsync covers, and its duration.
    fn next_fsync(&self) -> Option<(usize, Duration)> {
        let mut inner = self.inner.lock();
        if inner.pending.is_empty() || inner.full {
            inner.busy_since = None;
            return None;
        }
        inner.busy_since.get_or_insert_with(Instant::now);
        if inner.hung {
            return None;
        }
        let latency = inner.latency.clone();
        Some((inner.pending.len(), inner.rng.random_range(latency)))
    }

    fn sync(&self, count: usize) -> Vec<WriteCallback> {
        let mut inner = self.inner.lock();
        inner.latest = inner.busy_since.take().map_or(Duration::ZERO, |begun| begun.elapsed());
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

    fn latency(&self) -> DiskLatency {
        let inner = self.inner.lock();
        DiskLatency { latest: inner.latest, waiting: inner.busy_since.map_or(Duration::ZERO, |begun| begun.elapsed()) }
    }

    fn failure(&self) -> Option<DiskFailure> {
        let cause = || io::Error::from(io::ErrorKind::StorageFull).to_string();
        self.inner.lock().full.then(|| DiskFailure { cause: cause(), waits: true })
    }
}
