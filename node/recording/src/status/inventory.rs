//! Counts footage. Times are microseconds since 1970.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use serde::{Deserialize, Serialize};
use weft_base::clock::unix_micros;
use weft_config::Paths;
use weft_proto::id::PathName;
use weft_proto::time::WallClock;

use super::DiskStatus;
use crate::amount::Amount;
use crate::bucket::{Bucket, CatalogEntry, Freshness};
use crate::files::zone;
use crate::limits::RECORDING_PAGE_STARTS_MAX;
use crate::local::{Reach, is_protected};
use crate::retention::{FootageUsage, Retention};

/// The footage of one path in one folder or storage.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct FootageCount {
    pub(super) all: Amount,
    pub(super) oldest_micros: Option<i64>,
    /// When the last of it expires. Only the disks count that, and only for a path that is no longer recorded.
    pub(super) expires_micros: Option<i64>,
    pub(super) upload_backlog: Amount,
}

/// The files of one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct DiskInventory {
    /// By camera, and then by the id of the folder.
    pub(super) paths: BTreeMap<String, BTreeMap<String, FootageCount>>,
    pub(super) disks: Vec<DiskStatus>,
    /// The time that the count took.
    #[serde(skip)]
    pub(super) cost: Duration,
}

/// The objects of one storage.
#[derive(Default)]
pub(super) struct StorageInventory {
    /// By the name of the folder, and then by the camera at the time of the count.
    pub(super) paths: BTreeMap<(PathName, PathName), FootageCount>,
    /// The number of folders that were listed.
    pub(super) listings: u32,
}

impl FootageCount {
    pub(super) fn add(&mut self, other: Self) {
        self.all += other.all;
        self.upload_backlog += other.upload_backlog;
        self.oldest_micros = self.oldest_micros.into_iter().chain(other.oldest_micros).min();
        self.expires_micros = self.expires_micros.max(other.expires_micros);
    }

    const fn of(start_micros: i64, bytes: u64, awaits_upload: bool) -> Self {
        let upload_backlog = if awaits_upload { Amount::of(bytes) } else { Amount { segments: 0, bytes: 0 } };
        Self { all: Amount::of(bytes), oldest_micros: Some(start_micros), expires_micros: None, upload_backlog }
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
            let camera = config.paths.camera_of(&series.path, segment.start.unix_micros());
            let (_, count) =
                all.entry((camera.clone(), series.key())).or_insert_with(|| (series.clone(), FootageCount::default()));
            if count.oldest_micros.is_none_or(|oldest| segment.start.unix_micros() < oldest) {
                zone::correct(&series.place.template, &mut segment);
            }
            let start = segment.start.unix_micros();
            let is_confirmed = |storage: String| files.ledger.is_confirmed(&storage, &segment.file);
            let awaits_upload =
                !retention.storage_of(series, start).is_none_or(is_confirmed) && !files.is_open(&segment.file);
            let may_expire = !config.paths.has_name(camera) && !is_protected(&segment.file);
            let expires_micros = may_expire.then(|| retention.expiry(series, start));
            count.add(FootageCount { expires_micros, ..FootageCount::of(start, metadata.len(), awaits_upload) });
            // Its name then follows the publisher's clock.
            if config.record(&series.path).uses_capture_time
                && let Some(written) = [metadata.created(), metadata.modified()].into_iter().flatten().min()
            {
                segment.start = WallClock::from_unix_micros(unix_micros(written));
            }
            usage.add(series, &segment, metadata.len(), awaits_upload);
        });

        *files.foreign_bytes.lock() = usage.foreign_bytes();
        retention.usage.store(Arc::new(usage));
        let mut inventory = Self { cost: begun.elapsed(), disks: retention.forecast(), paths: BTreeMap::new() };
        for ((camera, _), (series, count)) in all {
            let folders = inventory.paths.entry(camera.to_string()).or_default();
            folders.entry(retention.folder_id(&series)).or_default().add(count);
        }
        inventory
    }
}

impl StorageInventory {
    /// A path that cannot be listed is left out.
    pub(super) async fn count(bucket: &Arc<Bucket>, paths: &Paths) -> io::Result<Self> {
        let mut inventory = Self { listings: 1, ..Self::default() };
        for path in bucket.paths().await? {
            inventory.listings += 1 + bucket.days(&path, Freshness::RECENT).await.map_or(0, |days| days.len() as u32);
            let mut cursor = Some(i64::MIN);
            while let Some(from) = cursor {
                let entries;
                (entries, cursor) = bucket
                    .page(&path, from..i64::MAX, RECORDING_PAGE_STARTS_MAX, Freshness::RECENT)
                    .await
                    .unwrap_or_default();
                for CatalogEntry { segment, bytes, .. } in &entries {
                    let key = (path.clone(), paths.camera_of(&path, segment.listed_micros).clone());
                    inventory.paths.entry(key).or_default().add(FootageCount::of(segment.listed_micros, *bytes, false));
                }
            }
            bucket.check_up()?;
        }
        Ok(inventory)
    }
}
