//! The limits and disks of this machine, for `weft doctor`.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use weft_cluster::sys::{DiskSpace, disk_space};

pub use super::native::resources::{HAS_KERNEL_LIMITS, descriptor_limit, sysctl};
use super::native::resources::{is_in_memory, is_on_network, open_files};
pub use crate::sys::readings::Volume;

/// How to close a folder to other users.
pub const RESTRICT_HINT: &str = "run `chmod -R o-rwx` on it";

/// Whether a process has a file open directly in this directory.
pub fn has_file_open_in(pid: u32, folder: &Path) -> bool {
    folder.canonicalize().is_ok_and(|folder| open_files(pid).any(|file| file.parent() == Some(&folder)))
}

/// Whether every user of the machine may read a file, if they can enter its folder.
pub fn is_world_readable(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|metadata| metadata.mode() & 0o004 != 0)
}

/// The volume of a folder.
pub fn volume(folder: &Path) -> io::Result<Volume> {
    let DiskSpace { free_bytes, total_bytes } = disk_space(folder)?;
    let stat = rustix::fs::statfs(folder)?;
    Ok(Volume { free_bytes, total_bytes, is_in_memory: is_in_memory(&stat), is_on_network: is_on_network(&stat) })
}
