//! Socket options and error codes.

use std::io;
use std::net::IpAddr;
use std::os::fd::AsRawFd;

use libc::{c_int, socklen_t};
use socket2::{Socket, Type};
pub use weft_cluster::sys::{ignore_icmp_errors, request_receive_buffer, request_send_buffer, spreads_peers};

pub use super::native::socket::*;

/// Sets an integer socket option.
pub(crate) fn set(socket: &impl AsRawFd, (level, name): (c_int, c_int), value: c_int) -> io::Result<()> {
    // SAFETY: the descriptor is open for the call, and the option value is a `c_int` of the length that is passed.
    let set = unsafe {
        libc::setsockopt(socket.as_raw_fd(), level, name, (&raw const value).cast(), size_of::<c_int>() as socklen_t)
    };
    if set == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Limits the unsent data that the kernel buffers for a TCP connection.
pub fn limit_unsent(socket: &impl AsRawFd, bytes: u32) -> io::Result<()> {
    set(socket, (libc::IPPROTO_TCP, TCP_NOTSENT_LOWAT), c_int::try_from(bytes).unwrap_or(c_int::MAX))
}

/// Lets a listener bind while connections of an earlier process linger. With `share`, several sockets may bind the
/// address; see [`spreads_peers`].
pub fn allow_reuse(socket: &Socket, kind: Type, share: bool) -> io::Result<()> {
    socket.set_reuse_address(kind == Type::STREAM)?;
    socket.set_reuse_port(share)
}

/// The address that a socket binds to receive a multicast group, and no other group on the same port.
pub const fn multicast_bind_address(group: IpAddr) -> IpAddr {
    group
}

/// Whether a send failed because its segments exceed the path's MTU.
pub fn exceeds_mtu(error: &io::Error) -> bool {
    error.raw_os_error() == Some(libc::EMSGSIZE)
}

/// Whether a send failed because the kernel or the driver does not segment it (GSO).
pub fn lacks_segmentation(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EIO | libc::EINVAL | libc::EOPNOTSUPP))
}
