//! The limits and disks of this machine, for `weft doctor`.

use std::fs;
use std::path::{Path, PathBuf};

use rustix::fs::StatFs;

/// Whether the kernel has limits on descriptors and socket buffers that an operator may have to raise.
pub const HAS_KERNEL_LIMITS: bool = true;

/// Reads a numeric sysctl such as `net.core.somaxconn`. Containers hide some of them.
pub fn sysctl(name: &str) -> Option<u64> {
    fs::read_to_string(Path::new("/proc/sys/").join(name.replace('.', "/"))).ok()?.trim().parse().ok()
}

/// The hard limit of a process's open files, which is what a node uses.
pub fn descriptor_limit(pid: u32) -> Option<u64> {
    let limits = fs::read_to_string(format!("/proc/{pid}/limits")).ok()?;
    limits.lines().find_map(|line| line.strip_prefix("Max open files"))?.split_whitespace().nth(1)?.parse().ok()
}

/// The files that a process has open.
pub(crate) fn open_files(pid: u32) -> impl Iterator<Item = PathBuf> {
    let descriptors = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    descriptors.flat_map(|entry| fs::read_link(entry.path()))
}

pub(crate) const fn is_in_memory(volume: &StatFs) -> bool {
    const TMPFS: u32 = 0x0102_1994;
    magic_number(volume) == TMPFS
}

pub(crate) fn is_on_network(volume: &StatFs) -> bool {
    const NFS_CIFS_SMB2: [u32; 3] = [0x6969, 0xff53_4d42, 0xfe53_4d42];
    NFS_CIFS_SMB2.contains(&magic_number(volume))
}

#[allow(clippy::unnecessary_cast, reason = "the type of the field differs between targets")]
const fn magic_number(volume: &StatFs) -> u32 {
    volume.f_type as u32
}
