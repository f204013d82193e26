//! Sends several datagrams in one system call, where the system can.

use std::io;
use std::net::SocketAddr;

use tokio::net::UdpSocket;
use weft_cluster::sys::forces_fallbacks;

/// Whether sends may use segmentation offload (GSO) if the system has it.
pub fn may_segment() -> bool {
    !forces_fallbacks()
}

/// Makes the first few of these sends, and returns how many succeeded. Each has a destination, its contents, and the
/// size of its datagrams if it has several. Only Linux supports this.
#[cfg_attr(
    not(target_os = "linux"),
    expect(unused_variables, clippy::needless_pass_by_value, reason = "there is no such call")
)]
pub fn send_batch<'a>(
    socket: &UdpSocket,
    sends: impl Iterator<Item = (SocketAddr, &'a [u8], Option<usize>)>,
) -> io::Result<usize> {
    #[cfg(target_os = "linux")]
    if !forces_fallbacks() {
        return super::linux::datagrams::send_batch(socket, sends);
    }
    Err(io::ErrorKind::Unsupported.into())
}
