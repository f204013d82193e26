//! Stand-ins on macOS and Windows for the items of `linux`.

use std::fs::File;
use std::io;

/// Whether several sockets can bind one port, with the kernel spreading the peers over them.
pub const SPREADS_PEERS: bool = false;

/// Not supported: callers write zeros instead.
pub(crate) fn allocate(_: &File, _: u64) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// The unit in which a file system counts its blocks.
#[cfg(unix)]
pub(super) const fn block_bytes(stat: &rustix::fs::StatFs) -> u64 {
    stat.f_bsize as u64
}

/// Does nothing, so only keepalive probes detect a lost peer.
#[cfg(unix)]
pub(super) const fn set_user_timeout(_: &socket2::Socket, _: std::time::Duration) -> io::Result<()> {
    Ok(())
}
