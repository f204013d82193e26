//! Files: permissions, identity, durability, standard locations.

use std::fs::{DirBuilder, File, Metadata, OpenOptions};
use std::io;
#[cfg(test)]
pub use std::os::unix::fs::symlink;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;

/// Options to write a file that only its owner may read.
pub fn private_file() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.write(true).mode(0o600);
    options
}

/// Creates a folder and its parents, accessible only to owner and group.
pub fn create_private_folders(folder: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o750).create(folder)
}

/// Makes a rename within a folder durable.
pub fn sync_folder(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

/// Whether both describe the same file, regardless of its names.
pub fn is_same_file(a: &Metadata, b: &Metadata) -> bool {
    (a.dev(), a.ino()) == (b.dev(), b.ino())
}

/// Identifies the file system that holds a file.
pub fn device(file: &Metadata) -> u64 {
    file.dev()
}

/// Whether the file has been deleted.
pub fn is_unlinked(file: &Metadata) -> bool {
    file.nlink() == 0
}

/// The locations that are searched for a configuration file, in order.
pub const CONFIG_SEARCH: [&str; 9] = [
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
pub const DATA_SEARCH: [&str; 2] = ["/var/lib/weft/data", "/var/lib/weft/weft-data"];
