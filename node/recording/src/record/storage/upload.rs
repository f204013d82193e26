//! Makes one local file safe: finds it in the second storage, or uploads it.
//!
//! A copy is uploaded only if it has footage that no original has, so each moment is normally stored once.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::task::spawn_blocking;
use tracing::debug;
use weft_base::sys::time_zone;
use weft_config::record::RecordConfig;
use weft_proto::id::PathName;
use weft_proto::recording::{Coverage, SegmentSummary, StoredSegment, is_copy};

use super::bucket::{Bucket, block_on};
use super::ledger::{LEDGER, Safety};
use super::{outline, retention};
use crate::record::archive::{Archive, Gathered};
use crate::record::index::INDEX;
use crate::record::metrics::METRICS;
use crate::record::protection::is_protected;
use crate::record::search::FoundSegment;
use crate::record::segment_file::SegmentReader;
use crate::record::zone;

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

/// A local file as the storage would know it.
struct LocalSegment {
    summary: SegmentSummary,
    listed_micros: i64,
    key: String,
    bytes: u64,
    modified: SystemTime,
    is_protected: bool,
}

/// Whether a local file may be deleted. The storage is asked again, because somebody may have emptied it, and a missing
/// file is uploaded again. Fails if the upload was confirmed earlier, but the storage does not respond now. Blocks.
pub(in crate::record) fn confirm_safe(settings: &RecordConfig, path: &PathName, file: &str) -> io::Result<bool> {
    let Some(target) = settings.upload() else { return Ok(true) };
    let Some(safety) = LEDGER.safety(target, file) else { return Ok(false) };
    let Ok(local) = LocalSegment::read(settings, path, file) else { return Ok(false) };
    if safety == Safety::Unneeded && is_copy(file) || local.is_expired(settings) {
        return Ok(true);
    }
    let is_stored = block_on(Bucket::of(target).has(&local.key, local.bytes))?;
    if !is_stored {
        LEDGER.set_safety(target, file, None);
        LEDGER.add_finished(path, file);
    }
    Ok(is_stored)
}

/// `started` is the start of this process.
pub(super) async fn settle(
    archive: &Archive,
    settings: &Arc<RecordConfig>,
    job: &UploadJob,
    started: SystemTime,
) -> io::Result<UploadOutcome> {
    let Some(bucket) = settings.upload().map(Bucket::of) else { return Ok(UploadOutcome::Void) };
    let (own_settings, UploadJob { path, file, .. }) = (settings.clone(), job.clone());
    let local = match spawn_blocking(move || LocalSegment::read(&own_settings, &path, &file)).await? {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(UploadOutcome::Void),
        local => local?,
    };
    if local.is_expired(settings) {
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
    LEDGER.begin_upload(&job.file);
    let uploaded = upload(&bucket, &local).await;
    if LEDGER.end_upload(&job.file) {
        return bucket.delete_segment(&local.key).await.map(|()| UploadOutcome::Void);
    }
    uploaded?;
    METRICS.uploads.inc();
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
    let stored = found.iter().filter(|segment| segment.key.is_some()).map(|segment| &segment.summary);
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
        let outline = outline::scan(&mut SegmentReader::open(&name)?).ok();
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

impl LocalSegment {
    /// Blocks. A file that cannot be played is stored all the same, with a duration of zero.
    fn read(settings: &RecordConfig, path: &PathName, file: &str) -> io::Result<Self> {
        let template = settings.template.as_ref().ok();
        let named = template.and_then(|template| template.parse(file, Some(path), time_zone::offset_seconds));
        let (template, named) = template.zip(named).ok_or(ErrorKind::NotFound)?;
        let (metadata, file) = (File::open(file).and(fs::metadata(file))?, file.to_owned());
        let mut found = FoundSegment { start: named.start, file: file.clone(), is_linked: false };
        zone::correct(template, &mut found);
        let (listed_micros, is_protected) = (found.start.unix_micros(), is_protected(&file));
        let unplayable =
            SegmentSummary { file, start_micros: listed_micros, duration_micros: 0, link: None, tracks_checksum: 0 };
        let summary = match INDEX.summary(found) {
            // The disk may work again later.
            Err(error) if error.raw_os_error().is_some() => return Err(error),
            summary => summary.unwrap_or(unplayable),
        };
        let key = StoredSegment::key(path, listed_micros, &summary);
        Ok(Self { summary, listed_micros, key, bytes: metadata.len(), modified: metadata.modified()?, is_protected })
    }

    fn age(&self) -> Duration {
        self.modified.elapsed().unwrap_or_else(|ahead| ahead.duration())
    }

    fn is_expired(&self, settings: &RecordConfig) -> bool {
        !self.is_protected && retention::is_expired(settings, self.listed_micros, self.modified)
    }
}
