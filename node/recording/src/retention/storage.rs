//! Deletes the expired segments in one second storage. One node does so for all.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::sync::Arc;

use weft_base::json;
use weft_config::Config;
use weft_config::record::KeySource;
use weft_problems::{ProblemCode, SubjectKind};
use weft_proto::id::PathName;

use super::clock::ClockView;
use super::findings::{Deletions, RoundFindings};
use super::memory::{FOREVER, RetentionMemory, RetentionSetting, Tier};
use super::notes::{AppliedRules, ConfigHistory, RetentionNotes};
use super::rules::{DeletionOptions, SegmentFacts, SegmentFate, SeriesRules};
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
    /// The configuration of the last round that succeeded, and the paths that have lost their entries since.
    previous: Arc<Config>,
    pub(super) removed: BTreeSet<PathName>,
    /// Whether the storage was down a moment ago.
    pub(super) was_down: bool,
    /// The notes, while the storage's own file lacks them.
    unsaved: Option<RetentionNotes>,
}

impl StorageState {
    pub(super) const fn new(previous: Arc<Config>) -> Self {
        Self { previous, removed: BTreeSet::new(), was_down: false, unsaved: None }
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
        state.previous = self.config.clone();
        state.removed.clear();
        Ok(findings.announced.is_empty())
    }

    /// Returns the paths that have rules.
    async fn update_notes(&self, state: &mut StorageState) -> io::Result<Vec<(PathName, AppliedRules)>> {
        let paths = self.bucket.paths().await?;
        let stored = match found(self.bucket.get_small(NOTES_FILE).await)?.map(|bytes| json::parse(&bytes)).transpose()
        {
            Err(error) if error.kind() == ErrorKind::InvalidData => Err(()),
            stored => Ok(stored?),
        };
        let mut notes =
            state.unsaved.clone().unwrap_or_else(|| RetentionNotes::of(stored.clone().ok().flatten(), stored.is_err()));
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
            let is_assigned = |config: &Config| {
                let target = config.paths.record(&path).and_then(|(_, it)| it.upload());
                target.is_some_and(|target| target.identity() == self.bucket.target.identity())
            };
            if !notes.paths.contains_key(path.as_str())
                && !is_assigned(self.config)
                && let Some(rules) = self.rules_from_disk(&path).or_else(|| self.rules_from_registry(&path))
            {
                notes.paths.insert(path.to_string(), [(PATTERN.to_owned(), rules)].into());
            }
            let Some(applied) = notes.apply((&path, PATTERN), Tier::Storage, history, is_assigned) else {
                strays.push(path);
                continue;
            };
            if applied.rules.retention.has_promises()
                && let Ok(Some((oldest, newest))) = self.dates(&path).await
            {
                let oldest = if applied.rules.options.uses_capture_time { i64::MIN } else { oldest };
                notes.settle((&path, PATTERN), oldest, self.clock.now().max(newest.saturating_add(1)));
            }
            all.push((path, applied));
        }
        self.report_strays(&strays);
        if self.retention.files.problems.count_raised(ProblemCode::FolderUnreadable) == 0 {
            notes.forget(|noted, _| all.binary_search_by(|(path, _)| path.as_str().cmp(noted)).is_err());
        }
        self.release.inspect(|release| release.apply(&mut notes));
        // Without a retention nothing is at stake, and the storage may be read-only.
        let has_retention = || {
            all.iter().any(|(_, applied)| applied.rules.retention.setting.after_micros != FOREVER)
                || self.config.paths.records().any(|(_, record)| record.upload_delete_after.is_some())
        };
        let is_saved = match &stored {
            Ok(Some(stored)) if *stored == notes => true,
            Ok(None) if notes.paths.is_empty() || !has_retention() => false,
            _ => self.save(&notes).await,
        };
        state.unsaved = (!is_saved && !notes.paths.is_empty()).then_some(notes);
        Ok(all)
    }

    /// What this node's files of a path remember about the storage, which may not have noted the path in time.
    fn rules_from_disk(&self, path: &PathName) -> Option<SeriesRules> {
        self.retention.remembered(path).into_iter().find_map(|rules| {
            let upload = rules.upload.filter(|upload| upload.storage == self.bucket.target.identity())?;
            Some(SeriesRules { retention: upload.retention, upload: None, options: rules.options })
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
        Some(SeriesRules { retention: RetentionMemory::new(setting, self.revision), upload: None, options })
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

    /// The start of a path's first day, and that of its last segment.
    async fn dates(&self, path: &PathName) -> io::Result<Option<(i64, i64)>> {
        let days = self.bucket.days(path, Freshness::RECENT).await?;
        let Some(((first, _), (last, _))) = days.first().zip(days.last()) else { return Ok(None) };
        let (entries, _) = self.bucket.page(path, *last..last + DAY_MICROS, usize::MAX, Freshness::RECENT).await?;
        Ok(Some((*first, entries.last().map_or(*last, |entry| entry.segment.listed_micros))))
    }

    async fn clean_path(
        &self,
        path: &PathName,
        AppliedRules { rules, is_changed }: &AppliedRules,
        findings: &mut RoundFindings,
        deletions: &mut Deletions,
    ) -> io::Result<()> {
        let after = rules.retention.setting.after_micros;
        let is_released = self.release.is_some_and(|release| release.covers(path));
        let is_postponed = *is_changed && !is_released;
        let end = if rules.options.uses_capture_time { i64::MAX } else { self.clock.now().saturating_sub(after) };
        let mut cursor = Some(i64::MIN).filter(|_| after != FOREVER);
        while let Some(from) = cursor {
            let entries;
            (entries, cursor) =
                self.bucket.page(path, from..end, RECORDING_PAGE_SEGMENTS_MAX, Freshness::RECENT).await?;
            for entry in entries {
                let facts = rules.stored_facts(
                    entry.segment.listed_micros,
                    entry.uploaded_micros,
                    entry.is_misdated,
                    self.clock,
                );
                let verdict = match rules.judge(&SegmentFacts { is_pinned: entry.is_protected, ..facts }, self.clock) {
                    SegmentFate::Held(_) if is_released => SegmentFate::Delete,
                    verdict => verdict,
                };
                findings.add(path, entry.bytes, verdict, is_postponed);
                if verdict == SegmentFate::Delete && self.deletes && !is_postponed {
                    self.delete(path, &entry, deletions).await?;
                }
            }
        }
        Ok(())
    }

    /// Fails if the storage is down, or the path's retention has changed since the round began.
    async fn delete(&self, path: &PathName, entry: &CatalogEntry, deletions: &mut Deletions) -> io::Result<()> {
        let setting = |config: &Config| RetentionSetting::of(&config.paths, path, Tier::Storage);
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
