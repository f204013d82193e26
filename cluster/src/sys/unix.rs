//! The code that Linux and macOS share.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;
use std::time::Duration;

use socket2::{Socket, TcpKeepalive};

use super::set_user_timeout;

/// Creates a directory and its parents, accessible only to the owner and the group.
pub fn create_private_folder(folder: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o750).create(folder)
}

/// Returns options that create a file accessible only to its owner.
pub fn private_file_options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.mode(0o600);
    options
}

/// Atomically and durably replaces `target` with `fresh`, which must have been synced.
pub fn replace_file(fresh: &Path, target: &Path) -> io::Result<()> {
    std::fs::rename(fresh, target)?;
    File::open(target.parent().filter(|folder| *folder != Path::new("")).unwrap_or(Path::new(".")))?.sync_all()
}

/// Returns the available and the total bytes of the file system that holds `path`.
pub(crate) fn disk_space(path: &Path) -> io::Result<(u64, u64)> {
    let stat = rustix::fs::statvfs(path)?;
    Ok((stat.f_bavail.saturating_mul(stat.f_frsize), stat.f_blocks.saturating_mul(stat.f_frsize)))
}

/// Lets several sockets bind one port (`SO_REUSEPORT`).
pub(crate) fn reuse_port(socket: &Socket) -> io::Result<()> {
    socket.set_reuse_port(true)
}

/// Lets a listener bind a port that has connections in `TIME_WAIT` (`SO_REUSEADDR`).
pub(crate) fn reuse_address(socket: &Socket) -> io::Result<()> {
    socket.set_reuse_address(true)
}

/// Makes a TCP connection fail if the peer misses `probes` keepalive probes. On Linux, it also fails if the
/// peer acknowledges no data for as long.
pub(crate) fn set_keepalive(socket: &Socket, interval: Duration, probes: u32) -> io::Result<()> {
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(interval).with_interval(interval).with_retries(probes))?;
    set_user_timeout(socket, interval * probes)
}

/// Keeps ICMP errors from failing the reads of an unconnected socket, which happens only on Windows.
pub const fn ignore_icmp_errors(_: &impl AsRawFd) -> io::Result<()> {
    Ok(())
}
