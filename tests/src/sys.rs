//! Everything in the harness that differs by operating system. It is written for Linux.
//!
//! No other module of this crate uses `std::os`, `libc` or `/proc`.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::process::Command;

pub use weft_chaos::Signal;

/// Makes `link` a symbolic link to the folder `target`.
pub fn link_folder(target: impl AsRef<Path>, link: impl AsRef<Path>) -> io::Result<()> {
    std::os::unix::fs::symlink(target, link)
}

/// Builds an `unshare` command whose program runs as root. The caller adds the namespaces and the program.
pub fn unshare() -> Command {
    let mut command = Command::new("unshare");
    // An ordinary user needs a user namespace for that. Root needs none, and inside a changed root folder gets none.
    // SAFETY: takes nothing and cannot fail.
    if unsafe { libc::geteuid() } != 0 {
        command.arg("--map-root-user");
    }
    command
}

/// How to reach an absolute path in the mount namespace of a process from outside.
pub fn path_in_mounts_of(pid: u32, path: &Path) -> PathBuf {
    Path::new(&format!("/proc/{pid}/root")).join(path.strip_prefix("/").expect("an absolute path"))
}

/// An open network namespace.
#[derive(Debug)]
pub(crate) struct NetworkNamespace(File);

impl NetworkNamespace {
    const CURRENT: &str = "/proc/thread-self/ns/net";

    /// The current thread's namespace.
    pub(crate) fn current() -> Self {
        Self(File::open(Self::CURRENT).expect("a thread has a network namespace"))
    }

    /// A process's namespace, once it differs from this thread's.
    pub(crate) fn unshared_by(pid: u32) -> Option<Self> {
        let path = format!("/proc/{pid}/ns/net");
        let differs = std::fs::read_link(&path).ok()? != std::fs::read_link(Self::CURRENT).ok()?;
        differs.then(|| Self(File::open(&path).expect("a namespace that is there")))
    }

    /// Moves this thread into it.
    pub(crate) fn enter(&self) {
        // SAFETY: takes a descriptor that is open, and changes this thread alone.
        let entered = unsafe { libc::setns(self.0.as_raw_fd(), libc::CLONE_NEWNET) };
        assert!(entered == 0, "setns: {}", io::Error::last_os_error());
    }
}
