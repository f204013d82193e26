//! Files: permissions, identity, durability, standard locations.

use std::fs::{DirBuilder, File, Metadata, OpenOptions};
use std::io;
#[cfg(feature = "testing")]
pub use std::os::unix::fs::symlink;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

pub use weft_cluster::sys::{replace_file, sync_file, sync_folder};

use crate::sys::ReadAccess;

/// Whether file names follow the rules of Windows; see [`file_names`](crate::sys::file_names).
pub(crate) const HAS_WINDOWS_NAMES: bool = false;

/// Options to write a file that only its owner may read.
pub fn private_file() -> OpenOptions {
    let mut options = weft_cluster::sys::private_file_options();
    options.write(true);
    options
}

/// Options to write a file that these users may read, as far as the umask allows.
pub fn file_for(access: ReadAccess) -> OpenOptions {
    let mut options = private_file();
    options.mode(match access {
        ReadAccess::Owner => 0o600,
        ReadAccess::Group => 0o640,
        ReadAccess::All => 0o644,
    });
    options
}

/// Creates a folder and its parents for files that these users may read.
pub fn create_folders(folder: &Path, access: ReadAccess) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(if access == ReadAccess::All { 0o755 } else { 0o750 }).create(folder)
}

/// Removes a folder if it is empty, and not a link.
pub fn remove_empty_folder(folder: &Path) -> io::Result<()> {
    std::fs::remove_dir(folder)
}

/// Whether `path` still names this open file.
pub fn is_named(file: &File, path: &Path) -> bool {
    let identity = |metadata: io::Result<Metadata>| metadata.ok().map(|metadata| (metadata.dev(), metadata.ino()));
    identity(file.metadata()) == identity(path.metadata())
}

/// Identifies the file system that holds a file or folder.
pub fn device(path: &Path) -> Option<u64> {
    Some(path.metadata().ok()?.dev())
}

/// Whether an open file has been deleted.
pub fn is_deleted(file: &File) -> bool {
    file.metadata().is_ok_and(|metadata| is_stale_mount(&metadata))
}

/// Whether a file that was found by its name has been deleted. A bind mount keeps such a file visible.
pub fn is_stale_mount(file: &Metadata) -> bool {
    file.nlink() == 0
}

/// Whether an operation failed because another program has the file open.
pub const fn is_in_use(_: &io::Error) -> bool {
    false
}

/// The locations that are searched for a configuration file, in order.
pub fn config_search() -> Vec<PathBuf> {
    CONFIG_SEARCH.map(PathBuf::from).into()
}

const CONFIG_SEARCH: [&str; 9] = [
    "weft.yml",
    "mediamtx.yml",
    "/etc/weft/weft.yml",
    "/etc/mediamtx/mediamtx.yml",
    "/usr/local/etc/weft.yml",
    "/usr/local/etc/mediamtx.yml",
    "/usr/etc/mediamtx.yml",
    "/weft.yml",
    // The location in MediaMTX's image, where existing Compose files mount it.
    "/mediamtx.yml",
];

/// The data folders of `deploy/weft.service` and of the container image.
pub fn data_search() -> Vec<PathBuf> {
    vec!["/var/lib/weft/data".into(), "/var/lib/weft/weft-data".into()]
}
