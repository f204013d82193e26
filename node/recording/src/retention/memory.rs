//! The retention that footage remembers. Sans-IO; times are microseconds.
//!
//! A shorter value applies only to footage that had the value which it replaces, and only if somebody has set it. All other
//! footage is promised what it had.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use weft_config::Paths;
use weft_config::record::KeySource;
use weft_proto::id::PathName;

/// The retention that never ends.
pub(super) const FOREVER: i64 = i64::MAX;

/// Beyond this, a new promise is joined with the last one.
const PROMISES_MAX: usize = 8;

/// The two retentions of a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tier {
    Disk,
    Storage,
}

/// A path's retention under one configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RetentionSetting {
    pub(super) after_micros: i64,
    /// `false` while it waits for `recordDeleteWhenOff`.
    pub(super) is_enforced: bool,
    /// The entry of `paths` that the path uses.
    pub(super) entry: String,
    pub(super) source: KeySource,
}

/// What is known about a change of the configuration.
#[derive(Clone, Copy)]
pub(super) struct ChangeContext<'a> {
    pub(super) path: &'a PathName,
    /// The new paths and their revision.
    pub(super) paths: &'a Paths,
    pub(super) revision: u64,
    /// Whether the footage has followed the path until now. Otherwise nobody knows which value the new one replaces.
    pub(super) is_in_step: bool,
}

/// The present setting of some footage, and what earlier ones have promised.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RetentionMemory {
    #[serde(flatten)]
    pub(super) setting: RetentionSetting,
    /// The revision of the configuration in which the setting was first seen.
    pub(super) revision: u64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    promises: Vec<Promise>,
    /// The value before the setting. Going back to it undoes a change, and ends no promise.
    #[serde(default, rename = "replacedMicros", skip_serializing_if = "Option::is_none")]
    replaced_micros: Option<i64>,
    /// The path has lost its own entry, so the value of the next one replaces nothing.
    #[serde(default, rename = "isVacated", skip_serializing_if = "std::ops::Not::not")]
    is_vacated: bool,
    /// See [`Paths::added_in`].
    #[serde(default, rename = "addedIn", skip_serializing_if = "Option::is_none")]
    added_in: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Promise {
    /// It covers the footage before this date.
    before_micros: i64,
    /// The setting that has lapsed.
    setting: RetentionSetting,
    /// The footage is within a retention that nobody has given up, so a full disk does not end the promise.
    #[serde(default, rename = "isOfEarlierCamera", skip_serializing_if = "std::ops::Not::not")]
    is_firm: bool,
}

impl Tier {
    pub(super) const fn key(self) -> &'static str {
        match self {
            Self::Disk => "recordDeleteAfter",
            Self::Storage => "recordUploadDeleteAfter",
        }
    }
}

impl RetentionSetting {
    /// Returns `None` if the path is not configured, or has no second storage.
    pub(super) fn of(paths: &Paths, path: &PathName, tier: Tier) -> Option<Self> {
        let (entry, record) = paths.record(path)?;
        let (after, ignored, source) = match tier {
            Tier::Disk => (record.delete_after, record.ignored_delete_after, record.delete_after_source),
            Tier::Storage => {
                record.upload().map(|_| (record.upload_delete_after, None, record.upload_delete_after_source))?
            }
        };
        let micros = |after: Duration| i64::try_from(after.as_micros()).unwrap_or(FOREVER);
        let after_micros = after.or(ignored).map_or(FOREVER, micros);
        Some(Self { after_micros, is_enforced: ignored.is_none(), entry: entry.to_owned(), source })
    }

    /// How long footage is really kept.
    pub(super) const fn effective_micros(&self) -> i64 {
        if self.is_enforced { self.after_micros } else { FOREVER }
    }

    /// Whether somebody has set `new`, as opposed to it taking over from a key or an entry that is gone.
    pub(super) fn is_replaced_on_purpose(&self, new: &Self, path: &PathName, paths: &Paths) -> bool {
        if new.entry == self.entry {
            return new.source >= self.source;
        }
        new.source == KeySource::Entry && (new.entry == path.as_str() || paths.has_entry(&self.entry))
    }

    const fn has_value_of(&self, other: &Self) -> bool {
        self.after_micros == other.after_micros && self.is_enforced == other.is_enforced
    }
}

impl RetentionMemory {
    pub(super) const fn new(setting: RetentionSetting, revision: u64) -> Self {
        Self { setting, revision, promises: Vec::new(), replaced_micros: None, is_vacated: false, added_in: None }
    }

    /// For footage whose memory is lost. It is held until somebody releases it.
    pub(super) fn lost(setting: RetentionSetting, revision: u64) -> Self {
        let unknown = RetentionSetting { after_micros: FOREVER, ..setting.clone() };
        let mut memory = Self::new(setting, revision);
        memory.promise(unknown);
        memory
    }

    /// Makes a new memory that of the path's present camera.
    pub(super) fn of_camera(self, path: &PathName, paths: &Paths) -> Self {
        Self { added_in: paths.added_in(path), ..self }
    }

    /// Notes that the path has no entry of its own, or had none for a moment.
    pub(super) fn vacate(&mut self, path: &PathName) {
        self.is_vacated |= self.setting.entry == path.as_str();
    }

    pub(super) const fn is_vacated(&self) -> bool {
        self.is_vacated
    }

    /// Whether it has followed the path's own entry until now.
    pub(super) fn follows_entry(&self, path: &PathName) -> bool {
        self.setting.entry == path.as_str() && !self.is_vacated
    }

    /// Follows an entry to its new name. A rename marks an entry that had no mark.
    pub(super) fn rename(&mut self, to: &PathName, paths: &Paths) {
        self.setting.entry = to.to_string();
        self.added_in = self.added_in.or(paths.added_in(to));
    }

    /// Applies a setting. A new promise covers all dates until it is [settled](Self::settle).
    pub(super) fn update(&mut self, new: RetentionSetting, change: ChangeContext<'_>) {
        let replaces_nothing = self.notice_new_entry(change) || !change.is_in_step;
        // The data folder has been lost or restored, or this node lags behind another that shares the files.
        let has_gone_back = change.revision < self.revision;
        if new == self.setting {
            self.revision = self.revision.min(change.revision);
            return;
        }
        let is_restored = change.is_in_step
            && new.entry == change.path.as_str()
            && new.entry != self.setting.entry
            && self.promises.last().is_some_and(|last| last.setting == new);
        let is_set = !replaces_nothing && self.setting.is_replaced_on_purpose(&new, change.path, change.paths);
        let old = std::mem::replace(&mut self.setting, new);
        self.revision = change.revision;
        let is_undone = self.replaced_micros.replace(old.effective_micros()) == Some(self.setting.effective_micros());
        match has_gone_back {
            // An entry is back as it was, so the pattern that stood in for it leaves no trace.
            false if is_restored => self.replaced_micros = None,
            false if is_set && is_undone => {}
            false if is_set => self.promises.retain(|promise| !promise.setting.has_value_of(&old)),
            _ => {
                self.promise(old);
                self.promises.iter_mut().for_each(|promise| promise.is_firm |= replaces_nothing);
            }
        }
    }

    /// Returns whether the path's entry has been added since an earlier one was deleted.
    fn notice_new_entry(&mut self, ChangeContext { path, paths, .. }: ChangeContext<'_>) -> bool {
        if !paths.has_name(path) {
            self.vacate(path);
            return false;
        }
        let was_vacated = std::mem::take(&mut self.is_vacated);
        let Some(mark) = paths.added_in(path) else { return was_vacated };
        // Notes that were stored before 0.4.0 have no mark, only the revision.
        let is_newer = was_vacated || mark > self.revision;
        let is_other = self.added_in.replace(mark).map_or(is_newer, |known| known != mark);
        is_other && (was_vacated || self.setting.entry == path.as_str())
    }

    /// Ends the promises that cover no footage, and limits new ones to the footage before `horizon`.
    pub(super) fn settle(&mut self, oldest: i64, horizon: i64) {
        self.promises.retain(|promise| oldest < promise.before_micros);
        for promise in self.promises.iter_mut().filter(|promise| promise.before_micros == FOREVER) {
            promise.before_micros = horizon;
        }
    }

    pub(super) fn release(&mut self) {
        self.promises.clear();
    }

    pub(super) const fn has_promises(&self) -> bool {
        !self.promises.is_empty()
    }

    /// How long footage of this date is kept.
    pub(super) fn kept_micros(&self, date: i64) -> i64 {
        self.setting.effective_micros().max(self.promised_micros(date))
    }

    /// The longest retention that footage of this date has been promised.
    pub(super) fn promised_micros(&self, date: i64) -> i64 {
        let covering = self.promises.iter().filter(|promise| date < promise.before_micros);
        covering.map(|promise| promise.setting.effective_micros()).max().unwrap_or(0)
    }

    /// Whether footage of this date keeps its promise on a full disk.
    pub(super) fn is_firm(&self, date: i64) -> bool {
        self.promises.iter().any(|promise| promise.is_firm && date < promise.before_micros)
    }

    /// It is also made if the new retention is as long, because that may be shortened later.
    fn promise(&mut self, lapsed: RetentionSetting) {
        self.add(Promise { before_micros: FOREVER, setting: lapsed, is_firm: false });
    }

    fn add(&mut self, mut promise: Promise) {
        let is_full = self.promises.len() >= PROMISES_MAX;
        if let Some(last) = self.promises.pop_if(|_| is_full) {
            promise.is_firm |= last.is_firm;
            promise.before_micros = promise.before_micros.max(last.before_micros);
            promise.setting = std::cmp::max_by_key(promise.setting, last.setting, RetentionSetting::effective_micros);
        }
        self.promises.push(promise);
    }

    /// Promises a segment at `date` what `other` owes it at `old_date`, and `extra` on top. Without a memory, that is for ever.
    pub(super) fn take_over(&mut self, other: Option<&Self>, old_date: i64, date: i64, extra: i64) {
        let endless = || RetentionSetting { after_micros: FOREVER, ..self.setting.clone() };
        let setting = other.map_or_else(endless, |other| other.setting.clone());
        let is_longer = setting.effective_micros().saturating_add(extra) > self.setting.effective_micros();
        let present = is_longer.then_some(Promise { before_micros: FOREVER, setting, is_firm: false });
        let earlier = other.iter().flat_map(|other| &other.promises).filter(|promise| old_date < promise.before_micros);
        for mut owed in earlier.cloned().chain(present) {
            owed.before_micros = date.saturating_add(1);
            owed.setting.after_micros = owed.setting.after_micros.saturating_add(extra);
            let is_same = |it: &&mut Promise| it.setting == owed.setting && it.is_firm == owed.is_firm;
            match self.promises.iter_mut().find(is_same) {
                Some(same) => same.before_micros = same.before_micros.max(owed.before_micros),
                None => self.add(owed),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use weft_config::{Config, Document, EffectiveConfig, LoadSource, LocalConfig};
    use weft_media::testing::cam;

    use super::*;

    const DAY: i64 = 86_400_000_000;

    /// The paths as a running node has them, with their marks.
    fn running_paths(yaml: &str) -> Paths {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, yaml).unwrap();
        let loaded = Config::load(&LoadSource { file: Some(file.path().into()), ..LoadSource::default() }).unwrap();
        EffectiveConfig::of(LocalConfig::of(&loaded).into(), 0, Document::default()).config.paths
    }

    /// The days for which old footage of `cam` is kept after these configurations, which have these revisions.
    fn kept_days(history: &[(&str, u64)]) -> i64 {
        let mut memory = None;
        for (yaml, revision) in history {
            let paths = &running_paths(yaml);
            let Some(setting) = RetentionSetting::of(paths, &cam(), Tier::Disk) else { continue };
            let memory = memory.get_or_insert_with(|| RetentionMemory::new(setting.clone(), *revision));
            memory.update(setting, ChangeContext { path: &cam(), paths, revision: *revision, is_in_step: true });
            memory.settle(0, 1);
        }
        memory.unwrap().kept_micros(0) / DAY
    }

    fn kept_after(history: &[&str]) -> i64 {
        kept_days(&history.iter().map(|yaml| (*yaml, 0)).collect::<Vec<_>>())
    }

    const OWN: &str = "paths: {cam: {record: yes, recordDeleteAfter: 30d}}";
    const BARE: &str = "paths: {cam: {record: yes}}";
    const DEFAULTS: &str = "pathDefaults: {recordDeleteAfter: 7d}\npaths: {cam: {record: yes}}";
    const OTHERS: &str = "paths: {all_others: {record: yes, recordDeleteAfter: 3d}}";

    #[test]
    fn value_that_takes_over_shortens_nothing() {
        for history in [&[OWN, BARE][..], &[OWN, OTHERS], &[OWN, BARE, DEFAULTS], &[OWN, "paths: {cam: }", BARE]] {
            assert_eq!(kept_after(history), 30, "{history:?}");
        }
        assert_eq!(kept_after(&[DEFAULTS, BARE]), 7);
        assert_eq!(kept_after(&[DEFAULTS, &format!("pathDefaults: {{recordDeleteAfter: 7d}}\n{OTHERS}")]), 7);
        assert_eq!(kept_after(&["paths: {cam: }", "paths: {all_others: {record: yes}}"]), FOREVER / DAY);
    }

    #[test]
    fn stated_value_applies() {
        let shorter = |yaml: &str| yaml.replace("30d", "2d").replace("7d", "2d").replace("3d", "2d");
        for yaml in [OWN, DEFAULTS, OTHERS] {
            assert_eq!(kept_after(&[yaml, &shorter(yaml)]), 2, "{yaml}");
            assert_eq!(kept_after(&[yaml, &shorter(OWN)]), 2, "{yaml}");
        }
        assert_eq!(kept_after(&["paths: {cam: }", BARE]), 1);
    }

    #[test]
    fn value_applies_only_where_it_replaces() {
        let [three, two] = ["3d", "2d"].map(|days| OWN.replace("30d", days));
        assert_eq!(kept_after(&[OWN, OTHERS, &three, &two]), 30);
        assert_eq!(kept_after(&[OWN, BARE, &two]), 30);
        assert_eq!(kept_after(&[OWN, BARE, &two, OWN, &two]), 30);
        assert_eq!(kept_after(&[OWN, BARE, OWN, &two]), 2);
        assert_eq!(kept_after(&[OWN, &DEFAULTS.replace("7d", "30d"), DEFAULTS]), 7);
        for stand_in in [OTHERS, "paths: {all_others: }"] {
            assert_eq!(kept_after(&[OWN, stand_in, OWN, &two]), 2, "{stand_in}");
        }
    }

    #[test]
    fn source_does_not_matter() {
        let at = |host, days| format!("paths: {{cam: {{source: 'rtsp://{host}/', recordDeleteAfter: {days}d}}}}");
        assert_eq!(kept_after(&[&at("a", 30), &at("b", 3)]), 3);
        assert_eq!(kept_after(&[&at("a", 30), &at("b", 90), &at("b", 3)]), 3);
    }

    #[test]
    fn memory_without_a_mark_is_judged_by_its_revision() {
        let marked = OWN.replace("30d", "3d, addedInRevision: 5");
        assert_eq!(kept_days(&[(OWN, 4), (&marked, 9)]), 30);
        assert_eq!(kept_days(&[(OWN, 5), (&marked, 9)]), 3);
    }

    #[test]
    fn older_revision_shortens_nothing() {
        let file = OWN.replace("30d", "2d");
        assert_eq!(kept_days(&[(OWN, 4), (&file, 0)]), 30);
        assert_eq!(kept_days(&[(OWN, 4), (OWN, 0), (&file, 1)]), 2);
    }
}
