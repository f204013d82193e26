//! One forecast for each disk, for the status, the list of problems and plans. Blocks.
//!
//! `usage` counts the footage, this file applies the rules to that count, and `fill` does the arithmetic.

mod fill;
mod usage;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_base::text::{length, size};
use weft_config::record::RecordConfig;
use weft_proto::id::PathName;
use weft_proto::time::WallClock;

use self::fill::{DiskLoad, FixedFootage, Inflow};
pub(crate) use self::usage::FootageUsage;
use self::usage::{DAY, MeasuredDisk, SeriesUsage, measure};
use super::Retention;
use super::memory::FOREVER;
use super::rules::{SegmentFacts, SeriesRules};
use super::scan::DiskScan;

/// A disk of one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct DiskStatus {
    /// The node.
    pub node: String,
    /// A folder of recordings on it.
    pub folder: String,
    /// Its size.
    pub total_bytes: u64,
    /// The free space, including `recordMinFree`.
    pub free_bytes: u64,
    /// `recordMinFree`.
    pub min_free_bytes: u64,
    /// The size of its recordings.
    pub recorded_bytes: u64,
    /// The rate of the last 24 hours.
    pub bytes_per_day: u64,
    /// The days of footage that fit at that rate, including those that it has; null if nothing was recorded.
    pub days: Option<f64>,
    /// The time until it is full of footage that may not be deleted; null if that is not expected.
    pub stops_in_seconds: Option<u64>,
    /// The paths that will keep far less than their retention, because other footage may not be deleted.
    pub short_paths: Vec<String>,
    /// The time that those paths will keep.
    pub short_seconds: u64,
}

/// Gathers the load of each disk.
struct Forecaster<'a> {
    scan: &'a DiskScan<'a>,
    now: i64,
    measured: BTreeMap<u64, MeasuredDisk>,
    disks: BTreeMap<u64, (DiskStatus, DiskLoad)>,
    /// By the path that the footage follows.
    activity: BTreeMap<PathName, PathActivity>,
}

/// The evidence for a path's rate. Ages are microseconds.
#[derive(Default)]
struct PathActivity {
    oldest_age: i64,
    /// The footage of the last day.
    recent_bytes: u64,
    recent_age: i64,
    is_published: bool,
    is_linked: bool,
}

impl DiskStatus {
    pub(crate) const REMEDY: &str = "lower `recordDeleteAfter`, free the space of footage that is protected or awaits its \
                                     upload, or give `recordWhenFull: deleteOldest` to any path that lacks it";

    /// Measures the disk on which this node would record a path. It has no forecast.
    pub(crate) fn of_path(path: &PathName, record: &RecordConfig) -> Option<Self> {
        let mut disks = BTreeMap::new();
        let device =
            measure(&mut disks, &record.template.as_ref().ok()?.format(path, WallClock::from_unix_micros(0), 0))?;
        let MeasuredDisk { folder, total_bytes, free_bytes } = disks.remove(&device)?;
        let min_free_bytes = record.min_free_bytes(total_bytes);
        Some(Self { folder: folder.display().to_string(), total_bytes, free_bytes, min_free_bytes, ..Self::default() })
    }

    /// Describes the expected stop.
    pub(crate) fn stop_cause(&self) -> Option<String> {
        let seconds = self.stops_in_seconds?;
        let folder = &self.folder;
        if seconds == 0 {
            return Some(format!(
                "recording to {folder} will stop now, because too little may be deleted to keep `recordMinFree` free"
            ));
        }
        let time = length(Duration::from_secs(seconds));
        let rate = size(self.bytes_per_day);
        Some(format!(
            "recording to {folder} will stop in about {time}: at {rate} a day, it fills with footage that may not be deleted"
        ))
    }

    /// Describes what some of the short paths will keep.
    pub(crate) fn short_cause(&self, names: &str) -> String {
        let time = match self.short_seconds {
            0 => "the latest seconds".to_owned(),
            seconds => length(Duration::from_secs(seconds)),
        };
        format!(
            "{names} will keep only {time} in {}, because other footage on that disk may not be deleted",
            self.folder
        )
    }
}

impl Retention {
    /// The forecast for the last count of the footage and the present settings.
    pub(crate) fn forecast(&self) -> Vec<DiskStatus> {
        self.preview(&self.files.places(&self.files.config.load()), None, |scan| scan.forecast(&[]))
    }
}

impl DiskScan<'_> {
    /// The `starting` paths have no rate yet, and are taken to be like the others.
    pub(super) fn forecast(&self, starting: &[PathName]) -> Vec<DiskStatus> {
        let usage = self.retention.usage.load();
        let mut forecaster = Forecaster {
            scan: self,
            now: usage.counted_at,
            measured: usage.disks.clone(),
            disks: BTreeMap::new(),
            activity: BTreeMap::new(),
        };
        let mut notes = self.notes.clone();
        for counted in usage.series.values() {
            let rules = self.rules(&counted.series, &mut notes).map(|applied| applied.rules);
            forecaster.add_footage(counted, rules.as_ref(), usage.published.contains(&counted.series.path));
        }
        forecaster.add_inflows(starting);
        // A full disk may have no recordings at all.
        for (root, record) in self.places.recorded_roots(self.config()) {
            forecaster.disk_for(&root.join("file").to_string_lossy(), record);
        }
        forecaster.finish()
    }
}

impl Forecaster<'_> {
    fn add_footage(&mut self, usage: &SeriesUsage, rules: Option<&SeriesRules>, is_published: bool) {
        let Some(device) = usage.device else { return };
        let name = &usage.series.path;
        let scan = self.scan;
        for (facts, batch) in &usage.batches {
            let path = rules.map_or_else(|| name.clone(), |rules| rules.followed_path(name, batch.newest));
            let [first_expiry, last_expiry] = [batch.oldest, batch.newest].map(|date| {
                rules.map_or(seconds(FOREVER), |it| self.fixed_for(it.at(date), SegmentFacts { date, ..*facts }))
            });
            let (status, load) = self.disk(device, scan.config().record(&path));
            status.recorded_bytes += batch.bytes;
            if last_expiry > 0.0 {
                load.fixed.push(FixedFootage { bytes: batch.bytes as f64, first_expiry, last_expiry });
            }

            let age = self.now.saturating_sub(batch.oldest);
            let activity = self.activity.entry(path).or_default();
            activity.oldest_age = activity.oldest_age.max(age);
            activity.is_published |= is_published;
            if (0..DAY).contains(&age) {
                activity.recent_bytes += batch.bytes;
                activity.recent_age = activity.recent_age.max(age);
                activity.is_linked |= facts.is_linked;
            }
        }
    }

    fn add_inflows(&mut self, starting: &[PathName]) {
        let config = self.scan.config();
        let mut all = std::mem::take(&mut self.activity);
        let oldest_age = all.values().map(|activity| activity.oldest_age).max().unwrap_or(0);
        all.retain(|_, activity| activity.recent_bytes > 0);
        let mut total_rate = 0.0;
        for (path, activity) in &all {
            // The pauses count for clips, and for streams that have ended.
            let span = match config.paths.has_name(path) {
                _ if activity.is_published && config.record(path).enabled => activity.recent_age,
                true => activity.oldest_age,
                false => oldest_age,
            };
            let span = seconds(span.min(DAY)).max(1.0);
            let rate = activity.recent_bytes as f64 / span;
            total_rate += rate;
            if let Some(load) = self.add_inflow(path, rate, activity.is_linked) {
                load.measured_for = load.measured_for.max(span);
            }
        }
        for path in starting.iter().filter(|path| !all.is_empty() && !all.contains_key(path)) {
            self.add_inflow(path, total_rate / all.len() as f64, false);
        }
    }

    /// Returns the disk, unless the path is no longer recorded.
    fn add_inflow(&mut self, path: &PathName, bytes_per_second: f64, is_linked: bool) -> Option<&mut DiskLoad> {
        let scan = self.scan;
        let (_, record) = scan.config().paths.record(path).filter(|(_, record)| record.needs_recorder(false))?;
        let mut rules = SeriesRules::fresh(scan.config(), path)?;
        scan.direct(&mut rules, path);
        let date = scan.clock.now();
        let fixed_for = self.fixed_for(&rules, SegmentFacts { date, is_linked, ..SegmentFacts::default() });
        let file = record.template.as_ref().ok()?.format(path, WallClock::from_unix_micros(date), 0);
        let (_, load) = self.disk_for(&file, record)?;
        let retention = seconds(rules.retention.kept_micros(date));
        load.inflows.push(Inflow { path: path.clone(), bytes_per_second, retention, fixed_for });
        Some(load)
    }

    /// The seconds for which footage may not be deleted. An upload is expected in time unless its storage is down.
    fn fixed_for(&self, rules: &SeriesRules, mut facts: SegmentFacts) -> f64 {
        if !facts.is_uploaded
            && let Some(upload) = &rules.upload
        {
            let buckets = self.scan.retention.buckets.searched();
            facts.is_uploaded =
                buckets.iter().all(|it| it.check_up().is_ok() || it.target.identity() != upload.storage);
        }
        seconds(rules.occupied_micros(&facts, self.scan.clock))
    }

    fn disk_for(&mut self, file: &str, record: &RecordConfig) -> Option<&mut (DiskStatus, DiskLoad)> {
        let device = measure(&mut self.measured, file)?;
        Some(self.disk(device, record))
    }

    fn disk(&mut self, device: u64, record: &RecordConfig) -> &mut (DiskStatus, DiskLoad) {
        let disk = self.disks.entry(device).or_default();
        disk.0.min_free_bytes = disk.0.min_free_bytes.max(record.min_free_bytes(self.measured[&device].total_bytes));
        disk
    }

    fn finish(self) -> Vec<DiskStatus> {
        let mut all = Vec::new();
        for (device, (mut status, mut load)) in self.disks {
            let MeasuredDisk { folder, total_bytes, free_bytes } = self.measured[&device].clone();
            let bytes_per_day = load.inflows.iter().map(|inflow| inflow.bytes_per_second).sum::<f64>() * seconds(DAY);
            // A disk that reports no size is not limited.
            if total_bytes > 0 && bytes_per_day > 0.0 {
                load.usable =
                    status.recorded_bytes.saturating_add(free_bytes).saturating_sub(status.min_free_bytes) as f64;
                let outlook = load.outlook();
                status.days = Some(load.usable / bytes_per_day);
                status.stops_in_seconds = outlook.stops_in.map(|time| time as u64);
                status.short_paths = outlook.short_paths.iter().map(ToString::to_string).collect();
                status.short_seconds = outlook.short_keep as u64;
            }
            let folder = folder.display().to_string();
            all.push(DiskStatus { folder, total_bytes, free_bytes, bytes_per_day: bytes_per_day as u64, ..status });
        }
        all
    }
}

const fn seconds(micros: i64) -> f64 {
    micros as f64 / 1e6
}
