//! Makes a folder unusable by putting a file in its place. Unlike permissions, that also stops a process of root.

use std::ffi::CString;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::{fs, io};

/// Moves the folder aside. Open files in it can still be written.
pub fn block_folder(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    let aside = folder.with_extension("aside");
    fs::File::create_new(&aside)?;
    exchange(folder, &aside)
}

/// Puts the folder back.
pub fn unblock_folder(folder: &Path) -> io::Result<()> {
    let aside = folder.with_extension("aside");
    exchange(folder, &aside)?;
    fs::remove_file(aside)
}

/// Swaps two names at once, so that no process can create a new folder in between.
fn exchange(one: &Path, other: &Path) -> io::Result<()> {
    let (one, other) = (CString::new(one.as_os_str().as_bytes())?, CString::new(other.as_os_str().as_bytes())?);
    let here = libc::AT_FDCWD;
    // SAFETY: both names are terminated, and outlive the call.
    let result =
        unsafe { libc::syscall(libc::SYS_renameat2, here, one.as_ptr(), here, other.as_ptr(), libc::RENAME_EXCHANGE) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
