//! The segments on this node's disks.
//!
//! | File | Job |
//! |---|---|
//! | `places` | The present and earlier values of `recordPath` |
//! | `folders` | Notices that one has lost its disk, or that a disk was mounted over it |
//! | `index`, `search` | Find segments by their names, in one place and in all |
//! | `lists` | Lists them in pages |
//! | `placing` | Gives an existing file its name as a segment |
//! | `protection`, `fallback` | Marks that keep segments from being deleted; that let them go under `stop` |
//! | `event_log`, `gaps` | The times of past events; of footage that is missing |
//! | `event_store` | Events with their labels, for searches |
//! | `ledger` | The files that are finished, being uploaded, or safe in the second storage |
//! | `memory` | What the data folder remembers about the places of recordings |
//! | `segment` | Describes a file as the second storage would know it |
//! | `holder` | Serves the archive and other nodes |

mod event_log;
mod event_store;
mod fallback;
mod folders;
mod gaps;
mod holder;
mod index;
mod ledger;
mod lists;
mod memory;
mod places;
#[cfg(test)]
mod places_test;
mod placing;
mod protection;
mod search;
mod segment;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use weft_base::state::DataFolder;
use weft_base::sys;
use weft_config::Config;
use weft_problems::Problems;
use weft_proto::id::PathName;
use weft_proto::recording::FileTemplate;

pub(crate) use self::event_log::EventLog;
pub use self::event_store::EventLabel;
pub(crate) use self::event_store::{
    EventPage, EventPosition, EventSearch, EventSource, EventStore, StoredEvent, day_dates,
};
pub(crate) use self::fallback::is_fallback;
pub(crate) use self::folders::folder_of;
use self::gaps::GapLog;
pub use self::gaps::{FootageGap, GapCause};
pub(crate) use self::gaps::{GAP_MICROS_MIN, RECONNECT_MICROS};
pub(crate) use self::holder::LocalHolder;
pub(crate) use self::index::FileChange;
use self::index::SegmentIndex;
pub(crate) use self::ledger::{Safety, UploadLedger};
use self::memory::NodeMemory;
pub(crate) use self::places::{PlaceUsers, Places, Series, SeriesKey, template_of};
pub(crate) use self::placing::{free_name, segment_names};
pub(crate) use self::protection::is_protected;
pub(crate) use self::search::Reach;
pub(crate) use self::segment::LocalSegment;
use crate::files::{FoundSegment, HeldFiles};

/// The index and state of this node's own files. Its methods block.
pub(crate) struct LocalFiles {
    pub(crate) data_folder: DataFolder,
    pub(crate) config: Arc<ArcSwap<Config>>,
    pub(crate) index: SegmentIndex,
    pub(crate) ledger: UploadLedger,
    pub(crate) memory: NodeMemory,
    pub(crate) gaps: GapLog,
    pub(crate) problems: Arc<Problems>,
    /// By device, the space that other files than footage took at the last count.
    pub(crate) foreign_bytes: Mutex<BTreeMap<u64, u64>>,
    /// The names of the files that are being written.
    pub(crate) open: Mutex<BTreeSet<String>>,
    /// The files that have been begun since the retention last looked.
    pub(crate) begun: Mutex<Vec<BegunFile>>,
    pub(crate) noted: places::NotedPaths,
    /// Each `recordPath` that the notes on the disks name for this node's cameras. The data folder may not know it.
    pub(crate) noted_layouts: Mutex<BTreeSet<String>>,
    /// The paths that have written to a place without having a note there, until the next survey takes them.
    pub(crate) unnoted: Mutex<BTreeSet<(FileTemplate, PathName)>>,
    /// Set when the retention has something new to note, such as the first file of a path.
    pub(crate) needs_survey: AtomicBool,
    /// The files of running downloads.
    pub(crate) held: HeldFiles,
    /// When another node last read media from here.
    pub(crate) served_at: Arc<Mutex<Option<Instant>>>,
    /// The last places, and when they were made.
    places: Mutex<Option<(Arc<Places>, Instant)>>,
}

/// A segment of this process.
pub(crate) struct BegunFile {
    pub(crate) path: PathName,
    pub(crate) name: String,
    pub(crate) start_micros: i64,
}

/// Whether a node that has not started yet has recordings, on its disks or in a second storage. Blocks.
pub fn has_footage(config: &Config) -> bool {
    let (files, places) = files_at_rest(config);
    // A remembered place counts even if its disk is not mounted now.
    let is_remembered = files.memory.read(|known| !known.record_paths.is_empty() || !known.uploaded_to.is_empty());
    is_remembered || !files.paths(&places).is_empty()
}

/// The outermost folders in which a node that does not run has recordings. They are relative where `recordPath` is. Blocks.
pub fn footage_folders(config: &Config) -> Vec<PathBuf> {
    let (files, places) = files_at_rest(config);
    let mut roots = BTreeSet::<PathBuf>::new();
    for place in &places.all {
        if !files.paths_in(&places, place).is_empty() {
            let root = place.template.root(None).folder;
            roots.insert(Path::new(&root).components().filter(|part| *part != Component::CurDir).collect());
        }
    }
    let is_nested =
        |root: &Path| root.ancestors().skip(1).any(|outer| outer.file_name().is_some() && roots.contains(outer));
    roots.iter().filter(|root| !is_nested(root)).cloned().collect()
}

fn files_at_rest(config: &Config) -> (LocalFiles, Arc<Places>) {
    let shared = Arc::new(config.clone());
    let folder = DataFolder::at(&config.data_dir);
    let files = LocalFiles::load(Arc::new(ArcSwap::new(shared.clone())), &folder, Arc::new(Problems::new("")));
    let places = files.current_places(&shared);
    (files, places)
}

impl LocalFiles {
    /// Reads what the data folder has about recordings.
    pub(crate) fn load(config: Arc<ArcSwap<Config>>, data_folder: &DataFolder, problems: Arc<Problems>) -> Self {
        Self {
            config,
            index: SegmentIndex::default(),
            ledger: UploadLedger::load(data_folder),
            memory: NodeMemory::load(data_folder),
            gaps: GapLog::load(data_folder),
            foreign_bytes: Mutex::default(),
            data_folder: data_folder.clone(),
            problems,
            open: Mutex::default(),
            begun: Mutex::default(),
            noted: Arc::default(),
            noted_layouts: Mutex::default(),
            unnoted: Mutex::default(),
            needs_survey: AtomicBool::new(false),
            held: HeldFiles::default(),
            served_at: Arc::default(),
            places: Mutex::default(),
        }
    }

    /// Reports a file that this node has begun to write.
    pub(crate) fn add_open(&self, template: &FileTemplate, path: &PathName, file: &str, start_micros: i64) {
        self.open.lock().insert(file.to_owned());
        self.begun.lock().push(BegunFile { path: path.clone(), name: file.to_owned(), start_micros });
        self.note_place(template, path);
        self.add_sample(template, file);
    }

    fn note_place(&self, template: &FileTemplate, path: &PathName) {
        let place = template.for_search();
        // The configuration may change again before the next survey, and then name neither the path nor the place.
        if self.noted.lock().get(&place).is_none_or(|paths| !paths.contains(path)) {
            self.unnoted.lock().insert((place.clone(), path.clone()));
            self.request_survey();
        }
        if !self.memory.read(|known| known.record_paths.contains(&place.to_string())) {
            self.memory.change(|known| known.record_paths.insert(place.to_string()));
            *self.places.lock() = None;
        }
    }

    pub(crate) fn request_survey(&self) {
        self.needs_survey.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_open(&self, file: &str) -> bool {
        self.open.lock().contains(file)
    }

    /// The duration of a segment, or zero if it cannot be read.
    pub(crate) fn length_of(&self, segment: &FoundSegment) -> i64 {
        self.index.summary(segment.clone()).map_or(0, |summary| summary.duration_micros)
    }

    /// Deletes a segment, and any folders that become empty below the template's root, or below the folder of `kept`.
    pub(crate) fn remove(&self, template: &FileTemplate, file: &str, kept: Option<&PathName>) -> io::Result<()> {
        self.index.change(template, file, FileChange::Remove, || fs::remove_file(file))?;
        // A mark that stays behind takes no space.
        let _ = self.set_fallback(template, file, false);
        remove_empty_folders(&template.root(kept).folder, file);
        Ok(())
    }
}

/// Removes the folders above a file that is gone, as far as they are below `root`.
pub(crate) fn remove_empty_folders(root: &str, file: &str) {
    let mut folders = Path::new(file).ancestors().skip(1).take_while(|folder| folder.as_os_str().len() > root.len());
    // Stops at the first folder that is not empty.
    let _ = folders.try_for_each(sys::fs::remove_empty_folder);
}
