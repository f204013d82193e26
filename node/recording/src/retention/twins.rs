//! Two paths are twins if a symbolic link gives them the same files, as `cam` -> `disk2/cam` does. Nothing tells which
//! of the names is in use, so both are listed, and a file goes only if its twin's rules allow that too. Blocks.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use weft_proto::id::PathName;

use super::memory::FOREVER;
use super::notes::{AppliedRules, RetentionNotes};
use super::rules::{EvictionRank, SegmentFacts, SeriesRules};
use super::scan::{DiskScan, ScanGoal, ScannedSeries};
use crate::files::FoundSegment;
use crate::local::Series;

/// Another name for the files of a series.
pub(super) struct Twin {
    pub(super) series: Series,
    pub(super) applied: Option<AppliedRules>,
    /// It shares the footage before this date, which is [`FOREVER`] while the link exists.
    pub(super) before_micros: i64,
}

/// All series of a path below one root.
struct FoundFootage<'a> {
    /// The paths that share files with it now.
    linked: Vec<&'a PathName>,
    oldest: i64,
    /// A date after its newest segment.
    horizon: i64,
}

/// Notes the twins among the series that a scan has found, and the end of earlier ones. Returns whether any has changed.
pub(super) fn note_twins(notes: &mut BTreeMap<PathBuf, RetentionNotes>, found: &[ScannedSeries], now: i64) -> bool {
    let real_names: Vec<_> = found.iter().map(|scanned| scanned.series.real_name()).collect();
    let mut names = BTreeMap::<_, Vec<&PathName>>::new();
    for (scanned, real_name) in found.iter().zip(&real_names) {
        names.entry(real_name).or_default().push(&scanned.series.path);
    }
    let mut footage = BTreeMap::new();
    for (ScannedSeries { series, oldest, newest, .. }, real_name) in found.iter().zip(&real_names) {
        let empty = FoundFootage { linked: Vec::new(), oldest: FOREVER, horizon: now };
        let all = footage.entry((&series.place.root, &series.path)).or_insert(empty);
        all.linked.extend(names[real_name].iter().filter(|name| **name != &series.path));
        all.oldest = all.oldest.min(*oldest);
        all.horizon = all.horizon.max(newest.saturating_add(1));
    }

    let mut is_changed = false;
    for ((root, path), FoundFootage { linked, oldest, horizon }) in footage {
        let noted = &mut notes.entry(root.clone()).or_default().twins;
        let earlier = noted.remove(path.as_str()).unwrap_or_default();
        let end_of = |before: i64| if before == FOREVER { horizon } else { before };
        let mut twins: BTreeMap<_, _> = earlier.iter().map(|(twin, before)| (twin.clone(), end_of(*before))).collect();
        twins.retain(|_, before| oldest < *before);
        twins.extend(linked.into_iter().map(|twin| (twin.to_string(), FOREVER)));
        is_changed |= twins != earlier;
        if !twins.is_empty() {
            noted.insert(path.to_string(), twins);
        }
    }
    is_changed
}

impl DiskScan<'_> {
    /// The earliest rank at which a twin lets a segment go, or `None` if it keeps it. `rules` are the segment's own.
    pub(super) fn rank_by_twin(
        &self,
        twin: &Twin,
        (series, rules): (&Series, &SeriesRules),
        segment: &FoundSegment,
        goal: ScanGoal<'_>,
    ) -> Option<EvictionRank> {
        let file = segment.file.replacen(&series.folder(), &twin.series.folder(), 1);
        if self.retention.files.is_open(&file) {
            return None;
        }
        // A path with an entry of its own goes before one that matches a pattern, and a retention that deletes goes
        // before a default that does not.
        let priority = |series: &Series, rules: &SeriesRules| {
            (self.config().paths.has_name(&series.path), rules.retention.setting.is_enforced)
        };
        let date = segment.start.unix_micros();
        let applies =
            |its: &SeriesRules| date < twin.before_micros && priority(&twin.series, its) >= priority(series, rules);
        let Some(applied) = twin.applied.as_ref().filter(|applied| applies(applied.rules.at(date))) else {
            return Some(EvictionRank::Expired);
        };
        let its_rules = applied.rules.at(date);
        // Nothing is uploaded under a name that is gone.
        let is_gone = !Path::new(&file).exists();
        let facts = self.facts(its_rules, &FoundSegment { file, is_linked: false, ..*segment }, goal);
        let facts = SegmentFacts { is_uploaded: facts.is_uploaded || is_gone, ..facts };
        self.decide(&applied.rules.followed_path(&twin.series.path, date), its_rules, &facts, goal).1
    }
}
