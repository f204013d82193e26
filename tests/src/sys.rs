//! Everything in the harness that differs by operating system. It is written for Linux.
//!
//! No other module of this crate uses `std::os`, `libc` or `/proc`.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

/// A signal for a child process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    /// SIGKILL.
    Kill,
    /// SIGTERM.
    Terminate,
    /// SIGINT.
    Interrupt,
    /// SIGHUP.
    HangUp,
    /// SIGSTOP.
    Stop,
    /// SIGCONT.
    Continue,
    /// SIGUSR1.
    User1,
    /// SIGUSR2.
    User2,
}

/// Sends a signal to a child that has not been waited for.
pub(crate) fn signal(child: &Child, signal: Signal) {
    let number = match signal {
        Signal::Kill => libc::SIGKILL,
        Signal::Terminate => libc::SIGTERM,
        Signal::Interrupt => libc::SIGINT,
        Signal::HangUp => libc::SIGHUP,
        Signal::Stop => libc::SIGSTOP,
        Signal::Continue => libc::SIGCONT,
        Signal::User1 => libc::SIGUSR1,
        Signal::User2 => libc::SIGUSR2,
    };
    // SAFETY: takes two numbers and touches no memory.
    unsafe { libc::kill(child.id().cast_signed(), number) };
}

/// Has the command's process killed when the thread that spawns it ends.
pub(crate) fn kill_with_parent(command: &mut Command) {
    // SAFETY: prctl is async-signal-safe and touches nothing that belongs to the parent.
    unsafe {
        command.pre_exec(|| {
            libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
            Ok(())
        });
    }
}

/// User and system time of a process; `None` if it is gone.
pub(crate) fn processor_time(pid: u32) -> Option<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // `utime` and `stime` are the 12th and 13th fields after the parenthesized name, which may contain anything.
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(11);
    let ticks = fields.next()?.parse::<u64>().ok()? + fields.next()?.parse::<u64>().ok()?;
    // SAFETY: `sysconf` takes an integer and touches no memory.
    let ticks_per_second = unsafe { libc::sysconf(libc::_SC_CLK_TCK) };
    Some(Duration::from_secs_f64(ticks as f64 / ticks_per_second as f64))
}

/// Resident memory of a process; `None` if it is gone.
pub(crate) fn resident_bytes(pid: u32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    Some(line.trim().strip_suffix(" kB")?.parse::<u64>().ok()? * 1024)
}

/// Makes `link` a symbolic link to the folder `target`.
pub fn link_folder(target: impl AsRef<Path>, link: impl AsRef<Path>) -> io::Result<()> {
    std::os::unix::fs::symlink(target, link)
}

/// Builds an `unshare` command whose program runs as root. The caller adds the namespaces and the program.
pub(crate) fn unshare() -> Command {
    let mut command = Command::new("unshare");
    // An ordinary user needs a user namespace for that. Root needs none, and inside a changed root folder gets none.
    // SAFETY: takes nothing and cannot fail.
    if unsafe { libc::geteuid() } != 0 {
        command.arg("--map-root-user");
    }
    command
}

/// How to reach an absolute path in the mount namespace of a process from outside.
pub(crate) fn path_in_mounts_of(pid: u32, path: &Path) -> PathBuf {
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
