//! Processes, signals and private folders.

use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::atomic::{AtomicBool, Ordering};

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// A signal for another process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i32)]
pub enum Signal {
    /// SIGKILL.
    Kill = libc::SIGKILL,
    /// SIGTERM.
    Terminate = libc::SIGTERM,
    /// SIGINT.
    Interrupt = libc::SIGINT,
    /// SIGHUP.
    HangUp = libc::SIGHUP,
    /// SIGSTOP.
    Stop = libc::SIGSTOP,
    /// SIGCONT.
    Continue = libc::SIGCONT,
    /// SIGUSR1.
    User1 = libc::SIGUSR1,
    /// SIGUSR2.
    User2 = libc::SIGUSR2,
}

/// Sends a signal, ignoring the error if the process has already exited.
pub fn signal(pid: u32, signal: Signal) {
    if let Ok(pid @ 2..) = i32::try_from(pid) {
        // SAFETY: kill takes no pointers.
        unsafe { libc::kill(pid, signal as i32) };
    }
}

/// Spawns a child in its own process group, so that Ctrl-C and signals sent to our group do not reach it.
pub(crate) fn spawn_detached(command: &mut Command) -> io::Result<Child> {
    command.process_group(0).spawn()
}

/// Has the kernel kill the command's process when the thread that spawns it ends.
pub fn kill_with_parent(command: &mut Command) -> &mut Command {
    let follow_parent = || {
        // SAFETY: this option takes no pointers.
        unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL) };
        Ok(())
    };
    // SAFETY: prctl is async-signal-safe.
    unsafe { command.pre_exec(follow_parent) }
}

/// Makes a program's path valid in any working directory. A name that is not a file here is left for `PATH`.
pub(crate) fn absolute_program(program: &Path) -> PathBuf {
    program.canonicalize().unwrap_or_else(|_| program.to_owned())
}

/// Returns the given Weft program, or else the one beside this executable or in `PATH`.
pub(crate) fn weft_program(given: Option<&Path>) -> PathBuf {
    let beside = || std::env::current_exe().ok().map(|own| own.with_file_name("weft")).filter(|weft| weft.is_file());
    given.map(absolute_program).or_else(beside).unwrap_or_else(|| "weft".into())
}

/// Returns a path to this executable that stays valid even if its file has been replaced.
pub(crate) fn own_program() -> PathBuf {
    "/proc/self/exe".into()
}

/// Installs handlers so that the first Ctrl-C or SIGTERM only sets [`is_interrupted`].
pub(crate) fn catch_interrupts() {
    extern "C" fn note(number: libc::c_int) {
        IS_INTERRUPTED.store(true, Ordering::Relaxed);
        // SAFETY: signal is async-signal-safe.
        unsafe { libc::signal(number, libc::SIG_DFL) };
    }
    for number in [libc::SIGINT, libc::SIGTERM] {
        // SAFETY: the handler only performs async-signal-safe operations.
        unsafe { libc::signal(number, note as *const () as libc::sighandler_t) };
    }
}

pub(crate) fn is_interrupted() -> bool {
    IS_INTERRUPTED.load(Ordering::Relaxed)
}

/// Creates a folder that only the current user can access. Fails if it already exists.
pub(crate) fn create_private_folder(path: &Path) -> io::Result<()> {
    std::fs::DirBuilder::new().mode(0o700).create(path)
}

pub(crate) fn host_name() -> String {
    std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default().trim().to_owned()
}

/// Searches the usual library folders for libfaketime.
pub(crate) fn libfaketime() -> Option<PathBuf> {
    let multiarch = format!("/usr/lib/{}-linux-gnu", std::env::consts::ARCH);
    let folders = [multiarch.as_str(), "/usr/lib64", "/usr/lib", "/usr/local/lib"];
    folders.iter().map(|folder| Path::new(folder).join("faketime/libfaketimeMT.so.1")).find(|file| file.exists())
}

/// Returns the files that libfaketime 0.9.10 leaves behind for a killed process. That version does not support
/// `FAKETIME_DISABLE_SHM`.
pub(crate) fn libfaketime_files(pid: u32) -> [PathBuf; 2] {
    ["faketime_shm", "sem.faketime_sem"].map(|name| format!("/dev/shm/{name}_{pid}").into())
}
