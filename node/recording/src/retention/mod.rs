//! Decides which segments are deleted, and deletes them.
//!
//! | File | Job |
//! |---|---|
//! | `disk` | `recordDeleteAfter` |
//! | `eviction` | `recordWhenFull` |
//! | `storage` | `recordUploadDeleteAfter` |

mod disk;
mod eviction;
mod storage;

use std::io;
use std::sync::Arc;
use std::time::SystemTime;

use weft_config::record::RecordConfig;
use weft_proto::id::PathName;
use weft_proto::recording::is_copy;

#[cfg(test)]
pub(crate) use self::disk::KeptSegments;
pub(crate) use self::storage::is_past_storage;
use crate::bucket::Buckets;
use crate::local::{LocalFiles, LocalSegment, Safety};
use crate::metrics::RecordMetrics;

/// Deletes by the rules of the configuration.
pub(crate) struct Retention {
    pub(crate) files: Arc<LocalFiles>,
    pub(crate) buckets: Arc<Buckets>,
    pub(crate) metrics: Arc<RecordMetrics>,
    /// The wall clock when the node started, which may have been wrong.
    pub(crate) started: SystemTime,
}

impl Retention {
    /// Whether a local file may be deleted. The storage is asked again, because somebody may have emptied it, and a
    /// missing file is uploaded again. Fails if the upload was confirmed earlier, but the storage does not respond now.
    /// Blocks.
    fn confirm_safe(&self, settings: &RecordConfig, path: &PathName, file: &str) -> io::Result<bool> {
        let Some(target) = settings.upload() else { return Ok(true) };
        let ledger = &self.files.ledger;
        let Some(safety) = ledger.safety(target, file) else { return Ok(false) };
        let Ok(local) = LocalSegment::read(&self.files, settings, path, file) else { return Ok(false) };
        if safety == Safety::Unneeded && is_copy(file) || is_past_storage(settings, &local) {
            return Ok(true);
        }
        let bucket = self.buckets.of(target);
        let is_stored = bucket.block_on(bucket.has(&local.key, local.bytes))?;
        if !is_stored {
            ledger.set_safety(target, file, None);
            ledger.add_finished(path, file);
        }
        Ok(is_stored)
    }
}
