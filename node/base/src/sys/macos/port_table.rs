//! Finds sockets by listing the descriptors of each process. A socket's id is that of its process.

use std::net::{IpAddr, SocketAddr};

use super::libproc;
use super::process::process_ids;
use crate::sys::ports::IpProtocol;

/// How to learn which process holds a port if [`holder`] cannot.
pub const HOLDER_HINT: &str = "run this with sudo to see which";

// From <sys/proc_info.h>.
const PROC_PIDFDSOCKETINFO: i32 = 3;
const SOCKINFO_IN: i32 = 1;
const SOCKINFO_TCP: i32 = 2;
const INI_IPV6: u8 = 2;
const TSI_S_LISTEN: i32 = 1;

// The size of its `struct socket_fdinfo`, and the offsets of the fields with these names.
const RECORD_BYTES: usize = 792;
const SOI_PROTOCOL: usize = 180;
const SOI_KIND: usize = 256;
const INSI_FPORT: usize = 264;
const INSI_LPORT: usize = 268;
const INSI_VFLAG: usize = 288;
const INSI_FADDR: usize = 296;
const INSI_LADDR: usize = 312;
const TCPSI_STATE: usize = 344;

/// Whether these processes have made the TCP connection from `client` to one of this process's `server_ports`.
pub(crate) fn is_connected_by(client: SocketAddr, server_ports: &[u16], pids: &[u32]) -> bool {
    let client = SocketAddr::new(client.ip().to_canonical(), client.port());
    let theirs = pids.iter().flat_map(|pid| sockets_of(*pid, IpProtocol::Tcp));
    let dialled: Vec<_> = theirs.filter(|socket| socket.local == client).map(|socket| socket.remote).collect();
    if dialled.is_empty() {
        return false;
    }
    // Connections to different servers can share a client address, so all matches must belong to the processes.
    let mut accepted = sockets_of(std::process::id(), IpProtocol::Tcp)
        .filter(|socket| socket.remote == client && server_ports.contains(&socket.local.port()))
        .peekable();
    accepted.peek().is_some() && accepted.all(|socket| dialled.contains(&socket.local))
}

/// Returns the id and name of a process that holds one of the sockets.
pub(crate) fn holder(ids: &[u64]) -> Option<(u32, String)> {
    let process = ids.iter().find_map(|id| libproc::summary(u32::try_from(*id).ok()?))?;
    Some((process.pbsi_pid, libproc::text(&process.pbsi_comm)))
}

/// Returns the address and id of every socket that accepts new peers on a port.
pub(crate) fn sockets(port: u16, proto: IpProtocol) -> Vec<(IpAddr, u64)> {
    let listening = |pid| {
        let found = sockets_of(pid, proto).filter(|socket| socket.is_listening && socket.local.port() == port);
        found.map(move |socket| (socket.local.ip(), u64::from(pid)))
    };
    process_ids().flat_map(listening).collect()
}

/// Whether a process holds one of the sockets.
pub(crate) fn holds(pid: u32, ids: &[u64]) -> bool {
    ids.contains(&pid.into())
}

struct OpenSocket {
    local: SocketAddr,
    remote: SocketAddr,
    /// For UDP, whether it is unconnected.
    is_listening: bool,
}

fn sockets_of(pid: u32, proto: IpProtocol) -> impl Iterator<Item = OpenSocket> {
    let records = libproc::descriptor_records(pid, libc::PROX_FDTYPE_SOCKET, PROC_PIDFDSOCKETINFO);
    records.filter_map(move |record| parse(&record, proto))
}

/// Returns `None` for a socket of another protocol.
fn parse(record: &[u8; RECORD_BYTES], proto: IpProtocol) -> Option<OpenSocket> {
    let int = |at: usize| Some(i32::from_ne_bytes(*record[at..].first_chunk()?));
    let address = |ip_at: usize, port_at| {
        let bytes: [u8; 16] = *record[ip_at..].first_chunk()?;
        let ip =
            if record[INSI_VFLAG] & INI_IPV6 == 0 { IpAddr::from(*bytes.last_chunk::<4>()?) } else { bytes.into() };
        Some(SocketAddr::new(ip.to_canonical(), u16::from_be(int(port_at)? as u16)))
    };
    let remote = address(INSI_FADDR, INSI_FPORT)?;
    let is_listening = match (proto, int(SOI_KIND)?, int(SOI_PROTOCOL)?) {
        (IpProtocol::Tcp, SOCKINFO_TCP, _) => int(TCPSI_STATE)? == TSI_S_LISTEN,
        (IpProtocol::Udp, SOCKINFO_IN, libc::IPPROTO_UDP) => remote.port() == 0,
        _ => return None,
    };
    Some(OpenSocket { local: address(INSI_LADDR, INSI_LPORT)?, remote, is_listening })
}
