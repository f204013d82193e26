//! A node's control sockets: UDP and TCP on the same port number.

use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::time::Duration;

use socket2::{Domain, Protocol, Socket, Type};

use crate::sys;

/// A bound pair of UDP and TCP sockets.
pub(super) struct Sockets {
    pub(super) udp: UdpSocket,
    pub(super) tcp: TcpListener,
    pub(super) address: SocketAddr,
}

/// Binds both sockets. With port 0, finds a port that is free for both.
pub(super) fn bind(address: SocketAddr) -> io::Result<Sockets> {
    let mut attempts = if address.port() == 0 { PORT_ATTEMPTS } else { 1 };
    loop {
        attempts -= 1;
        let udp = bind_udp(address, false).map_err(|error| bind_error("UDP", address, &error))?;
        let bound = udp.local_addr()?;
        match bind_tcp(bound) {
            Ok(tcp) => return Ok(Sockets { udp, tcp, address: bound }),
            Err(error) if attempts == 0 => return Err(bind_error("TCP", bound, &error)),
            // The TCP port is taken, so let the OS pick another.
            Err(_) => {}
        }
    }
}

/// Binds a UDP socket. If `shared`, several sockets can bind the port and the OS spreads connections across them.
pub(crate) fn bind_udp(address: SocketAddr, shared: bool) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))?;
    enable_dual_stack(&socket, address)?;
    // The OS may silently grant less, which only shows up as packet loss.
    sys::request_receive_buffer(&socket, UDP_BUFFER_BYTES)?;
    sys::request_send_buffer(&socket, UDP_BUFFER_BYTES)?;
    sys::ignore_icmp_errors(&socket)?;
    if shared {
        sys::reuse_port(&socket)?;
    }
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    Ok(socket.into())
}

fn bind_error(protocol: &str, address: SocketAddr, error: &io::Error) -> io::Error {
    let advice = match error.kind() {
        io::ErrorKind::AddrInUse => "free that port, or change `cluster.address`",
        _ => "check `cluster.address`",
    };
    io::Error::new(error.kind(), format!("cannot listen on {protocol} {address} for the cluster: {error}; {advice}"))
}

fn bind_tcp(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    enable_dual_stack(&socket, address)?;
    // Otherwise, connections in TIME_WAIT would keep a killed node from restarting for a minute.
    sys::reuse_address(&socket)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(LISTEN_BACKLOG)?;
    Ok(socket.into())
}

fn enable_dual_stack(socket: &Socket, address: SocketAddr) -> io::Result<()> {
    if address.is_ipv6() && address.ip().is_unspecified() {
        socket.set_only_v6(false)?;
    }
    Ok(())
}

/// Enables TCP keepalive, so that an idle lifeline ends when the peer vanishes, as after a power failure.
pub(super) fn enable_keepalive(stream: &tokio::net::TcpStream) -> io::Result<()> {
    let socket = socket2::SockRef::from(stream);
    sys::set_keepalive(&socket, PROBE_AFTER, PROBES)?;
    socket.set_tcp_nodelay(true)
}

/// Normalizes an address for comparison. A dual-stack socket reports IPv4 addresses as IPv4-mapped IPv6.
pub(super) fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

/// Holds about 3,000 packets, enough for a thread stall of 20 ms at 2 Gbit/s.
const UDP_BUFFER_BYTES: usize = 4 << 20;
const LISTEN_BACKLOG: i32 = 256;
const PORT_ATTEMPTS: usize = 16;
const PROBE_AFTER: Duration = Duration::from_secs(1);
const PROBES: u32 = 3;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_names_the_taken_port() {
        let Sockets { udp, tcp: _tcp, address } = bind(([127, 0, 0, 1], 0).into()).unwrap();
        let message = || bind(address).err().unwrap().to_string();
        assert!(message().contains(&format!("UDP {address}")), "{}", message());
        drop(udp);
        assert!(message().contains(&format!("TCP {address}")), "{}", message());
    }

    #[test]
    fn only_a_taken_port_is_to_be_freed() {
        let message = |kind: io::ErrorKind| bind_error("UDP", ([127, 0, 0, 1], 1).into(), &kind.into()).to_string();
        assert!(message(io::ErrorKind::AddrInUse).contains("free that port"));
        assert!(message(io::ErrorKind::AddrNotAvailable).ends_with("; check `cluster.address`"));
    }
}
