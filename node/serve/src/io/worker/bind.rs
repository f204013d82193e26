//! Binds ports that several workers share, and identifies the holder of a port that is in use.

use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener, UdpSocket};

use socket2::{Domain, Protocol, Socket, Type};
use weft_base::sys::ports::{self, IpProtocol};
use weft_base::sys::socket::{
    allow_reuse, ignore_icmp_errors, request_receive_buffer, request_send_buffer, spreads_peers,
};

use super::turns::SocketTurns;

/// The listen backlog; the kernel caps it at `somaxconn`.
pub const BACKLOG: i32 = 4096;

/// A port could not be bound.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    /// Another process holds it.
    #[error("{what}: {holder}; stop it, or choose another port")]
    Taken {
        /// Which listener.
        what: &'static str,
        /// A description of the process that holds it.
        holder: String,
    },
    /// Something else is wrong with the address.
    #[error("{what}: cannot listen on {address}: {error}")]
    Other {
        /// Which listener.
        what: &'static str,
        /// The requested address.
        address: SocketAddr,
        /// The OS error.
        error: io::Error,
    },
}

/// Which process may already hold the port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PortSharing {
    /// The port must be free.
    Exclusive,
    /// This process, on another local address. The new sockets will replace the old ones.
    SameProcess,
}

/// One TCP listener for each worker on the same address.
pub fn tcp(
    what: &'static str,
    address: SocketAddr,
    workers: usize,
    holders: PortSharing,
) -> Result<Vec<TcpListener>, BindError> {
    let wrap = |error| refuse(what, address, IpProtocol::Tcp, error);
    let address = match holders {
        PortSharing::Exclusive => {
            ensure_no_overlap(what, address, IpProtocol::Tcp)?;
            // `SO_REUSEPORT` would silently share the port with another server, so try an exclusive bind first.
            let probe = socket(address, Type::STREAM, Protocol::TCP, false).map_err(wrap)?;
            probe.bind(&address.into()).and_then(|()| probe.listen(1)).map_err(wrap)?;
            local(&probe, address)
        }
        PortSharing::SameProcess => ensure_no_other_holder(what, address, IpProtocol::Tcp)?,
    };
    per_worker(workers, || {
        let socket = socket(address, Type::STREAM, Protocol::TCP, true)?;
        socket.bind(&address.into())?;
        socket.listen(BACKLOG)?;
        Ok(socket)
    })
    .map_err(wrap)
}

/// One UDP socket for each worker on the same address. Each peer's datagrams arrive at one of them.
pub fn udp(
    what: &'static str,
    address: SocketAddr,
    workers: usize,
    read_buffer_bytes: Option<usize>,
    holders: PortSharing,
) -> Result<Vec<UdpSocket>, BindError> {
    let wrap = |error| refuse(what, address, IpProtocol::Udp, error);
    let address = match holders {
        PortSharing::Exclusive => {
            ensure_no_overlap(what, address, IpProtocol::Udp)?;
            let probe = socket(address, Type::DGRAM, Protocol::UDP, false).map_err(wrap)?;
            probe.bind(&address.into()).map_err(wrap)?;
            local(&probe, address)
        }
        PortSharing::SameProcess => ensure_no_other_holder(what, address, IpProtocol::Udp)?,
    };
    per_worker(workers, || {
        let socket = socket(address, Type::DGRAM, Protocol::UDP, true)?;
        // Absorbs bursts from several publishers or to several readers. The kernel caps the size.
        request_receive_buffer(&socket, read_buffer_bytes.unwrap_or(UDP_BUFFER_BYTES))?;
        request_send_buffer(&socket, UDP_BUFFER_BYTES)?;
        // Windows and macOS may refuse IPv4 options on an IPv6 socket.
        socket.set_multicast_ttl_v4(MULTICAST_TTL).or_else(|_| socket.set_multicast_hops_v6(MULTICAST_TTL))?;
        ignore_icmp_errors(&socket)?;
        socket.bind(&address.into())?;
        SocketTurns::reset(address, IpProtocol::Udp);
        Ok(socket)
    })
    .map_err(wrap)
}

/// Opens a socket for each worker if the kernel spreads peers over them. Otherwise the workers get handles to one
/// socket, and use it in [turns](super::turns).
fn per_worker<T: From<Socket>>(workers: usize, open: impl Fn() -> io::Result<Socket>) -> io::Result<Vec<T>> {
    let mut sockets = vec![open()?];
    for _ in 1..workers {
        sockets.push(if spreads_peers() { open()? } else { duplicate(&sockets[0])? });
    }
    Ok(sockets.into_iter().map(T::from).collect())
}

/// Returns another handle to a non-blocking socket.
pub(crate) fn duplicate(socket: &Socket) -> io::Result<Socket> {
    let copy = socket.try_clone()?;
    // Windows keeps this flag per handle.
    copy.set_nonblocking(true)?;
    Ok(copy)
}

/// TTL of multicast packets, which keeps them within the site.
pub const MULTICAST_TTL: u32 = 16;

/// UDP socket buffer size. 4 MB holds 16 ms at 2 Gbit/s, and Linux commonly allows it.
pub const UDP_BUFFER_BYTES: usize = 4 << 20;

fn socket(address: SocketAddr, kind: Type, protocol: Protocol, share: bool) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), kind, Some(protocol))?;
    if let IpAddr::V6(ip) = address.ip() {
        // Windows refuses IPv4 options on a dual-stack socket that is bound to one IPv6 address.
        socket.set_only_v6(!ip.is_unspecified() && ip.to_ipv4_mapped().is_none())?;
    }
    allow_reuse(&socket, kind, share)?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

/// Checks that no other process holds the port. An exclusive bind would conflict with our own sockets.
fn ensure_no_other_holder(what: &'static str, address: SocketAddr, proto: IpProtocol) -> Result<SocketAddr, BindError> {
    match ports::taken_by_another(address, proto) {
        Some(holder) => Err(BindError::Taken { what, holder }),
        None => Ok(address),
    }
}

/// Windows and macOS let a socket on all addresses and one on a single address share a port, and so split its clients.
fn ensure_no_overlap(what: &'static str, address: SocketAddr, proto: IpProtocol) -> Result<(), BindError> {
    if spreads_peers() || address.port() == 0 { Ok(()) } else { ensure_no_other_holder(what, address, proto).map(drop) }
}

/// The bound address, including the port that the OS chose if 0 was requested.
fn local(socket: &Socket, asked: SocketAddr) -> SocketAddr {
    socket.local_addr().ok().and_then(|address| address.as_socket()).unwrap_or(asked)
}

fn refuse(what: &'static str, address: SocketAddr, proto: IpProtocol, error: io::Error) -> BindError {
    if error.kind() == io::ErrorKind::AddrInUse {
        return BindError::Taken { what, holder: ports::taken(address, proto) };
    }
    BindError::Other { what, address, error }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_port_rejects_other_servers() {
        let any: SocketAddr = "127.0.0.1:0".parse().unwrap();
        let listeners = tcp("RTSP", any, 2, PortSharing::Exclusive).unwrap();
        let address = listeners[0].local_addr().unwrap();
        assert_eq!(listeners[1].local_addr().unwrap(), address);
        let error = tcp("RTSP", address, 1, PortSharing::Exclusive).unwrap_err().to_string();
        assert!(error.contains("is already in use by another server of this configuration"), "{error}");
        let sockets = udp("RTP", any, 2, None, PortSharing::Exclusive).unwrap();
        assert!(udp("RTP", sockets[0].local_addr().unwrap(), 1, None, PortSharing::Exclusive).is_err());
    }

    #[test]
    fn only_the_wildcard_address_is_dual_stack() {
        let is_only_v6 = |address: &str| {
            socket(address.parse().unwrap(), Type::DGRAM, Protocol::UDP, false).unwrap().only_v6().unwrap()
        };
        assert_eq!(["[::]:0", "[::ffff:127.0.0.1]:0", "[::1]:0"].map(is_only_v6), [false, false, true]);
    }

    #[test]
    fn own_port_rebinds_on_another_address() {
        let listeners = tcp("RTSP", "0.0.0.0:0".parse().unwrap(), 2, PortSharing::Exclusive).unwrap();
        let port = listeners[0].local_addr().unwrap().port();
        let narrow = SocketAddr::from(([127, 0, 0, 1], port));
        assert!(tcp("RTSP", narrow, 1, PortSharing::Exclusive).is_err());
        assert!(tcp("RTSP", narrow, 2, PortSharing::SameProcess).is_ok());
        let sockets = udp("RTP", "127.0.0.1:0".parse().unwrap(), 2, None, PortSharing::Exclusive).unwrap();
        let wide = SocketAddr::from(([0, 0, 0, 0], sockets[0].local_addr().unwrap().port()));
        assert!(udp("RTP", wide, 1, None, PortSharing::SameProcess).is_ok());
    }
}
