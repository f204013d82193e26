//! The open files and disks of this machine.

use std::ffi::CStr;
use std::path::PathBuf;

use rustix::fs::StatFs;

use super::libproc;
pub use crate::sys::fallback::{HAS_KERNEL_LIMITS, descriptor_limit, sysctl};

// The flavor, size and layout of `struct vnode_fdinfowithpath` in <sys/proc_info.h>.
const PROC_PIDFDVNODEPATHINFO: i32 = 2;
const RECORD_BYTES: usize = 1200;
const VIP_PATH: usize = 176;

/// The files that a process has open.
pub(crate) fn open_files(pid: u32) -> impl Iterator<Item = PathBuf> {
    libproc::descriptor_records::<RECORD_BYTES>(pid, libc::PROX_FDTYPE_VNODE, PROC_PIDFDVNODEPATHINFO)
        .filter_map(|record| Some(CStr::from_bytes_until_nul(&record[VIP_PATH..]).ok()?.to_str().ok()?.into()))
}

pub(crate) fn is_in_memory(volume: &StatFs) -> bool {
    libproc::text(&volume.f_fstypename) == "tmpfs"
}

pub(crate) fn is_on_network(volume: &StatFs) -> bool {
    matches!(libproc::text(&volume.f_fstypename).as_str(), "nfs" | "smbfs" | "afpfs" | "webdav")
}
