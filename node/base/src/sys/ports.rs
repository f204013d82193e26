//! Finds the process that holds a port, for a more helpful error than "address in use".
//!
//! It scans the system's socket tables and processes, so use it for error messages and not on hot paths.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

pub use super::os::port_table::HOLDER_HINT;
use super::os::port_table::{holder, holds, sockets};
use crate::text::sanitize;

/// A transport protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum IpProtocol {
    /// TCP; only listening sockets count.
    Tcp,
    /// UDP; only unconnected sockets count.
    Udp,
}

/// A process that holds a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortOwner {
    /// Process id.
    pub pid: u32,
    /// Its short name, as `ps` shows it; on Windows, without `.exe`.
    pub name: String,
}

impl fmt::Display for PortOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (pid {})", self.name, self.pid)
    }
}

/// Finds the process that holds this address or an overlapping one.
pub fn port_owner(address: SocketAddr, proto: IpProtocol) -> Option<PortOwner> {
    find(&conflicting_sockets(address, proto))
}

/// Returns the message of [`taken`] if another process holds this address or an overlapping one. It only reads the
/// kernel's tables, so it also detects a shared port.
pub fn taken_by_another(address: SocketAddr, proto: IpProtocol) -> Option<String> {
    let others = foreign(|| conflicting_sockets(address, proto));
    (!others.is_empty()).then(|| in_use_message(address, proto, find(&others)))
}

/// Returns the listed sockets that belong to other processes.
fn foreign(mut list: impl FnMut() -> Vec<u64>) -> Vec<u64> {
    let mut others = list();
    others.retain(|socket| !holds(std::process::id(), &[*socket]));
    if !others.is_empty() {
        // This process may have closed one of its own since the first listing.
        let remaining = list();
        others.retain(|socket| remaining.contains(socket));
    }
    others
}

/// Whether sockets bound to these addresses on the same port conflict. The IPv6 wildcard also covers IPv4.
pub fn overlap(a: IpAddr, b: IpAddr) -> bool {
    let (a, b) = (a.to_canonical(), b.to_canonical());
    let covers = |all: IpAddr, one: IpAddr| all.is_unspecified() && (all.is_ipv6() || one.is_ipv4());
    a == b || covers(a, b) || covers(b, a)
}

/// Returns the ids of the sockets that prevent binding an address.
fn conflicting_sockets(address: SocketAddr, proto: IpProtocol) -> Vec<u64> {
    let sockets = sockets(address.port(), proto).into_iter();
    sockets.filter(|(ip, _)| overlap(*ip, address.ip())).map(|(_, id)| id).collect()
}

fn find(sockets: &[u64]) -> Option<PortOwner> {
    // A process chooses its own name; keep terminals and logs safe from it.
    holder(sockets).map(|(pid, name)| PortOwner { pid, name: sanitize(&name) })
}

/// Describes an address that could not be bound: `port 8554 (TCP) is already in use by ffmpeg (pid 123)`.
pub fn taken(address: SocketAddr, proto: IpProtocol) -> String {
    in_use_message(address, proto, port_owner(address, proto))
}

fn in_use_message(address: SocketAddr, proto: IpProtocol, holder: Option<PortOwner>) -> String {
    let port = address.port();
    let word = match proto {
        IpProtocol::Tcp => "TCP",
        IpProtocol::Udp => "UDP",
    };
    match holder {
        Some(holder) if holder.pid == std::process::id() => {
            format!("port {port} ({word}) is already in use by another server of this configuration")
        }
        Some(holder) => format!("port {port} ({word}) is already in use by {holder}"),
        None => format!("port {port} ({word}) is already in use by another process"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_own_process_by_port() {
        let tcp = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let udp = std::net::UdpSocket::bind("[::]:0").unwrap();
        let ports = [(tcp.local_addr(), IpProtocol::Tcp), (udp.local_addr(), IpProtocol::Udp)];
        for (address, proto) in ports.map(|(address, proto)| (address.unwrap(), proto)) {
            assert_eq!(port_owner(address, proto).unwrap().pid, std::process::id());
            assert!(taken(address, proto).ends_with("is already in use by another server of this configuration"));
        }
        let free = tcp.local_addr().unwrap();
        drop(tcp);
        assert_eq!(port_owner(free, IpProtocol::Tcp), None);
    }

    #[test]
    fn disjoint_addresses_do_not_conflict() {
        let socket = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let at = |ip: &str| SocketAddr::new(ip.parse().unwrap(), socket.local_addr().unwrap().port());
        for (ip, is_held) in
            [("127.0.0.2", false), ("::1", false), ("127.0.0.1", true), ("0.0.0.0", true), ("::", true)]
        {
            assert_eq!(port_owner(at(ip), IpProtocol::Tcp).is_some(), is_held, "{ip}");
        }
        let overlap = |a: &str, b: &str| overlap(a.parse().unwrap(), b.parse().unwrap());
        assert!(overlap("::", "10.0.0.1") && overlap("::ffff:10.0.0.1", "10.0.0.1") && !overlap("0.0.0.0", "::1"));
    }

    #[test]
    fn own_sockets_are_not_foreign() {
        let own = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        assert_eq!(taken_by_another(own.local_addr().unwrap(), IpProtocol::Tcp), None);
    }

    #[test]
    fn socket_closed_during_the_scan_is_not_foreign() {
        let mut own = std::net::UdpSocket::bind("127.0.0.1:0").ok();
        let address = own.as_ref().unwrap().local_addr().unwrap();
        let list_and_close = || {
            let sockets = conflicting_sockets(address, IpProtocol::Udp);
            assert!(own.take().is_none() || !sockets.is_empty());
            sockets
        };
        assert!(foreign(list_and_close).is_empty());
    }
}
