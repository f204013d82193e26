//! The code that Linux and macOS share.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{DirBuilderExt, MetadataExt as _, OpenOptionsExt, fchown};
use std::path::Path;
use std::time::Duration;

use rustix::fs::StatFs;
use rustix::io::Errno;
use socket2::{Socket, TcpKeepalive};

use super::{DiskSpace, block_bytes, set_user_timeout};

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

/// Gives a new file the owner of the one that it replaces, so that a command under `sudo` locks no service out.
pub(super) fn inherit_owner(new: &File, old: &Path) {
    if let Ok(old) = old.symlink_metadata() {
        // Only root may do this, and only root needs to.
        let _ = fchown(new, Some(old.uid()), Some(old.gid()));
    }
}

/// Waits until a file is on its disk.
pub fn sync_file(file: &File) -> io::Result<()> {
    sync_with(file, File::sync_all)
}

/// On macOS, `sync_all` is `F_FULLFSYNC`, which SMB shares refuse.
fn sync_with(file: &File, sync_all: impl FnOnce(&File) -> io::Result<()>) -> io::Result<()> {
    match sync_all(file) {
        Err(error) if is_unsupported(&error) => Ok(rustix::fs::fsync(file)?),
        result => result,
    }
}

/// Waits until the names in a folder are on its disk, if its file system can do that.
pub fn sync_folder(folder: &Path) -> io::Result<()> {
    let folder = if folder.as_os_str().is_empty() { Path::new(".") } else { folder };
    match sync_file(&File::open(folder)?) {
        Err(error) if is_unsupported(&error) => Ok(()),
        result => result,
    }
}

fn is_unsupported(error: &io::Error) -> bool {
    let refusals = [Errno::NOTSUP, Errno::OPNOTSUPP, Errno::NOTTY, Errno::INVAL];
    Errno::from_io_error(error).is_some_and(|errno| refusals.contains(&errno))
}

/// Atomically and durably replaces `target` with `fresh`, which must have been synced.
pub fn replace_file(fresh: &Path, target: &Path) -> io::Result<()> {
    std::fs::rename(fresh, target)?;
    target.parent().map_or(Ok(()), sync_folder)
}

/// Measures the file system that holds the folder `path`.
pub fn disk_space(path: &Path) -> io::Result<DiskSpace> {
    // `statvfs` counts blocks in 32 bits on macOS, and so does libc's `statfs` in a 32-bit process.
    Ok(space_of(&rustix::fs::statfs(path)?))
}

#[allow(clippy::unnecessary_cast, reason = "the types of the fields differ between targets")]
const fn space_of(stat: &StatFs) -> DiskSpace {
    let block_bytes = block_bytes(stat);
    DiskSpace {
        free_bytes: (stat.f_bavail as u64).saturating_mul(block_bytes),
        total_bytes: (stat.f_blocks as u64).saturating_mul(block_bytes),
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_full_sync_falls_back() {
        let file = tempfile::tempfile().unwrap();
        sync_with(&file, |_| Err(Errno::NOTSUP.into())).unwrap();
        // After a failed sync, a second one would report success for data that is lost.
        sync_with(&file, |_| Err(Errno::IO.into())).unwrap_err();
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn shared_folder_of_docker_desktop_is_measured() {
        let mut stat = rustix::fs::statfs(".").unwrap();
        stat.f_bsize = 1 << 20;
        stat.f_frsize = 4096;
        stat.f_bavail = 3;
        stat.f_blocks = 10;
        assert_eq!(space_of(&stat), DiskSpace { free_bytes: 3 * 4096, total_bytes: 10 * 4096 });
    }
}
