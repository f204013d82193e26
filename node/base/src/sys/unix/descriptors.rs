//! This process's file descriptors and their limit.

use std::io;

use super::native::usage::open_descriptors;

/// The soft limit on open descriptors, or `None` if there is none.
pub fn limit() -> Option<u64> {
    // SAFETY: `sysconf` takes no pointer and changes nothing.
    unsafe { libc::sysconf(libc::_SC_OPEN_MAX) }.try_into().ok()
}

/// The number of open descriptors. On macOS and before Linux 6.2, this takes time for each of them.
pub fn count() -> Option<u64> {
    open_descriptors()
}

/// Whether a call failed because the process or the system has no descriptor left.
pub fn are_exhausted(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE))
}
