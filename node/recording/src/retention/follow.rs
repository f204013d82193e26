//! Makes the rules of some footage follow its path: to new settings, to a new name, and to a new place. Pure.

use weft_config::Config;
use weft_config::record::RecordConfig;
use weft_proto::id::PathName;

use super::memory::{ChangeContext, FOREVER, RetentionMemory, RetentionSetting, Tier};
use super::rules::{DeletionOptions, RenamedFootage, SeriesRules, UploadRules};

/// A path that has lost its entry. The configuration forgets that when the name is used again.
#[derive(Clone, Debug)]
pub(super) struct PathRemoval {
    pub(super) path: PathName,
    pub(super) renamed_to: Option<PathName>,
    pub(super) at_micros: i64,
}

/// Applies one configuration to rules.
#[derive(Clone, Copy)]
pub(super) struct Follower<'a> {
    pub(super) config: &'a Config,
    pub(super) tier: Tier,
    pub(super) revision: u64,
    /// The notes could not be read, so footage may have had any retention.
    pub(super) is_lost: bool,
}

impl Follower<'_> {
    /// The rules for footage that has had none.
    pub(super) fn begin(&self, path: &PathName) -> Option<SeriesRules> {
        let mut rules = SeriesRules::new(self.new_memory(path, self.tier)?, DeletionOptions::default());
        self.take_settings(&mut rules, path, true);
        Some(rules)
    }

    /// Updates the rules of the footage under a name. `is_current` tells whether new footage goes to the same place.
    pub(super) fn follow(&self, rules: &mut SeriesRules, name: &PathName, removed: &[PathRemoval], is_current: bool) {
        let paths = &self.config.paths;
        for PathRemoval { path, renamed_to, at_micros } in removed {
            for footage in rules.renamed.iter_mut().filter(|footage| footage.to == path.as_str()) {
                self.move_on(footage, path, renamed_to.as_ref());
            }
            if path == name {
                // A path that has taken the name may have recorded since.
                let before_micros = if paths.has_name(name) { *at_micros } else { FOREVER };
                self.lose_entry(rules, name, renamed_to.as_ref(), before_micros);
            }
        }
        if paths.lacks_name(name) {
            self.lose_entry(rules, name, paths.renamed_to(name), FOREVER);
        }
        for footage in &mut rules.renamed {
            self.follow_renamed(footage);
        }
        self.take_settings(rules, name, is_current);
    }

    /// Lets the defaults decide about space too for footage without a path. This is not stored.
    pub(super) fn add_defaults(&self, rules: &mut SeriesRules, path: &PathName) {
        let defaults = &self.config.default_record;
        if defaults.deletes_oldest && self.config.paths.record(path).is_none() {
            rules.options.deletes_oldest = true;
            rules.options.deletes_before_upload |= defaults.deletes_before_upload;
        }
        for RenamedFootage { to, rules, .. } in &mut rules.renamed {
            if let Ok(to) = PathName::new(to) {
                self.add_defaults(rules, &to);
            }
        }
    }

    fn lose_entry(&self, rules: &mut SeriesRules, name: &PathName, renamed_to: Option<&PathName>, before_micros: i64) {
        let is_new = rules.retention.follows_entry(name);
        // Notes that were stored before 0.5.0 record a rename as a deletion.
        let was_missed = rules.retention.is_vacated() && rules.renamed.is_empty();
        if renamed_to.is_some() && (is_new || was_missed) {
            // The node may have been stopped, so the footage of a named entry counts as in step wherever it is.
            let own = SeriesRules { renamed: Vec::new(), is_in_step: is_new, ..rules.clone() };
            let mut footage = RenamedFootage { before_micros, to: name.to_string(), rules: own };
            self.move_on(&mut footage, name, renamed_to);
            rules.renamed.push(footage);
        }
        rules.memories().for_each(|memory| memory.vacate(name));
    }

    /// Notes that the path which some footage follows has been renamed again, or deleted.
    fn move_on(&self, footage: &mut RenamedFootage, from: &PathName, renamed_to: Option<&PathName>) {
        let Some(to) = renamed_to else { return footage.rules.memories().for_each(|memory| memory.vacate(from)) };
        footage.to = to.to_string();
        footage.rules.memories().for_each(|memory| memory.rename(to, &self.config.paths));
    }

    fn follow_renamed(&self, footage: &mut RenamedFootage) {
        let paths = &self.config.paths;
        let Ok(mut path) = PathName::new(&footage.to) else { return };
        if paths.lacks_name(&path) {
            let next = paths.renamed_to(&path);
            self.move_on(footage, &path, next);
            path = next.cloned().unwrap_or(path);
        }
        self.take_settings(&mut footage.rules, &path, false);
    }

    /// Footage without a path keeps its last settings.
    fn take_settings(&self, rules: &mut SeriesRules, path: &PathName, is_current: bool) {
        let paths = &self.config.paths;
        let is_in_step = std::mem::take(&mut rules.is_in_step);
        let Some(setting) = RetentionSetting::of(paths, path, self.tier) else { return };
        let change = ChangeContext { path, paths, revision: self.revision, is_in_step };
        rules.retention.update(setting, change);
        rules.is_in_step = !is_current;

        let record = self.config.record(path);
        // Files that a publisher's clock has named stay among the others, and their names never tell their age.
        let uses_capture_time = rules.options.uses_capture_time || is_current && record.uses_capture_time;
        rules.options = DeletionOptions { uses_capture_time, ..options_of(record) };
        if self.tier == Tier::Disk {
            rules.upload = self.upload_rules(rules.upload.take(), change);
        }
    }

    fn upload_rules(&self, earlier: Option<UploadRules>, change: ChangeContext<'_>) -> Option<UploadRules> {
        let Some(target) = self.config.record(change.path).upload() else {
            // The bound covers all dates until it is settled.
            return earlier.map(|it| UploadRules { until_micros: it.until_micros.or(Some(FOREVER)), ..it });
        };
        let mut memory = earlier.map(|it| it.retention).or_else(|| self.new_memory(change.path, Tier::Storage))?;
        memory.update(RetentionSetting::of(change.paths, change.path, Tier::Storage)?, change);
        Some(UploadRules::new(target.identity(), memory))
    }

    fn new_memory(&self, path: &PathName, tier: Tier) -> Option<RetentionMemory> {
        let setting = RetentionSetting::of(&self.config.paths, path, tier)?;
        let begin = if self.is_lost { RetentionMemory::lost } else { RetentionMemory::new };
        Some(begin(setting, self.revision).of_camera(path, &self.config.paths))
    }
}

impl SeriesRules {
    pub(super) fn memories(&mut self) -> impl Iterator<Item = &mut RetentionMemory> {
        [&mut self.retention].into_iter().chain(self.upload.as_mut().map(|upload| &mut upload.retention))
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
