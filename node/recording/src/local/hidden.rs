//! Notices that a disk was mounted over recordings. They still take space, but nothing lists or deletes them. Blocks.
//!
//! A node cannot look below a mount point. It therefore remembers one segment of each folder on each disk. If a new
//! mount point lies above that segment and its name leads nowhere, the footage there is hidden.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use weft_problems::{ProblemCode, SubjectKind};
use weft_proto::recording::FileTemplate;

use super::LocalFiles;
use super::disks::{folder_of, mount_point};
use super::memory::SampleSegment;

/// The present state of a remembered segment.
enum SampleState {
    Visible,
    /// It lies below this mount point.
    Hidden(PathBuf),
    /// It was deleted, or moved to the new disk.
    Gone,
}

impl LocalFiles {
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

    /// Reports the folders that have hidden footage, and replaces the samples that are gone.
    pub(super) fn check_hidden(&self) {
        let mut hidden = BTreeMap::new();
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
        self.problems.resolve_if(ProblemCode::FootageHidden, |folder| !hidden.contains_key(folder));
        let remedy = "unmount it, move them aside, mount it and move them back; or run `weft recordings forget` with \
                      this folder";
        for (folder, cause) in hidden {
            self.problems.set(ProblemCode::FootageHidden, SubjectKind::File, &folder, Some(cause), remedy);
        }
    }

    /// Gives up the hidden footage of a folder or mount point. Returns whether there was any.
    pub(super) fn forget_hidden(&self, location: &Path) -> bool {
        let mut forgotten = self.memory.read(|known| known.samples.clone());
        forgotten.retain(|sample| match state_of(sample) {
            Ok(SampleState::Hidden(mount)) => location == mount || location == Path::new(&sample.folder),
            _ => false,
        });
        self.memory.change(|known| known.samples.retain(|sample| !forgotten.contains(sample)));
        !forgotten.is_empty()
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
