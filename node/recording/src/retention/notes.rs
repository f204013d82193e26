//! The file in which footage remembers its rules: one at the root of each `recordPath`, and one in each second storage.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use uuid::Uuid;
use weft_config::record::RecordConfig;
use weft_config::upload::UploadTarget;
use weft_config::{Config, Paths};
use weft_proto::id::PathName;

use super::clock::SlowInterval;
use super::memory::{ChangeContext, FOREVER, RetentionMemory, RetentionSetting, Tier};
use super::rules::{DeletionOptions, SeriesRules, UploadRules};
use crate::bucket::StorageRegistry;

/// The content of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct RetentionNotes {
    /// Random. Nodes that report the same id share the folder.
    pub(super) id: String,
    /// The markers of this installation's storages, by which it knows them after its data folder is lost.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) markers: BTreeMap<String, String>,
    /// A copy from the log of the clock, for a node that loses its data folder.
    #[serde(rename = "slowIntervals", skip_serializing_if = "Vec::is_empty")]
    pub(super) slow_intervals: Vec<SlowInterval>,
    /// By path, and then by the pattern of the names below the root.
    pub(super) paths: BTreeMap<String, BTreeMap<String, SeriesRules>>,
    /// The file was there but could not be read, so footage may have had any retention.
    #[serde(skip)]
    pub(super) is_lost: bool,
}

/// A configuration, and the one of the previous survey.
#[derive(Clone, Copy)]
pub(super) struct ConfigHistory<'a> {
    pub(super) previous: &'a Config,
    pub(super) config: &'a Config,
    pub(super) revision: u64,
    /// The paths that have lost their entries in between.
    pub(super) removed: &'a BTreeSet<PathName>,
}

/// The rules for some footage in one survey.
pub(super) struct AppliedRules {
    pub(super) rules: SeriesRules,
    /// Whether its retention has changed since the previous survey.
    pub(super) is_changed: bool,
}

impl RetentionNotes {
    /// `stored` is `None` if there is no file yet.
    pub(super) fn of(stored: Option<Self>, is_lost: bool) -> Self {
        stored.unwrap_or_else(|| Self { id: Uuid::new_v4().simple().to_string(), is_lost, ..Self::default() })
    }

    /// Updates the rules for some footage, and returns them. `is_assigned` tells whether a configuration puts the
    /// path's footage there. Footage that none has done so for has no rules, and stays.
    pub(super) fn apply(
        &mut self,
        (path, pattern): (&PathName, &str),
        tier: Tier,
        ConfigHistory { previous, config, revision, removed }: ConfigHistory<'_>,
        is_assigned: impl Fn(&Config) -> bool,
    ) -> Option<AppliedRules> {
        let change = |paths| ChangeContext { path, paths, revision };
        let noted = self.paths.get(path.as_str()).and_then(|series| series.get(pattern)).cloned();
        let mut before =
            noted.or_else(|| is_assigned(previous).then(|| self.follow(None, tier, change(&previous.paths)))?);
        if removed.contains(path) || config.paths.lacks_name(path) {
            before.iter_mut().flat_map(SeriesRules::memories).for_each(|memory| memory.vacate(path));
        }
        let old_setting = before.as_ref().map(|rules| rules.retention.setting.clone());
        let is_current = is_assigned(config);
        let mut rules = if is_current { self.follow(before, tier, change(&config.paths)) } else { before }?;
        self.paths.entry(path.to_string()).or_default().insert(pattern.to_owned(), rules.clone());
        let is_changed = old_setting.as_ref() != Some(&rules.retention.setting);
        if !is_current {
            extend_to_present(&mut rules, tier, &config.paths, path);
        }
        Some(AppliedRules { rules, is_changed })
    }

    /// Reports the date of the oldest footage of a series, and a date after its newest.
    pub(super) fn settle(&mut self, (path, pattern): (&PathName, &str), oldest: i64, horizon: i64) {
        if let Some(rules) = self.paths.get_mut(path.as_str()).and_then(|series| series.get_mut(pattern)) {
            rules.memories().for_each(|memory| memory.settle(oldest, horizon));
            if let Some(UploadRules { until_micros: Some(until @ FOREVER), since_micros, .. }) = &mut rules.upload {
                *until = horizon;
                *since_micros = Some(oldest);
            }
            rules.upload.take_if(|upload| upload.until_micros.is_some_and(|until| until <= oldest));
        }
    }

    /// Forgets the rules of series that have no footage, unless they hold a promise: their disk may be unmounted.
    pub(super) fn forget(&mut self, is_empty: impl Fn(&str, &str) -> bool) {
        self.paths.retain(|path, series| {
            series.retain(|pattern, rules| rules.retention.has_promises() || !is_empty(path, pattern));
            !series.is_empty()
        });
    }

    /// Ends the promises of one path, or of all. Those about uploads stay, because a backlog is not shown as held.
    pub(super) fn release(&mut self, only: Option<&PathName>) {
        self.slow_intervals.retain(|_| only.is_some());
        let released = self.paths.iter_mut().filter(|(path, _)| only.is_none_or(|only| only.as_str() == *path));
        released.flat_map(|(_, series)| series.values_mut()).for_each(|rules| rules.retention.release());
    }

    /// Applies the configuration of a path to its earlier rules.
    fn follow(&self, before: Option<SeriesRules>, tier: Tier, change: ChangeContext<'_>) -> Option<SeriesRules> {
        let (_, record) = change.paths.record(change.path)?;
        let follow = |before: Option<RetentionMemory>, tier| {
            let setting = RetentionSetting::of(change.paths, change.path, tier)?;
            let begin = if self.is_lost { RetentionMemory::lost } else { RetentionMemory::new };
            let mut memory =
                before.unwrap_or_else(|| begin(setting.clone(), change.revision).of_camera(change.path, change.paths));
            memory.update(setting, change);
            Some(memory)
        };
        let (retention, upload) = before.map(|rules| (rules.retention, rules.upload)).unzip();
        let storage = record.upload().filter(|_| tier == Tier::Disk).map(|target| target.identity());
        let upload = match (storage, upload.flatten()) {
            (Some(storage), earlier) => {
                Some(UploadRules::new(storage, follow(earlier.map(|it| it.retention), Tier::Storage)?))
            }
            // The bound covers all dates until it is settled.
            (None, earlier) => earlier.map(|it| UploadRules { until_micros: it.until_micros.or(Some(FOREVER)), ..it }),
        };
        Some(SeriesRules { retention: follow(retention, tier)?, upload, options: options_of(record) })
    }
}

impl SeriesRules {
    /// The rules that a path's new footage gets.
    pub(super) fn fresh(config: &Config, path: &PathName) -> Option<Self> {
        RetentionNotes::default().follow(None, Tier::Disk, ChangeContext { path, paths: &config.paths, revision: 0 })
    }

    /// The storage for the backlog: the path's present one, or else the remembered one. `None` if nothing uploads it.
    pub(super) fn destination(
        rules: &[Self],
        path: &PathName,
        paths: &Paths,
        storages: &StorageRegistry,
    ) -> Option<UploadTarget> {
        match paths.record(path).map(|(_, record)| record.upload()) {
            Some(Some(target)) => Some(target.clone()),
            // A scope is also narrowed after a theft.
            None if !paths.lacks_name(path) => None,
            _ => {
                let uploads = rules.iter().filter_map(|rules| rules.upload.as_ref());
                let known =
                    uploads.filter_map(|upload| Some((upload.retention.revision, storages.get(&upload.storage)?)));
                known.max_by_key(|(revision, _)| *revision).map(|(_, storage)| storage.target.clone())
            }
        }
    }

    /// Makes the footage wait for the storage that its backlog really goes to.
    pub(super) fn direct_to(&mut self, destination: Option<&UploadTarget>) {
        match (&mut self.upload, destination) {
            (Some(upload), Some(target)) => upload.storage = target.identity(),
            (Some(upload), None) => upload.is_abandoned = true,
            (None, _) => {}
        }
    }

    fn memories(&mut self) -> impl Iterator<Item = &mut RetentionMemory> {
        [&mut self.retention].into_iter().chain(self.upload.as_mut().map(|upload| &mut upload.retention))
    }
}

/// Footage in an earlier place stays at least as long as the path's new footage, and is uploaded like it.
fn extend_to_present(rules: &mut SeriesRules, tier: Tier, paths: &Paths, path: &PathName) {
    let Some(present) = RetentionSetting::of(paths, path, tier) else { return };
    let setting = &mut rules.retention.setting;
    setting.after_micros = setting.after_micros.max(present.after_micros);
    let target = paths.record(path).and_then(|(_, record)| record.upload()).filter(|_| tier == Tier::Disk);
    if let Some((target, setting)) = target.zip(RetentionSetting::of(paths, path, Tier::Storage)) {
        rules.upload = Some(UploadRules::new(target.identity(), RetentionMemory::new(setting, 0)));
    }
}

const fn options_of(record: &RecordConfig) -> DeletionOptions {
    DeletionOptions {
        deletes_oldest: record.deletes_oldest,
        deletes_before_upload: record.deletes_before_upload,
        deletes_through_links: record.deletes_through_links,
        uses_capture_time: record.uses_capture_time,
    }
}
