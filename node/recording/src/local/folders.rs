//! Checks that each folder of recordings is still on its disk. Blocks.
//!
//! If the disk is missing, recording fills the one below its mount point, and the archive vanishes. If a disk is mounted
//! over recordings, they still take space, but nothing lists or deletes them. A node cannot look below a mount point, so it
//! remembers one segment of each folder on each disk.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use weft_base::sys;
use weft_problems::{ProblemCode, SubjectKind};
use weft_proto::recording::FileTemplate;

use super::LocalFiles;
use super::memory::SampleSegment;
use super::places::{Place, PlaceUsers};
use crate::problems::replace;

/// The present state of a remembered segment.
enum SampleState {
    Visible,
    /// It lies below this mount point.
    Hidden(PathBuf),
    /// It was deleted, or moved to the new disk.
    Gone,
}

impl LocalFiles {
    /// Remembers the disk of each folder that has had recordings, and reports those that are gone or hide footage.
    pub(crate) fn check_folders(&self) {
        let mut mounts = BTreeMap::new();
        let mut missing = BTreeMap::new();
        let mut hidden = BTreeMap::new();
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
        // Hidden footage outlasts its place, which looks empty.
        for sample in self.memory.read(|known| known.samples.clone()) {
            match state_of(&sample) {
                Ok(SampleState::Visible) | Err(_) => {}
                Ok(SampleState::Gone) => self.replace_sample(&sample),
                Ok(SampleState::Hidden(mount)) => {
                    let cause = format!(
                        "the disk at {} was mounted over recordings such as {}: they are neither listed nor deleted",
                        mount.display(),
                        sample.file.display()
                    );
                    hidden.insert(sample.folder, cause);
                }
            }
        }
        self.memory.change(|known| known.mounts = mounts);
        let remedy = "move new recordings aside and mount it, or run `weft recordings forget` with this folder";
        replace(&self.problems, ProblemCode::DiskMissing, SubjectKind::File, missing, remedy);
        let remedy = "unmount it, move them aside, mount it and move them back; or run `weft recordings forget` with \
                      this folder";
        replace(&self.problems, ProblemCode::FootageHidden, SubjectKind::File, hidden, remedy);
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
        let is_meant = |folder: &str, mount: &Path| [mount, Path::new(folder)].contains(&Path::new(location));
        let mut lost = Vec::new();
        for place in &self.places(&self.config.load()).all {
            let folder = folder_of(&place.template);
            if self.lost_disk(place).is_some_and(|mount| is_meant(&folder, &mount)) {
                lost.push(folder);
            }
        }
        let mut hidden = self.memory.read(|known| known.samples.clone());
        hidden.retain(|it| matches!(state_of(it), Ok(SampleState::Hidden(mount)) if is_meant(&it.folder, &mount)));
        self.memory.change(|known| {
            known.mounts.retain(|folder, _| !lost.contains(folder));
            known.samples.retain(|sample| !hidden.contains(sample));
        });
        self.check_folders();
        !lost.is_empty() || !hidden.is_empty()
    }

    /// Remembers a new segment, unless its folder has one on that disk already.
    pub(super) fn add_sample(&self, template: &FileTemplate, file: &str) {
        let Ok(file) = fs::canonicalize(file) else { return };
        // JSON cannot store other names.
        if file.to_str().is_none() {
            return;
        }
        let Some(mount) = file.parent().and_then(mount_point) else { return };
        let folder = folder_of(template);
        if !self.memory.read(|known| known.samples.iter().any(|it| it.folder == folder && it.mount == mount)) {
            self.memory.change(|known| known.samples.push(SampleSegment { folder, mount, file }));
        }
    }

    /// Takes an open segment instead, because the next one may begin only in an hour.
    fn replace_sample(&self, gone: &SampleSegment) {
        self.memory.change(|known| known.samples.retain(|sample| sample != gone));
        let places = self.places(&self.config.load());
        let Some(place) = places.all.iter().find(|place| folder_of(&place.template) == gone.folder) else { return };
        let root = place.template.root(None).folder;
        let open = self.open.lock().iter().find(|file| file.starts_with(&root)).cloned();
        if let Some(file) = open {
            self.add_sample(&place.template, &file);
        }
    }
}

fn state_of(sample: &SampleSegment) -> io::Result<SampleState> {
    let find_mount = || sample.file.ancestors().skip(1).find_map(mount_point).ok_or(io::ErrorKind::NotFound);
    let mount = find_mount()?;
    let exists = sample.file.try_exists()?;
    // A mount between these two looks would make the file seem deleted.
    if find_mount()? != mount {
        return Err(io::ErrorKind::Interrupted.into());
    }
    let is_covered = mount != sample.mount && mount.starts_with(&sample.mount);
    Ok(match (is_covered, exists) {
        (false, true) => SampleState::Visible,
        (true, false) => SampleState::Hidden(mount),
        _ => SampleState::Gone,
    })
}

/// The fixed beginning of the `recordPath`, as the user has written it.
pub(crate) fn folder_of(template: &FileTemplate) -> String {
    Some(template.root(None).folder).filter(|folder| !folder.is_empty()).unwrap_or_else(|| ".".to_owned())
}

/// Returns `None` if the folder does not exist or cannot be read.
fn mount_point(folder: impl AsRef<Path>) -> Option<PathBuf> {
    let real = fs::canonicalize(folder).ok()?;
    let device = sys::fs::device(&real)?;
    real.ancestors().take_while(|above| sys::fs::device(above) == Some(device)).last().map(Path::to_owned)
}
