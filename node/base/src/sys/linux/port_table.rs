//! Looks up a port's sockets in `/proc/net/*`, and then the process with a descriptor for one of their inodes. Only root
//! can inspect other users' processes.

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use super::process::process_ids;
use crate::sys::ports::IpProtocol;

/// How to learn which process holds a port if [`holder`] cannot.
pub const HOLDER_HINT: &str = "run this as root to see which";

/// Whether these processes have made the TCP connection from `client` to one of this machine's `server_ports`.
pub(crate) fn is_connected_by(client: SocketAddr, server_ports: &[u16], pids: &[u32]) -> bool {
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
    let is_theirs = |inode: u64| pids.iter().any(|pid| holds(*pid, &[inode]));
    inodes.is_some_and(|inodes| inodes.into_iter().all(is_theirs))
}

/// Returns the id and name of a process that holds one of the sockets.
pub(crate) fn holder(inodes: &[u64]) -> Option<(u32, String)> {
    if inodes.is_empty() {
        return None;
    }
    let pid = process_ids().find(|pid| holds(*pid, inodes))?;
    Some((pid, std::fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default().trim_end().to_owned()))
}

/// Returns the address and inode of every socket on a port.
pub(crate) fn sockets(port: u16, proto: IpProtocol) -> Vec<(IpAddr, u64)> {
    let tables = match proto {
        IpProtocol::Tcp => ["/proc/net/tcp", "/proc/net/tcp6"],
        IpProtocol::Udp => ["/proc/net/udp", "/proc/net/udp6"],
    };
    let lines = |table| BufReader::new(table).lines().map_while(Result::ok).skip(1);
    let tables = tables.into_iter().filter_map(|table| File::open(table).ok());
    tables.flat_map(|table| bound_sockets(lines(table), port, proto)).collect()
}

/// Returns the sockets in a table's rows that accept new peers on a port.
fn bound_sockets(rows: impl Iterator<Item = String>, port: u16, proto: IpProtocol) -> Vec<(IpAddr, u64)> {
    const LISTEN: &str = "0A";
    /// For UDP, this means bound and not connected.
    const CLOSE: &str = "07";
    match proto {
        // The kernel lists listeners first. The connections after them take seconds to read on a busy server.
        IpProtocol::Tcp => rows
            .take_while(|row| row.split_whitespace().nth(3) == Some(LISTEN))
            .filter_map(|row| socket(&row, port, LISTEN))
            .collect(),
        IpProtocol::Udp => rows.filter_map(|row| socket(&row, port, CLOSE)).collect(),
    }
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

/// Whether a process holds one of the sockets.
pub(crate) fn holds(pid: u32, inodes: &[u64]) -> bool {
    let Ok(descriptors) = std::fs::read_dir(format!("/proc/{pid}/fd")) else { return false };
    descriptors.flatten().any(|descriptor| inode(&descriptor.path()).is_some_and(|inode| inodes.contains(&inode)))
}

/// The inode of `socket:[12345]`.
fn inode(descriptor: &Path) -> Option<u64> {
    let target = std::fs::read_link(descriptor).ok()?;
    target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tcp_table_is_read_only_up_to_its_connections() {
        let row = |(state, inode)| format!("0: 0100007F:216A 00000000:0000 {state} 0:0 0:0 0 1000 0 {inode}");
        let inodes = |sockets: Vec<(IpAddr, u64)>| sockets.into_iter().map(|(_, inode)| inode).collect::<Vec<_>>();
        let mut rows = [("0A", 1), ("0A", 2), ("01", 3), ("06", 4), ("01", 5)].map(row).into_iter();
        assert_eq!(inodes(bound_sockets(&mut rows, 0x216A, IpProtocol::Tcp)), [1, 2]);
        assert_eq!(rows.len(), 2);
        let rows = [("07", 1), ("01", 2), ("07", 3)].map(row).into_iter();
        assert_eq!(inodes(bound_sockets(rows, 0x216A, IpProtocol::Udp)), [1, 3]);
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
