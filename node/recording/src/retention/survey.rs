//! Judges all segments on this node's disks, and keeps their [notes](super::notes) up to date. Blocks.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use weft_base::sys;
use weft_config::Config;
use weft_proto::id::PathName;

use super::clock::ClockView;
use super::findings::RoundFindings;
use super::memory::Tier;
use super::note_files::forget_empty;
use super::notes::{AppliedRules, ConfigHistory};
use super::rules::{EvictionRank, SegmentFacts, SegmentFate, SeriesRules};
use super::shortlist::Shortlist;
use super::{Release, Retention};
use crate::amount::Amount;
use crate::files::FoundSegment;
use crate::files::zone::{self, ZONE_ERROR_MICROS_MAX};
use crate::local::{Reach, Series, UploadLedger, is_fallback, is_protected};
use crate::problems::DISKS;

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

/// One series during a survey.
struct SurveyedSeries {
    series: Arc<Series>,
    applied: Option<AppliedRules>,
    oldest: i64,
    newest: i64,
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
}
