//! Notices that the disk of a `recordPath` has gone missing. Recording would otherwise fill the disk below its mount
//! point, and the archive would vanish without a word. Blocks.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use weft_base::sys;
use weft_problems::{ProblemCode, SubjectKind};
use weft_proto::recording::FileTemplate;

use super::LocalFiles;
use super::places::{Place, PlaceUsers};

impl LocalFiles {
    /// Remembers the disk of each folder that has had recordings, and reports those that are gone.
    pub(crate) fn check_disks(&self) {
        self.check_hidden();
        let mut mounts = BTreeMap::new();
        let mut missing = BTreeMap::new();
        let filled = self.memory.read(|known| known.record_paths.clone());
        let places = self.places(&self.config.load());
        for place in places.all.iter().filter(|place| filled.contains(&place.template.to_string())) {
            let folder = folder_of(&place.template);
            let lost = self.lost_disk(place);
            if let Some(mount) = &lost {
                let effect = "its recordings are not listed, and new ones go to another disk or nowhere";
                missing
                    .insert(folder.clone(), format!("{folder} is gone from the disk at {}: {effect}", mount.display()));
            }
            mounts.extend(lost.or_else(|| mount_point(&folder)).map(|mount| (folder, mount)));
        }
        self.memory.change(|known| known.mounts = mounts);
        self.problems.resolve_if(ProblemCode::DiskMissing, |folder| !missing.contains_key(folder));
        for (folder, message) in missing {
            let remedy = "move new recordings aside and mount it, or run `weft recordings forget` with this folder";
            self.problems.set(ProblemCode::DiskMissing, SubjectKind::File, &folder, Some(message), remedy);
        }
    }

    /// The mount point that a place was below, if it no longer is.
    pub(crate) fn lost_disk(&self, place: &Place) -> Option<PathBuf> {
        let folder = folder_of(&place.template);
        let known = self.memory.read(|known| known.mounts.get(&folder).cloned())?;
        let is_lost = match mount_point(&folder) {
            Some(present) => present != known && known.starts_with(present),
            // Users delete the folder of an earlier `recordPath`.
            None => place.users != PlaceUsers::None || mount_point(&known).as_ref() != Some(&known),
        };
        is_lost.then_some(known)
    }

    /// Fails while any disk is missing.
    pub(crate) fn require_disks(&self) -> io::Result<()> {
        let lost = self
            .places(&self.config.load())
            .all
            .iter()
            .find(|place| self.lost_disk(place).is_some())
            .map(|place| folder_of(&place.template));
        lost.map_or(Ok(()), |folder| {
            Err(io::Error::other(format!("a node misses the disk of {folder}: see `weft problems`")))
        })
    }

    /// Accepts that a disk is gone, or hides footage. Returns whether either was the case.
    pub(crate) fn forget_disk(&self, location: &str) -> bool {
        let mut forgotten = Vec::new();
        for place in &self.places(&self.config.load()).all {
            let folder = folder_of(&place.template);
            if self.lost_disk(place).is_some_and(|mount| [&*mount, folder.as_ref()].contains(&Path::new(location))) {
                forgotten.push(folder);
            }
        }
        self.memory.change(|known| known.mounts.retain(|folder, _| !forgotten.contains(folder)));
        let was_hidden = self.forget_hidden(Path::new(location));
        self.check_disks();
        was_hidden || !forgotten.is_empty()
    }
}

/// The fixed beginning of the `recordPath`, as the user has written it.
pub(crate) fn folder_of(template: &FileTemplate) -> String {
    Some(template.root(None).folder).filter(|folder| !folder.is_empty()).unwrap_or_else(|| ".".to_owned())
}

/// Returns `None` if the folder does not exist or cannot be read.
pub(super) fn mount_point(folder: impl AsRef<Path>) -> Option<PathBuf> {
    let real = fs::canonicalize(folder).ok()?;
    let device = sys::fs::device(&real)?;
    real.ancestors().take_while(|above| sys::fs::device(above) == Some(device)).last().map(Path::to_owned)
}
