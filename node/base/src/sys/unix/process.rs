//! Runs each child in its own process group, so that its descendants are terminated with it.

use std::io;
use std::net::SocketAddr;
use std::process::ExitStatus;
use std::time::Duration;

use tokio::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command};

use super::native::process::{group_of, process_ids};
use super::{port_table, reaper};

/// Whether a backslash in a command escapes the next character, as in a POSIX shell.
pub const BACKSLASH_ESCAPES: bool = true;

/// The request to exit that [`ProcessGroup::stop`] sends.
pub const INTERRUPT: &str = "SIGINT";

/// A child and its descendants. All are killed when this is dropped, or when the node dies.
#[derive(Debug)]
pub struct ProcessGroup {
    leader: Child,
    id: ProcessGroupId,
}

/// A process group id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProcessGroupId(pub(super) i32);

/// Poll interval for descendants after the child has exited. The system only reports the exit of direct children.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Gives a process a tenth of the node's weight. At 19, any busy neighbour would starve it.
const ADDED_NICENESS: i32 = 10;

impl ProcessGroup {
    /// Starts a command. Blocks until the program is loaded.
    pub fn spawn(command: &mut Command) -> io::Result<Self> {
        reaper::start()?;
        let leader = command.process_group(0).spawn()?;
        let id = ProcessGroupId(leader.id().ok_or(io::ErrorKind::NotFound)?.cast_signed());
        reaper::watch(&id);
        Ok(Self { leader, id })
    }

    /// The process group id.
    pub fn id(&self) -> ProcessGroupId {
        self.id.clone()
    }

    /// Takes the child's standard input, output and error, if all were piped.
    pub fn take_pipes(&mut self) -> Option<(ChildStdin, ChildStdout, ChildStderr)> {
        Some((self.leader.stdin.take()?, self.leader.stdout.take()?, self.leader.stderr.take()?))
    }

    /// Lets the node go first when processor time is short.
    pub fn lower_priority(&self) -> io::Result<()> {
        // SAFETY: both functions take only numbers.
        let result = unsafe {
            let niceness = libc::getpriority(libc::PRIO_PROCESS, 0) + ADDED_NICENESS;
            libc::setpriority(libc::PRIO_PGRP, self.id.0.cast_unsigned(), niceness)
        };
        if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
    }

    /// Waits until the child itself has exited. Cancel safe.
    pub async fn exited(&mut self) -> io::Result<ExitStatus> {
        self.leader.wait().await
    }

    /// Waits until its descendants have exited too. Cancel safe.
    pub async fn emptied(&mut self) {
        // `exited` reports the status.
        let _ = self.leader.wait().await;
        while self.id.signal(0)
            && let Some(member) = self.id.members().pop()
        {
            while self.id.contains(member) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        // Orphans are reparented to the node when it runs as PID 1, as in a container.
        // SAFETY: `waitpid` accepts a null pointer for the status, and touches no other memory.
        while unsafe { libc::waitpid(-self.id.0, std::ptr::null_mut(), libc::WNOHANG) } > 0 {}
    }

    /// Sends `SIGINT` to the group, then `SIGKILL` after `grace`. Returns whether all processes exited in time.
    pub async fn stop(mut self, grace: Duration) -> bool {
        self.id.signal(libc::SIGINT);
        let has_ended = tokio::time::timeout(grace, self.emptied()).await.is_ok();
        if !has_ended {
            self.id.signal(libc::SIGKILL);
            // A process that hangs in the kernel, or belongs to another user, survives even that.
            let _ = tokio::time::timeout(grace, self.emptied()).await;
        }
        has_ended
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        self.id.signal(libc::SIGKILL);
        reaper::forget(&self.id);
    }
}

impl ProcessGroupId {
    /// Whether a member opened the TCP connection from `client` to one of `server_ports`; false if that is unknown.
    /// Blocks while it reads the system's tables.
    pub fn has_connection(&self, client: SocketAddr, server_ports: &[u16]) -> bool {
        port_table::is_connected_by(client, server_ports, &self.members())
    }

    /// Signals all members, and returns whether there are any.
    pub(super) fn signal(&self, signal: i32) -> bool {
        // SAFETY: `kill` takes only numbers. 0 and 1 are excluded, because they would mean this group and all
        // processes.
        self.0 > 1 && unsafe { libc::kill(-self.0, signal) } == 0
    }

    fn contains(&self, pid: u32) -> bool {
        group_of(pid) == Some(self.0)
    }

    fn members(&self) -> Vec<u32> {
        process_ids().filter(|pid| self.contains(*pid)).collect()
    }
}
