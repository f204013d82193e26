//! Judges all segments on this node's disks, and keeps their [notes](super::notes) up to date. Blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use weft_base::json;
use weft_base::sys::{self, ReadAccess};
use weft_config::Config;
use weft_proto::id::PathName;
use weft_proto::recording::RecordingFormat;

use super::clock::ClockView;
use super::findings::RoundFindings;
use super::memory::Tier;
use super::notes::{AppliedRules, ConfigHistory, RetentionNotes};
use super::rules::{EvictionRank, SegmentFacts, SegmentFate, SeriesRules};
use super::shortlist::Shortlist;
use super::{Release, Retention};
use crate::amount::Amount;
use crate::files::zone::{self, ZONE_ERROR_MICROS_MAX};
use crate::files::{FoundSegment, NOTES_FILE};
use crate::local::{PlaceUsers, Places, Reach, Series, UploadLedger, is_fallback, is_protected};
use crate::problems::{DISKS, ProblemKind};

/// What a survey looks for.
#[derive(Clone, Copy, Debug)]
pub(super) enum SurveyGoal<'a> {
    /// The expired segments, and the held ones that a release covers.
    Expired(Option<&'a Release>),
    /// The segments that may be given up on a device, up to this rank. Of many, the oldest that have this many bytes.
    Space(u64, EvictionRank, u64),
}

/// A segment that may be deleted.
#[derive(Debug)]
pub(super) struct Candidate {
    pub(super) series: Arc<Series>,
    pub(super) file: String,
    /// See [`ClockView::likely_age`].
    pub(super) age: i64,
    pub(super) bytes: u64,
    pub(super) rank: EvictionRank,
    /// The storage whose confirmation allows the deletion.
    pub(super) confirmed_by: Option<String>,
}

/// What one survey hands to the next.
pub(super) struct SurveyState {
    previous: Arc<Config>,
    /// The notes of each root, and whether its file lacks them.
    roots: BTreeMap<PathBuf, (RetentionNotes, bool)>,
}

/// One series during a survey.
struct SurveyedSeries {
    series: Arc<Series>,
    applied: Option<AppliedRules>,
    oldest: i64,
    newest: i64,
}

impl SurveyState {
    pub(super) const fn new(config: Arc<Config>) -> Self {
        Self { previous: config, roots: BTreeMap::new() }
    }

    fn notes(&self) -> BTreeMap<PathBuf, RetentionNotes> {
        self.roots.iter().map(|(root, (notes, _))| (root.clone(), notes.clone())).collect()
    }
}

impl Retention {
    /// Returns the segments that may be deleted, and the configuration by which they were judged.
    pub(super) fn survey(
        &self,
        clock: &ClockView,
        goal: SurveyGoal<'_>,
    ) -> (Vec<Candidate>, RoundFindings, Arc<Config>) {
        let mut state = self.surveys.lock();
        let begun = Instant::now();
        let revision = self.revision.load(Ordering::Relaxed);
        let config = self.files.config.load_full();
        let previous = std::mem::replace(&mut state.previous, config.clone());
        let removed = &self.take_removed(Tier::Disk);
        let history = ConfigHistory { previous: &previous, config: &config, revision, removed };
        let places = self.places_since(&previous, &config);
        let stored = self.read_notes(&places, &mut state);
        let mut notes = state.notes();
        self.publish_noted(&places, &notes, Some(&previous));
        self.timekeeper.restore(notes.values().flat_map(|notes| &notes.slow_intervals));
        let slow_intervals: Vec<_> = self.timekeeper.read().log.slow_intervals().collect();

        let mut all = BTreeMap::<(usize, PathName, &str), SurveyedSeries>::new();
        let storages = self.buckets.registry();
        let mut candidates = Vec::new();
        let mut shortlist = Shortlist::new(if let SurveyGoal::Space(.., bytes) = goal { bytes } else { 0 });
        let mut findings = RoundFindings::default();
        self.files.visit(&places, Reach::Known, |series, segment| {
            let key = (Arc::as_ptr(&series.place).addr(), series.path.clone(), series.format.extension());
            let surveyed = all.entry(key).or_insert_with(|| {
                let notes = notes.entry(series.place.root.clone()).or_default();
                let mut applied =
                    notes.apply((&series.path, &series.pattern()), Tier::Disk, history, |it| series.is_current_in(it));
                if let Some(AppliedRules { rules, .. }) = &mut applied {
                    let mut known = self.remembered(&series.path);
                    known.push(rules.clone());
                    rules.direct_to(SeriesRules::destination(&known, &series.path, &config.paths, &storages).as_ref());
                }
                let series = Arc::new(series.clone());
                SurveyedSeries { series, applied, oldest: i64::MAX, newest: i64::MIN }
            });
            if let Some(bytes) = self.stranded_bytes(surveyed, &segment, clock) {
                findings.stranded.add(&series.path, Amount::of(bytes));
            }
            let Some(candidate) = self.judge_file(surveyed, segment, clock, goal, &shortlist, &mut findings) else {
                return;
            };
            if candidate.rank == EvictionRank::Oldest {
                shortlist.add(candidate.age, candidate.bytes);
            }
            candidates.push(candidate);
        });
        candidates.retain(|candidate| match candidate.rank {
            EvictionRank::Expired | EvictionRank::Fallback | EvictionRank::Held => true,
            EvictionRank::Oldest => !shortlist.excludes(candidate.age),
            EvictionRank::NotUploaded => !shortlist.is_full(),
        });

        for SurveyedSeries { series, oldest, newest, .. } in all.values() {
            let horizon = clock.now().max(newest.saturating_add(1));
            let notes = notes.entry(series.place.root.clone()).or_default();
            notes.settle((&series.path, &series.pattern()), oldest.saturating_sub(ZONE_ERROR_MICROS_MAX), horizon);
        }
        let found: Vec<&Series> = all.values().map(|surveyed| &*surveyed.series).collect();
        let is_complete = self.report_unreadable();
        for (root, mut notes) in notes {
            if let SurveyGoal::Expired(Some(release)) = goal {
                release.apply(&mut notes);
            }
            if is_complete {
                forget_empty(&mut notes, &root, &places, &found);
            }
            // A node without any must not remove those of another that shares the folder.
            if !slow_intervals.is_empty() {
                notes.slow_intervals.clone_from(&slow_intervals);
            }
            notes.markers = self.files.memory.read(|known| known.markers.clone());
            let is_saved =
                stored.get(&root).is_some_and(|stored| self.save_notes(&root, &notes, stored.as_ref(), &config));
            notes.is_lost &= !is_saved;
            state.roots.insert(root, (notes, !is_saved));
        }
        let notes = state.notes();
        self.publish_noted(&places, &notes, None);
        self.notes.store(Arc::new(notes));
        self.remember_places(&places, &found, is_complete);
        self.files.index.forget_unvisited(begun);
        self.report_findings(DISKS, Tier::Disk, &findings);
        self.has_surveyed.send_replace(true);
        (candidates, findings, config)
    }

    /// The size of a segment that awaits an upload which nothing will make.
    fn stranded_bytes(&self, surveyed: &SurveyedSeries, segment: &FoundSegment, clock: &ClockView) -> Option<u64> {
        let rules = &surveyed.applied.as_ref()?.rules;
        let storage = &rules.upload.as_ref().filter(|upload| upload.is_abandoned)?.storage;
        let is_uploaded = self.files.ledger.confirmation(UploadLedger::id(storage, &segment.file)).is_some();
        if is_uploaded || rules.is_past_storage(segment.start.unix_micros(), clock) {
            return None;
        }
        Some(fs::metadata(&segment.file).ok()?.len())
    }

    fn judge_file(
        &self,
        surveyed: &mut SurveyedSeries,
        mut segment: FoundSegment,
        clock: &ClockView,
        goal: SurveyGoal<'_>,
        shortlist: &Shortlist,
        findings: &mut RoundFindings,
    ) -> Option<Candidate> {
        let AppliedRules { rules, is_changed } = surveyed.applied.as_ref()?;
        let series = &surveyed.series;
        if rules.options.uses_capture_time {
            segment.date_by_last_write().ok()?;
        }
        let named = segment.start.unix_micros();
        surveyed.oldest = surveyed.oldest.min(named);
        surveyed.newest = surveyed.newest.max(named);
        let is_among_oldest = matches!(goal, SurveyGoal::Space(_, rank, _) if rank >= EvictionRank::Oldest)
            && rules.options.deletes_oldest
            && !shortlist.excludes(clock.likely_age(named));
        let takes_young = is_among_oldest || segment.is_fallback && matches!(goal, SurveyGoal::Space(..));
        // No time zone can make a much younger segment expire.
        if !takes_young && rules.is_young(named.saturating_sub(ZONE_ERROR_MICROS_MAX), clock) {
            return None;
        }
        if !rules.options.uses_capture_time {
            zone::correct(&series.place.template, &mut segment);
        }
        let FoundSegment { start, file, is_linked, is_fallback: was_marked } = segment;
        // The index may be older than the removal of a mark.
        let is_fallback = was_marked && is_fallback(&file);
        let date = start.unix_micros();
        if !takes_young && rules.is_young(date, clock) {
            return None;
        }
        let storage = rules.upload.as_ref().map(|upload| &upload.storage);
        let is_uploaded = storage.is_some_and(|storage| match goal {
            SurveyGoal::Expired(_) => self.files.ledger.safety(storage, &file).is_some(),
            SurveyGoal::Space(..) => self.files.ledger.is_confirmed(storage, &file),
        });
        let facts = SegmentFacts {
            date,
            misdated_as: None,
            is_pinned: self.is_pinned(&file),
            is_linked,
            is_fallback,
            is_uploaded,
        };
        let bytes = fs::metadata(&file).ok()?.len();
        let verdict = match (rules.judge(&facts, clock), goal) {
            (SegmentFate::Held(_), SurveyGoal::Expired(Some(release))) if release.covers(&series.path) => {
                SegmentFate::Delete
            }
            (verdict, _) => verdict,
        };
        findings.add(&series.path, bytes, verdict, *is_changed);
        let rank = match goal {
            SurveyGoal::Expired(_) => (verdict == SegmentFate::Delete).then_some(EvictionRank::Expired)?,
            SurveyGoal::Space(device, highest, _) => rules
                .eviction_rank(&facts, clock)
                .filter(|rank| *rank <= highest && sys::fs::device(Path::new(&file)) == Some(device))?,
        };
        let confirmed_by = storage.filter(|_| is_uploaded && !rules.is_past_storage(date, clock)).cloned();
        Some(Candidate { series: series.clone(), file, age: clock.likely_age(date), bytes, rank, confirmed_by })
    }

    pub(super) fn is_pinned(&self, file: &str) -> bool {
        self.files.is_open(file) || is_protected(file)
    }

    /// The places, including those that the previous configuration used.
    fn places_since(&self, previous: &Config, config: &Arc<Config>) -> Arc<Places> {
        if !std::ptr::eq(previous, &**config) {
            let recorded =
                previous.paths.records().filter(|(_, record)| record.enabled || record.delete_after.is_some());
            let templates: BTreeSet<_> = recorded.filter_map(|(_, record)| record.template.as_ref().ok()).collect();
            let existing =
                templates.into_iter().filter(|template| Path::new(&template.root(None).folder).join(".").is_dir());
            let texts: Vec<_> = existing.map(ToString::to_string).collect();
            self.files.memory.change(|known| known.record_paths.extend(texts));
        }
        self.files.current_places(config)
    }

    /// Reads the notes of all roots. Returns the content of each file that may be replaced, or `None` if there is none.
    fn read_notes(&self, places: &Places, state: &mut SurveyState) -> BTreeMap<PathBuf, Option<RetentionNotes>> {
        let roots: BTreeSet<_> = places.all.iter().map(|place| &place.root).collect();
        state.roots.retain(|root, _| roots.contains(root));
        let mut stored = BTreeMap::new();
        for root in roots {
            let file = root.join(NOTES_FILE);
            let read = json::read::<RetentionNotes>(&file);
            let known = state.roots.remove(root).filter(|(_, is_unsaved)| *is_unsaved || read.is_err());
            let notes = known.map_or_else(
                || RetentionNotes::of(read.as_ref().ok().cloned().flatten(), read.is_err()),
                |(notes, _)| notes,
            );
            self.files.memory.change(|known| {
                for (storage, id) in &notes.markers {
                    known.markers.entry(storage.clone()).or_insert_with(|| id.clone());
                }
            });
            match read {
                Ok(content) => drop(stored.insert(root.clone(), content)),
                Err(error) => {
                    if error.kind() == ErrorKind::InvalidData {
                        stored.insert(root.clone(), Some(RetentionNotes::default()));
                    }
                    let name = file.display().to_string();
                    let message =
                        format!("cannot read {name}: {error}: recordings whose retention is unknown are held");
                    self.files.problems.warn(ProblemKind::Bookkeeping, &name, &message);
                }
            }
            state.roots.insert(root.clone(), (notes, true));
        }
        stored
    }

    /// Changes the notes of a root between two surveys.
    pub(super) fn change_notes(
        &self,
        state: &mut SurveyState,
        root: &Path,
        change: impl FnOnce(&mut RetentionNotes),
    ) -> io::Result<()> {
        let file = root.join(NOTES_FILE);
        let stored = json::read::<RetentionNotes>(&file)?;
        let unsaved = state.roots.get(root).filter(|(_, is_unsaved)| *is_unsaved).map(|(notes, _)| notes.clone());
        let mut notes = RetentionNotes::of(unsaved.or_else(|| stored.clone()), false);
        change(&mut notes);
        if stored.as_ref() != Some(&notes) {
            json::write(&file, &notes, ReadAccess::All)?;
            state.roots.insert(root.to_owned(), (notes, false));
            self.notes.store(Arc::new(state.notes()));
        }
        Ok(())
    }

    /// Returns whether the file is up to date.
    fn save_notes(
        &self,
        root: &Path,
        notes: &RetentionNotes,
        stored: Option<&RetentionNotes>,
        config: &Config,
    ) -> bool {
        let file = root.join(NOTES_FILE);
        // A node that is asked neither to record nor to delete leaves the folder alone.
        let is_active = || config.paths.records().any(|(_, record)| record.enabled || record.delete_after.is_some());
        let saved = match stored {
            None if notes.paths.is_empty() => Ok(()),
            None if !is_active() => return false,
            Some(_) if notes.paths.is_empty() => fs::remove_file(&file),
            Some(stored) if stored == notes => Ok(()),
            _ => json::write(&file, notes, ReadAccess::All),
        };
        let name = file.display().to_string();
        let describe =
            |error: &io::Error| format!("cannot write {name}: {error}: recordings forget their retention at a restart");
        self.files.problems.update(ProblemKind::Bookkeeping, &name, saved.as_ref().err().map(describe));
        saved.is_ok()
    }

    /// Tells the search which paths to look for besides the configured ones: the noted ones, and the `previous` ones.
    fn publish_noted(&self, places: &Places, notes: &BTreeMap<PathBuf, RetentionNotes>, previous: Option<&Config>) {
        let mut noted = BTreeMap::<_, BTreeSet<PathName>>::new();
        for place in &places.all {
            let is_here = |pattern: &String| pattern.rsplit_once('.').is_some_and(|(stem, _)| stem == place.pattern);
            let paths = notes.get(&place.root).into_iter().flat_map(|notes| &notes.paths);
            let paths =
                paths.filter(|(_, series)| series.keys().any(is_here)).filter_map(|(path, _)| PathName::new(path).ok());
            noted.entry(place.template.clone()).or_default().extend(paths);
        }
        if let Some(previous) = previous.filter(|previous| !std::ptr::eq(*previous, &*places.config)) {
            let narrow: BTreeSet<_> =
                places.all.iter().filter(|it| it.users != PlaceUsers::Many).map(|it| &it.template).collect();
            for path in previous.paths.names() {
                let template = previous.record(&path).template.as_ref().ok().map(|template| template.for_search());
                if let Some(template) = template.filter(|template| narrow.contains(template)) {
                    noted.entry(template).or_default().insert(path);
                }
            }
        }
        *self.files.noted.lock() = noted;
    }

    /// Remembers the places that have segments, and forgets the unused ones that are there but have none.
    fn remember_places(&self, places: &Places, found: &[&Series], is_complete: bool) {
        if !found.is_empty() {
            self.timekeeper.mark_used();
        }
        let filled: BTreeSet<String> = found
            .iter()
            .map(|series| &series.place.template)
            .collect::<BTreeSet<_>>()
            .into_iter()
            .map(ToString::to_string)
            .collect();
        let unused = places.all.iter().filter(|place| {
            is_complete
                && place.users == PlaceUsers::None
                && place.root.is_dir()
                && self.files.lost_disk(place).is_none()
        });
        // The survey has not visited footage without rules.
        let emptied = unused.filter_map(|place| {
            let text = place.template.to_string();
            let is_in_doubt = !filled.contains(&text) && self.files.memory.read(|it| it.record_paths.contains(&text));
            (is_in_doubt && self.files.paths_in(places, place).is_empty()).then_some(text)
        });
        let emptied: Vec<_> = emptied.collect();
        self.files.memory.change(|known| {
            known.record_paths.retain(|text| !emptied.contains(text));
            known.record_paths.extend(filled);
        });
    }

    /// Returns whether all folders could be read.
    fn report_unreadable(&self) -> bool {
        let unreadable = self.files.index.take_unreadable();
        let subject = |folder: &str| format!("{DISKS}: {folder}");
        let is_over =
            |known: &str| known.strip_prefix(&subject("")).is_some_and(|folder| !unreadable.contains_key(folder));
        self.files.problems.resolve_if(ProblemKind::Unreadable, is_over);
        for (folder, error) in &unreadable {
            let message = format!("cannot list the folder {folder}, so it is skipped: {error}");
            self.files.problems.warn(ProblemKind::Unreadable, &subject(folder), &message);
        }
        unreadable.is_empty()
    }

    /// The rules that the series of a path had in the last survey.
    pub(super) fn remembered(&self, path: &PathName) -> Vec<SeriesRules> {
        let notes = self.notes.load();
        notes.values().filter_map(|notes| notes.paths.get(path.as_str())).flat_map(BTreeMap::values).cloned().collect()
    }

    pub(super) fn rules_of<T>(&self, series: &Series, read: impl FnOnce(&SeriesRules) -> T) -> Option<T> {
        self.notes.load().get(&series.place.root)?.paths.get(series.path.as_str())?.get(&series.pattern()).map(read)
    }
}

/// Notes about places that this node does not search may be another installation's, and stay.
fn forget_empty(notes: &mut RetentionNotes, root: &Path, places: &Places, found: &[&Series]) {
    let here = places.all.iter().filter(|place| place.root == root);
    let formats = [RecordingFormat::Fmp4, RecordingFormat::Mpegts];
    let searched: BTreeSet<_> =
        here.flat_map(|place| formats.map(|format| format!("{}.{}", place.pattern, format.extension()))).collect();
    let filled: BTreeSet<_> = found
        .iter()
        .filter(|series| series.place.root == root)
        .map(|series| (series.path.as_str(), series.pattern()))
        .collect();
    notes.forget(|path, pattern| searched.contains(pattern) && !filled.contains(&(path, pattern.to_owned())));
}
