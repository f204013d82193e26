//! Makes one local file safe: finds it in the second storage, or uploads it.
//!
//! A copy is uploaded only if it has footage that no original has, so each moment is normally stored once.

use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tracing::{debug, warn};
use weft_cluster::task::spawn_blocking;
use weft_proto::id::PathName;
use weft_proto::recording::{Coverage, is_copy};

use crate::archive::{Archive, Gathered};
use crate::bucket::{Bucket, Lookup, found};
use crate::files::verify::is_damaged;
use crate::holder::OverlapQuery;
use crate::local::{LocalSegment, Safety, UploadLedger, is_protected};
use crate::retention::{Retention, may_replace};

/// A file that this process did not write is left alone until it has been unchanged for this long. In a shared folder,
/// another node may be writing or uploading it.
const ADOPT_AFTER: Duration = Duration::from_secs(600);

/// The same for a file that is older than this process, and on a standalone node, in addition to three parts.
const RESUME_AFTER: Duration = Duration::from_secs(5);

/// How long a copy waits for a node that does not answer, and may have the original.
const ORIGINAL_WAIT: Duration = Duration::from_secs(30);

/// The bounds of the pause while a copy waits for the upload of its original.
const RECHECK_MIN: Duration = Duration::from_secs(2);
const RECHECK_MAX: Duration = Duration::from_secs(300);

/// A file to make safe.
#[derive(Clone, Debug)]
pub(super) struct UploadJob {
    pub(super) path: PathName,
    pub(super) file: String,
    /// Whether this process has closed it.
    pub(super) is_own: bool,
}

enum UploadOutcome {
    Safe(Safety),
    /// Try again after this time.
    Later(Duration),
    /// The file is gone, or is too old for the storage.
    Void,
}

/// Works on the files of one node. Cheap to clone.
#[derive(Clone)]
pub(super) struct UploadWorker {
    pub(super) archive: Archive,
    pub(super) retention: Arc<Retention>,
    /// The start of this process.
    pub(super) started: SystemTime,
}

impl UploadWorker {
    /// Works on a file once. Returns the time until the next attempt, if one is needed.
    pub(super) async fn attempt(&self, bucket: &Arc<Bucket>, job: &UploadJob) -> io::Result<Option<Duration>> {
        let safety = match self.settle(bucket, job).await? {
            UploadOutcome::Safe(safety) => safety,
            UploadOutcome::Later(wait) => return Ok(Some(wait)),
            UploadOutcome::Void => return Ok(None),
        };
        bucket.note_upload().await?;
        let files = self.archive.local.files.clone();
        let id = UploadLedger::id(&bucket.target.identity(), &job.file);
        spawn_blocking(move || files.ledger.set(id, Some(safety))).await?;
        Ok(None)
    }

    async fn settle(&self, bucket: &Arc<Bucket>, job: &UploadJob) -> io::Result<UploadOutcome> {
        let files = self.archive.local.files.clone();
        let UploadJob { path, file, .. } = job.clone();
        let read = move || LocalSegment::read(&files, &files.places(&files.config.load()), &path, &file);
        let Some(local) = found(spawn_blocking(read).await?)? else { return Ok(UploadOutcome::Void) };
        if self.retention.is_past_storage(&local) {
            return Ok(UploadOutcome::Void);
        }
        if bucket.is_taken(&job.path).await? {
            let why = format!("the folder of path {} lies inside another installation's storage", job.path);
            return Err(io::Error::other(format!("{}: {why}: rename the path", bucket.target)));
        }
        if self.is_stored(bucket, job, &local).await? {
            return Ok(UploadOutcome::Safe(Safety::Stored));
        }
        let part = self.archive.config().record(&job.path).options.part_duration;
        let is_alone = self.archive.cluster.identity().is_none();
        let quiet = if is_alone || local.modified < self.started { RESUME_AFTER + 3 * part } else { ADOPT_AFTER };
        if let Some(wait) = quiet.checked_sub(local.age()).filter(|_| !job.is_own) {
            return Ok(UploadOutcome::Later(wait));
        }
        if is_copy(&job.file)
            && let Some(outcome) = defer_to_originals(&self.archive, &job.path, &local).await?
        {
            return Ok(outcome);
        }
        self.upload(bucket, &local).await
    }

    /// Whether the storage has an object of the file that the file must not replace.
    async fn is_stored(&self, bucket: &Arc<Bucket>, job: &UploadJob, local: &LocalSegment) -> io::Result<bool> {
        let lookup = match self
            .archive
            .local
            .files
            .ledger
            .confirmation(UploadLedger::id(&bucket.target.identity(), &job.file))
        {
            _ if job.is_own => Lookup::New,
            Some(_) => Lookup::Confirmed,
            None => Lookup::Unknown,
        };
        let Some(stored) = bucket.stored_bytes(local, lookup).await? else { return Ok(false) };
        if stored > local.bytes {
            let advice = "the upload is kept, and `weft recordings verify --repair` restores the file";
            warn!(path = %job.path, file = job.file, "a recording is shorter than its upload: {advice}");
        }
        Ok(!may_replace(stored, local.bytes) || is_damaged(&job.file).await?)
    }

    async fn upload(&self, bucket: &Arc<Bucket>, local: &LocalSegment) -> io::Result<UploadOutcome> {
        let file = local.summary.file.clone();
        let ledger = &self.archive.local.files.ledger;
        self.retention.check_edge_clock(&self.archive.cluster).await;
        let is_misdated = self.retention.is_misdated(local);
        ledger.begin_upload(&file);
        let uploaded = bucket.upload(local, is_misdated).await;
        if ledger.end_upload(&file) {
            return bucket.delete_segment(&local.key, is_misdated).await.map(|()| UploadOutcome::Void);
        }
        uploaded?;
        self.archive.recorders.context.metrics.uploads.inc();
        debug!(path = %local.path, file, key = local.key, "segment uploaded");
        // The file may have been protected during the upload.
        if !local.is_protected && spawn_blocking(move || is_protected(&file)).await? {
            bucket.set_protected(&local.key, true).await?;
        }
        Ok(UploadOutcome::Safe(Safety::Stored))
    }
}

/// Returns `None` if the copy must be uploaded.
async fn defer_to_originals(
    archive: &Archive,
    path: &PathName,
    copy: &LocalSegment,
) -> io::Result<Option<UploadOutcome>> {
    let dates = copy.summary.start_micros..copy.summary.end_micros();
    let Gathered { found, missing } =
        archive.all_segments(&OverlapQuery::new(path, dates.clone())).await.map_err(io::Error::other)?;
    let stored = found.iter().filter(|segment| segment.is_stored()).map(|segment| &segment.summary);
    if !dates.is_empty() && Coverage::of(stored, i64::MAX).includes(&copy.summary, &dates) {
        return Ok(Some(UploadOutcome::Safe(Safety::Redundant)));
    }
    let originals = found.iter().map(|segment| &segment.summary).filter(|summary| !is_copy(&summary.file));
    let is_expected = Coverage::of(originals, archive.growing_after(path)).includes(&copy.summary, &dates)
        || !missing.is_empty() && copy.age() < ORIGINAL_WAIT;
    Ok(is_expected.then(|| UploadOutcome::Later((copy.age() / 4).clamp(RECHECK_MIN, RECHECK_MAX))))
}
