//! Stores the known locations of a node's recordings in its data folder. Blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use weft_base::json;
use weft_base::sys::ReadAccess;

use crate::problems::{ProblemKind, Problems};

const FILE: &str = "recordings.json";

pub(crate) struct NodeMemory {
    file: PathBuf,
    content: Mutex<KnownPlaces>,
    /// The content of the file. Locked while that is written.
    saved: Mutex<KnownPlaces>,
    problems: Arc<Problems>,
}

/// The content of the file.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct KnownPlaces {
    /// Each `recordPath` under which this node has had segments.
    pub(crate) record_paths: BTreeSet<String>,
    /// The second storages to which it has uploaded while they had a marker.
    pub(crate) uploaded_to: BTreeSet<String>,
    /// The id in the marker of each storage that belongs to this installation.
    pub(crate) markers: BTreeMap<String, String>,
    /// The mount point above each folder of recordings.
    pub(crate) mounts: BTreeMap<String, PathBuf>,
}

impl NodeMemory {
    pub(super) fn load(data_dir: &Path, problems: Arc<Problems>) -> Self {
        let file = data_dir.join(FILE);
        let read = json::read(&file).inspect_err(|error| {
            tracing::warn!("cannot read {}: {error}: earlier places of recordings are forgotten", file.display());
        });
        let content: KnownPlaces = read.ok().flatten().unwrap_or_default();
        Self { file, saved: Mutex::new(content.clone()), content: Mutex::new(content), problems }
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
        if content == *saved {
            return;
        }
        let subject = self.file.display().to_string();
        let written = json::write(&self.file, &content, ReadAccess::Owner).map(|()| *saved = content);
        let failure = written.err().map(|error| format!("cannot write {subject}: {error}"));
        self.problems.update(ProblemKind::Bookkeeping, &subject, failure);
    }
}
