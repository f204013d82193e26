//! The file in which footage remembers its rules: one at the root of each `recordPath`, and one in each second storage.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::{Deserialize, Serialize};
use uuid::Uuid;
use weft_config::upload::UploadTarget;
use weft_config::{Config, Paths};
use weft_proto::id::PathName;

use super::clock::SlowInterval;
use super::follow::Follower;
use super::memory::{FOREVER, Tier};
use super::rules::{SeriesRules, UploadRules};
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
    /// By path, its [twins](super::twins), each with the date before which it shares the footage.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) twins: BTreeMap<String, BTreeMap<String, i64>>,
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
    /// The paths that have been deleted in between.
    pub(super) removed: &'a [PathName],
}

/// The rules for some footage in one survey.
#[derive(Clone)]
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

    /// Updates the rules for some footage, and returns them. `is_assigned` tells whether a configuration puts a
    /// path's footage there. Footage that none has done so for has no rules, and stays.
    pub(super) fn apply(
        &mut self,
        (path, pattern): (&PathName, &str),
        tier: Tier,
        ConfigHistory { previous, config, revision, removed }: ConfigHistory<'_>,
        is_assigned: impl Fn(&Config, &PathName) -> bool,
    ) -> Option<AppliedRules> {
        let follower = Follower { config, tier, revision, is_lost: self.is_lost };
        let mut before = self.paths.get(path.as_str()).and_then(|series| series.get(pattern)).cloned();
        if before.is_none() && is_assigned(previous, path) {
            before = Follower { config: previous, ..follower }.adopt(path, |path| is_assigned(previous, path));
        }
        let old_values = before.as_ref().map(SeriesRules::values);
        let is_current = is_assigned(config, path);
        let mut rules = match before {
            Some(mut rules) => {
                rules.is_in_step |= is_current || is_assigned(previous, path);
                follower.follow(&mut rules, path, removed, is_current);
                rules
            }
            None => follower.adopt(path, |path| is_assigned(config, path))?,
        };
        self.paths.entry(path.to_string()).or_default().insert(pattern.to_owned(), rules.clone());
        follower.add_defaults(&mut rules, path);
        Some(AppliedRules { is_changed: old_values != Some(rules.values()), rules })
    }

    /// Reports the date of the oldest footage of a series, a date after its newest, and the dates from now until any
    /// footage that lies ahead.
    pub(super) fn settle(&mut self, (path, pattern): (&PathName, &str), oldest: i64, horizon: i64, vacant: Range<i64>) {
        if let Some(rules) = self.paths.get_mut(path.as_str()).and_then(|series| series.get_mut(pattern)) {
            for footage in rules.renamed.iter_mut().filter(|footage| footage.before_micros == FOREVER) {
                footage.vacant_micros = vacant.clone();
            }
            rules.settle(oldest, horizon);
        }
    }

    /// The former names under which a path has footage.
    pub(super) fn names_following(&self, path: &PathName) -> impl Iterator<Item = &String> {
        let follows = move |rules: &SeriesRules| rules.renamed.iter().any(|footage| footage.to == path.as_str());
        self.paths.iter().filter(move |(_, series)| series.values().any(follows)).map(|(name, _)| name)
    }

    /// Forgets the rules of series that have no footage, unless they have a history: their disk may be unmounted.
    pub(super) fn forget(&mut self, is_empty: impl Fn(&str, &str) -> bool) {
        self.paths.retain(|path, series| {
            series.retain(|pattern, rules| rules.has_history() || !is_empty(path, pattern));
            !series.is_empty()
        });
    }

    /// Ends the promises for the footage that follows one path, or for all. Those about uploads stay, because a backlog is
    /// not shown as held.
    pub(super) fn release(&mut self, only: Option<&PathName>) {
        if only.is_none() {
            self.slow_intervals.clear();
        }
        let is_released = |path: &str| only.is_none_or(|only| only.as_str() == path);
        for (name, series) in &mut self.paths {
            for rules in series.values_mut() {
                if is_released(name) {
                    rules.retention.release();
                }
                for footage in rules.renamed.iter_mut().filter(|footage| is_released(&footage.to)) {
                    footage.rules.retention.release();
                }
            }
        }
    }
}

impl<'a> ConfigHistory<'a> {
    /// A change from this configuration that has not been made yet.
    pub(super) const fn followed_by(self, config: &'a Config) -> Self {
        Self { previous: self.config, config, revision: u64::MAX, removed: &[] }
    }
}

impl SeriesRules {
    /// The rules that a path's new footage gets.
    pub(super) fn fresh(config: &Config, path: &PathName) -> Option<Self> {
        Follower { config, tier: Tier::Disk, revision: 0, is_lost: false }.begin(path)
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
                let uploads = rules.iter().flat_map(Self::all).filter_map(|rules| rules.upload.as_ref());
                let known =
                    uploads.filter_map(|upload| Some((upload.retention.revision, storages.get(&upload.storage)?)));
                known.max_by_key(|(revision, _)| *revision).map(|(_, storage)| storage.target.clone())
            }
        }
    }

    /// Makes the footage wait for the storage that its backlog really goes to.
    pub(super) fn direct_to(&mut self, destination: Option<&UploadTarget>, proven: &BTreeSet<String>) {
        self.renamed.iter_mut().for_each(|footage| footage.rules.direct_to(destination, proven));
        let Some(upload) = &mut self.upload else { return };
        match destination.map(UploadTarget::identity) {
            Some(storage) => upload.storage = storage,
            None => upload.is_abandoned = true,
        }
        upload.is_unproven = !proven.contains(&upload.storage);
    }

    /// Whether the rules depend on the dates of the footage.
    pub(super) const fn has_history(&self) -> bool {
        self.retention.has_promises() || !self.renamed.is_empty()
    }

    fn values(&self) -> Vec<i64> {
        let mut values: Vec<_> = self.all().map(|rules| rules.retention.setting.effective_micros()).collect();
        values.dedup();
        values
    }

    fn settle(&mut self, oldest: i64, horizon: i64) {
        self.memories().for_each(|memory| memory.settle(oldest, horizon));
        if let Some(UploadRules { until_micros: Some(until @ FOREVER), since_micros, .. }) = &mut self.upload {
            *until = horizon;
            *since_micros = Some(oldest);
        }
        self.upload.take_if(|upload| upload.until_micros.is_some_and(|until| until <= oldest));
        // The last one shows that the rename has been noted.
        while self.renamed.len() > 1 && self.renamed[0].before_micros <= oldest {
            self.renamed.remove(0);
        }
        for footage in &mut self.renamed {
            if footage.before_micros == FOREVER {
                footage.before_micros = horizon;
            }
            footage.rules.settle(oldest, horizon);
        }
    }
}
