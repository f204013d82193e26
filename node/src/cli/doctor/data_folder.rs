//! Checks that the data folder is writable, persistent and private.

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf, absolute};
use std::time::{Duration, Instant};

use weft_base::state::DataFolder;
use weft_base::sys::fs::private_file;
use weft_base::sys::{machine, resources};

use super::{CheckStatus, Diagnosis, or_ok};
use crate::app::FREE_BYTES_MIN;
use crate::cli::table::bytes;

pub(super) fn check(folder: &Path) -> Vec<Diagnosis> {
    let folder = absolute(folder).unwrap_or_else(|_| folder.to_owned());
    if let Err(error) = DataFolder::at(&folder).check() {
        return vec![(CheckStatus::Error, error.to_string())];
    }
    // The node creates a missing folder, so check its closest existing ancestor.
    let (name, existing) = (folder.display(), folder.ancestors().find(|folder| folder.exists()).unwrap_or(&folder));
    let (sync, volume) = match time_a_sync(existing).and_then(|sync| Ok((sync, resources::volume(existing)?))) {
        Ok(found) => found,
        Err(error) => {
            let advice = "run this as the node's user, free some space, or choose another folder with --data";
            return vec![(CheckStatus::Error, format!("cannot write to {name}: {error}; {advice}"))];
        }
    };
    let is_exposed =
        resources::is_world_readable(&folder) && files(&folder).iter().any(|file| resources::is_world_readable(file));
    let exposure = format!("holds secrets that every user can read: {}", resources::RESTRICT_HINT);
    let troubles = [
        (volume.free_bytes < FREE_BYTES_MIN, "is on a disk that is almost full: free some space"),
        (volume.is_in_memory, "is in memory, and lost when the machine restarts: put it on a disk"),
        (volume.is_on_network, "is on a network file system, whose locks are unreliable: put it on a local disk"),
        (machine::is_ephemeral(existing), "is lost with this container: mount a volume"),
        (sync > SYNC_MAX, "is slow to sync, which delays each new publisher: use a faster disk"),
        (is_exposed, &exposure),
    ];
    let found = troubles
        .iter()
        .filter(|(applies, _)| *applies)
        .map(|(_, what)| (CheckStatus::Warning, format!("{name} {what}")));
    let (free, milliseconds) = (bytes(&volume.free_bytes.into()), sync.as_secs_f64() * 1e3);
    or_ok(found.collect(), format!("{name} has {free} free; a sync takes {milliseconds:.1} ms"))
}

/// Lists the files in the folder and in its direct subfolders.
pub(super) fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    entries(folder).flat_map(|entry| entries(&entry).chain([entry])).filter(|entry| entry.is_file()).collect()
}

/// Returns the fastest of three syncs, using a temporary file.
fn time_a_sync(folder: &Path) -> io::Result<Duration> {
    let path = folder.join(format!(".weft-doctor-{}", std::process::id()));
    let mut file = private_file().create_new(true).open(&path)?;
    fs::remove_file(path)?;
    (0..3).try_fold(Duration::MAX, |best, _| {
        let began = Instant::now();
        file.write_all(&[0; 4096]).and_then(|()| file.sync_data()).map(|()| best.min(began.elapsed()))
    })
}

/// A spinning disk takes a third of this.
const SYNC_MAX: Duration = Duration::from_millis(50);
