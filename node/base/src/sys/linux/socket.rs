//! Socket options.

use std::io;
use std::os::fd::AsRawFd;
use std::time::Duration;

pub(crate) use libc::TCP_NOTSENT_LOWAT;
use libc::socklen_t;
use weft_cluster::sys::forces_fallbacks;

use crate::sys::socket::set;

/// How to get permission to bind a port.
pub const PERMISSION_HINT: &str = "grant CAP_NET_BIND_SERVICE";

/// Reports a TCP connection as readable only once it has `bytes` or is closed. Reads return less all the same.
pub fn set_read_threshold(socket: &impl AsRawFd, bytes: u16) -> io::Result<()> {
    if forces_fallbacks() {
        return Err(io::ErrorKind::Unsupported.into());
    }
    set(socket, (libc::SOL_SOCKET, libc::SO_RCVLOWAT), bytes.into())
}

/// The time since a TCP connection last received data, to within a kernel tick.
pub fn since_last_data(socket: &impl AsRawFd) -> io::Result<Duration> {
    // SAFETY: the struct consists of integers.
    let mut info: libc::tcp_info = unsafe { std::mem::zeroed() };
    let (value, mut length) = ((&raw mut info).cast(), size_of_val(&info) as socklen_t);
    // SAFETY: the descriptor is open for the call, and the kernel writes at most `length` bytes.
    let got =
        unsafe { libc::getsockopt(socket.as_raw_fd(), libc::IPPROTO_TCP, libc::TCP_INFO, value, &raw mut length) };
    if got == 0 { Ok(Duration::from_millis(info.tcpi_last_data_recv.into())) } else { Err(io::Error::last_os_error()) }
}

/// Allows fragmentation of datagrams that exceed the path MTU. `quinn-udp` disables it because QUIC discovers the MTU
/// itself. RTP does not, so its packets would be dropped silently in a VPN.
pub fn allow_fragments(socket: &impl AsRawFd, is_ipv6: bool) -> io::Result<()> {
    // An IPv6 socket has IPv4 peers as well.
    set(socket, (libc::IPPROTO_IP, libc::IP_MTU_DISCOVER), libc::IP_PMTUDISC_DONT)?;
    if is_ipv6 {
        set(socket, (libc::IPPROTO_IPV6, libc::IPV6_DONTFRAG), 0)?;
        // In IPv6 only the sender can fragment, so it must learn the path MTU.
        set(socket, (libc::IPPROTO_IPV6, libc::IPV6_MTU_DISCOVER), libc::IPV6_PMTUDISC_WANT)?;
    }
    Ok(())
}

/// Makes an IPv4 socket receive a group only on the interface where it joined, and not where other sockets did.
pub fn receive_own_groups_only(socket: &impl AsRawFd) -> io::Result<()> {
    set(socket, (libc::IPPROTO_IP, libc::IP_MULTICAST_ALL), 0)
}

/// Disables checksums on outgoing datagrams.
#[cfg(feature = "testing")]
pub fn send_no_checksums(socket: &impl AsRawFd) -> io::Result<()> {
    set(socket, (libc::SOL_SOCKET, libc::SO_NO_CHECK), 1)
}
