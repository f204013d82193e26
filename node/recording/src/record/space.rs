//! Keeps `recordMinFree` free on the disks that recordings are written to, by stopping or by deleting. Blocks.
//!
//! Recordings often share a disk with the data folder, and a node that cannot write its Raft log has no vote.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use tracing::{debug, info};
use weft_base::sys;
use weft_base::sys::resources::Volume;
use weft_config::Config;
use weft_proto::id::PathName;

use super::cleaner::remove_segment;
use super::metrics::METRICS;
use super::protection::is_protected;
use super::storage::{LEDGER, confirm_safe};
use super::writer::{OpenFiles, WriteError};
use super::{search, zone};

/// Resuming needs some headroom above the reserve, and deleting frees as much, to avoid a new file or a search for
/// every part. The headroom is this fraction of the usable space, up to a maximum.
const HEADROOM_SHARE: u64 = 16;
const HEADROOM_BYTES_MAX: u64 = 64 << 20;

/// With `deleteOldest`, open segments end early once they take this fraction of the disk, since only closed ones can
/// go.
const OPEN_SHARE: u64 = 4;

/// After a search found too little to delete, other recorders skip theirs for this long.
const SEARCH_PAUSE: Duration = Duration::from_secs(1);

/// The last measurement of each recorder.
static READINGS: Mutex<BTreeMap<u64, SpaceSample>> = Mutex::new(BTreeMap::new());

/// Lets one recorder delete at a time. Holds the time of each device's last futile search.
static EVICTION: Mutex<BTreeMap<u64, Instant>> = Mutex::new(BTreeMap::new());

#[derive(Clone, Copy)]
struct SpaceSample {
    free_bytes: u64,
    is_stopped: bool,
}

/// Checks the free space for one recorder.
pub(super) struct SpaceGuard {
    id: u64,
    path: PathName,
    config: Arc<ArcSwap<Config>>,
    open_files: OpenFiles,
    is_stopped: bool,
    segment_bytes_max: u64,
}

/// Returns the least free space of any disk in use, and the number of recorders that have stopped for lack of space.
pub(super) fn summary() -> (Option<u64>, usize) {
    let readings = READINGS.lock();
    (readings.values().map(|it| it.free_bytes).min(), readings.values().filter(|it| it.is_stopped).count())
}

impl SpaceGuard {
    pub(super) fn new(path: PathName, config: Arc<ArcSwap<Config>>, open_files: OpenFiles) -> Self {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        Self { id, path, config, open_files, is_stopped: false, segment_bytes_max: u64::MAX }
    }

    /// The size at which the open segment should end early.
    pub(super) const fn segment_bytes_max(&self) -> u64 {
        self.segment_bytes_max
    }

    /// Ensures that writing a part of `bytes` to `file` leaves the reserve free. With zero bytes, checks that the file
    /// may be created. A disk that reports no size, as some FUSE mounts do, is not limited.
    pub(super) fn admit(&mut self, file: &str, bytes: u64) -> Result<(), WriteError> {
        let config = self.config.load_full();
        let Some(settings) = config.path(&self.path).map(|(_, path)| &path.record) else { return Ok(()) };
        let Some((folder, volume)) = volume_of(file).filter(|(_, volume)| volume.total_bytes > 0) else {
            return Ok(());
        };
        let reserve = settings.min_free_bytes(volume.total_bytes);
        let (needed, usable) = (reserve.saturating_add(bytes), volume.total_bytes.saturating_sub(reserve));
        let headroom = (usable / HEADROOM_SHARE).min(HEADROOM_BYTES_MAX);
        // A stopped recorder needs the headroom before it creates a file, so that the file gets more than one part.
        let needed = needed.saturating_add(if self.is_stopped && bytes == 0 { headroom } else { 0 });
        let fits = volume.free_bytes >= needed
            || settings.deletes_oldest && self.delete_oldest(&config, folder, needed, headroom).is_some();
        self.is_stopped = !fits || self.is_stopped && bytes == 0;
        READINGS.lock().insert(self.id, SpaceSample { free_bytes: volume.free_bytes, is_stopped: self.is_stopped });
        let shares = OPEN_SHARE * self.open_files.lock().len().max(1) as u64;
        self.segment_bytes_max = if settings.deletes_oldest { usable / shares } else { u64::MAX };
        if fits {
            return Ok(());
        }
        let (folder, deletes_oldest) = (folder.display().to_string(), settings.deletes_oldest);
        Err(WriteError::Full { folder, free_bytes: volume.free_bytes, reserve, deletes_oldest })
    }

    /// Deletes the oldest segments on the disk of `folder` until `needed` bytes are free, and `headroom` more if
    /// possible. Only paths with `deleteOldest` lose segments. If all of theirs are too few, deletes nothing and fails.
    fn delete_oldest(&self, config: &Config, folder: &Path, needed: u64, headroom: u64) -> Option<()> {
        let mut futile_at = EVICTION.lock();
        let device = sys::fs::device(folder)?;
        // Another recorder may have made space meanwhile.
        let missing = needed.saturating_sub(sys::resources::volume(folder).ok()?.free_bytes);
        if missing == 0 {
            return Some(());
        }
        if futile_at.get(&device).is_some_and(|at| at.elapsed() < SEARCH_PAUSE) {
            return None;
        }
        let candidates = self.candidates(config, device);
        let (mut segments, mut freed) = (0_u64, 0);
        if candidates.iter().map(|(_, _, bytes)| bytes).sum::<u64>() >= missing {
            for (segment, path, bytes) in candidates {
                // During an outage the earlier confirmation counts, because the alternative is to stop recording.
                if !confirm_safe(&config.path(&path)?.1.record, &path, &segment.file).unwrap_or(true) {
                    continue;
                }
                match remove_segment(search::template_of(config, &path)?, &segment.file) {
                    Err(error) if error.kind() != ErrorKind::NotFound => {
                        METRICS.errors.inc();
                        debug!(%path, file = segment.file, "cannot delete a segment: {error}");
                    }
                    _ => (segments, freed) = (segments + 1, freed + bytes),
                }
                if freed >= missing + headroom {
                    break;
                }
            }
        }
        if segments > 0 {
            METRICS.evicted.inc_by(segments);
            info!(segments, bytes = freed, "the oldest recordings were deleted to keep `recordMinFree` free");
        }
        if freed < missing {
            futile_at.insert(device, Instant::now());
        }
        (freed >= missing).then_some(())
    }

    /// Returns the segments that may be deleted from a device with their sizes, oldest first.
    pub(super) fn candidates(&self, config: &Config, device: u64) -> Vec<(search::FoundSegment, PathName, u64)> {
        let mut candidates = Vec::new();
        search::visit_all(config, |path, mut segment| {
            if let Some(settings) = config.path(&path).map(|(_, path)| &path.record)
                && settings.deletes_oldest
                && (settings.deletes_through_links || !segment.is_linked)
                && !self.open_files.lock().contains(&segment.file)
                && !is_protected(&segment.file)
                && settings.upload().is_none_or(|target| LEDGER.safety(target, &segment.file).is_some())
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

impl Drop for SpaceGuard {
    fn drop(&mut self) {
        READINGS.lock().remove(&self.id);
    }
}

/// Returns the nearest existing folder above `file`, and its disk.
fn volume_of(file: &str) -> Option<(&Path, Volume)> {
    let mut folders = Path::new(file).ancestors().skip(1);
    let folder = folders.find(|folder| folder.is_dir()).unwrap_or(Path::new("."));
    Some((folder, sys::resources::volume(folder).ok()?))
}
