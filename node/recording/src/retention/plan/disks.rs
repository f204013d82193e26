//! Tries a change on the disks of this node, with the code that deletes. Blocks.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use weft_base::sys;
use weft_config::{Config, RecordingChange};
use weft_proto::id::PathName;

use super::named_paths;
use crate::amount::Amount;
use crate::retention::eviction::take_evictions;
use crate::retention::rules::EvictionRank;
use crate::retention::scan::{Candidate, DiskScan, ScanGoal};
use crate::retention::{DiskStatus, Retention};
use crate::write::{SpaceNeed, volume_of};

/// Asks a node what a change does to its disks.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct DiskTrial {
    pub(super) change: RecordingChange,
    /// The paths that begin to record, and may do so on this node.
    pub(super) starting: Vec<String>,
    /// See [`PlannedChange::may_try_places`](super::PlannedChange::may_try_places).
    pub(super) may_try_places: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) struct DiskEffects {
    pub(super) footage: Vec<(AffectedFootage, Amount)>,
    pub(super) disks: Vec<DiskStatus>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct AffectedFootage {
    /// The id of its folder, which nodes may share.
    pub(super) folder: String,
    pub(super) path: String,
    /// The path whose settings it follows. 0.5.0 needs it.
    pub(super) follows: String,
    pub(super) fate: PlannedFate,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum PlannedFate {
    Expired,
    Held,
    Evicted,
}

impl Retention {
    /// `earlier` and `planned` are this node's configurations before and after the change, either of which may be in effect.
    /// Without the first, all overdue footage counts.
    pub(super) fn try_on_disks(
        &self,
        trial: &DiskTrial,
        earlier: Option<&Config>,
        planned: &Arc<Config>,
    ) -> DiskEffects {
        let mut places = self.files.places(&self.files.config.load());
        if trial.may_try_places {
            places = Arc::new(places.under(planned.clone()));
        }
        self.preview(&places, Some(planned), |scan| {
            let mut footage = BTreeMap::<_, Amount>::new();
            let mut count = |file: &Candidate, fate| {
                let folder = scan.notes[&file.series.place.root].id.clone();
                let affected = AffectedFootage {
                    folder,
                    path: file.series.path.to_string(),
                    follows: file.follows.to_string(),
                    fate,
                };
                *footage.entry(affected).or_default() += Amount::of(file.bytes);
            };
            let named = named_paths(&trial.change, [&scan.history.config.paths, &planned.paths]);
            if named.is_none_or(|paths| paths.iter().any(|path| scan.has_footage_of(path))) {
                for file in scan.newly_overdue(earlier) {
                    count(
                        &file,
                        if file.rank == EvictionRank::Expired { PlannedFate::Expired } else { PlannedFate::Held },
                    );
                }
            }
            let (evicted, stopping) = scan.evictions();
            for file in evicted.iter().filter(|file| file.rank == EvictionRank::Oldest) {
                count(file, PlannedFate::Evicted);
            }
            let starting: Vec<_> = trial.starting.iter().flat_map(|name| PathName::new(name)).collect();
            let mut disks = if trial.may_try_places { scan.forecast(&starting) } else { Vec::new() };
            // The forecast knows nothing of a disk before its first count.
            if disks.iter().all(|disk| disk.stops_in_seconds.is_none()) {
                disks.extend(stopping);
            }
            DiskEffects { footage: footage.into_iter().collect(), disks }
        })
    }
}

impl DiskScan<'_> {
    /// The segments that expire or are held under the planned configuration, and fare better under an earlier one.
    pub(in crate::retention) fn newly_overdue(&self, earlier: Option<&Config>) -> Vec<Candidate> {
        let mut overdue = self.run(ScanGoal::Overdue).candidates;
        let Some(earlier) = earlier.filter(|_| !overdue.is_empty()) else { return overdue };
        let scan = DiskScan { planned: Some(earlier), notes: self.notes.clone(), proven: self.proven.clone(), ..*self };
        let ranks: BTreeMap<_, _> =
            scan.run(ScanGoal::Overdue).candidates.into_iter().map(|it| (it.file, it.rank)).collect();
        overdue.retain(|Candidate { series, file, rank, .. }| {
            // Once a change has led to files, they have a note, which going back would not remove.
            let is_reached =
                series.is_place_of(self.config(), &series.path) && !series.is_place_of(earlier, &series.path);
            is_reached || ranks.get(file).is_none_or(|before| rank < before)
        });
        overdue
    }

    /// Saves the scan of a large archive when a camera is added.
    fn has_footage_of(&self, path: &PathName) -> bool {
        self.config().paths.footage_of(path).len() > 1
            || self.notes.values().any(|notes| notes.names_following(path).next().is_some())
            || self.retention.files.has_segments(self.places, path)
    }

    /// The segments that go as soon as a recorder asks for its reserve, and the disks on which that is too little.
    fn evictions(&self) -> (Vec<Candidate>, Vec<DiskStatus>) {
        let mut needs = BTreeMap::new();
        for (root, record) in self.places.recorded_roots(self.config()) {
            if let Some((folder, volume)) = volume_of(&root.join("file").to_string_lossy())
                && let Some(device) = sys::fs::device(folder)
                && let need = SpaceNeed::of(&self.retention.files, folder, volume.total_bytes, record)
                && volume.total_bytes > 0
                && volume.free_bytes < need.needed
            {
                needs.insert((device, need.reserve), (need, volume.free_bytes));
            }
        }
        let mut stopping = Vec::new();
        let mut by_name = BTreeMap::new();
        for ((device, _), (need, free)) in needs {
            let mut candidates = self.run(ScanGoal::Space { device, bytes: need.wanted() }).candidates;
            let chosen = take_evictions(&mut candidates, &need, free, self.config());
            if chosen.is_empty() {
                let folder = need.folder.display().to_string();
                stopping.push(DiskStatus { folder, stops_in_seconds: Some(0), ..DiskStatus::default() });
            }
            by_name.extend(chosen.into_iter().map(|file| (file.file.clone(), file)));
        }
        (by_name.into_values().collect(), stopping)
    }
}
