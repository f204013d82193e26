//! Counts footage. Times are microseconds since 1970.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use serde::{Deserialize, Serialize};
use weft_base::clock::unix_micros;
use weft_proto::id::PathName;
use weft_proto::time::WallClock;

use super::DiskStatus;
use crate::amount::Amount;
use crate::bucket::{Bucket, Freshness};
use crate::files::zone;
use crate::limits::RECORDING_PAGE_STARTS_MAX;
use crate::local::Reach;
use crate::retention::{FootageUsage, Retention};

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
    /// The time that the count took.
    #[serde(skip)]
    pub(super) cost: Duration,
}

/// The objects of one storage.
#[derive(Default)]
pub(super) struct StorageInventory {
    pub(super) paths: BTreeMap<PathName, FootageCount>,
    /// The number of folders that were listed.
    pub(super) listings: u32,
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
    pub(super) fn count(retention: &Retention, published: BTreeSet<PathName>) -> Self {
        let files = &retention.files;
        let config = files.config.load_full();
        let begun = Instant::now();
        let mut usage = FootageUsage::new(unix_micros(SystemTime::now()), published);
        let mut all = BTreeMap::new();
        files.visit(&files.places(&config), Reach::Nearby, |series, mut segment| {
            let Ok(metadata) = fs::metadata(&segment.file) else { return };
            let (_, count) = all.entry(series.key()).or_insert_with(|| (series.clone(), FootageCount::default()));
            if count.oldest_micros.is_none_or(|oldest| segment.start.unix_micros() < oldest) {
                zone::correct(&series.place.template, &mut segment);
            }
            let start = segment.start.unix_micros();
            let is_confirmed = |storage: String| files.ledger.is_confirmed(&storage, &segment.file);
            let awaits_upload =
                !retention.storage_of(series, start).is_none_or(is_confirmed) && !files.is_open(&segment.file);
            count.add(FootageCount::of(start, metadata.len(), awaits_upload));
            // Its name then follows the publisher's clock.
            if config.record(&series.path).uses_capture_time
                && let Some(written) = [metadata.created(), metadata.modified()].into_iter().flatten().min()
            {
                segment.start = WallClock::from_unix_micros(unix_micros(written));
            }
            usage.add(series, &segment, metadata.len(), awaits_upload);
        });

        retention.usage.store(Arc::new(usage));
        let mut inventory = Self { cost: begun.elapsed(), disks: retention.forecast(), paths: BTreeMap::new() };
        for (series, count) in all.into_values() {
            let folders = inventory.paths.entry(series.path.to_string()).or_default();
            folders.entry(retention.folder_id(&series)).or_default().add(count);
        }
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
