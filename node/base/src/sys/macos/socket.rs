//! Socket options.

use std::io;
use std::os::fd::AsRawFd;

pub use crate::sys::fallback::{receive_own_groups_only, set_read_threshold, since_last_data};
use crate::sys::socket::set;

/// How to get permission to bind a port. Only root may bind a low port on a single address.
pub const PERMISSION_HINT: &str = "listen on all addresses";

/// From <netinet/tcp.h>; `libc` lacks it.
pub(crate) const TCP_NOTSENT_LOWAT: libc::c_int = 0x201;

/// Allows fragmentation, which `quinn-udp` disables. Unlike QUIC, RTP does not discover the path MTU.
pub fn allow_fragments(socket: &impl AsRawFd, is_ipv6: bool) -> io::Result<()> {
    let option =
        if is_ipv6 { (libc::IPPROTO_IPV6, libc::IPV6_DONTFRAG) } else { (libc::IPPROTO_IP, libc::IP_DONTFRAG) };
    match set(socket, option, 0) {
        // Then `quinn-udp` could not set it either.
        Err(error) if matches!(error.raw_os_error(), Some(libc::ENOPROTOOPT | libc::EOPNOTSUPP)) => Ok(()),
        result => result,
    }
}
