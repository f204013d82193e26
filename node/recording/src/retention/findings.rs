//! Sums up what a round has found in one place, and reports it.

use std::collections::BTreeMap;

use tracing::{info, warn};
use weft_problems::{ProblemCode, SubjectKind};
use weft_proto::id::PathName;

use super::Retention;
use super::clock::Opinion;
use super::memory::Tier;
use super::rules::{HoldCause, SegmentFate, WHEN_OFF};
use crate::amount::{Amount, PathAmounts};
use crate::problems::DISKS;

/// A lone node does not count the time for which it was off. Footage that expires this much later for that is no problem.
const TOLERATED_DELAY_MICROS: i64 = 24 * 3600 * 1_000_000;

/// The segments that are older than their retention.
#[derive(Default)]
pub(super) struct RoundFindings {
    held: BTreeMap<HoldCause, PathAmounts>,
    /// By the key that would delete them.
    pub(super) kept: BTreeMap<&'static str, PathAmounts>,
    /// Those that a change of the configuration has just made expire.
    pub(super) announced: PathAmounts,
    /// Segments of any age that await their upload in vain.
    pub(super) stranded: PathAmounts,
}

/// The outcome of deleting expired segments.
#[derive(Default)]
pub(super) struct Deletions {
    pub(super) done: PathAmounts,
    pub(super) failed: PathAmounts,
    pub(super) first_error: Option<String>,
}

/// What the last round left in a place.
#[derive(Clone, Default)]
pub(super) struct Leftovers {
    pub(super) held: PathAmounts,
    /// The part of it that is reported as a problem.
    reported_bytes: u64,
    undeletable: u64,
}

impl RoundFindings {
    pub(super) fn add(&mut self, path: &PathName, bytes: u64, verdict: SegmentFate, is_changed: bool) {
        let amounts = match verdict {
            SegmentFate::Held(cause) => self.held.entry(cause).or_default(),
            SegmentFate::NeedsKey(key) => self.kept.entry(key).or_default(),
            SegmentFate::Delete if is_changed => &mut self.announced,
            SegmentFate::Delete | SegmentFate::Keep => return,
        };
        amounts.add(path, Amount::of(bytes));
    }
}

impl Deletions {
    pub(super) fn fail(&mut self, path: &PathName, bytes: u64, error: String) {
        self.failed.add(path, Amount::of(bytes));
        self.first_error.get_or_insert(error);
    }
}

impl Retention {
    pub(super) fn report_findings(&self, place: &str, tier: Tier, findings: &RoundFindings) {
        let problems = &self.files.problems;
        let key = tier.key();
        let location = location(place, tier);
        let (kind, subject) = self.subject(place, tier);
        if !findings.announced.is_empty() {
            warn!("{} {location} are older than the new `{key}`, and will be deleted", findings.announced);
        }
        let describe = |(cause, amounts): (&HoldCause, &PathAmounts)| match cause {
            HoldCause::Clock => format!(
                "{amounts} are older than `{key}` only by their dates, which come from a clock that is in doubt or was wrong"
            ),
            HoldCause::AbandonedUpload => {
                format!("{amounts} were not uploaded, and no longer can be")
            }
            HoldCause::EarlierRetention => format!("{amounts} keep the longer `{key}` that they had"),
        };
        let mut reported: Vec<_> = findings.held.iter().collect();
        reported.retain(|(cause, amounts)| **cause != HoldCause::Clock || !self.is_briefly_delayed(amounts, tier));
        let reported_bytes = reported.iter().map(|(_, amounts)| amounts.total().bytes).sum();
        let causes: Vec<_> = reported.into_iter().map(describe).collect();
        let advice = "`weft recordings release` deletes them now";
        let warning = (!causes.is_empty())
            .then(|| format!("recordings {location} are held: {}; {advice}", causes.join(", and ")));
        let remedy = "release them, or set the longer retention again, or correct the clock";
        problems.set(ProblemCode::FootageHeld, kind, subject, warning, remedy);
        let mut held = PathAmounts::default();
        findings.held.values().flat_map(|amounts| &amounts.0).for_each(|(path, amount)| held.add(path, *amount));
        self.update_leftovers(place, |leftovers| {
            leftovers.held = held;
            leftovers.reported_bytes = reported_bytes;
        });
        if tier == Tier::Disk {
            problems.resolve_if(ProblemCode::FootageKept, |key| !findings.kept.contains_key(key));
            let stranded = &findings.stranded;
            let warning = (!stranded.is_empty()).then(|| {
                format!(
                    "{stranded} are not uploaded, because their storage is forgotten or their path has left this node's scope"
                )
            });
            let remedy = "restore the `recordUploadPath` or the scope until they are uploaded";
            problems.set(ProblemCode::UploadBacklog, kind, subject, warning, remedy);
        }
        for (key, amounts) in &findings.kept {
            let cause = if *key == WHEN_OFF { "their path has `record: no`" } else { "their folder is a link" };
            let message = format!(
                "recordings older than `recordDeleteAfter` are kept because {cause}: set `{key}: yes` to delete them, or \
                 `recordDeleteAfter: 0s` to keep them; they are {amounts}"
            );
            let remedy = "they use space until then";
            problems.set(ProblemCode::FootageKept, SubjectKind::Setting, key, Some(message), remedy);
        }
    }

    pub(super) fn report_deletions(&self, place: &str, tier: Tier, deletions: &Deletions, is_released: bool) {
        let Deletions { done, failed, first_error } = deletions;
        let location = location(place, tier);
        let (kind, subject) = self.subject(place, tier);
        if !done.is_empty() {
            let Amount { segments, bytes } = done.total();
            self.metrics.expired.inc_by(segments);
            let released = if is_released { ", or were held and have been released" } else { "" };
            info!(segments, bytes, "deleted {done} {location}, which were older than `{}`{released}", tier.key());
        }
        self.metrics.errors.inc_by(failed.total().segments);
        let warning =
            first_error.as_ref().map(|error| format!("cannot delete expired recordings {location}, {failed}: {error}"));
        let remedy = "check the permissions; deleting is retried";
        self.files.problems.set(ProblemCode::FootageUndeletable, kind, subject, warning, remedy);
        self.update_leftovers(place, |leftovers| leftovers.undeletable = failed.total().segments);
    }

    /// Forgets the storages that this node no longer cleans.
    pub(super) fn retain_storages(&self, is_cleaned: impl Fn(&str) -> bool) {
        let is_over = |place: &str| place != DISKS && !is_cleaned(place);
        self.leftovers.lock().retain(|place, _| !is_over(place));
        self.update_leftovers(DISKS, |_| {});
        let problems = &self.files.problems;
        for code in [ProblemCode::FootageHeld, ProblemCode::FootageUndeletable] {
            problems.resolve_if(code, |subject| subject != problems.node() && is_over(subject));
        }
    }

    /// The held footage on this node's disks, and in the storages that it cleans.
    pub(crate) fn held(&self) -> [PathAmounts; 2] {
        let mut held = [PathAmounts::default(), PathAmounts::default()];
        for (place, leftovers) in self.leftovers.lock().iter() {
            leftovers.held.0.iter().for_each(|(path, amount)| held[usize::from(place != DISKS)].add(path, *amount));
        }
        held
    }

    /// Whether nothing shows a wrong clock, and the footage of these paths expires within [`TOLERATED_DELAY_MICROS`] of
    /// its retention.
    fn is_briefly_delayed(&self, held: &PathAmounts, tier: Tier) -> bool {
        let clock = self.timekeeper.read();
        if matches!(clock.opinion, Opinion::Differs(_)) || clock.log.slow_intervals().next().is_some() {
            return false;
        }
        let config = self.files.config.load();
        held.0.keys().all(|path| {
            let record = config.record(path);
            let retention = if tier == Tier::Disk { record.delete_after } else { record.upload_delete_after };
            let retention_micros = retention.unwrap_or_default().as_micros() as i64;
            let overdue_date = clock.now().saturating_sub(retention_micros).saturating_sub(TOLERATED_DELAY_MICROS);
            retention.is_some() && clock.age(overdue_date) >= retention_micros
        })
    }

    /// The subject of a problem with a whole place.
    fn subject<'a>(&'a self, place: &'a str, tier: Tier) -> (SubjectKind, &'a str) {
        if tier == Tier::Disk { (SubjectKind::Node, self.files.problems.node()) } else { (SubjectKind::Storage, place) }
    }

    fn update_leftovers(&self, place: &str, update: impl FnOnce(&mut Leftovers)) {
        let mut all = self.leftovers.lock();
        update(all.entry(place.to_owned()).or_default());
        self.metrics.held_bytes.set(all.values().map(|it| it.reported_bytes).sum::<u64>().cast_signed());
        self.metrics.undeletable.set(all.values().map(|it| it.undeletable).sum::<u64>().cast_signed());
    }
}

fn location(place: &str, tier: Tier) -> String {
    if tier == Tier::Disk {
        "on this node".to_owned()
    } else {
        format!("in {}", place.split('?').next().unwrap_or(place))
    }
}
