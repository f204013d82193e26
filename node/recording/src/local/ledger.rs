//! The upload state of local files, shared by the recorders, the cleaner and the uploader.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::Notify;
use weft_config::upload::UploadTarget;
use weft_proto::id::PathName;

use crate::limits::RECORDING_LISTING_LIFETIME;

/// An uploaded file is kept this long, until every node's listing shows its object.
const VISIBLE_AFTER: Duration = RECORDING_LISTING_LIFETIME.saturating_add(Duration::from_secs(2));

#[derive(Default)]
pub(crate) struct UploadLedger {
    /// The files that have been finished since the uploader last looked.
    finished: Mutex<Vec<(PathName, String)>>,
    pub(crate) has_finished: Notify,
    /// By a hash of the storage and the file's name, because there may be a million.
    safe: Mutex<HashMap<u64, (Safety, Instant)>>,
    hasher: RandomState,
    /// The files that are being uploaded, and whether each has been deleted on request meanwhile.
    running: Mutex<HashMap<String, bool>>,
}

/// The reason why a local file may be deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Safety {
    /// The storage has it.
    Stored,
    /// It is a copy whose originals are stored, or it is older than the storage's retention.
    Unneeded,
}

impl UploadLedger {
    /// Reports a file that this node has closed.
    pub(crate) fn add_finished(&self, path: &PathName, file: &str) {
        self.finished.lock().push((path.clone(), file.to_owned()));
        self.has_finished.notify_one();
    }

    /// Returns `None` while a file must be kept.
    pub(crate) fn safety(&self, target: &UploadTarget, file: &str) -> Option<Safety> {
        let (safety, since) = *self.safe.lock().get(&self.id(target, file))?;
        (since.elapsed() >= VISIBLE_AFTER).then_some(safety)
    }

    /// Reports that a file is being deleted on request, so that a running upload does not bring it back.
    pub(crate) fn cancel(&self, file: &str) {
        if let Some(is_cancelled) = self.running.lock().get_mut(file) {
            *is_cancelled = true;
        }
    }

    pub(crate) fn take_finished(&self) -> Vec<(PathName, String)> {
        std::mem::take(&mut self.finished.lock())
    }

    pub(crate) fn begin_upload(&self, file: &str) {
        self.running.lock().insert(file.to_owned(), false);
    }

    /// Returns whether the upload was cancelled.
    pub(crate) fn end_upload(&self, file: &str) -> bool {
        self.running.lock().remove(file).unwrap_or(false)
    }

    pub(crate) fn set_safety(&self, target: &UploadTarget, file: &str, safety: Option<Safety>) {
        let (id, mut safe) = (self.id(target, file), self.safe.lock());
        match safety {
            Some(safety) => safe.insert(id, (safety, Instant::now())),
            None => safe.remove(&id),
        };
    }

    pub(crate) fn id(&self, target: &UploadTarget, file: &str) -> u64 {
        self.hasher.hash_one((target, file))
    }

    pub(crate) fn is_settled(&self, id: u64) -> bool {
        self.safe.lock().contains_key(&id)
    }

    /// Forgets the files that a search which began at `since` did not find.
    pub(crate) fn retain(&self, found: &HashSet<u64>, since: Instant) {
        self.safe.lock().retain(|id, (_, at)| found.contains(id) || *at >= since);
    }
}
