//! Makes the rules of some footage follow its path: to new settings, to a new name, and to a new place. Pure.

use weft_config::Config;
use weft_config::record::RecordConfig;
use weft_proto::id::PathName;

use super::memory::{ChangeContext, FOREVER, RetentionMemory, RetentionSetting, Tier};
use super::rules::{DeletionOptions, RenamedFootage, SeriesRules, UploadRules};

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
        Some(SeriesRules { last_rename: self.last_rename(), ..rules })
    }

    /// The rules for footage under a name that has no note. `is_here` tells whether a path records in that place.
    pub(super) fn adopt(&self, name: &PathName, is_here: impl Fn(&PathName) -> bool) -> Option<SeriesRules> {
        let own = is_here(name).then(|| self.begin(name)).flatten();
        let mut renamed = Vec::new();
        for (dates, camera) in self.config.paths.cameras_under(name) {
            if (camera != name || dates.end != FOREVER)
                && (own.is_some() || is_here(camera))
                && let Some(rules) = self.begin(camera)
            {
                let rules = SeriesRules { is_in_step: true, last_rename: None, ..rules };
                renamed.push(RenamedFootage {
                    before_micros: dates.end,
                    vacant_micros: 0..0,
                    to: camera.to_string(),
                    rules,
                });
            }
        }
        let own = own.or_else(|| Some(renamed.last()?.rules.clone()))?;
        Some(SeriesRules { renamed, last_rename: self.last_rename(), ..own })
    }

    /// Updates the rules of the footage under a name. `is_current` tells whether new footage goes to the same place.
    pub(super) fn follow(&self, rules: &mut SeriesRules, name: &PathName, removed: &[PathName], is_current: bool) {
        let paths = &self.config.paths;
        self.follow_new_renames(rules, name);
        for path in removed {
            for footage in rules.renamed.iter_mut().filter(|footage| footage.to == path.as_str()) {
                self.move_on(footage, path, None);
            }
        }
        // 0.5.0 makes renames without a date, and earlier notes record one as a deletion.
        let is_new = rules.retention.follows_entry(name) || rules.retention.is_vacated() && rules.renamed.is_empty();
        if let Some(camera) = paths.renamed_to(name).filter(|_| is_new && paths.lacks_name(name)) {
            self.hand_over(rules, name, camera, FOREVER);
        }
        if paths.lacks_name(name) || removed.contains(name) {
            rules.memories().for_each(|memory| memory.vacate(name));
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

    fn last_rename(&self) -> Option<i64> {
        Some(self.config.paths.last_rename()).filter(|at| *at > 0)
    }

    /// Follows the renames since the last call, however many there were, and even if the names are in use again.
    fn follow_new_renames(&self, rules: &mut SeriesRules, name: &PathName) {
        let paths = &self.config.paths;
        let known = rules.last_rename;
        rules.last_rename = known.max(self.last_rename());
        let since = |name: &PathName| {
            let all = paths.former_cameras(name).iter();
            all.filter(|former| former.renamed_at > known.unwrap_or(0)).cloned().collect::<Vec<_>>()
        };
        for footage in &mut rules.renamed {
            if let Ok(path) = PathName::new(&footage.to)
                && let Some(former) = since(&path).first()
            {
                self.move_on(footage, &path, Some(&former.camera));
                // 0.5.0 may have followed this rename already, so another retention must not count as a decision.
                footage.rules.is_in_step &= known.is_some();
            }
        }
        let renames = since(name);
        for (index, former) in renames.iter().enumerate() {
            // A path that has taken the name may have recorded since.
            let is_reused = paths.has_name(name) || index + 1 < renames.len();
            self.hand_over(rules, name, &former.camera, if is_reused { former.until } else { FOREVER });
        }
    }

    /// Lets the footage before a date follow the camera that has given up its name.
    fn hand_over(&self, rules: &mut SeriesRules, name: &PathName, camera: &PathName, before_micros: i64) {
        // The node may have been stopped, so the footage of a named entry counts as in step wherever it is.
        let is_in_step = rules.retention.follows_entry(name);
        let own = SeriesRules { renamed: Vec::new(), last_rename: None, is_in_step, ..rules.clone() };
        let mut footage = RenamedFootage { before_micros, vacant_micros: 0..0, to: name.to_string(), rules: own };
        self.move_on(&mut footage, name, Some(camera));
        rules.renamed.push(footage);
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
