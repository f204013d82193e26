//! The features that only Linux has.

use std::fs::File;
use std::io;
use std::time::Duration;

use socket2::Socket;

use super::forces_fallbacks;

/// Whether several sockets can bind one port, with the kernel spreading the peers over them.
pub const SPREADS_PEERS: bool = true;

/// Allocates disk blocks for the first `length` bytes of a file. Not every file system supports this.
pub(crate) fn allocate(file: &File, length: u64) -> io::Result<()> {
    if forces_fallbacks() {
        return Err(io::ErrorKind::Unsupported.into());
    }
    Ok(rustix::fs::fallocate(file, rustix::fs::FallocateFlags::empty(), 0, length)?)
}

/// The unit in which a file system counts its blocks. `f_bsize` is only its preferred size of a write, which is 256 times
/// as much on a folder that Docker Desktop shares.
#[allow(clippy::unnecessary_cast, reason = "the type of the field differs between targets")]
pub(super) const fn block_bytes(stat: &rustix::fs::StatFs) -> u64 {
    stat.f_frsize as u64
}

/// Makes a TCP connection fail if sent data stays unacknowledged for this long.
pub(super) fn set_user_timeout(socket: &Socket, timeout: Duration) -> io::Result<()> {
    if forces_fallbacks() { Ok(()) } else { socket.set_tcp_user_timeout(Some(timeout)) }
}
