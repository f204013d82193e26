//! The only code that decides to delete footage.
//!
//! Start with `rules`. The files of the first three rows are pure, and the `…_test` files run them through random histories.
//!
//! | File | Job |
//! |---|---|
//! | `rules` | The fate of a segment, by its settings, the clock and its confirmation |
//! | `memory`, `clock` | The retention that footage had; its age under a doubtful clock |
//! | `follow`, `notes` | Apply a configuration to the rules of one series; of all in a folder |
//! | `note_files`, `timekeeper` | Store the notes; the log of the clock |
//! | `scan`, `survey` | Judge the files of this node; keep their notes up to date |
//! | `disk`, `eviction` | Delete them by age; for space |
//! | `twins` | Protects files that a link gives a second name |
//! | `shortlist` | Limits a search for space to the oldest files |
//! | `storage` | Judges and deletes in a second storage |
//! | `redating`, `handover` | Correct the dates of a wrong clock; let a segment that moves keep its rules |
//! | `schedule` | Decides when |
//! | `findings`, `forecast`, `plan` | Report what a round found; how a disk will fill; what a change will do |

mod clock;
mod disk;
mod eviction;
mod findings;
mod follow;
mod forecast;
mod handover;
#[cfg(test)]
mod laws_test;
mod layouts;
mod memory;
#[cfg(test)]
mod model_test;
mod note_files;
mod notes;
mod plan;
mod redating;
mod rules;
mod scan;
mod schedule;
mod shortlist;
mod storage;
mod survey;
#[cfg(test)]
mod tests;
mod timekeeper;
mod twins;
#[cfg(test)]
mod twins_test;
#[cfg(test)]
mod upload_model_test;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use tokio::sync::watch;
use tracing::info;
use weft_base::clock::unix_micros;
use weft_config::upload::UploadTarget;
use weft_proto::id::PathName;

use self::eviction::SpareCandidates;
use self::findings::Leftovers;
pub use self::forecast::DiskStatus;
pub(crate) use self::forecast::FootageUsage;
pub(crate) use self::handover::SegmentTerms;
use self::memory::Tier;
use self::note_files::SurveyState;
use self::notes::RetentionNotes;
pub use self::plan::PlannedChange;
pub(crate) use self::rules::may_replace;
use self::rules::{SegmentFacts, SeriesRules};
use self::timekeeper::Timekeeper;
use crate::bucket::Buckets;
use crate::local::{LocalFiles, LocalSegment, Series};
use crate::metrics::RecordMetrics;

/// Deletes by the rules of the configuration.
pub(crate) struct Retention {
    pub(crate) files: Arc<LocalFiles>,
    pub(crate) buckets: Arc<Buckets>,
    metrics: Arc<RecordMetrics>,
    timekeeper: Timekeeper,
    /// The revision of the configuration.
    revision: AtomicU64,
    /// Held during a survey of the disks.
    surveys: Mutex<SurveyState>,
    has_surveyed: watch::Sender<bool>,
    /// By device and reserve.
    spares: Mutex<BTreeMap<(u64, u64), SpareCandidates>>,
    /// The notes of each root after the last survey.
    notes: ArcSwap<BTreeMap<PathBuf, RetentionNotes>>,
    /// For the disks, and for each storage that this node cleans.
    leftovers: Mutex<BTreeMap<String, Leftovers>>,
    /// The releases that the disks and the storages have yet to carry out.
    releases: Mutex<[Option<Release>; 2]>,
    /// The removed paths that they have yet to note. A name can be used again before the next survey.
    removed: Mutex<[Vec<PathName>; 2]>,
    /// The last count of the footage on the disks.
    pub(crate) usage: ArcSwap<FootageUsage>,
    /// Makes the uploader survey the disks.
    pub(crate) storages_changed: watch::Sender<()>,
}

/// The footage that a user has released from being held.
#[derive(Clone, Debug)]
enum Release {
    Paths(BTreeSet<PathName>),
    All,
}

impl Retention {
    /// Reads the log of the clock. Blocks.
    pub(crate) fn load(files: Arc<LocalFiles>, buckets: Arc<Buckets>, metrics: Arc<RecordMetrics>) -> Self {
        Self {
            timekeeper: Timekeeper::load(&files.data_folder, files.problems.clone()),
            revision: AtomicU64::new(0),
            surveys: Mutex::new(SurveyState::new(files.config.load_full())),
            has_surveyed: watch::Sender::new(false),
            spares: Mutex::default(),
            notes: ArcSwap::default(),
            leftovers: Mutex::default(),
            releases: Mutex::default(),
            removed: Mutex::default(),
            usage: ArcSwap::default(),
            storages_changed: watch::Sender::new(()),
            files,
            buckets,
            metrics,
        }
    }

    /// Reports the revision of the configuration.
    pub(crate) fn set_revision(&self, revision: u64) {
        self.revision.store(revision, Ordering::Relaxed);
    }

    /// Reports paths that have been deleted. The configuration forgets that when a name is used again.
    pub(crate) fn note_removed(&self, paths: &[PathName]) {
        let config = self.files.config.load();
        let deleted = paths.iter().filter(|path| config.paths.renamed_to(path).is_none());
        self.removed.lock().iter_mut().for_each(|pending| pending.extend(deleted.clone().cloned()));
    }

    /// Has the held footage of one path deleted, or that of all. The latter also makes this node believe its clock.
    pub(crate) fn release(&self, path: Option<&PathName>) {
        info!(path = path.map(PathName::as_str), "held recordings were released");
        for pending in self.releases.lock().iter_mut() {
            match (pending.get_or_insert(Release::Paths(BTreeSet::new())), path) {
                (Release::Paths(paths), Some(path)) => drop(paths.insert(path.clone())),
                (release, _) => *release = Release::All,
            }
        }
        if path.is_none() {
            self.timekeeper.release();
        }
    }

    /// Waits until the notes on the disks have been read.
    pub(crate) async fn first_survey(&self) {
        // The sender lives as long as `self`.
        let _ = self.has_surveyed.subscribe().wait_for(|has_surveyed| *has_surveyed).await;
    }

    /// Whether a file is too old to be uploaded.
    pub(crate) fn is_past_storage(&self, local: &LocalSegment) -> bool {
        let clock = self.timekeeper.read();
        let is_past = |rules: &SeriesRules| {
            let (date, length) = match rules.options.uses_capture_time {
                true => (unix_micros(local.modified), 0),
                false => (local.listed_micros, local.summary.duration_micros),
            };
            rules.at(date).is_past_storage(&SegmentFacts { date, length, ..SegmentFacts::default() }, &clock)
        };
        let present = SeriesRules::fresh(&self.files.config.load(), &local.path);
        !local.is_protected && present.iter().all(is_past) && self.remembered(&local.path).iter().all(is_past)
    }

    /// When a segment of this date expires on the disk. It is `i64::MAX` if it never does.
    pub(crate) fn expiry(&self, series: &Series, date: i64) -> i64 {
        let kept = self.rules_of(series, |rules| rules.at(date).retention.kept_micros(date));
        date.max(0).saturating_add(kept.unwrap_or(i64::MAX))
    }

    /// Whether a file's date may be too early, because this node's clock was behind.
    pub(crate) fn is_misdated(&self, local: &LocalSegment) -> bool {
        self.timekeeper.read().is_misdated(local.listed_micros)
    }

    /// The identity of the storage that a file of this date belongs in, even if that is forgotten.
    pub(crate) fn storage_of(&self, series: &Series, date: i64) -> Option<String> {
        if let Some(target) =
            self.files.config.load().paths.record(&series.path).and_then(|(_, record)| record.upload())
        {
            return Some(target.identity());
        }
        let noted = self.rules_of(series, |rules| {
            Some(rules.at(date).upload.as_ref().filter(|it| it.covers(date))?.storage.clone())
        })??;
        Some(self.upload_target(&series.path).map_or(noted, |target| target.identity()))
    }

    /// See [`SeriesRules::destination`].
    pub(crate) fn upload_target(&self, path: &PathName) -> Option<UploadTarget> {
        SeriesRules::destination(
            &self.remembered(path),
            path,
            &self.files.config.load().paths,
            &self.buckets.registry(),
        )
    }

    /// Identifies the root of a series among all nodes, which may share it.
    pub(crate) fn folder_id(&self, series: &Series) -> String {
        self.notes.load().get(&series.place.root).map(|notes| notes.id.clone()).unwrap_or_default()
    }

    fn take_removed(&self, tier: Tier) -> Vec<PathName> {
        std::mem::take(&mut self.removed.lock()[tier as usize])
    }

    fn take_release(&self, tier: Tier) -> Option<Release> {
        self.releases.lock()[tier as usize].take()
    }
}

impl Release {
    fn covers(&self, path: &PathName) -> bool {
        match self {
            Self::Paths(paths) => paths.contains(path),
            Self::All => true,
        }
    }

    fn apply(&self, notes: &mut RetentionNotes) {
        match self {
            Self::Paths(paths) => paths.iter().for_each(|path| notes.release(Some(path))),
            Self::All => notes.release(None),
        }
    }
}
