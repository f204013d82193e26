//! Waits for a tree of processes, on Linux.

use std::io;
use std::process::Command;
use std::time::{Duration, Instant};

/// How long the processes that a test leaves behind may take to end. Later ones are not counted.
const ORPHANS_WAIT_MAX: Duration = Duration::from_millis(500);

/// Runs a command. Returns its exit code as a shell reports it, and the CPU time of it and of its descendants.
pub(crate) fn run_with_descendants(command: &mut Command) -> io::Result<(u8, Duration)> {
    // SAFETY: this option takes no pointers. It makes this process the parent of orphaned descendants.
    unsafe { libc::prctl(libc::PR_SET_CHILD_SUBREAPER, 1) };
    let child = command.spawn()?.id().cast_signed();
    let status = loop {
        match wait_for_any(0) {
            Ok((pid, status)) if pid == child => break status,
            Err(error) if error.kind() != io::ErrorKind::Interrupted => return Err(error),
            _ => {}
        }
    };
    let deadline = Instant::now() + ORPHANS_WAIT_MAX;
    while let Ok((pid, _)) = wait_for_any(libc::WNOHANG)
        && Instant::now() < deadline
    {
        if pid == 0 {
            std::thread::sleep(Duration::from_millis(5));
        }
    }
    let code = if libc::WIFEXITED(status) { libc::WEXITSTATUS(status) } else { 128 + libc::WTERMSIG(status) };
    Ok((code as u8, cpu_of_children()))
}

/// Returns the id and status of a child that has ended. Fails if there is no child.
fn wait_for_any(options: libc::c_int) -> io::Result<(libc::pid_t, libc::c_int)> {
    let mut status = 0;
    // SAFETY: `status` outlives the call.
    let pid = unsafe { libc::waitpid(-1, &raw mut status, options) };
    if pid < 0 { Err(io::Error::last_os_error()) } else { Ok((pid, status)) }
}

fn cpu_of_children() -> Duration {
    // SAFETY: `rusage` is plain data, for which all zeros are valid.
    let mut usage: libc::rusage = unsafe { std::mem::zeroed() };
    // SAFETY: `usage` outlives the call.
    unsafe { libc::getrusage(libc::RUSAGE_CHILDREN, &raw mut usage) };
    let duration = |time: libc::timeval| Duration::new(time.tv_sec as u64, time.tv_usec as u32 * 1000);
    duration(usage.ru_utime) + duration(usage.ru_stime)
}
