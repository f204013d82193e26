//! Sums up the footage on the disks, so that a forecast for any settings needs no further access to the files. Times are
//! microseconds.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use weft_base::sys;
use weft_proto::id::PathName;

use crate::files::FoundSegment;
use crate::local::{Series, SeriesKey, is_protected};
use crate::retention::rules::SegmentFacts;
use crate::write::volume_of;

pub(super) const DAY: i64 = 86_400_000_000;

/// The footage on all disks of a node.
#[derive(Default)]
pub(crate) struct FootageUsage {
    pub(super) counted_at: i64,
    /// The paths whose publisher is on this node.
    pub(super) published: BTreeSet<PathName>,
    pub(super) series: BTreeMap<SeriesKey, SeriesUsage>,
    /// By device.
    pub(super) disks: BTreeMap<u64, MeasuredDisk>,
}

#[derive(Clone)]
pub(super) struct MeasuredDisk {
    pub(super) folder: PathBuf,
    pub(super) total_bytes: u64,
    pub(super) free_bytes: u64,
}

pub(super) struct SeriesUsage {
    pub(super) series: Series,
    pub(super) device: Option<u64>,
    /// By the facts that the segments share, with their age in days in place of the date.
    pub(super) batches: BTreeMap<SegmentFacts, SegmentBatch>,
}

pub(super) struct SegmentBatch {
    pub(super) bytes: u64,
    pub(super) oldest: i64,
    pub(super) newest: i64,
}

impl FootageUsage {
    pub(crate) fn new(now: i64, published: BTreeSet<PathName>) -> Self {
        Self { counted_at: now, published, ..Self::default() }
    }

    /// By device, the space that other files take.
    pub(crate) fn foreign_bytes(&self) -> BTreeMap<u64, u64> {
        let used = |disk: &MeasuredDisk| disk.total_bytes.saturating_sub(disk.free_bytes);
        let mut all: BTreeMap<_, _> = self.disks.iter().map(|(device, disk)| (*device, used(disk))).collect();
        for usage in self.series.values() {
            if let Some(used) = usage.device.and_then(|device| all.get_mut(&device)) {
                *used = used.saturating_sub(usage.batches.values().map(|batch| batch.bytes).sum());
            }
        }
        all
    }

    /// Adds a segment that is dated by this node's clock. Blocks.
    pub(crate) fn add(&mut self, series: &Series, segment: &FoundSegment, bytes: u64, awaits_upload: bool) {
        let usage = self.series.entry(series.key()).or_insert_with(|| SeriesUsage {
            series: series.clone(),
            device: measure(&mut self.disks, &segment.file),
            batches: BTreeMap::new(),
        });
        let date = segment.start.unix_micros();
        let facts = SegmentFacts {
            date: self.counted_at.saturating_sub(date) / DAY,
            length: 0,
            misdated_as: None,
            is_pinned: is_protected(&segment.file),
            is_linked: segment.is_linked,
            is_fallback: segment.is_fallback,
            is_uploaded: !awaits_upload,
        };
        let batch = usage.batches.entry(facts).or_insert(SegmentBatch { bytes: 0, oldest: date, newest: date });
        batch.bytes += bytes;
        batch.oldest = batch.oldest.min(date);
        batch.newest = batch.newest.max(date);
    }
}

/// Adds the disk that holds a file, or would hold it, and returns its device. Blocks.
pub(super) fn measure(disks: &mut BTreeMap<u64, MeasuredDisk>, file: &str) -> Option<u64> {
    let (folder, volume) = volume_of(file)?;
    let device = sys::fs::device(folder)?;
    let measured =
        || MeasuredDisk { folder: folder.to_owned(), total_bytes: volume.total_bytes, free_bytes: volume.free_bytes };
    let disk = disks.entry(device).or_insert_with(measured);
    // The root of the recordings names a disk better than one path's folder.
    if disk.folder.canonicalize().is_ok_and(|known| known.starts_with(folder)) {
        folder.clone_into(&mut disk.folder);
    }
    Some(device)
}
