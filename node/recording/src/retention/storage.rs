//! Deletes the expired segments in one second storage. One node does so for all.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;

use weft_base::json;
use weft_config::Config;
use weft_config::record::KeySource;
use weft_problems::{ProblemCode, SubjectKind};
use weft_proto::id::PathName;

use super::clock::ClockView;
use super::findings::{Deletions, RoundFindings};
use super::follow::Follower;
use super::memory::{FOREVER, RetentionMemory, RetentionSetting, Tier};
use super::notes::{AppliedRules, ConfigHistory, RetentionNotes};
use super::rules::{DeletionOptions, RenamedFootage, SegmentFacts, SegmentFate, SeriesRules};
use super::{Release, Retention};
use crate::amount::{Amount, name_paths};
use crate::bucket::{Bucket, CatalogEntry, Claim, Freshness, found};
use crate::files::NOTES_FILE;
use crate::limits::RECORDING_PAGE_SEGMENTS_MAX;

/// A storage has one layout, so each path has one series there.
const PATTERN: &str = "";

const DAY_MICROS: i64 = 86_400_000_000;

/// One round in one storage.
pub(super) struct StorageRound<'a> {
    pub(super) retention: &'a Retention,
    pub(super) bucket: &'a Arc<Bucket>,
    pub(super) config: &'a Arc<Config>,
    pub(super) revision: u64,
    pub(super) clock: &'a ClockView,
    pub(super) release: Option<&'a Release>,
    /// Otherwise the round only updates the notes and the findings.
    pub(super) deletes: bool,
}

/// A storage's state between rounds.
pub(super) struct StorageState {
    /// The configuration of the last update of the notes, and the paths that have been deleted since.
    previous: Arc<Config>,
    pub(super) removed: Vec<PathName>,
    /// Whether the storage was down a moment ago.
    pub(super) was_down: bool,
    /// The notes, while the storage's own file lacks them.
    unsaved: Option<RetentionNotes>,
}

/// An object that may be past its retention.
pub(super) struct JudgedObject {
    pub(super) entry: CatalogEntry,
    /// The path whose settings it follows.
    pub(super) follows: PathName,
    pub(super) fate: SegmentFate,
}

/// Returns a storage's notes, and whether it has a file for them.
pub(super) async fn read_notes(bucket: &Arc<Bucket>) -> io::Result<(RetentionNotes, bool)> {
    let Some(bytes) = found(bucket.get_small(NOTES_FILE).await)? else {
        return Ok((RetentionNotes::of(None, false), false));
    };
    match json::parse(&bytes) {
        Err(error) if error.kind() == ErrorKind::InvalidData => Ok((RetentionNotes::of(None, true), true)),
        notes => Ok((notes?, true)),
    }
}

impl StorageState {
    pub(super) const fn new(previous: Arc<Config>) -> Self {
        Self { previous, removed: Vec::new(), was_down: false, unsaved: None }
    }
}

impl StorageRound<'_> {
    /// Returns `false` if a change of the configuration has just made footage expire, which is not deleted yet. A path or
    /// an object that fails does not affect the others.
    pub(super) async fn run(self, state: &mut StorageState) -> io::Result<bool> {
        let place = self.bucket.target.identity();
        let mut findings = RoundFindings::default();
        let mut deletions = Deletions::default();
        if self.bucket.current_claim().await? != Claim::Foreign {
            for (path, applied) in self.update_notes(state).await? {
                if self.clean_path(&path, &applied, &mut findings, &mut deletions).await.is_err()
                    && self.bucket.check_up().is_err()
                {
                    break;
                }
            }
        }
        if self.deletes {
            self.retention.report_deletions(&place, Tier::Storage, &deletions, self.release.is_some());
        }
        self.bucket.check_up()?;
        self.retention.report_findings(&place, Tier::Storage, &findings);
        Ok(findings.announced.is_empty())
    }

    /// Returns the paths that have rules.
    async fn update_notes(&self, state: &mut StorageState) -> io::Result<Vec<(PathName, AppliedRules)>> {
        let paths = self.bucket.paths().await?;
        let (stored, has_file) = read_notes(self.bucket).await?;
        let mut notes = state.unsaved.as_ref().unwrap_or(&stored).clone();
        let history = ConfigHistory {
            previous: &state.previous,
            config: self.config,
            revision: self.revision,
            removed: &state.removed,
        };
        let mut all = Vec::new();
        let mut strays = Vec::new();
        for path in paths {
            self.retention.timekeeper.mark_used();
            let Some(applied) = self.rules(&mut notes, &path, history) else {
                strays.push(path);
                continue;
            };
            if applied.rules.has_history()
                && let Ok(Some((oldest, newest, vacant))) = self.dates(&path).await
            {
                let oldest = if applied.rules.options.uses_capture_time { i64::MIN } else { oldest };
                notes.settle((&path, PATTERN), oldest, self.clock.now().max(newest.saturating_add(1)), vacant);
            }
            all.push((path, applied));
        }
        self.report_strays(&strays);
        if self.retention.files.problems.count_raised(ProblemCode::FolderUnreadable) == 0 {
            notes.forget(|noted, _| all.binary_search_by(|(path, _)| path.as_str().cmp(noted)).is_err());
        }
        self.release.inspect(|release| release.apply(&mut notes));
        // Without a retention or a rename nothing is at stake, and the storage may be read-only.
        let has_retention = || {
            all.iter().any(|(_, applied)| {
                applied.rules.retention.setting.after_micros != FOREVER || !applied.rules.renamed.is_empty()
            }) || self.config.paths.records().any(|(_, record)| record.upload_delete_after.is_some())
        };
        let is_saved = match has_file {
            true if stored == notes && !stored.is_lost => true,
            false if notes.paths.is_empty() || !has_retention() => false,
            _ => self.save(&notes).await,
        };
        state.unsaved = (!is_saved && !notes.paths.is_empty()).then_some(notes);
        state.previous = self.config.clone();
        state.removed.clear();
        Ok(all)
    }

    /// Applies a configuration to the notes of a path.
    pub(super) fn rules(
        &self,
        notes: &mut RetentionNotes,
        path: &PathName,
        history: ConfigHistory<'_>,
    ) -> Option<AppliedRules> {
        let is_assigned = |config: &Config, path: &PathName| {
            let target = config.paths.record(path).and_then(|(_, it)| it.upload());
            target.is_some_and(|target| target.identity() == self.bucket.target.identity())
        };
        if !notes.paths.contains_key(path.as_str()) {
            let follower = Follower {
                config: history.config,
                tier: Tier::Storage,
                revision: self.revision,
                is_lost: notes.is_lost,
            };
            let rules = match is_assigned(history.config, path) {
                true => self.rules_with_renames(path, follower),
                false => self.rules_from_disk(path).or_else(|| self.rules_from_registry(path)),
            };
            notes.paths.extend(rules.map(|rules| (path.to_string(), [(PATTERN.to_owned(), rules)].into())));
        }
        notes.apply((path, PATTERN), Tier::Storage, history, is_assigned)
    }

    /// The first rules for a name under which this node also has the footage of a renamed path.
    fn rules_with_renames(&self, path: &PathName, follower: Follower<'_>) -> Option<SeriesRules> {
        let own = follower.begin(path)?;
        let mut renamed: Vec<_> = self.retention.remembered(path).into_iter().flat_map(|rules| rules.renamed).collect();
        renamed.sort_by_key(|footage| footage.before_micros);
        for footage in &mut renamed {
            let followed = PathName::new(&footage.to).ok().and_then(|to| follower.begin(&to));
            footage.rules = followed.unwrap_or_else(|| own.clone());
        }
        (!renamed.is_empty()).then_some(SeriesRules { renamed, ..own })
    }

    /// The rules that this node's files of a path remember for the storage, which may not have noted the path in time.
    fn rules_from_disk(&self, path: &PathName) -> Option<SeriesRules> {
        let in_storage = |rules: &SeriesRules| {
            let upload = rules.upload.as_ref().filter(|upload| upload.storage == self.bucket.target.identity())?;
            Some(SeriesRules {
                is_in_step: rules.is_in_step,
                ..SeriesRules::new(upload.retention.clone(), rules.options)
            })
        };
        self.retention.remembered(path).into_iter().find_map(|on_disk| {
            let rules = on_disk.all().find_map(in_storage)?;
            let renamed = on_disk
                .renamed
                .into_iter()
                .filter_map(|it| Some(RenamedFootage { rules: in_storage(&it.rules)?, ..it }));
            Some(SeriesRules { renamed: renamed.collect(), last_rename: on_disk.last_rename, ..rules })
        })
    }

    /// The rules for the backlog of an edge that has arrived after its path was gone.
    fn rules_from_registry(&self, path: &PathName) -> Option<SeriesRules> {
        let registry = self.retention.buckets.registry();
        let former = &registry.get(&self.bucket.target.identity())?.former_entries;
        let (entry, former) =
            former.get_key_value(path.as_str()).or_else(|| former.get_key_value(self.config.paths.record(path)?.0))?;
        let setting = RetentionSetting {
            after_micros: former.after_micros,
            is_enforced: true,
            entry: entry.clone(),
            source: KeySource::Entry,
        };
        let options = DeletionOptions { uses_capture_time: former.uses_capture_time, ..DeletionOptions::default() };
        Some(SeriesRules::new(RetentionMemory::new(setting, self.revision), options))
    }

    fn report_strays(&self, paths: &[PathName]) {
        let warning = (!paths.is_empty()).then(|| {
            format!(
                "{} has recordings of {}, which no path uploads there and nothing deletes: `weft recordings` lists and \
                 deletes them",
                self.bucket.target,
                name_paths(paths.iter())
            )
        });
        let storage = self.bucket.target.identity();
        let problems = &self.retention.files.problems;
        let remedy = "`weft recordings status` lists the footage";
        problems.set(ProblemCode::FootageUnconfigured, SubjectKind::Storage, &storage, warning, remedy);
    }

    async fn save(&self, notes: &RetentionNotes) -> bool {
        let saved = async { self.bucket.put_small(NOTES_FILE, serde_json::to_vec(notes)?).await }.await;
        let describe = |error| {
            format!("cannot write {NOTES_FILE}: {error}: stored recordings forget their retention at a restart")
        };
        let cause = saved.as_ref().err().map(describe);
        let storage = self.bucket.target.identity();
        let remedy = "check the file's permissions and its disk";
        self.retention.files.problems.set(ProblemCode::BookkeepingFailing, SubjectKind::File, &storage, cause, remedy);
        saved.is_ok()
    }

    /// The start of a path's first day, that of its last segment, and the dates from now until any footage that lies ahead.
    async fn dates(&self, path: &PathName) -> io::Result<Option<(i64, i64, Range<i64>)>> {
        let days = self.bucket.days(path, Freshness::RECENT).await?;
        let Some(((first, _), (last, _))) = days.first().zip(days.last()) else { return Ok(None) };
        let (entries, _) = self.bucket.page(path, *last..last + DAY_MICROS, usize::MAX, Freshness::RECENT).await?;
        let newest = entries.last().map_or(*last, |entry| entry.segment.listed_micros);
        let now = self.clock.now();
        let mut vacant = 0..0;
        if newest > now {
            let (ahead, _) = self.bucket.page(path, now..i64::MAX, 1, Freshness::RECENT).await?;
            vacant = ahead.first().map_or(0..0, |entry| now..entry.segment.listed_micros);
        }
        Ok(Some((*first, newest, vacant)))
    }

    async fn clean_path(
        &self,
        path: &PathName,
        AppliedRules { rules, is_changed }: &AppliedRules,
        findings: &mut RoundFindings,
        deletions: &mut Deletions,
    ) -> io::Result<()> {
        let mut cursor = Some(i64::MIN);
        while let Some(from) = cursor {
            let judged;
            (judged, cursor) = self.judge_page(path, rules, from).await?;
            for object in judged {
                let is_released = self.release.is_some_and(|release| release.covers(&object.follows));
                let is_postponed = *is_changed && !is_released;
                let fate = match object.fate {
                    SegmentFate::Held(_) if is_released => SegmentFate::Delete,
                    fate => fate,
                };
                findings.add(&object.follows, object.entry.bytes, fate, is_postponed);
                if fate == SegmentFate::Delete && self.deletes && !is_postponed {
                    self.delete(path, &object, deletions).await?;
                }
            }
        }
        Ok(())
    }

    /// Judges a page of a path's older objects. Also returns the start of the next page.
    pub(super) async fn judge_page(
        &self,
        path: &PathName,
        rules: &SeriesRules,
        from: i64,
    ) -> io::Result<(Vec<JudgedObject>, Option<i64>)> {
        let shortest = rules.all().map(|rules| rules.retention.setting.after_micros).fold(FOREVER, i64::min);
        if shortest == FOREVER {
            return Ok((Vec::new(), None));
        }
        let uses_capture_time = rules.all().any(|rules| rules.options.uses_capture_time);
        let end = if uses_capture_time { i64::MAX } else { self.clock.now().saturating_sub(shortest) };
        let (entries, next) = self.bucket.page(path, from..end, RECORDING_PAGE_SEGMENTS_MAX, Freshness::RECENT).await?;
        let judge = |entry: CatalogEntry| {
            let (follows, fate) = self.judge(path, rules, &entry);
            JudgedObject { entry, follows, fate }
        };
        Ok((entries.into_iter().map(judge).collect(), next))
    }

    /// Returns the path whose settings an object follows, and its fate.
    pub(super) fn judge(&self, path: &PathName, rules: &SeriesRules, entry: &CatalogEntry) -> (PathName, SegmentFate) {
        let dating = rules.all().find(|rules| rules.options.uses_capture_time).unwrap_or(rules);
        let extent = (entry.segment.listed_micros, entry.segment.summary.duration_micros);
        let facts = dating.stored_facts(extent, entry.uploaded_micros, entry.is_misdated, self.clock);
        let is_pinned = entry.is_protected || self.config.paths.protects(path, extent.0, || extent.1);
        let fate = rules.at(facts.date).judge(&SegmentFacts { is_pinned, ..facts }, self.clock);
        (rules.followed_path(path, facts.date), fate)
    }

    /// Fails if the storage is down, or the path's retention has changed since the round began.
    async fn delete(&self, path: &PathName, object: &JudgedObject, deletions: &mut Deletions) -> io::Result<()> {
        let JudgedObject { entry, follows, .. } = object;
        let setting = |config: &Config| RetentionSetting::of(&config.paths, follows, Tier::Storage);
        if setting(&self.retention.files.config.load()) != setting(self.config) {
            return Err(ErrorKind::Interrupted.into());
        }
        match self.bucket.delete_unprotected(entry).await {
            Ok(true) => deletions.done.add(path, Amount::of(entry.bytes)),
            Ok(false) => {}
            Err(error) => {
                self.bucket.current_claim().await?;
                deletions.fail(path, entry.bytes, error.to_string());
            }
        }
        Ok(())
    }
}
