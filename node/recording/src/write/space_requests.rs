//! Passes the writers' need for disk space to the code that deletes.
//!
//! Before a file is deleted, the second storage is asked whether it still has it. A writer never waits for that: it
//! borrows from `recordMinFree` meanwhile, or else it cuts the check short and waits only for the disk.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use tokio::sync::Notify;
use weft_base::sys;

/// A writer that has had no answer for this long stops, and tries again later.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

/// A search that takes longer has a large archive, so writers borrow without waiting for its result.
const SEARCH_WAIT: Duration = Duration::from_millis(250);

/// After a search found too little to delete, the next one waits this many times its duration, and at least the minimum.
const PAUSE_FACTOR: u32 = 20;
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// The free space that a writer needs on the disk of a folder.
#[derive(Clone, Debug)]
pub(crate) struct SpaceNeed {
    pub(crate) folder: PathBuf,
    /// With less, the recording stops.
    pub(crate) needed: u64,
    /// With this much, the next request is a while away.
    pub(crate) wanted: u64,
    pub(crate) priority: WriterPriority,
}

/// Decides which footage may be deleted for a writer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WriterPriority {
    /// It writes fallback footage, for which only expired footage and its like may go.
    Fallback,
    /// Its path has `recordWhenFull: stop`, so held footage may go too.
    Stop,
    /// Its path has `deleteOldest`.
    DeleteOldest,
}

/// The open requests of all writers.
#[derive(Default)]
pub(crate) struct SpaceRequests {
    /// By device and [`SpaceNeed::priority`].
    disks: Mutex<BTreeMap<(u64, WriterPriority), Arc<SpaceRequest>>>,
    queue: Mutex<Vec<Arc<SpaceRequest>>>,
    has_queued: Notify,
}

/// A request for space on one disk.
pub(crate) struct SpaceRequest {
    pub(crate) device: u64,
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

impl SpaceRequests {
    /// Reports that space will be needed soon.
    pub(super) fn announce(&self, need: SpaceNeed) {
        self.request(need);
    }

    /// Whether the latest search for this kind of need has found too little to delete.
    pub(super) fn was_refused(&self, need: &SpaceNeed) -> bool {
        let Some(device) = sys::fs::device(&need.folder) else { return false };
        let latest = self.disks.lock().get(&(device, need.priority)).cloned();
        latest.is_some_and(|request| matches!(*request.progress.lock(), SpaceProgress::Refused(_)))
    }

    /// Returns whether the space is free, or with `may_borrow`, whether it soon will be. Blocks.
    pub(super) fn demand(&self, need: &SpaceNeed, may_borrow: bool) -> bool {
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        let has_space = || sys::resources::volume(&need.folder).is_ok_and(|volume| volume.free_bytes >= need.needed);
        // The running request may be that of a writer that needs less.
        for _ in 0..2 {
            let Some(request) = self.request(need.clone()) else { return false };
            if !may_borrow {
                request.is_urgent.notify_one();
            }
            let is_hopeful = may_borrow && need.priority == WriterPriority::DeleteOldest;
            match request.wait(may_borrow, if is_hopeful { request.made + SEARCH_WAIT } else { deadline }) {
                SpaceProgress::Searching if is_hopeful => return true,
                SpaceProgress::Promised => return may_borrow,
                // A file system may take a moment to report the space of deleted files.
                SpaceProgress::Freed if request.need.needed >= need.needed || has_space() => return true,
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
    fn request(&self, need: SpaceNeed) -> Option<Arc<SpaceRequest>> {
        let device = sys::fs::device(&need.folder)?;
        let key = (device, need.priority);
        let mut disks = self.disks.lock();
        if let Some(open) = disks.get(&key).filter(|request| request.is_open()) {
            return Some(open.clone());
        }
        let request = Arc::new(SpaceRequest {
            device,
            need,
            is_urgent: Notify::new(),
            made: Instant::now(),
            progress: Mutex::new(SpaceProgress::Searching),
            has_progressed: Condvar::new(),
        });
        disks.insert(key, request.clone());
        self.queue.lock().push(request.clone());
        self.has_queued.notify_one();
        Some(request)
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
        let need = SpaceNeed {
            folder: folder.path().to_owned(),
            needed: 1,
            wanted: 2,
            priority: WriterPriority::DeleteOldest,
        };
        let requests = SpaceRequests::default();
        for is_freed in [true, false] {
            requests.announce(need.clone());
            assert!(!requests.was_refused(&need));
            requests.queue.lock().pop().unwrap().conclude(is_freed);
            assert_eq!(requests.was_refused(&need), !is_freed);
        }
    }
}
