//! Processes, signals and private folders.

use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::atomic::{AtomicBool, Ordering};

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

#[derive(Clone, Copy, Debug)]
#[repr(i32)]
pub(crate) enum Signal {
    Kill = libc::SIGKILL,
    Terminate = libc::SIGTERM,
    Stop = libc::SIGSTOP,
    Continue = libc::SIGCONT,
}

/// A process that has ended already needs none.
pub(crate) fn signal(pid: u32, signal: Signal) {
    if let Ok(pid @ 2..) = i32::try_from(pid) {
        // SAFETY: kill takes no pointers.
        unsafe { libc::kill(pid, signal as i32) };
    }
}

/// In a process group of its own, which neither Ctrl-C nor a kill of ours reaches.
pub(crate) fn spawn_apart(command: &mut Command) -> io::Result<Child> {
    command.process_group(0).spawn()
}

/// This program, even if its file was replaced since.
pub(crate) fn own_program() -> PathBuf {
    "/proc/self/exe".into()
}

/// From now on the first Ctrl-C or SIGTERM only sets [`is_interrupted`].
pub(crate) fn catch_interrupts() {
    extern "C" fn note(number: libc::c_int) {
        IS_INTERRUPTED.store(true, Ordering::Relaxed);
        // SAFETY: signal is async-signal-safe.
        unsafe { libc::signal(number, libc::SIG_DFL) };
    }
    for number in [libc::SIGINT, libc::SIGTERM] {
        // SAFETY: the handler does only what a handler may.
        unsafe { libc::signal(number, note as *const () as libc::sighandler_t) };
    }
}

pub(crate) fn is_interrupted() -> bool {
    IS_INTERRUPTED.load(Ordering::Relaxed)
}

/// Fails if it exists.
pub(crate) fn create_private_folder(path: &Path) -> io::Result<()> {
    std::fs::DirBuilder::new().mode(0o700).create(path)
}

pub(crate) fn host_name() -> String {
    std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default().trim().to_owned()
}

/// Where distributions put libfaketime.
pub(crate) fn libfaketime() -> Option<PathBuf> {
    let multiarch = format!("/usr/lib/{}-linux-gnu", std::env::consts::ARCH);
    let folders = [multiarch.as_str(), "/usr/lib64", "/usr/lib", "/usr/local/lib"];
    folders.iter().map(|folder| Path::new(folder).join("faketime/libfaketimeMT.so.1")).find(|file| file.exists())
}

/// What libfaketime 0.9.10 leaves of a process that is killed. It does not know `FAKETIME_DISABLE_SHM` yet.
pub(crate) fn libfaketime_files(pid: u32) -> [PathBuf; 2] {
    ["faketime_shm", "sem.faketime_sem"].map(|name| format!("/dev/shm/{name}_{pid}").into())
}
