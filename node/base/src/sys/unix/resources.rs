//! The limits and disks of this machine, for `weft doctor`.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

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
#[allow(clippy::unnecessary_cast, reason = "the types of the fields differ between targets")]
pub fn volume(folder: &Path) -> io::Result<Volume> {
    // In a 32-bit process, libc's `fstatfs` fails on a disk with more than 2^32 blocks.
    let stat = rustix::fs::fstatfs(File::open(folder)?)?;
    Ok(Volume {
        free_bytes: (stat.f_bavail as u64).saturating_mul(stat.f_bsize as u64),
        total_bytes: (stat.f_blocks as u64).saturating_mul(stat.f_bsize as u64),
        is_in_memory: is_in_memory(&stat),
        is_on_network: is_on_network(&stat),
    })
}
