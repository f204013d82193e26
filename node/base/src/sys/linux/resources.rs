//! The limits and disks of this machine, for `weft doctor`.

use std::fs::{self, File};
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

pub use crate::sys::readings::Volume;

/// Whether the kernel has limits on descriptors and socket buffers that an operator may have to raise.
pub const HAS_KERNEL_LIMITS: bool = true;

/// How to close a folder to other users.
pub const RESTRICT_HINT: &str = "run `chmod -R o-rwx` on it";

/// Reads a numeric sysctl such as `net.core.somaxconn`. Containers hide some of them.
pub fn sysctl(name: &str) -> Option<u64> {
    fs::read_to_string(Path::new("/proc/sys/").join(name.replace('.', "/"))).ok()?.trim().parse().ok()
}

/// The hard limit of a process's open files, which is what a node uses.
pub fn descriptor_limit(pid: u32) -> Option<u64> {
    let limits = fs::read_to_string(format!("/proc/{pid}/limits")).ok()?;
    limits.lines().find_map(|line| line.strip_prefix("Max open files"))?.split_whitespace().nth(1)?.parse().ok()
}

/// Whether a process has a file open directly in this directory.
pub fn has_file_open_in(pid: u32, folder: &Path) -> bool {
    let (Ok(folder), Ok(open)) = (folder.canonicalize(), fs::read_dir(format!("/proc/{pid}/fd"))) else { return false };
    open.flatten().flat_map(|entry| fs::read_link(entry.path())).any(|file| file.parent() == Some(&folder))
}

/// Whether every user of the machine may read a file, if they can enter its folder.
pub fn is_world_readable(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|metadata| metadata.mode() & 0o004 != 0)
}

/// The volume of a folder.
#[allow(clippy::unnecessary_cast, reason = "the types of the fields differ between targets")]
pub fn volume(folder: &Path) -> io::Result<Volume> {
    const TMPFS: u32 = 0x0102_1994;
    const NFS_CIFS_SMB2: [u32; 3] = [0x6969, 0xff53_4d42, 0xfe53_4d42];
    let (folder, mut stat) = (File::open(folder)?, MaybeUninit::<libc::statfs>::uninit());
    // SAFETY: the descriptor is open, and `stat` is read only after the call has filled it.
    let stat = unsafe { (libc::fstatfs(folder.as_raw_fd(), stat.as_mut_ptr()) == 0).then(|| stat.assume_init()) };
    let stat = stat.ok_or_else(io::Error::last_os_error)?;
    Ok(Volume {
        free_bytes: (stat.f_bavail as u64).saturating_mul(stat.f_bsize as u64),
        total_bytes: (stat.f_blocks as u64).saturating_mul(stat.f_bsize as u64),
        is_in_memory: stat.f_type as u32 == TMPFS,
        is_on_network: NFS_CIFS_SMB2.contains(&(stat.f_type as u32)),
    })
}
