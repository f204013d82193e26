//! Keeps `recordMinFree` free on the disks that recordings are written to, by stopping or by asking for space. Blocks.
//!
//! Recordings often share a disk with the data folder, and a node that cannot write its Raft log has no vote.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use weft_base::sys;
use weft_base::sys::resources::Volume;
use weft_proto::id::PathName;

use super::writer::WriteError;
use super::{SpaceNeed, WriteContext};

/// With `deleteOldest`, open segments end early once they take this fraction of the usable space, since only closed ones can
/// go.
const OPEN_SHARE: u64 = 4;

/// A shorter segment ends early only if nothing else can be deleted, or a crowded disk would get a file for each keyframe.
const SEGMENT_MICROS_MIN: i64 = 10_000_000;

const FREE_SPACE: &str = "free some space, lower `recordDeleteAfter`, or set `recordWhenFull: deleteOldest`";
const NOTHING_TO_DELETE: &str = "free some space, because the recordings that may be deleted are not enough (those \
                                 of other paths need `recordWhenFull: deleteOldest` too, those \
                                 in a linked folder need `recordDeleteThroughLinks`, and those with a \
                                 `recordUploadPath` must be uploaded first, or need `recordDeleteBeforeUpload`)";
const NOT_FREED: &str = "free some space, because deleting recordings has not: look for hard links and snapshots";

/// The last measurement of each recorder.
#[derive(Default)]
pub(crate) struct SpaceReadings {
    samples: Mutex<BTreeMap<u64, SpaceSample>>,
    next_id: AtomicU64,
}

#[derive(Clone, Copy)]
struct SpaceSample {
    free_bytes: u64,
    is_stopped: bool,
}

/// Checks the free space for one recorder.
pub(super) struct SpaceGuard {
    id: u64,
    path: PathName,
    context: Arc<WriteContext>,
    is_stopped: bool,
    segment_bytes_max: u64,
    must_close: bool,
    /// The latest segment that ends early to be deleted, and the free bytes then, while the disk is short of space.
    closed_early: Option<(String, u64)>,
    /// Whether the recorder writes fallback footage now.
    pub(super) is_fallback: bool,
}

impl SpaceReadings {
    /// Returns the least free space of any disk in use, and the number of recorders that have stopped for lack of space.
    pub(crate) fn summary(&self) -> (Option<u64>, usize) {
        let samples = self.samples.lock();
        (samples.values().map(|it| it.free_bytes).min(), samples.values().filter(|it| it.is_stopped).count())
    }
}

impl SpaceGuard {
    pub(super) fn new(path: PathName, context: Arc<WriteContext>) -> Self {
        let id = context.readings.next_id.fetch_add(1, Ordering::Relaxed);
        Self {
            id,
            path,
            context,
            is_stopped: false,
            segment_bytes_max: u64::MAX,
            must_close: false,
            closed_early: None,
            is_fallback: false,
        }
    }

    /// Whether the open segment should end early, so that it can be deleted.
    pub(super) fn is_oversized(&self, length: u64, duration_micros: i64) -> bool {
        self.must_close || length > self.segment_bytes_max && duration_micros >= SEGMENT_MICROS_MIN
    }

    /// Ensures that adding a part of `bytes` to a `file` of `length` leaves the reserve free. With zero bytes, checks that
    /// the file may be created. A disk that reports no size, as some FUSE mounts do, is not limited.
    pub(super) fn admit(&mut self, file: &str, length: u64, bytes: u64) -> Result<(), WriteError> {
        let config = self.context.files.config.load_full();
        let Some(settings) = config.paths.record(&self.path).map(|(_, record)| record) else { return Ok(()) };
        let Some((folder, volume)) = volume_of(file).filter(|(_, volume)| volume.total_bytes > 0) else {
            return Ok(());
        };
        let requests = &self.context.space_requests;
        let Some(disk) = requests.disk_of(folder) else { return Ok(()) };
        disk.observe(volume.free_bytes);
        let mut need = SpaceNeed::of(&self.context.files, folder, volume.total_bytes, settings);
        let reserve = need.reserve;
        // A stopped recorder needs the headroom before it creates a file, so that the file gets more than one part.
        need.needed = reserve.saturating_add(if self.is_stopped && bytes == 0 { need.headroom() } else { bytes });
        let makes_way = settings.deletes_oldest || self.is_fallback;
        let may_borrow = !self.is_stopped && volume.free_bytes >= bytes.saturating_add(reserve / 2);
        let mut was_refused = false;
        let has_space = if volume.free_bytes >= need.needed {
            if makes_way && need.is_due(volume.free_bytes) {
                was_refused = requests.was_refused(&disk, &need);
                requests.request(&disk, &need);
            }
            true
        } else {
            requests.demand(&disk, &need, may_borrow, settings.deletes_oldest)
        };
        // The shortage is over only if space has come back. The need also falls when the disk's other files have been counted.
        self.closed_early.take_if(|(_, free_bytes)| volume.free_bytes > *free_bytes && !need.is_due(volume.free_bytes));
        // Only open segments are left to delete.
        let must_close = makes_way && (was_refused || !has_space) && length > 0 && self.may_close_early(file);
        if must_close {
            self.closed_early = Some((file.to_owned(), volume.free_bytes));
            disk.note_closing_segment();
        }
        let fits = has_space || may_borrow && settings.deletes_oldest && disk.has_closing_segment();
        self.is_stopped = !fits || self.is_stopped && bytes == 0;
        self.context
            .readings
            .samples
            .lock()
            .insert(self.id, SpaceSample { free_bytes: volume.free_bytes, is_stopped: self.is_stopped });
        let shares = OPEN_SHARE * self.context.files.open.lock().len().max(1) as u64;
        self.must_close = must_close;
        self.segment_bytes_max = if makes_way { need.usable() / shares } else { u64::MAX };
        if fits {
            disk.add_written(bytes);
            return Ok(());
        }
        let is_unreturned =
            disk.measure(folder).is_ok_and(|free| free.reported < need.needed && need.needed <= free.expected);
        let advice = match settings.deletes_oldest {
            _ if is_unreturned => NOT_FREED,
            true => NOTHING_TO_DELETE,
            false => FREE_SPACE,
        };
        Err(WriteError::Full { folder: folder.display().to_string(), free_bytes: volume.free_bytes, reserve, advice })
    }

    /// Closing has not helped while the previous segment remains, and each keyframe would begin another file.
    fn may_close_early(&self, file: &str) -> bool {
        self.closed_early.as_ref().is_none_or(|(closed, _)| closed == file || !Path::new(closed).exists())
    }
}

impl Drop for SpaceGuard {
    fn drop(&mut self) {
        self.context.readings.samples.lock().remove(&self.id);
    }
}

/// Returns the nearest existing folder above `file`, and its disk.
pub(crate) fn volume_of(file: &str) -> Option<(&Path, Volume)> {
    let mut folders = Path::new(file).ancestors().skip(1);
    let folder = folders.find(|folder| folder.is_dir()).unwrap_or(Path::new("."));
    Some((folder, sys::resources::volume(folder).ok()?))
}
