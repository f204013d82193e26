//! Socket options and error codes.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::windows::io::AsRawSocket;

use socket2::{Socket, Type};
pub use weft_cluster::sys::{ignore_icmp_errors, request_receive_buffer, request_send_buffer, spreads_peers};
use windows_sys::Win32::Networking::WinSock::{
    IP_DONTFRAGMENT, IPPROTO_IP, IPPROTO_IPV6, IPV6_DONTFRAG, SOCKET, WSAEINVAL, WSAEMSGSIZE, WSAEOPNOTSUPP, setsockopt,
};

pub use crate::sys::fallback::{receive_own_groups_only, set_read_threshold, since_last_data};

/// How to get permission to bind a port. Hyper-V and WSL reserve whole ranges.
pub const PERMISSION_HINT: &str = "see `netsh int ipv4 show excludedportrange udp` for reserved ports";

/// Turns a boolean socket option off.
fn disable(socket: &impl AsRawSocket, level: i32, name: i32) -> io::Result<()> {
    let off = 0_u32.to_ne_bytes();
    // SAFETY: the socket is open for the call, and the option value has the length that is passed.
    check(unsafe { setsockopt(socket.as_raw_socket() as SOCKET, level, name, off.as_ptr(), off.len() as i32) })
}

fn check(result: i32) -> io::Result<()> {
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Does nothing. Windows sizes the send buffer by the connection's speed, and setting a size would turn that off.
pub const fn limit_unsent(_: &impl AsRawSocket, _: u32) -> io::Result<()> {
    Ok(())
}

/// Allows fragmentation of datagrams that exceed the path MTU. `quinn-udp` disables it because QUIC discovers the MTU
/// itself. RTP does not, so its packets would be dropped silently in a VPN.
pub fn allow_fragments(socket: &impl AsRawSocket, is_ipv6: bool) -> io::Result<()> {
    // An IPv6 socket refuses this option unless it has IPv4 peers as well.
    let for_ipv4 = disable(socket, IPPROTO_IP, IP_DONTFRAGMENT);
    if is_ipv6 { disable(socket, IPPROTO_IPV6, IPV6_DONTFRAG) } else { for_ipv4 }
}

/// Does nothing. Lingering connections do not block a listener here, and `SO_REUSEADDR` would take over a port that is
/// in use. `SO_EXCLUSIVEADDRUSE` would keep a restarted node from binding until those connections have ended.
pub const fn allow_reuse(_: &Socket, _: Type, _: bool) -> io::Result<()> {
    Ok(())
}

/// The address that a socket binds to receive a multicast group. Windows cannot bind a group's address, but it
/// delivers only the groups that the socket has joined.
pub const fn multicast_bind_address(group: IpAddr) -> IpAddr {
    if group.is_ipv4() { IpAddr::V4(Ipv4Addr::UNSPECIFIED) } else { IpAddr::V6(Ipv6Addr::UNSPECIFIED) }
}

/// Whether a send failed because its segments exceed the path's MTU.
pub fn exceeds_mtu(error: &io::Error) -> bool {
    error.raw_os_error() == Some(WSAEMSGSIZE)
}

/// Whether a send failed because the system or the driver does not segment it.
pub fn lacks_segmentation(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(WSAEINVAL | WSAEOPNOTSUPP))
}
