//! Finds the process that holds a port, for a more helpful error than "address in use".
//!
//! Linux only. It looks up the port's sockets in `/proc/net/*`, then the process with a descriptor for that inode. Only
//! root can inspect other users' processes; otherwise the result is `None`. It scans every process, so use it for error
//! messages and not on hot paths.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use crate::base::text::sanitize;

/// A transport protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
    /// Its short name, as `ps` shows it.
    pub name: String,
}

impl fmt::Display for PortOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (pid {})", self.name, self.pid)
    }
}

/// Finds the process that holds this address or an overlapping one.
pub fn port_owner(address: SocketAddr, proto: IpProtocol) -> Option<PortOwner> {
    find(&conflicting_inodes(address, proto))
}

/// Returns the message of [`taken`] if another process holds this address or an overlapping one. It only reads the
/// kernel's tables, so it also detects a shared port.
pub fn taken_by_another(address: SocketAddr, proto: IpProtocol) -> Option<String> {
    let own = format!("/proc/{}", std::process::id());
    let others: Vec<u64> =
        conflicting_inodes(address, proto).into_iter().filter(|inode| !holds(&own, &[*inode])).collect();
    (!others.is_empty()).then(|| in_use_message(address, proto, find(&others)))
}

/// Whether sockets bound to these addresses on the same port conflict. The IPv6 wildcard also covers IPv4.
pub fn overlap(a: IpAddr, b: IpAddr) -> bool {
    let (a, b) = (a.to_canonical(), b.to_canonical());
    let covers = |all: IpAddr, one: IpAddr| all.is_unspecified() && (all.is_ipv6() || one.is_ipv4());
    a == b || covers(a, b) || covers(b, a)
}

/// Whether these processes have made the TCP connection from `client` to one of this machine's `server_ports`.
pub(super) fn is_connected_by(client: SocketAddr, server_ports: &[u16], pids: &[u32]) -> bool {
    const ESTABLISHED: &str = "01";
    let inode = |line: &str| {
        let (ip, inode) = socket(line, client.port(), ESTABLISHED)?;
        let remote_port = u16::from_str_radix(line.split_whitespace().nth(2)?.rsplit_once(':')?.1, 16).ok()?;
        (ip.to_canonical() == client.ip().to_canonical() && server_ports.contains(&remote_port)).then_some(inode)
    };
    let read = || {
        let tables =
            ["/proc/net/tcp", "/proc/net/tcp6"].map(|table| std::fs::read_to_string(table).unwrap_or_default());
        tables.iter().flat_map(|table| table.lines()).filter_map(inode).collect::<Vec<u64>>()
    };
    // The kernel may skip a line while other sockets come and go.
    let inodes = std::iter::repeat_with(read).take(2).find(|inodes| !inodes.is_empty());
    // Connections to different servers can share a local address, so all matches must belong to the processes.
    let is_theirs = |inode: u64| pids.iter().any(|pid| holds(&format!("/proc/{pid}"), &[inode]));
    inodes.is_some_and(|inodes| inodes.into_iter().all(is_theirs))
}

/// Returns the inodes of the sockets that prevent binding an address.
fn conflicting_inodes(address: SocketAddr, proto: IpProtocol) -> Vec<u64> {
    let sockets = sockets(address.port(), proto).into_iter();
    sockets.filter(|(ip, _)| overlap(*ip, address.ip())).map(|(_, inode)| inode).collect()
}

fn find(inodes: &[u64]) -> Option<PortOwner> {
    if inodes.is_empty() {
        return None;
    }
    let processes = std::fs::read_dir("/proc").ok()?.flatten();
    let mut pids = processes.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.find(|pid: &u32| holds(&format!("/proc/{pid}"), inodes)).map(|pid| PortOwner { pid, name: name(pid) })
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

/// Returns the address and inode of every socket on a port.
fn sockets(port: u16, proto: IpProtocol) -> Vec<(IpAddr, u64)> {
    // The kernel's names: 0A is LISTEN; 07 is CLOSE, which for UDP means bound and not connected.
    let (tables, state) = match proto {
        IpProtocol::Tcp => (["/proc/net/tcp", "/proc/net/tcp6"], "0A"),
        IpProtocol::Udp => (["/proc/net/udp", "/proc/net/udp6"], "07"),
    };
    let texts = tables.iter().filter_map(|table| std::fs::read_to_string(table).ok());
    texts
        .flat_map(|text| text.lines().skip(1).filter_map(|line| socket(line, port, state)).collect::<Vec<_>>())
        .collect()
}

/// Parses `sl local_address rem_address st tx:rx tr:when retrnsmt uid timeout inode …`. Addresses are hexadecimal.
fn socket(line: &str, port: u16, state: &str) -> Option<(IpAddr, u64)> {
    let mut fields = line.split_whitespace();
    let (ip, local_port) = fields.nth(1)?.rsplit_once(':')?;
    let found = u16::from_str_radix(local_port, 16).ok()? == port && fields.nth(1)? == state;
    let inode = fields.nth(5)?.parse().ok().filter(|inode| found && *inode != 0)?;
    Some((address(ip)?, inode))
}

/// Parses an address written as 32-bit words in native byte order.
fn address(hex: &str) -> Option<IpAddr> {
    let word = |at: usize| Some(u32::from_str_radix(hex.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
    match hex.len() {
        8 => Some(IpAddr::from(word(0)?)),
        32 => {
            let words = [word(0)?, word(8)?, word(16)?, word(24)?];
            Some(IpAddr::from(<[u8; 16]>::try_from(words.as_flattened()).ok()?))
        }
        _ => None,
    }
}

fn holds(process: &str, inodes: &[u64]) -> bool {
    let Ok(descriptors) = std::fs::read_dir(format!("{process}/fd")) else { return false };
    descriptors.flatten().any(|descriptor| inode(&descriptor.path()).is_some_and(|inode| inodes.contains(&inode)))
}

/// The inode of `socket:[12345]`.
fn inode(descriptor: &Path) -> Option<u64> {
    let target = std::fs::read_link(descriptor).ok()?;
    target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()
}

fn name(pid: u32) -> String {
    let name = std::fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
    // A process chooses its own name; keep terminals and logs safe from it.
    sanitize(name.trim_end())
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
    fn parses_proc_net_line() {
        let line = "   0: 0100007F:216A 00000000:0000 0A 00000000:00000000 00:00000000 00000000  1000 0 12345 1 0 100";
        assert_eq!(socket(line, 0x216A, "0A"), Some(("127.0.0.1".parse().unwrap(), 12345)));
        assert_eq!(socket(line, 0x216A, "07"), None);
        assert_eq!(socket(line, 1, "0A"), None);
        assert_eq!(socket("garbage", 1, "0A"), None);
        assert_eq!(address("00000000000000000000000001000000"), Some("::1".parse().unwrap()));
        assert_eq!(address("0000000000000000FFFF00000100007F"), Some("::ffff:127.0.0.1".parse().unwrap()));
        assert_eq!(address("ä0000000"), None);
    }
}
