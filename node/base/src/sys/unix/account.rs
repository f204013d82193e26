//! The names of user accounts, for messages.

use std::ffi::CStr;
use std::mem::MaybeUninit;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// The account of this process.
pub fn current() -> String {
    // SAFETY: `geteuid` takes no arguments and cannot fail.
    name_of(unsafe { libc::geteuid() })
}

/// The account that owns a file or folder.
pub fn owner(path: &Path) -> Option<String> {
    Some(name_of(path.metadata().ok()?.uid()))
}

/// Returns the number of an account that has no name, as in many containers.
fn name_of(user: libc::uid_t) -> String {
    let mut entry = MaybeUninit::<libc::passwd>::uninit();
    let mut texts = [0; 4096];
    let mut found = std::ptr::null_mut();
    // SAFETY: all pointers are valid for the call, and the buffer has the stated length.
    unsafe { libc::getpwuid_r(user, entry.as_mut_ptr(), texts.as_mut_ptr(), texts.len(), &raw mut found) };
    if found.is_null() {
        return user.to_string();
    }
    // SAFETY: `found` points to `entry`, which is now filled, and its name is a terminated string in `texts`.
    unsafe { CStr::from_ptr((*found).pw_name) }.to_string_lossy().into_owned()
}
