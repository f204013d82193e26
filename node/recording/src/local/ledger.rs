//! The upload state of local files, shared by the recorders, the retention and the uploader.
//!
//! Confirmations are appended to a file in the data folder, so that space can be freed after a restart even while the
//! storage is down. The file is not synced: a confirmation that is lost is only obtained again.

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::io::Write as _;
use std::time::{Duration, Instant};

use aws_lc_rs::digest::{SHA256, digest};
use parking_lot::Mutex;
use tokio::sync::Notify;
use weft_base::state::files::UPLOADS;
use weft_base::state::{DataFolder, StateFile};
use weft_proto::id::PathName;

use crate::limits::RECORDING_LISTING_LIFETIME;

/// An uploaded file is kept this long, until every node's listing shows its object.
const VISIBLE_AFTER: Duration = RECORDING_LISTING_LIFETIME.saturating_add(Duration::from_secs(2));

/// Begins the file. Each record after it has an [`UploadId`] and the code of its [`Safety`], or zero to revoke it.
const MAGIC: &[u8] = b"weft-uploads-1\n";
const RECORD_BYTES: usize = 9;

/// A hash of a storage and a file's name, because there may be a million.
pub(crate) type UploadId = [u8; 8];

pub(crate) struct UploadLedger {
    /// The files that have been finished since the uploader last looked.
    finished: Mutex<Vec<(PathName, String)>>,
    pub(crate) has_finished: Notify,
    safe: Mutex<HashMap<UploadId, Confirmation>>,
    /// Locked before `safe`.
    journal: Mutex<LedgerFile>,
    /// The files that are being uploaded, and whether each has been deleted on request meanwhile.
    running: Mutex<HashMap<String, bool>>,
}

/// The reason why a local file may be deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Safety {
    /// The storage has it.
    Stored = 1,
    /// It is a copy whose originals are stored.
    Redundant = 2,
}

#[derive(Clone, Copy)]
pub(crate) struct Confirmation {
    pub(crate) safety: Safety,
    /// `None` if it is from before this process.
    pub(crate) at: Option<Instant>,
}

struct LedgerFile {
    file: StateFile<[u8]>,
    /// `None` if the file must be rewritten.
    open: Option<File>,
    records: usize,
}

impl UploadLedger {
    /// Blocks.
    pub(super) fn load(folder: &DataFolder) -> Self {
        let file = StateFile::<[u8]>::new(folder, UPLOADS);
        let bytes = file.load().unwrap_or_default();
        let mut safe = HashMap::new();
        for [id @ .., code] in bytes.strip_prefix(MAGIC).unwrap_or_default().as_chunks::<RECORD_BYTES>().0 {
            match [Safety::Stored, Safety::Redundant].into_iter().find(|safety| *safety as u8 == *code) {
                Some(safety) => safe.insert(*id, Confirmation { safety, at: None }),
                None => safe.remove(id),
            };
        }
        Self {
            finished: Mutex::default(),
            has_finished: Notify::new(),
            safe: Mutex::new(safe),
            journal: Mutex::new(LedgerFile { file, open: None, records: 0 }),
            running: Mutex::default(),
        }
    }

    /// `storage` is the [identity](weft_config::upload::UploadTarget::identity) of a storage, here and below.
    pub(crate) fn id(storage: &str, file: &str) -> UploadId {
        let hash = digest(&SHA256, format!("{storage}\n{file}").as_bytes());
        std::array::from_fn(|at| hash.as_ref()[at])
    }

    /// Reports a file that must be uploaded. Its name may have been that of an earlier file. Blocks.
    pub(crate) fn add_finished(&self, storage: &str, path: &PathName, file: &str) {
        self.set(Self::id(storage, file), None);
        self.offer(path, file);
    }

    /// Passes a finished file to the uploader.
    pub(crate) fn offer(&self, path: &PathName, file: &str) {
        self.finished.lock().push((path.clone(), file.to_owned()));
        self.has_finished.notify_one();
    }

    pub(crate) fn take_finished(&self) -> Vec<(PathName, String)> {
        std::mem::take(&mut self.finished.lock())
    }

    pub(crate) fn confirmation(&self, id: UploadId) -> Option<Confirmation> {
        self.safe.lock().get(&id).copied()
    }

    /// Whether a file may be given up for space, which does not wait until other nodes list its object.
    pub(crate) fn is_confirmed(&self, storage: &str, file: &str) -> bool {
        self.confirmation(Self::id(storage, file)).is_some()
    }

    /// Returns `None` while an expired file must be kept.
    pub(crate) fn safety(&self, storage: &str, file: &str) -> Option<Safety> {
        let Confirmation { safety, at } = self.confirmation(Self::id(storage, file))?;
        at.is_none_or(|at| at.elapsed() >= VISIBLE_AFTER).then_some(safety)
    }

    /// Confirms a file, or revokes its confirmation. Blocks.
    pub(crate) fn set(&self, id: UploadId, safety: Option<Safety>) {
        let mut journal = self.journal.lock();
        let before = match safety {
            Some(safety) => {
                // A file that is merely confirmed again has long been visible.
                let now = Instant::now();
                let at = self.confirmation(id).and_then(|_| now.checked_sub(VISIBLE_AFTER)).unwrap_or(now);
                self.safe.lock().insert(id, Confirmation { safety, at: Some(at) })
            }
            None => self.safe.lock().remove(&id),
        };
        if before.map(|before| before.safety) == safety {
            return;
        }
        journal.records += 1;
        if journal.open.as_mut().is_none_or(|file| file.write_all(&record(id, safety)).is_err()) {
            self.rewrite(&mut journal);
        }
    }

    /// Makes the next survey look for all files in their storage again, which may have been replaced.
    pub(crate) fn doubt_all(&self) {
        self.safe.lock().values_mut().for_each(|known| known.at = None);
    }

    /// Forgets the files that a search which began at `since` did not find. Blocks.
    pub(crate) fn retain(&self, found: &HashSet<UploadId>, since: Instant) {
        let mut journal = self.journal.lock();
        let mut safe = self.safe.lock();
        let before = safe.len();
        safe.retain(|id, known| found.contains(id) || known.at.is_some_and(|at| at + VISIBLE_AFTER >= since));
        let is_bloated = journal.records.max(before) > 2 * safe.len();
        drop(safe);
        if is_bloated {
            self.rewrite(&mut journal);
        }
    }

    pub(crate) fn begin_upload(&self, file: &str) {
        self.running.lock().insert(file.to_owned(), false);
    }

    /// Reports that a file is being deleted, so that a running upload does not bring it back.
    pub(crate) fn cancel(&self, file: &str) {
        if let Some(is_cancelled) = self.running.lock().get_mut(file) {
            *is_cancelled = true;
        }
    }

    /// Returns whether the upload was cancelled.
    pub(crate) fn end_upload(&self, file: &str) -> bool {
        self.running.lock().remove(file).unwrap_or(false)
    }

    fn rewrite(&self, journal: &mut LedgerFile) {
        let records: Vec<_> = self.safe.lock().iter().map(|(id, known)| record(*id, Some(known.safety))).collect();
        journal.open = None;
        journal.records = records.len();
        if journal.file.save(&[MAGIC, records.as_flattened()].concat()) {
            journal.open = journal.file.open_to_append();
        } else {
            // The old file may confirm what has since been revoked.
            let _ = journal.file.remove();
        }
    }
}

fn record(id: UploadId, safety: Option<Safety>) -> [u8; RECORD_BYTES] {
    std::array::from_fn(|at| id.get(at).copied().unwrap_or_else(|| safety.map_or(0, |safety| safety as u8)))
}

#[cfg(test)]
mod tests {
    use weft_media::testing::cam;

    use super::*;

    #[test]
    fn confirmations_survive_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let ledger = UploadLedger::load(&DataFolder::at(folder.path()));
        for (file, safety) in [("1", Safety::Stored), ("2", Safety::Redundant), ("3", Safety::Stored)] {
            ledger.set(UploadLedger::id("nas", file), Some(safety));
        }
        ledger.add_finished("nas", &cam(), "3");
        File::options().append(true).open(folder.path().join(UPLOADS)).unwrap().write_all(b"torn").unwrap();

        let ledger = UploadLedger::load(&DataFolder::at(folder.path()));
        let known = ["1", "2", "3"].map(|file| ledger.safety("nas", file));
        assert_eq!(known, [Some(Safety::Stored), Some(Safety::Redundant), None]);
        assert_eq!(ledger.safety("other", "1"), None);
        ledger.retain(&HashSet::new(), Instant::now());
        assert_eq!(std::fs::read(folder.path().join(UPLOADS)).unwrap(), MAGIC);
    }
}
