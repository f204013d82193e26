//! Stores the known locations of a node's recordings in its data folder. Blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use weft_base::state::files::RECORDING_PLACES;
use weft_base::state::{DataFolder, StateFile};

pub(crate) struct NodeMemory {
    file: StateFile<KnownPlaces>,
    content: Mutex<KnownPlaces>,
    /// The content of the file. Locked while that is written.
    saved: Mutex<KnownPlaces>,
}

/// The content of the file.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct KnownPlaces {
    /// Each `recordPath` under which this node has had segments.
    pub(crate) record_paths: BTreeSet<String>,
    /// The second storages to which it has uploaded while they had a marker.
    pub(crate) uploaded_to: BTreeSet<String>,
    /// The second storages that have accepted its files, but no marker.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) uploaded_unmarked: BTreeSet<String>,
    /// The id in the marker of each storage that belongs to this installation.
    pub(crate) markers: BTreeMap<String, String>,
    /// The mount point above each folder of recordings.
    pub(crate) mounts: BTreeMap<String, PathBuf>,
    /// One segment of each folder on each disk, which shows whether a mount [hides](super::folders) footage.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) samples: Vec<SampleSegment>,
    /// By `recordPath`, the paths whose folder was a link while they alone used it. That link stays a fixed part of it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) own_links: BTreeMap<String, BTreeSet<String>>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SampleSegment {
    /// The fixed beginning of its `recordPath`.
    pub(super) folder: String,
    /// The mount point above it when it was written.
    pub(super) mount: PathBuf,
    /// Its absolute name, without links.
    pub(super) file: PathBuf,
}

impl NodeMemory {
    pub(super) fn load(folder: &DataFolder) -> Self {
        let file = StateFile::<KnownPlaces>::new(folder, RECORDING_PLACES);
        let content = file.load().unwrap_or_default();
        Self { file, saved: Mutex::new(content.clone()), content: Mutex::new(content) }
    }

    /// Does not block.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&KnownPlaces) -> T) -> T {
        read(&self.content.lock())
    }

    /// Changes the content, and saves it if it differs from the file. After a failure the next call tries again.
    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut KnownPlaces) -> T) {
        let mut saved = self.saved.lock();
        change(&mut self.content.lock());
        let content = self.read(Clone::clone);
        if content != *saved && self.file.save(&content) {
            *saved = content;
        }
    }
}
