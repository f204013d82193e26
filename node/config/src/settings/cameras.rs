//! Says which camera footage belongs to. Footage keeps the name under which it was recorded, and a camera may have had
//! several. Dates are Unix microseconds.

use std::collections::BTreeMap;
use std::ops::Range;

use weft_proto::id::PathName;

use super::paths::Paths;

/// The highest `recordSegmentDuration`, and an hour's wait for a keyframe.
const SEGMENT_MICROS_MAX: i64 = 25 * 3_600_000_000;

/// The records about names, parsed.
#[derive(Debug, Default)]
pub(crate) struct NameHistory {
    /// The present name for each former one that is not in use.
    renames: BTreeMap<PathName, PathName>,
    /// The cameras that have had each name, oldest first.
    past: BTreeMap<PathName, Vec<FormerCamera>>,
    last_rename: i64,
}

/// A camera that has given up a name.
#[derive(Clone, Debug)]
pub struct FormerCamera {
    /// Its present name.
    pub camera: PathName,
    /// The date of the rename. It increases with each, and is zero if 0.5.0 made the rename.
    pub renamed_at: i64,
    /// The footage under the name is its own up to this date.
    pub until: i64,
}

/// The footage under one name that starts within some dates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedFootage {
    /// The name of its folder.
    pub name: PathName,
    /// The starts of its segments.
    pub dates: Range<i64>,
}

impl NameHistory {
    pub(crate) fn new(renames: BTreeMap<PathName, PathName>, past: BTreeMap<PathName, Vec<FormerCamera>>) -> Self {
        let last_rename = past.values().flatten().map(|former| former.renamed_at).max().unwrap_or(0);
        Self { renames, past, last_rename }
    }
}

impl Paths {
    /// The present name of a path that has been renamed, while no entry has its old name.
    pub fn renamed_to(&self, name: &PathName) -> Option<&PathName> {
        self.history().renames.get(name).filter(|to| self.has_name(to) && !self.has_name(name))
    }

    /// The former names of a path that are not in use.
    pub fn former_names(&self, name: &PathName) -> impl Iterator<Item = &PathName> {
        self.history().renames.keys().filter(move |from| self.renamed_to(from) == Some(name))
    }

    /// The cameras that have given up a name, oldest first.
    pub fn former_cameras(&self, name: &PathName) -> &[FormerCamera] {
        self.history().past.get(name).map_or(&[], Vec::as_slice)
    }

    /// The highest [`FormerCamera::renamed_at`], or zero.
    pub fn last_rename(&self) -> i64 {
        self.history().last_rename
    }

    /// Whether the footage under a name may be that of a camera with another.
    pub fn was_renamed(&self, name: &PathName) -> bool {
        self.history().past.contains_key(name) || self.renamed_to(name).is_some()
    }

    /// The camera to which the footage of this name and date belongs.
    pub fn camera_of<'a>(&'a self, name: &'a PathName, date: i64) -> &'a PathName {
        self.cameras_under(name).find(|(dates, _)| dates.contains(&date)).map_or(name, |(_, camera)| camera)
    }

    /// The footage that a request for a path concerns: that under its own name first, and then that under earlier ones.
    pub fn footage_of(&self, path: &PathName) -> Vec<NamedFootage> {
        let NameHistory { renames, past, .. } = self.history();
        let earlier = past.keys().chain(renames.keys().filter(|name| !past.contains_key(*name)));
        let mut all: Vec<NamedFootage> = Vec::new();
        for name in [path].into_iter().chain(earlier.filter(|name| *name != path)) {
            // Until a former name is used again, it still leads to what its camera recorded under it.
            let successor = self.renamed_to(path).filter(|_| name == path);
            let own = self.cameras_under(name).filter(|(_, camera)| *camera == path || Some(*camera) == successor);
            for (dates, _) in own {
                match all.last_mut().filter(|last| last.name == *name && last.dates.end == dates.start) {
                    Some(last) => last.dates.end = dates.end,
                    None => all.push(NamedFootage { name: name.clone(), dates }),
                }
            }
        }
        all
    }

    /// Divides all dates among the cameras that have had a name, oldest first.
    pub fn cameras_under<'a>(&'a self, name: &'a PathName) -> impl Iterator<Item = (Range<i64>, &'a PathName)> {
        let former = self.former_cameras(name);
        // A pattern that records the old name has taken it over at the rename, if the date of that is known.
        let latest = self.renamed_to(name).filter(|_| former.is_empty() || !self.is_recorded(name)).unwrap_or(name);
        let mut start = i64::MIN;
        let ends = former.iter().map(|past| (past.until, &past.camera)).chain([(i64::MAX, latest)]);
        ends.filter_map(move |(end, camera)| {
            let dates = start..end;
            start = start.max(end);
            (!dates.is_empty()).then_some((dates, camera))
        })
    }

    /// Whether a stored protection covers the segment with this name and start. Its length is asked for only if it matters.
    pub fn protects(&self, name: &PathName, start: i64, length: impl FnOnce() -> i64) -> bool {
        let camera = self.camera_of(name, start);
        let former_name = Some(name).filter(|name| self.renamed_to(name) == Some(camera));
        let all = [camera].into_iter().chain(former_name).filter_map(|path| self.protections().get(path)).flatten();
        let next = all.filter(|interval| interval.end > start).map(|interval| interval.start.saturating_sub(start));
        next.min().is_some_and(|distance| distance <= 0 || distance < SEGMENT_MICROS_MAX && distance < length())
    }

    /// Whether a publisher of this name would be recorded.
    pub fn is_recorded(&self, name: &PathName) -> bool {
        self.record(name).is_some_and(|(_, record)| record.needs_recorder(false))
    }
}

impl NamedFootage {
    /// The part of an interval within its dates, if there is any.
    pub fn clip(&self, interval: &Range<i64>) -> Option<Range<i64>> {
        Some(self.dates.start.max(interval.start)..self.dates.end.min(interval.end)).filter(|part| !part.is_empty())
    }
}
