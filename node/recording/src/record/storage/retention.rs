//! Deletes the segments in the second storage that began more than `recordUploadDeleteAfter` ago.

use std::io;
use std::time::SystemTime;

use tracing::debug;
use weft_base::clock::from_unix_micros;
use weft_config::Config;
use weft_config::record::RecordConfig;

use super::bucket::Bucket;
use super::requests;
use crate::limits::RECORDING_PAGE_SEGMENTS_MAX;
use crate::record::metrics::METRICS;

/// Whether a segment is too old to be stored. One that is dated by its publisher's clock goes by when it was `written`.
pub(super) fn is_expired(settings: &RecordConfig, start_micros: i64, written: SystemTime) -> bool {
    let since = if settings.uses_capture_time { written } else { from_unix_micros(start_micros) };
    settings.upload_delete_after.is_some_and(|after| since.elapsed().is_ok_and(|age| age >= after))
}

/// Runs one round. `now_micros` is the wall clock.
pub(super) async fn delete_expired(config: &Config, now_micros: i64) -> io::Result<()> {
    for path in requests::paths(config).await? {
        let Some(settings) = config.path(&path).map(|(_, path)| &path.record) else { continue };
        let Some((bucket, after)) = settings.upload().map(Bucket::of).zip(settings.upload_delete_after) else {
            continue;
        };
        let end = if settings.uses_capture_time { i64::MAX } else { now_micros - after.as_micros() as i64 };
        let mut cursor = Some(i64::MIN);
        while let Some(from) = cursor {
            let entries;
            (entries, cursor) = bucket.page(&path, from..end, RECORDING_PAGE_SEGMENTS_MAX).await?;
            for entry in entries.iter().filter(|entry| !entry.is_protected) {
                if is_expired(settings, entry.segment.listed_micros, from_unix_micros(entry.uploaded_micros)) {
                    bucket.delete_segment(entry.key()).await?;
                    METRICS.expired.inc();
                    debug!(%path, key = entry.key(), "expired segment deleted from the second storage");
                }
            }
        }
    }
    Ok(())
}
