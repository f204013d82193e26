//! Queries the host's properties.

use std::ffi::CStr;

pub use crate::sys::fallback::{is_container, is_ephemeral};

/// The limitations of this system, which a node logs at startup.
pub const LIMITATIONS: Option<&str> =
    Some("on macOS, cameras need the Local Network permission, and one worker receives all datagrams of a UDP port");

/// `OPEN_MAX`, which every version of macOS grants.
const OPEN_FILES_GRANTED: u64 = 10_240;

/// Memory of the machine.
pub(crate) fn memory_bytes() -> u64 {
    number(c"hw.memsize").unwrap_or(1 << 30)
}

/// The highest soft limit on open files. The hard limit is usually "unlimited", which `setrlimit` may refuse.
pub(crate) fn open_files_max() -> Option<libc::rlim_t> {
    number(c"kern.maxfilesperproc").or(Some(OPEN_FILES_GRANTED))
}

/// Reads a sysctl of 32 or 64 bits.
fn number(name: &CStr) -> Option<u64> {
    let mut value = [0; 8];
    let mut length = value.len();
    // SAFETY: the name is terminated, the buffer has the stated length, and no new value is passed.
    let result = unsafe {
        libc::sysctlbyname(name.as_ptr(), value.as_mut_ptr().cast(), &raw mut length, std::ptr::null_mut(), 0)
    };
    (result == 0).then_some(u64::from_le_bytes(value))
}
