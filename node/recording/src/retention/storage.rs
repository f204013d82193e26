//! Deletes the segments in the second storage that began more than `recordUploadDeleteAfter` ago.

use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};
use tracing::{debug, warn};
use weft_base::clock::from_unix_micros;
use weft_cluster::membership::Cluster;
use weft_config::record::RecordConfig;

use super::Retention;
use crate::limits::RECORDING_PAGE_SEGMENTS_MAX;
use crate::local::LocalSegment;

/// Rounds are half the shortest `recordUploadDeleteAfter` apart, within these bounds.
const ROUND_MIN: Duration = Duration::from_secs(1);
const ROUND_MAX: Duration = Duration::from_secs(600);

/// Whether a local file is too old to be uploaded.
pub(crate) fn is_past_storage(settings: &RecordConfig, local: &LocalSegment) -> bool {
    !local.is_protected && is_expired(settings, local.listed_micros, local.modified)
}

/// Whether a segment is too old to be stored. One that is dated by its publisher's clock goes by when it was `written`.
fn is_expired(settings: &RecordConfig, start_micros: i64, written: SystemTime) -> bool {
    let since = if settings.uses_capture_time { written } else { from_unix_micros(start_micros) };
    settings.upload_delete_after.is_some_and(|after| since.elapsed().is_ok_and(|age| age >= after))
}

impl Retention {
    /// Runs until the node stops.
    pub(crate) async fn clean_storages(self: Arc<Self>, cluster: Cluster, mut reconfigured: watch::Receiver<()>) {
        let mut cleaned_at = Instant::now();
        loop {
            let config = self.files.config.load_full();
            let shortest =
                config.paths.records().filter_map(|(_, record)| record.upload().and(record.upload_delete_after)).min();
            let pause = shortest.map_or(ROUND_MAX, |shortest| (shortest / 2).clamp(ROUND_MIN, ROUND_MAX));
            // Waiting first lets a returning node learn whether the cluster's retention has been raised.
            sleep(ROUND_MIN).await;
            let _ = timeout_at(cleaned_at + pause, reconfigured.changed()).await;
            if cleaned_at.elapsed() < pause {
                continue;
            }
            cleaned_at = Instant::now();
            if shortest.is_some()
                && is_first_node(&cluster)
                && let Err(error) = self.delete_expired().await
            {
                self.metrics.errors.inc();
                warn!("cannot delete expired recordings from the second storage: {error}");
            }
        }
    }

    /// Runs one round.
    async fn delete_expired(&self) -> io::Result<()> {
        let config = self.files.config.load_full();
        let now_micros = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as i64;
        for bucket in self.buckets.configured(&config) {
            for path in bucket.paths().await? {
                let Some(settings) = config.path(&path).map(|(_, path)| &path.record) else { continue };
                let Some(after) = settings.upload_delete_after.filter(|_| settings.upload() == Some(&bucket.target))
                else {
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
                            self.metrics.expired.inc();
                            debug!(%path, key = entry.key(), "expired segment deleted from the second storage");
                        }
                    }
                }
            }
        }
        Ok(())
    }
}

/// One node applies the retention for all. If two do for a moment, they delete the same objects.
fn is_first_node(cluster: &Cluster) -> bool {
    let state = cluster.state().read();
    let first = state.members().iter().find(|(node, member)| member.is_serving() && !state.is_edge(*node));
    first.is_some_and(|(node, _)| node == cluster.id())
}
