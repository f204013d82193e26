//! Makes one local file safe: finds it in the second storage, or uploads it.
//!
//! A copy is uploaded only if it has footage that no original has, so each moment is normally stored once.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::task::spawn_blocking;
use tracing::debug;
use weft_config::record::RecordConfig;
use weft_proto::id::PathName;
use weft_proto::recording::{Coverage, is_copy};

use crate::archive::{Archive, Gathered};
use crate::bucket::{Bucket, scan_outline};
use crate::files::SegmentReader;
use crate::local::{LocalSegment, Safety, is_protected};
use crate::retention::is_past_storage;

/// A file that this process did not write is left alone until it has been unchanged for this long. In a shared folder,
/// another node may be writing or uploading it.
const ADOPT_AFTER: Duration = Duration::from_secs(600);

/// The same for a file that is older than this process, in addition to three parts.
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

pub(super) enum UploadOutcome {
    Safe(Safety),
    /// Try again after this time.
    Later(Duration),
    /// The file is gone, or no longer has a second storage.
    Void,
}

/// `started` is the start of this process.
pub(super) async fn settle(
    archive: &Archive,
    settings: &Arc<RecordConfig>,
    job: &UploadJob,
    started: SystemTime,
) -> io::Result<UploadOutcome> {
    let Some(bucket) = settings.upload().map(|target| archive.buckets.of(target)) else {
        return Ok(UploadOutcome::Void);
    };
    let (own_settings, UploadJob { path, file, .. }) = (settings.clone(), job.clone());
    let files = archive.local.files.clone();
    let local = match spawn_blocking(move || LocalSegment::read(&files, &own_settings, &path, &file)).await? {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(UploadOutcome::Void),
        local => local?,
    };
    if is_past_storage(settings, &local) {
        return Ok(UploadOutcome::Safe(Safety::Unneeded));
    }
    if bucket.has(&local.key, local.bytes).await? {
        return Ok(UploadOutcome::Safe(Safety::Stored));
    }
    let quiet = if local.modified < started { RESUME_AFTER + 3 * settings.options.part_duration } else { ADOPT_AFTER };
    if let Some(wait) = quiet.checked_sub(local.age()).filter(|_| !job.is_own) {
        return Ok(UploadOutcome::Later(wait));
    }
    if is_copy(&job.file)
        && let Some(outcome) = defer_to_originals(archive, &job.path, &local).await?
    {
        return Ok(outcome);
    }
    archive.local.files.ledger.begin_upload(&job.file);
    let uploaded = upload(&bucket, &local).await;
    if archive.local.files.ledger.end_upload(&job.file) {
        return bucket.delete_segment(&local.key).await.map(|()| UploadOutcome::Void);
    }
    uploaded?;
    archive.recorders.context.metrics.uploads.inc();
    debug!(path = %job.path, file = job.file, key = local.key, "segment uploaded");
    // The file may have been protected during the upload.
    let file = job.file.clone();
    if !local.is_protected && spawn_blocking(move || is_protected(&file)).await? {
        bucket.set_protected(&local.key, true).await?;
    }
    Ok(UploadOutcome::Safe(Safety::Stored))
}

/// Returns `None` if the copy must be uploaded.
async fn defer_to_originals(
    archive: &Archive,
    path: &PathName,
    copy: &LocalSegment,
) -> io::Result<Option<UploadOutcome>> {
    let dates = copy.summary.start_micros..copy.summary.end_micros();
    let Gathered { found, missing } = archive.all_segments(path, dates.clone()).await.map_err(io::Error::other)?;
    let stored = found.iter().filter(|segment| segment.is_stored()).map(|segment| &segment.summary);
    if !dates.is_empty() && Coverage::of(stored, i64::MAX).includes(&copy.summary, &dates) {
        return Ok(Some(UploadOutcome::Safe(Safety::Unneeded)));
    }
    let originals = found.iter().map(|segment| &segment.summary).filter(|summary| !is_copy(&summary.file));
    let is_expected = Coverage::of(originals, archive.growing_after(path)).includes(&copy.summary, &dates)
        || !missing.is_empty() && copy.age() < ORIGINAL_WAIT;
    Ok(is_expected.then(|| UploadOutcome::Later((copy.age() / 4).clamp(RECHECK_MIN, RECHECK_MAX))))
}

/// The segment comes last, so that it is never listed without its outline or its mark.
async fn upload(bucket: &Arc<Bucket>, local: &LocalSegment) -> io::Result<()> {
    let name = local.summary.file.clone();
    let read = move || {
        let outline = scan_outline(&mut SegmentReader::open(&name)?).ok();
        File::open(&name).map(|file| (file, outline.map(|outline| outline.to_bytes())))
    };
    let (file, outline) = spawn_blocking(read).await??;
    if let Some(outline) = outline {
        bucket.put_outline(&local.key, outline).await?;
    }
    if local.is_protected {
        bucket.set_protected(&local.key, true).await?;
    }
    bucket.put_file(&local.key, file, local.bytes).await
}
