//! Queries the host's properties and adjusts process limits.

use super::native::machine as native;
pub use super::native::machine::{LIMITATIONS, is_container, is_ephemeral};

/// The host name.
pub fn host_name() -> String {
    let mut buffer = [0_u8; 256];
    // SAFETY: the buffer has the stated length.
    let result = unsafe { libc::gethostname(buffer.as_mut_ptr().cast(), buffer.len()) };
    let name = if result == 0 { std::ffi::CStr::from_bytes_until_nul(&buffer).ok() } else { None };
    name.map_or_else(|| "node".into(), |name| name.to_string_lossy().into_owned())
}

/// Memory of the machine or container. A 32-bit process counts at most 2 GB, because it can address little more.
pub fn memory_bytes() -> u64 {
    native::memory_bytes().min(1 << (usize::BITS - 1))
}

/// Raises the soft limit on open files to the hard limit. Each connection needs one, and the defaults are too low.
pub fn prepare_process() {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: both calls get a valid pointer to a `rlimit` that lives for the call.
    unsafe {
        if libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit) == 0 {
            limit.rlim_cur = limit.rlim_max.min(native::open_files_max().unwrap_or(libc::RLIM_INFINITY));
            libc::setrlimit(libc::RLIMIT_NOFILE, &raw const limit);
        }
    }
}
