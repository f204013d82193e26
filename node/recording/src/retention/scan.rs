//! Judges the segments on this node's disks, and changes nothing. Cleanups and plans both use it. Blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use weft_base::sys;
use weft_config::Config;
use weft_proto::id::PathName;

use super::clock::ClockView;
use super::findings::RoundFindings;
use super::memory::{FOREVER, Tier};
use super::notes::{AppliedRules, ConfigHistory, RetentionNotes};
use super::rules::{EvictionRank, SegmentFacts, SegmentFate, SeriesRules};
use super::shortlist::Shortlist;
use super::twins::{Twin, note_twins};
use super::{Release, Retention};
use crate::amount::Amount;
use crate::files::FoundSegment;
use crate::files::zone::{self, ZONE_ERROR_MICROS_MAX};
use crate::local::{Places, Reach, Series, is_fallback};

/// The segments that a scan looks for.
#[derive(Clone, Copy, Debug)]
pub(super) enum ScanGoal<'a> {
    /// The expired segments, and the held ones that a release covers.
    Expired(Option<&'a Release>),
    /// The segments that will be expired or held once they are uploaded.
    Overdue,
    /// The segments that may be given up on a device. Of many, the oldest that have this many bytes.
    Space { device: u64, bytes: u64 },
}

impl ScanGoal<'_> {
    /// The fate of a segment that follows `path`, once the scan's release is taken into account.
    fn after_release(self, path: &PathName, fate: SegmentFate) -> SegmentFate {
        match (fate, self) {
            (SegmentFate::Held(_), Self::Expired(Some(release))) if release.covers(path) => SegmentFate::Delete,
            _ => fate,
        }
    }
}

/// A segment that a scan was looking for.
#[derive(Debug)]
pub(super) struct Candidate {
    pub(super) series: Arc<Series>,
    /// The path whose settings it follows.
    pub(super) follows: PathName,
    pub(super) file: String,
    pub(super) date: i64,
    /// See [`ClockView::likely_age`].
    pub(super) age: i64,
    pub(super) bytes: u64,
    pub(super) rank: EvictionRank,
    pub(super) awaits_upload: bool,
    /// A link may lead to its folder, which must then stay.
    pub(super) has_twin: bool,
    /// The storage whose confirmation allows the deletion.
    pub(super) confirmed_by: Option<String>,
}

/// The inputs of a scan.
pub(super) struct DiskScan<'a> {
    pub(super) retention: &'a Retention,
    pub(super) places: &'a Places,
    pub(super) clock: &'a ClockView,
    pub(super) history: ConfigHistory<'a>,
    /// The configuration after a change that is only planned.
    pub(super) planned: Option<&'a Config>,
    pub(super) notes: BTreeMap<PathBuf, RetentionNotes>,
    /// See [`Retention::proven_storages`].
    pub(super) proven: BTreeSet<String>,
}

pub(super) struct ScanResult {
    pub(super) candidates: Vec<Candidate>,
    pub(super) findings: RoundFindings,
    pub(super) series: Vec<ScannedSeries>,
    /// The notes with the configuration applied.
    pub(super) notes: BTreeMap<PathBuf, RetentionNotes>,
}

pub(super) struct ScannedSeries {
    pub(super) series: Arc<Series>,
    applied: Option<AppliedRules>,
    twins: Vec<Twin>,
    pub(super) oldest: i64,
    pub(super) newest: i64,
    /// The earliest date that is not in the past.
    pub(super) first_ahead: Option<i64>,
}

impl DiskScan<'_> {
    /// The configuration by which footage is judged.
    pub(super) fn config(&self) -> &Config {
        self.planned.unwrap_or(self.history.config)
    }

    pub(super) fn run(&self, goal: ScanGoal<'_>) -> ScanResult {
        let now = self.clock.now();
        let mut result = self.run_with(self.notes.clone(), goal);
        if !note_twins(&mut result.notes, &result.series, now) {
            return result;
        }
        let mut notes = self.notes.clone();
        note_twins(&mut notes, &result.series, now);
        self.run_with(notes, goal)
    }

    fn run_with(&self, mut notes: BTreeMap<PathBuf, RetentionNotes>, goal: ScanGoal<'_>) -> ScanResult {
        let twins: BTreeMap<_, _> = notes.iter().map(|(root, notes)| (root.clone(), notes.twins.clone())).collect();
        let mut applied = BTreeMap::new();
        let mut rules_of =
            |series: &Series| applied.entry(series.key()).or_insert_with(|| self.rules(series, &mut notes)).clone();
        let mut all = BTreeMap::new();
        let mut candidates = Vec::new();
        let mut findings = RoundFindings::default();
        let mut shortlist = Shortlist::new(if let ScanGoal::Space { bytes, .. } = goal { bytes } else { u64::MAX });
        self.retention.files.visit(self.places, Reach::Known, |series, segment| {
            let scanned = all.entry(series.key()).or_insert_with(|| {
                let noted = twins.get(&series.place.root).and_then(|twins| twins.get(series.path.as_str()));
                let twins = noted.into_iter().flatten().filter_map(|(name, &before_micros)| {
                    let series = Series { path: PathName::new(name).ok()?, ..series.clone() };
                    Some(Twin { applied: rules_of(&series), series, before_micros })
                });
                ScannedSeries {
                    series: Arc::new(series.clone()),
                    twins: twins.collect(),
                    applied: rules_of(series),
                    oldest: i64::MAX,
                    newest: i64::MIN,
                    first_ahead: None,
                }
            });
            if let Some(candidate) = self.judge_file(scanned, segment, goal, &shortlist, &mut findings) {
                if candidate.rank == EvictionRank::Oldest {
                    shortlist.add(candidate.age, candidate.bytes);
                }
                candidates.push(candidate);
            }
        });
        candidates.retain(|candidate| candidate.rank == EvictionRank::Expired || !shortlist.excludes(candidate.age));
        ScanResult { candidates, findings, series: all.into_values().collect(), notes }
    }

    /// Applies the configuration to a copy of the notes. Footage with neither path nor note has no rules.
    pub(super) fn rules(&self, series: &Series, notes: &mut BTreeMap<PathBuf, RetentionNotes>) -> Option<AppliedRules> {
        let path = &series.path;
        let notes = notes.entry(series.place.root.clone()).or_default();
        let is_here = |config: &Config, path: &PathName| series.is_place_of(config, path);
        let mut apply = |history| notes.apply((path, &series.pattern()), Tier::Disk, history, is_here);
        let mut applied = apply(self.history);
        if let Some(planned) = self.planned {
            applied = apply(self.history.followed_by(planned));
        }
        let mut applied = applied.or_else(|| self.rules_without_note(path))?;
        self.direct(&mut applied.rules, path);
        Some(applied)
    }

    /// Adds the state of the storage for which a path's footage waits.
    pub(super) fn direct(&self, rules: &mut SeriesRules, path: &PathName) {
        let mut known = self.retention.remembered(path);
        known.push(rules.clone());
        let target = SeriesRules::destination(&known, path, &self.config().paths, &self.retention.buckets.registry());
        rules.direct_to(target.as_ref(), &self.proven);
    }

    /// A path's footage in a place where this node has never recorded it has no retention, but makes way like the rest.
    fn rules_without_note(&self, path: &PathName) -> Option<AppliedRules> {
        if !self.config().paths.has_name(path) {
            return None;
        }
        let mut rules = SeriesRules::fresh(self.config(), path)?;
        rules.retention.setting.after_micros = FOREVER;
        Some(AppliedRules { rules, is_changed: false })
    }

    fn judge_file(
        &self,
        scanned: &mut ScannedSeries,
        mut segment: FoundSegment,
        goal: ScanGoal<'_>,
        shortlist: &Shortlist,
        findings: &mut RoundFindings,
    ) -> Option<Candidate> {
        let AppliedRules { rules: all_rules, is_changed } = scanned.applied.as_ref()?;
        let series = &scanned.series;
        let clock = self.clock;
        let uses_capture_time = all_rules.all().any(|rules| rules.options.uses_capture_time);
        if uses_capture_time {
            segment.date_by_last_write().ok()?;
        }
        let named = segment.start.unix_micros();
        scanned.oldest = scanned.oldest.min(named);
        scanned.newest = scanned.newest.max(named);
        if named >= clock.now() {
            scanned.first_ahead = Some(scanned.first_ahead.map_or(named, |first| first.min(named)));
        }
        let rules = all_rules.at(named);
        if let Some(bytes) = self.stranded_bytes(rules, &segment) {
            findings.stranded.add(&series.path, Amount::of(bytes));
        }
        // Most files are ruled out by their names alone. No time zone can make a much younger segment expire.
        let takes_young = matches!(goal, ScanGoal::Space { .. })
            && (rules.options.deletes_oldest || segment.is_fallback)
            && !shortlist.excludes(clock.likely_age(named));
        if !takes_young && rules.is_young(named.saturating_sub(ZONE_ERROR_MICROS_MAX), clock) {
            return None;
        }
        if !uses_capture_time {
            zone::correct(&series.place.template, &mut segment);
        }
        let date = segment.start.unix_micros();
        let rules = all_rules.at(date);
        if !takes_young && rules.is_young(date, clock) {
            return None;
        }

        let mut facts = self.facts(rules, &segment, goal);
        // This node may have been away when the marks were set.
        let length = || self.retention.files.length_of(&segment);
        facts.is_pinned = facts.is_pinned || self.history.config.paths.protects(&series.path, date, length);
        let bytes = fs::metadata(&segment.file).ok()?.len();
        let follows = all_rules.followed_path(&series.path, date);
        let (fate, mut rank) = self.decide(&follows, rules, &facts, goal);
        let mut is_changed = *is_changed;
        for twin in &scanned.twins {
            match self.rank_by_twin(twin, (series, rules), &segment, goal) {
                Some(its_rank) => rank = rank.map(|rank| rank.max(its_rank)),
                None if matches!(fate, SegmentFate::Held(_)) => rank = None,
                None => return None,
            }
            is_changed |= twin.applied.as_ref().is_some_and(|applied| applied.is_changed);
        }
        findings.add(&follows, bytes, fate, is_changed);
        if let ScanGoal::Space { device, .. } = goal
            && sys::fs::device(Path::new(&segment.file)) != Some(device)
        {
            return None;
        }
        let rank = rank?;
        // An object that the storage is deleting must not be looked for, or it would be uploaded again.
        let in_storage = goal.after_release(&follows, rules.fate_in_storage(&facts, clock));
        let is_confirmed = facts.is_uploaded && in_storage != SegmentFate::Delete;
        Some(Candidate {
            series: series.clone(),
            follows,
            file: segment.file,
            date,
            age: clock.likely_age(date),
            bytes,
            rank,
            awaits_upload: rules.awaits_upload(&facts, clock),
            has_twin: !scanned.twins.is_empty(),
            confirmed_by: rules.upload.as_ref().and_then(|upload| is_confirmed.then(|| upload.storage.clone())),
        })
    }

    /// Returns a segment's fate, and its rank if the scan is looking for it. `path` is the one that the segment follows.
    pub(super) fn decide(
        &self,
        path: &PathName,
        rules: &SeriesRules,
        facts: &SegmentFacts,
        goal: ScanGoal<'_>,
    ) -> (SegmentFate, Option<EvictionRank>) {
        let fate = goal.after_release(path, rules.judge(facts, self.clock));
        let rank = match (goal, fate) {
            (ScanGoal::Space { .. }, _) => rules.eviction_rank(facts, self.clock),
            (_, SegmentFate::Delete) => Some(EvictionRank::Expired),
            (ScanGoal::Overdue, SegmentFate::Held(_)) => Some(EvictionRank::Oldest),
            _ => None,
        };
        (fate, rank)
    }

    pub(super) fn facts(&self, rules: &SeriesRules, segment: &FoundSegment, goal: ScanGoal<'_>) -> SegmentFacts {
        let ledger = &self.retention.files.ledger;
        let is_uploaded = rules.upload.as_ref().is_some_and(|upload| match goal {
            ScanGoal::Expired(_) => ledger.safety(&upload.storage, &segment.file).is_some(),
            ScanGoal::Overdue if !upload.is_abandoned => true,
            ScanGoal::Overdue | ScanGoal::Space { .. } => ledger.is_confirmed(&upload.storage, &segment.file),
        });
        let mut facts = SegmentFacts {
            date: segment.start.unix_micros(),
            length: 0,
            misdated_as: None,
            is_pinned: self.retention.is_pinned(&segment.file),
            is_linked: segment.is_linked,
            // The index may be older than the removal of a mark.
            is_fallback: segment.is_fallback && is_fallback(&segment.file),
            is_uploaded,
        };
        // The last write dates a file by its end already.
        if !rules.options.uses_capture_time && rules.needs_length(&facts, self.clock) {
            facts.length = self.retention.files.length_of(segment);
        }
        facts
    }

    /// The size of a segment that awaits an upload which nothing will make.
    fn stranded_bytes(&self, rules: &SeriesRules, segment: &FoundSegment) -> Option<u64> {
        let storage = &rules.upload.as_ref().filter(|upload| upload.is_abandoned)?.storage;
        let is_uploaded = self.retention.files.ledger.is_confirmed(storage, &segment.file);
        if is_uploaded || rules.is_past_storage(&self.facts(rules, segment, ScanGoal::Overdue), self.clock) {
            return None;
        }
        Some(fs::metadata(&segment.file).ok()?.len())
    }
}
