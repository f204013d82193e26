//! The Windows implementation.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::windows::io::AsRawSocket;
use std::path::Path;
use std::ptr::null_mut;
use std::time::Duration;

use socket2::{Socket, TcpKeepalive};
use windows_sys::Win32::Foundation::{ERROR_ACCESS_DENIED, ERROR_SHARING_VIOLATION};
use windows_sys::Win32::Networking::WinSock::{SIO_UDP_CONNRESET, SIO_UDP_NETRESET, SOCKET, WSAIoctl};
use windows_sys::Win32::Storage::FileSystem::GetDiskFreeSpaceExW;

use super::DiskSpace;
use super::acl::{self, check, wide};

/// Creates a directory and its parents. Only this user, administrators and the system can access it and its files.
///
/// A directory that already has content, or is already closed to other users, keeps its permissions.
pub fn create_private_folder(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    if fs::read_dir(folder)?.next().is_none() && acl::is_open_to_all(folder) {
        let restricted = acl::current_user().and_then(|user| acl::restrict(folder, &user));
        if let Err(error) = restricted {
            tracing::warn!("cannot make the data folder {} private: {error}", folder.display());
        }
    }
    Ok(())
}

/// Returns options that create a file with the permissions of its folder.
pub fn private_file_options() -> OpenOptions {
    OpenOptions::new()
}

/// Does nothing, because a new file inherits the access rules of its folder.
pub(super) const fn inherit_owner(_: &File, _: &Path) {}

/// Waits until a file that is open for writing is on its disk.
pub fn sync_file(file: &File) -> io::Result<()> {
    file.sync_all()
}

/// Does nothing, because a folder cannot be synced.
pub const fn sync_folder(_: &Path) -> io::Result<()> {
    Ok(())
}

/// Atomically replaces `target` with `fresh`, which must have been synced.
///
/// Virus scanners and backup programs briefly open files in a way that prevents this, so it retries.
pub fn replace_file(fresh: &Path, target: &Path) -> io::Result<()> {
    let is_in_use = |error: &io::Error| {
        matches!(error.raw_os_error().map(i32::cast_unsigned), Some(ERROR_ACCESS_DENIED | ERROR_SHARING_VIOLATION))
    };
    let mut pauses = (0..RENAME_RETRIES).map(|attempt| Duration::from_millis(1 << attempt));
    while let Err(error) = fs::rename(fresh, target) {
        std::thread::sleep(pauses.next().filter(|_| is_in_use(&error)).ok_or(error)?);
    }
    // A folder cannot be synced. Flushing the file also flushes the NTFS journal, which records the rename.
    match File::options().write(true).open(target) {
        Err(error) if is_in_use(&error) => Ok(()),
        file => file?.sync_all(),
    }
}

/// The pauses double from 1 ms and add up to a second.
const RENAME_RETRIES: u32 = 10;

/// Measures the file system that holds the folder `path`.
pub fn disk_space(path: &Path) -> io::Result<DiskSpace> {
    let (mut free, mut total) = (0, 0);
    // The name of a network share must end with a backslash.
    let path = wide(std::path::absolute(path)?.join(""));
    // SAFETY: the path is terminated, and the other pointers are null or valid for the call.
    check(unsafe { GetDiskFreeSpaceExW(path.as_ptr(), &raw mut free, &raw mut total, null_mut()) })?;
    Ok(DiskSpace { free_bytes: free, total_bytes: total })
}

/// Not supported; see [`super::SPREADS_PEERS`].
pub(crate) fn reuse_port(_: &Socket) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Does nothing. `TIME_WAIT` does not block a listener here, and `SO_REUSEADDR` would take over a port that is in use.
pub(crate) const fn reuse_address(_: &Socket) -> io::Result<()> {
    Ok(())
}

/// Makes a TCP connection fail if the peer misses `probes` keepalive probes.
pub(crate) fn set_keepalive(socket: &Socket, interval: Duration, probes: u32) -> io::Result<()> {
    let keepalive = TcpKeepalive::new().with_time(interval).with_interval(interval);
    // Before Windows 10 version 1703, the number of probes is always ten.
    socket.set_tcp_keepalive(&keepalive.clone().with_retries(probes)).or_else(|_| socket.set_tcp_keepalive(&keepalive))
}

/// Keeps an ICMP error for an earlier datagram from failing the next read of an unconnected socket.
pub fn ignore_icmp_errors(socket: &impl AsRawSocket) -> io::Result<()> {
    let disable = |code| {
        let off = 0_u32;
        let mut returned = 0;
        let (input, size) = ((&raw const off).cast(), size_of_val(&off) as u32);
        let socket = socket.as_raw_socket() as SOCKET;
        // SAFETY: the socket is open, the input has the stated size, there is no output, and the call is synchronous.
        let result = unsafe { WSAIoctl(socket, code, input, size, null_mut(), 0, &raw mut returned, null_mut(), None) };
        if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
    };
    // "Time exceeded". Wine neither reports it nor knows the code.
    let _ = disable(SIO_UDP_NETRESET);
    // "Port unreachable".
    disable(SIO_UDP_CONNRESET)
}
