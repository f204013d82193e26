//! Passes the writers' need for disk space to the code that deletes.
//!
//! Before a file is deleted, the second storage is asked whether it still has it. A writer never waits for that: it
//! borrows from `recordMinFree` meanwhile, or else it cuts the check short and waits only for the disk.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use tokio::sync::Notify;
use weft_base::sys;

use weft_config::record::RecordConfig;

use super::disk_space::DiskSpace;
use crate::local::LocalFiles;

/// A writer that has had no answer for this long stops, and tries again later.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

/// A search that takes longer has a large archive, so writers borrow without waiting for its result.
const SEARCH_WAIT: Duration = Duration::from_millis(250);

/// After a search found too little to delete, the next one waits this many times its duration, and at least the minimum.
const PAUSE_FACTOR: u32 = 20;
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// Resuming needs some headroom above the reserve, and deleting frees as much, to avoid a new file or a search for
/// every part. The headroom is this fraction of the usable space, up to a maximum.
const HEADROOM_SHARE: u64 = 16;
const HEADROOM_BYTES_MAX: u64 = 64 << 20;

/// The free space that a writer needs on the disk of a folder.
#[derive(Clone, Debug)]
pub(crate) struct SpaceNeed {
    pub(crate) folder: PathBuf,
    pub(crate) total_bytes: u64,
    /// The space that other files take, as far as it is known.
    pub(crate) foreign_bytes: u64,
    /// `recordMinFree`.
    pub(crate) reserve: u64,
    /// With less, the recording stops.
    pub(crate) needed: u64,
}

/// The open requests of all writers.
#[derive(Default)]
pub(crate) struct SpaceRequests {
    /// By device.
    disks: Mutex<BTreeMap<u64, Arc<DiskSpace>>>,
    /// By device and reserve, so that a path whose reserve cannot be freed does not stop the others.
    latest: Mutex<BTreeMap<(u64, u64), Arc<SpaceRequest>>>,
    queue: Mutex<Vec<Arc<SpaceRequest>>>,
    has_queued: Notify,
}

/// A request for space on one disk.
pub(crate) struct SpaceRequest {
    pub(crate) disk: Arc<DiskSpace>,
    pub(crate) need: SpaceNeed,
    /// Notified when a writer waits for the deletion.
    pub(crate) is_urgent: Notify,
    made: Instant,
    progress: Mutex<SpaceProgress>,
    has_progressed: Condvar,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum SpaceProgress {
    Searching,
    /// Enough files have been chosen.
    Promised,
    Freed,
    /// Too little could be deleted, and no request is made before this time.
    Refused(Instant),
}

impl SpaceNeed {
    /// The need of a writer that has nothing to write yet.
    pub(crate) fn new(folder: &Path, total_bytes: u64, reserve: u64) -> Self {
        Self { folder: folder.to_owned(), total_bytes, foreign_bytes: 0, reserve, needed: reserve }
    }

    /// The same for a path's settings, with what the last count has found on the disk. Blocks.
    pub(crate) fn of(files: &LocalFiles, folder: &Path, total_bytes: u64, record: &RecordConfig) -> Self {
        let foreign_bytes = sys::fs::device(folder).and_then(|device| files.foreign_bytes.lock().get(&device).copied());
        let need = Self::new(folder, total_bytes, record.min_free_bytes(total_bytes));
        Self { foreign_bytes: foreign_bytes.unwrap_or(0), ..need }
    }

    /// The space for footage.
    pub(super) const fn usable(&self) -> u64 {
        self.total_bytes.saturating_sub(self.reserve).saturating_sub(self.foreign_bytes)
    }

    pub(super) fn headroom(&self) -> u64 {
        let share = |bytes: u64| (bytes / HEADROOM_SHARE).min(HEADROOM_BYTES_MAX);
        // Other files may leave nothing, and a recorder must not stop and resume with each part then.
        share(self.usable()).max(share(self.total_bytes.saturating_sub(self.reserve)) / HEADROOM_SHARE)
    }

    /// With this much free space, the next request is a while away.
    pub(crate) fn wanted(&self) -> u64 {
        self.needed.saturating_add(self.headroom())
    }

    /// Whether it is time to delete. Beginning early leaves time to check with the second storage.
    pub(crate) fn is_due(&self, free: u64) -> bool {
        free < self.needed.saturating_add(self.headroom() / 4)
    }
}

impl SpaceRequests {
    /// Blocks.
    pub(crate) fn disk_of(&self, folder: &Path) -> Option<Arc<DiskSpace>> {
        let device = sys::fs::device(folder)?;
        Some(self.disks.lock().entry(device).or_insert_with(|| Arc::new(DiskSpace::new(device))).clone())
    }

    /// A folder on each disk that has not returned the space of deleted files, with that space. Blocks.
    pub(crate) fn unreturned(&self) -> Vec<(PathBuf, u64)> {
        let disks = self.disks.lock().clone();
        disks.values().filter_map(|disk| disk.overdue()).collect()
    }

    /// Whether the latest search for this kind of need has found too little to delete.
    pub(super) fn was_refused(&self, disk: &DiskSpace, need: &SpaceNeed) -> bool {
        let latest = self.latest.lock().get(&(disk.device, need.reserve)).cloned();
        latest.is_some_and(|request| matches!(*request.progress.lock(), SpaceProgress::Refused(_)))
    }

    /// Returns whether the space is free, or with `may_borrow`, whether it soon will be. Blocks.
    pub(super) fn demand(
        &self,
        disk: &Arc<DiskSpace>,
        need: &SpaceNeed,
        may_borrow: bool,
        deletes_oldest: bool,
    ) -> bool {
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        let has_space = || disk.measure(&need.folder).is_ok_and(|free| free.reported >= need.needed);
        // The running request may be that of a writer that needs less.
        for _ in 0..2 {
            let request = self.request(disk, need);
            if !may_borrow {
                request.is_urgent.notify_one();
            }
            let is_hopeful = may_borrow && deletes_oldest;
            match request.wait(may_borrow, if is_hopeful { request.made + SEARCH_WAIT } else { deadline }) {
                SpaceProgress::Searching if is_hopeful => return true,
                SpaceProgress::Promised => return may_borrow,
                // A file system may take a moment to report the space of deleted files.
                SpaceProgress::Freed if may_borrow || has_space() => return true,
                SpaceProgress::Freed => {}
                SpaceProgress::Searching | SpaceProgress::Refused(_) => return has_space(),
            }
        }
        false
    }

    /// Waits for new requests. Each must be [concluded](SpaceRequest::conclude).
    pub(crate) async fn take(&self) -> Vec<Arc<SpaceRequest>> {
        self.has_queued.notified().await;
        std::mem::take(&mut self.queue.lock())
    }

    /// Returns the open request of this kind for the disk, or makes one.
    pub(super) fn request(&self, disk: &Arc<DiskSpace>, need: &SpaceNeed) -> Arc<SpaceRequest> {
        let key = (disk.device, need.reserve);
        let mut latest = self.latest.lock();
        if let Some(open) = latest.get(&key).filter(|request| request.is_open()) {
            return open.clone();
        }
        let request = Arc::new(SpaceRequest {
            disk: disk.clone(),
            need: need.clone(),
            is_urgent: Notify::new(),
            made: Instant::now(),
            progress: Mutex::new(SpaceProgress::Searching),
            has_progressed: Condvar::new(),
        });
        latest.insert(key, request.clone());
        self.queue.lock().push(request.clone());
        self.has_queued.notify_one();
        request
    }
}

impl SpaceRequest {
    /// Reports that enough files have been chosen.
    pub(crate) fn promise(&self) {
        self.advance(SpaceProgress::Promised);
    }

    /// Reports whether enough files have been deleted.
    pub(crate) fn conclude(&self, is_freed: bool) {
        let is_search = *self.progress.lock() == SpaceProgress::Searching;
        let pause = if is_search { (self.made.elapsed() * PAUSE_FACTOR).max(PAUSE_MIN) } else { PAUSE_MIN };
        self.advance(if is_freed { SpaceProgress::Freed } else { SpaceProgress::Refused(Instant::now() + pause) });
    }

    fn advance(&self, progress: SpaceProgress) {
        *self.progress.lock() = progress;
        self.has_progressed.notify_all();
    }

    fn is_open(&self) -> bool {
        match *self.progress.lock() {
            SpaceProgress::Searching | SpaceProgress::Promised => true,
            SpaceProgress::Freed => false,
            SpaceProgress::Refused(until) => Instant::now() < until,
        }
    }

    fn wait(&self, accepts_promise: bool, deadline: Instant) -> SpaceProgress {
        let mut progress = self.progress.lock();
        let is_pending = |progress: &mut SpaceProgress| {
            *progress == SpaceProgress::Searching || *progress == SpaceProgress::Promised && !accepts_promise
        };
        self.has_progressed.wait_while_until(&mut progress, is_pending, deadline);
        *progress
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writer_learns_of_a_refused_announcement() {
        let folder = tempfile::tempdir().unwrap();
        let need = SpaceNeed::new(folder.path(), 2, 1);
        let requests = SpaceRequests::default();
        let disk = requests.disk_of(folder.path()).unwrap();
        for is_freed in [true, false] {
            requests.request(&disk, &need);
            assert!(!requests.was_refused(&disk, &need));
            requests.queue.lock().pop().unwrap().conclude(is_freed);
            assert_eq!(requests.was_refused(&disk, &need), !is_freed);
        }
    }
}
