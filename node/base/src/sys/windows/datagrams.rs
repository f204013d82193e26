//! Sends to several UDP destinations in one system call.

use std::io;
use std::net::SocketAddr;
use std::os::windows::io::AsRawSocket;

/// Fails, because Windows has no such call.
pub fn send_batch<'a>(
    _: &impl AsRawSocket,
    _: impl Iterator<Item = (SocketAddr, &'a [u8], Option<usize>)>,
) -> io::Result<usize> {
    Err(io::ErrorKind::Unsupported.into())
}
