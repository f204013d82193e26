//! Stand-ins on macOS and Windows for features that only Linux has.

pub mod log_socket;

use std::io;
use std::path::Path;
use std::time::Duration;

use socket2::Socket;
use tokio::net::TcpStream;

/// Whether `weft doctor` checks the kernel's limits on descriptors and socket buffers.
pub const HAS_KERNEL_LIMITS: bool = false;

/// Returns `None`, because the names are those of Linux.
pub const fn sysctl(_: &str) -> Option<u64> {
    None
}

/// Returns `None`, because the system reports no such limit for another process.
pub const fn descriptor_limit(_: u32) -> Option<u64> {
    None
}

/// Containers are not detected.
pub const fn is_container() -> bool {
    false
}

/// Whether a directory is lost with its container.
pub const fn is_ephemeral(_: &Path) -> bool {
    false
}

/// Fails, because batched reads would also need [`since_last_data`].
pub fn set_read_threshold(_: &TcpStream, _: u16) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Fails, because the system does not report this.
pub fn since_last_data(_: &TcpStream) -> io::Result<Duration> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Does nothing, because this is the default.
pub const fn receive_own_groups_only(_: &Socket) -> io::Result<()> {
    Ok(())
}
