//! The limits and disks of this machine, for `weft doctor`.

use std::fs::{self, File};
use std::io;
use std::os::windows::fs::OpenOptionsExt as _;
use std::path::{Component, Path, Prefix};

use weft_cluster::sys::{DiskSpace, acl, disk_space};
use windows_sys::Win32::Storage::FileSystem::{FILE_SHARE_DELETE, FILE_SHARE_READ};

use super::fs::is_in_use;
use super::snapshot::process_name;
pub use crate::sys::fallback::{HAS_KERNEL_LIMITS, descriptor_limit, sysctl};
pub use crate::sys::readings::Volume;

/// How to close a folder to other users.
pub const RESTRICT_HINT: &str = "remove Users and Everyone from the Security tab of its properties";

/// Whether a process has a file open directly in this directory. Windows only reveals that some process is writing
/// one, so any Weft process counts as the writer.
pub fn has_file_open_in(pid: u32, folder: &Path) -> bool {
    let is_being_written = |entry: fs::DirEntry| {
        let opened = File::options().read(true).share_mode(FILE_SHARE_READ | FILE_SHARE_DELETE).open(entry.path());
        opened.is_err_and(|error| is_in_use(&error))
    };
    process_name(pid).is_some_and(|name| name.starts_with("weft"))
        && fs::read_dir(folder).into_iter().flatten().flatten().any(is_being_written)
}

/// Whether every user of the machine has access to a file.
pub fn is_world_readable(path: &Path) -> bool {
    acl::is_open_to_all(path)
}

/// The volume of a folder.
pub fn volume(folder: &Path) -> io::Result<Volume> {
    let DiskSpace { free_bytes, total_bytes } = disk_space(folder)?;
    // The canonical name of a mapped drive is that of its share.
    let is_share = |part: Component<'_>| matches!(part, Component::Prefix(prefix) if matches!(prefix.kind(), Prefix::VerbatimUNC(..)));
    let is_on_network = folder.canonicalize().is_ok_and(|real| real.components().next().is_some_and(is_share));
    Ok(Volume { free_bytes, total_bytes, is_in_memory: false, is_on_network })
}
