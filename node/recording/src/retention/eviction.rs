//! Deletes the oldest segments of a disk when writers ask for space.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use tokio::task::spawn_blocking;
use tracing::{debug, info};
use weft_base::sys;
use weft_config::Config;
use weft_proto::id::PathName;

use super::Retention;
use crate::files::{FoundSegment, zone};
use crate::local::{is_protected, template_of};
use crate::write::{SpaceRequest, SpaceRequests};

impl Retention {
    /// Runs until the node stops.
    pub(crate) async fn free_space(self: Arc<Self>, requests: Arc<SpaceRequests>) {
        loop {
            for request in requests.take().await {
                let retention = self.clone();
                spawn_blocking(move || request.conclude(retention.delete_oldest(&request).is_some()));
            }
        }
    }

    /// Only paths with `deleteOldest` lose segments. If all of theirs are too few, deletes nothing and fails. Blocks.
    fn delete_oldest(&self, request: &SpaceRequest) -> Option<()> {
        let config = self.files.config.load_full();
        let free = sys::resources::volume(&request.need.folder).ok()?.free_bytes;
        let missing = request.need.needed.saturating_sub(free).max(1);
        let candidates = self.candidates(&config, request.device);
        if candidates.iter().map(|(_, _, bytes)| bytes).sum::<u64>() < missing {
            return None;
        }
        request.promise();
        let (mut segments, mut freed) = (0_u64, 0);
        for (segment, path, bytes) in candidates {
            // During an outage the earlier confirmation counts, because the alternative is to stop recording.
            if !self.confirm_safe(&config.path(&path)?.1.record, &path, &segment.file).unwrap_or(true) {
                continue;
            }
            match self.files.remove(template_of(&config, &path)?, &segment.file) {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    self.metrics.errors.inc();
                    debug!(%path, file = segment.file, "cannot delete a segment: {error}");
                }
                _ => (segments, freed) = (segments + 1, freed + bytes),
            }
            if free + freed >= request.need.wanted {
                break;
            }
        }
        if segments > 0 {
            self.metrics.evicted.inc_by(segments);
            info!(segments, bytes = freed, "the oldest recordings were deleted to keep `recordMinFree` free");
        }
        (freed >= missing).then_some(())
    }

    /// Returns the segments that may be deleted from a device with their sizes, oldest first.
    pub(crate) fn candidates(&self, config: &Config, device: u64) -> Vec<(FoundSegment, PathName, u64)> {
        let mut candidates = Vec::new();
        self.files.visit_all(config, |path, mut segment| {
            if let Some(settings) = config.path(&path).map(|(_, path)| &path.record)
                && settings.deletes_oldest
                && (settings.deletes_through_links || !segment.is_linked)
                && !self.files.is_open(&segment.file)
                && !is_protected(&segment.file)
                && settings.upload().is_none_or(|target| self.files.ledger.safety(target, &segment.file).is_some())
                && let (Ok(template), Ok(metadata)) = (&settings.template, fs::metadata(&segment.file))
                && sys::fs::device(Path::new(&segment.file)) == Some(device)
            {
                if !settings.uses_capture_time || segment.date_by_last_write().is_err() {
                    zone::correct(template, &mut segment);
                }
                candidates.push((segment, path, metadata.len()));
            }
        });
        candidates.sort_unstable();
        candidates
    }
}
