//! Counts footage. Times are microseconds since 1970.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::sync::Arc;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use weft_base::clock::unix_micros;
use weft_base::sys;
use weft_proto::id::PathName;

use super::DiskStatus;
use crate::amount::Amount;
use crate::bucket::{Bucket, Freshness};
use crate::files::zone;
use crate::limits::RECORDING_PAGE_STARTS_MAX;
use crate::local::{PlaceUsers, Reach};
use crate::retention::Retention;
use crate::write::volume_of;

const DAY_MICROS: i64 = 86_400_000_000;

/// The footage of one path in one folder or storage.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct FootageCount {
    pub(super) all: Amount,
    pub(super) oldest_micros: Option<i64>,
    pub(super) upload_backlog: Amount,
}

/// The files of one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct DiskInventory {
    /// By path, and then by the id of the folder.
    pub(super) paths: BTreeMap<String, BTreeMap<String, FootageCount>>,
    pub(super) disks: Vec<DiskStatus>,
}

/// The objects of one storage.
#[derive(Default)]
pub(super) struct StorageInventory {
    pub(super) paths: BTreeMap<PathName, FootageCount>,
    /// The number of folders that were listed.
    pub(super) listings: u32,
}

/// One series while its files are counted.
struct SeriesCount {
    path: PathName,
    folder_id: String,
    count: FootageCount,
    /// Any of its files.
    example: String,
    /// The size of the files that were written in the last day, and the start of the oldest file by this node's clock.
    recent_bytes: u64,
    first_written: i64,
}

impl FootageCount {
    pub(super) fn add(&mut self, other: Self) {
        self.all += other.all;
        self.upload_backlog += other.upload_backlog;
        self.oldest_micros = self.oldest_micros.into_iter().chain(other.oldest_micros).min();
    }

    const fn of(start_micros: i64, bytes: u64, awaits_upload: bool) -> Self {
        let upload_backlog = if awaits_upload { Amount::of(bytes) } else { Amount { segments: 0, bytes: 0 } };
        Self { all: Amount::of(bytes), oldest_micros: Some(start_micros), upload_backlog }
    }
}

impl DiskInventory {
    /// Blocks.
    pub(super) fn count(retention: &Retention) -> Self {
        let files = &retention.files;
        let config = files.config.load_full();
        let places = files.places(&config);
        let now = unix_micros(SystemTime::now());
        let mut all = BTreeMap::<(usize, PathName), SeriesCount>::new();
        files.visit(&places, Reach::Nearby, |series, mut segment| {
            let Ok(metadata) = fs::metadata(&segment.file) else { return };
            let counted =
                all.entry((Arc::as_ptr(&series.place).addr(), series.path.clone())).or_insert_with(|| SeriesCount {
                    path: series.path.clone(),
                    folder_id: retention.folder_id(series),
                    count: FootageCount::default(),
                    example: segment.file.clone(),
                    recent_bytes: 0,
                    first_written: now,
                });
            if counted.count.oldest_micros.is_none_or(|oldest| segment.start.unix_micros() < oldest) {
                zone::correct(&series.place.template, &mut segment);
            }
            let record = config.paths.record(&series.path).map(|(_, record)| record);
            let is_confirmed = |storage: String| files.ledger.is_confirmed(&storage, &segment.file);
            let storage = retention.storage_of(series, segment.start.unix_micros());
            let awaits_upload = !storage.is_none_or(is_confirmed) && !files.is_open(&segment.file);
            let start = segment.start.unix_micros();
            let written = metadata.modified().map_or(start, unix_micros);
            counted.count.add(FootageCount::of(start, metadata.len(), awaits_upload));
            let began = if record.is_some_and(|record| record.uses_capture_time) { written } else { start };
            counted.first_written = counted.first_written.min(began);
            counted.recent_bytes += if began > now - DAY_MICROS { metadata.len() } else { 0 };
        });

        let mut inventory = Self::default();
        let mut disks = BTreeMap::new();
        for series in all.into_values() {
            inventory
                .paths
                .entry(series.path.to_string())
                .or_default()
                .entry(series.folder_id)
                .or_default()
                .add(series.count);
            if let Some(disk) =
                disk_of(&mut disks, &series.example, |total| config.record(&series.path).min_free_bytes(total))
            {
                let span = (now - series.first_written).clamp(1_000_000, DAY_MICROS);
                disk.recorded_bytes += series.count.all.bytes;
                disk.bytes_per_day += (series.recent_bytes as f64 * DAY_MICROS as f64 / span as f64) as u64;
            }
        }
        // A full disk may have no recordings at all.
        for place in places.all.iter().filter(|place| place.users != PlaceUsers::None) {
            let mut records = config.paths.records().map(|(_, record)| record).filter(|record| record.enabled);
            if let Some(record) =
                records.find(|it| it.template.as_ref().is_ok_and(|it| it.for_search() == place.template))
            {
                disk_of(&mut disks, &place.root.join("file").to_string_lossy(), |total| record.min_free_bytes(total));
            }
        }
        inventory.disks = disks.into_values().map(with_days).collect();
        inventory
    }
}

impl StorageInventory {
    /// A path that cannot be listed is left out.
    pub(super) async fn count(bucket: &Arc<Bucket>) -> io::Result<Self> {
        let mut inventory = Self { listings: 1, ..Self::default() };
        for path in bucket.paths().await? {
            let mut count = FootageCount::default();
            inventory.listings += 1 + bucket.days(&path, Freshness::RECENT).await.map_or(0, |days| days.len() as u32);
            let mut cursor = Some(i64::MIN);
            while let Some(from) = cursor {
                let entries;
                (entries, cursor) = bucket
                    .page(&path, from..i64::MAX, RECORDING_PAGE_STARTS_MAX, Freshness::RECENT)
                    .await
                    .unwrap_or_default();
                entries
                    .iter()
                    .for_each(|entry| count.add(FootageCount::of(entry.segment.listed_micros, entry.bytes, false)));
            }
            bucket.check_up()?;
            inventory.paths.insert(path, count);
        }
        Ok(inventory)
    }
}

/// Returns the disk that holds a file, or would hold it.
fn disk_of<'a>(
    disks: &'a mut BTreeMap<u64, DiskStatus>,
    file: &str,
    min_free: impl Fn(u64) -> u64,
) -> Option<&'a mut DiskStatus> {
    let (folder, volume) = volume_of(file)?;
    let folder_name = folder.display().to_string();
    let disk = disks.entry(sys::fs::device(folder)?).or_insert_with(|| DiskStatus {
        folder: folder_name.clone(),
        total_bytes: volume.total_bytes,
        free_bytes: volume.free_bytes,
        ..DiskStatus::default()
    });
    // The root of the recordings names a disk better than one path's folder.
    if fs::canonicalize(&disk.folder).is_ok_and(|known| known.starts_with(folder)) {
        disk.folder = folder_name;
    }
    disk.min_free_bytes = disk.min_free_bytes.max(min_free(volume.total_bytes));
    Some(disk)
}

fn with_days(disk: DiskStatus) -> DiskStatus {
    let usable = (disk.recorded_bytes + disk.free_bytes).saturating_sub(disk.min_free_bytes);
    let is_known = disk.bytes_per_day > 0 && disk.total_bytes > 0;
    DiskStatus { days: is_known.then(|| usable as f64 / disk.bytes_per_day as f64), ..disk }
}
