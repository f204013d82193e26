//! Opens a source's socket and reads from it.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6, ToSocketAddrs};

use socket2::{Domain, Socket, Type};
use tokio::io::AsyncReadExt;
use tokio::net::UdpSocket;
use weft_base::sys::local_socket::{LocalListener, LocalStream};
use weft_base::sys::socket::{multicast_bind_address, receive_own_groups_only, request_receive_buffer};
use weft_cluster::task::spawn_blocking;
use weft_serve::io::worker::bind::UDP_BUFFER_BYTES;
use weft_serve::pull::SourceEnd;

use super::address::{ListenAddress, UdpAddress};

/// Holds any UDP datagram.
const DATAGRAM_BYTES: usize = 64 << 10;

/// Exceeds a Unix socket's default buffer, so that a read ends where a write did.
const STREAM_READ_BYTES: usize = 256 << 10;

/// Datagrams per batch, so that the worker's other sessions get their turn.
const BATCH_MAX: usize = 32;

/// The length of what was read, and the sender of a datagram.
pub(super) type Received = (usize, Option<SocketAddr>);

/// A listening source's socket and its read buffer.
pub(super) struct SourceSocket {
    endpoint: SourceEndpoint,
    buffer: Vec<u8>,
}

enum SourceEndpoint {
    Udp {
        socket: UdpSocket,
        sender: Option<IpAddr>,
    },
    /// One sender at a time is accepted.
    Unix {
        listener: LocalListener,
        stream: Option<LocalStream>,
    },
}

impl SourceSocket {
    /// Opens the socket. Fails at once on a node that lacks the address or the interface.
    pub(super) async fn open(address: &ListenAddress, buffer_bytes: Option<usize>) -> Result<Self, SourceEnd> {
        match address.clone() {
            ListenAddress::Unix(file) => {
                let failed = |error| SourceEnd::Server(format!("cannot listen on {}: {error}", file.display()));
                let listener = LocalListener::bind(file.clone()).await.map_err(failed)?;
                Ok(Self {
                    endpoint: SourceEndpoint::Unix { listener, stream: None },
                    buffer: vec![0; STREAM_READ_BYTES],
                })
            }
            ListenAddress::Udp(udp) => {
                let (name, sender) = (format!("{}:{}", udp.host, udp.port), udp.sender);
                // Resolving a name and listing the interfaces may block.
                let bound = spawn_blocking(move || bind(&udp, buffer_bytes.unwrap_or(UDP_BUFFER_BYTES)));
                let socket = bound.await.map_err(io::Error::from)?.and_then(UdpSocket::from_std);
                let socket = socket.map_err(|error| SourceEnd::Server(format!("cannot listen on {name}: {error}")))?;
                Ok(Self { endpoint: SourceEndpoint::Udp { socket, sender }, buffer: vec![0; DATAGRAM_BYTES] })
            }
        }
    }

    /// Waits for data. Its length is zero if something else happened. Cancel-safe.
    pub(super) async fn read(&mut self) -> io::Result<Received> {
        match &mut self.endpoint {
            SourceEndpoint::Udp { socket, sender } => Ok(accepted(socket.recv_from(&mut self.buffer).await?, *sender)),
            SourceEndpoint::Unix { listener, stream } => {
                let Some(open) = stream else {
                    *stream = Some(listener.accept().await?);
                    return Ok((0, None));
                };
                let length = open.read(&mut self.buffer).await.unwrap_or(0);
                // The sender may reconnect and continue, as it could over UDP.
                stream.take_if(|_| length == 0);
                Ok((length, None))
            }
        }
    }

    /// Passes the result of [`Self::read`] to `take`, and then the datagrams that are already waiting.
    pub(super) fn drain(&mut self, first: Received, mut take: impl FnMut(&[u8], Option<SocketAddr>)) {
        let mut take = |buffer: &[u8], (length, from): Received| (length > 0).then(|| take(&buffer[..length], from));
        take(&self.buffer, first);
        let SourceEndpoint::Udp { socket, sender } = &self.endpoint else { return };
        for _ in 0..BATCH_MAX {
            let Ok(received) = socket.try_recv_from(&mut self.buffer) else { break };
            take(&self.buffer, accepted(received, *sender));
        }
    }
}

/// Makes a datagram's length zero if it is not from the wanted sender.
fn accepted((length, from): (usize, SocketAddr), sender: Option<IpAddr>) -> Received {
    let is_wanted = sender.is_none_or(|sender| sender.to_canonical() == from.ip().to_canonical());
    (if is_wanted { length } else { 0 }, Some(from))
}

fn bind(udp: &UdpAddress, buffer_bytes: usize) -> io::Result<std::net::UdpSocket> {
    let host = match udp.host.as_str() {
        "" if udp.interface.is_none() && Socket::new(Domain::IPV6, Type::DGRAM, None).is_ok() => {
            Ipv6Addr::UNSPECIFIED.into()
        }
        "" => Ipv4Addr::UNSPECIFIED.into(),
        name => {
            let found = (name, 0).to_socket_addrs()?.min_by_key(SocketAddr::is_ipv6);
            found.ok_or_else(|| io::Error::other("the name has no address"))?.ip()
        }
    };
    let interface = udp.interface.as_deref().map(|name| find_interface(name, host)).transpose()?;
    let socket = Socket::new(Domain::for_address((host, 0).into()), Type::DGRAM, None)?;
    socket.set_nonblocking(true)?;
    request_receive_buffer(&socket, buffer_bytes)?;
    if host.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    // Paths and other programs may share a group. Binding to it filters out the other groups on the same port.
    socket.set_reuse_address(host.is_multicast())?;
    let local = match interface {
        _ if host.is_multicast() => multicast_bind_address(host),
        Some((address, _)) if host.is_unspecified() => address,
        _ => host,
    };
    let local = match local {
        IpAddr::V4(_) => SocketAddr::new(local, udp.port),
        IpAddr::V6(local) => SocketAddrV6::new(local, udp.port, 0, interface.map_or(0, |(_, index)| index)).into(),
    };
    socket.bind(&local.into()).map_err(|error| match error.kind() {
        ErrorKind::AddrNotAvailable => io::Error::other("this node does not have that address"),
        _ => error,
    })?;
    if host.is_multicast() {
        join(&socket, host, interface, udp.sender).map_err(|error| {
            io::Error::other(format!("cannot join the group: {error}; add a route to it, or an `interface` parameter"))
        })?;
    }
    Ok(socket.into())
}

/// Joins a group on an interface, or else where the route to the group points.
fn join(socket: &Socket, group: IpAddr, interface: Option<(IpAddr, u32)>, sender: Option<IpAddr>) -> io::Result<()> {
    let group = match group {
        IpAddr::V4(group) => group,
        IpAddr::V6(group) => return socket.join_multicast_v6(&group, interface.map_or(0, |(_, index)| index)),
    };
    receive_own_groups_only(socket)?;
    let local = if let Some((IpAddr::V4(local), _)) = interface { local } else { Ipv4Addr::UNSPECIFIED };
    match sender {
        // Routers forward a source-specific group only to members that name its source (RFC 4607).
        Some(IpAddr::V4(sender)) => socket.join_ssm_v4(&sender, &group, &local),
        _ => socket.join_multicast_v4(&group, &local),
    }
}

/// Returns an interface's address in the family of `host`, and its index.
pub(super) fn find_interface(name: &str, host: IpAddr) -> io::Result<(IpAddr, u32)> {
    let interfaces = if_addrs::get_if_addrs()?;
    let found = interfaces.iter().find(|found| found.name == name && found.ip().is_ipv4() == host.is_ipv4());
    let family = if host.is_ipv4() { "IPv4" } else { "IPv6" };
    let missing = || io::Error::other(format!("this node has no interface `{name}` with an {family} address"));
    found.map(|found| (found.ip(), found.index.unwrap_or(0))).ok_or_else(missing)
}
