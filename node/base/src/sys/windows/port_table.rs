//! Reads the system's socket tables, which name each socket's process. A socket's id here is that process's id.

use std::net::{IpAddr, SocketAddr};

use windows_sys::Win32::Foundation::{ERROR_INSUFFICIENT_BUFFER, NO_ERROR};
use windows_sys::Win32::NetworkManagement::IpHelper::{
    GetExtendedTcpTable, GetExtendedUdpTable, MIB_TCP_STATE_ESTAB, MIB_TCP_STATE_LISTEN, MIB_TCP6ROW_OWNER_PID,
    MIB_TCPROW_OWNER_PID, MIB_UDP6ROW_OWNER_PID, MIB_UDPROW_OWNER_PID, TCP_TABLE_OWNER_PID_ALL, UDP_TABLE_OWNER_PID,
};
use windows_sys::Win32::Networking::WinSock::{AF_INET, AF_INET6};

use super::snapshot;
use crate::sys::ports::IpProtocol;

/// How to learn which process holds a port if [`holder`] cannot.
pub const HOLDER_HINT: &str = "`netstat -ano` shows which";

/// A table can grow between asking for its size and reading it.
const READ_ATTEMPTS: usize = 4;

struct SocketRow {
    local: SocketAddr,
    remote_port: u16,
    /// The TCP state. UDP sockets count as listening.
    state: i32,
    pid: u32,
}

/// Returns the address and id of every socket on a port.
pub(crate) fn sockets(port: u16, proto: IpProtocol) -> Vec<(IpAddr, u64)> {
    let bound = rows(proto).into_iter().filter(|row| row.local.port() == port && row.state == MIB_TCP_STATE_LISTEN);
    bound.map(|row| (row.local.ip(), row.pid.into())).collect()
}

/// Whether a process holds one of the sockets.
pub(crate) fn holds(pid: u32, sockets: &[u64]) -> bool {
    sockets.contains(&pid.into())
}

/// Returns the id and name of a process that holds one of the sockets.
pub(crate) fn holder(sockets: &[u64]) -> Option<(u32, String)> {
    let mut pids = sockets.iter().filter_map(|id| u32::try_from(*id).ok()).filter(|pid| *pid != 0);
    pids.find_map(|pid| Some((pid, snapshot::process_name(pid)?)))
}

/// Returns the processes that have a TCP connection from `client` to one of this machine's `server_ports`.
pub(super) fn connected_from(client: SocketAddr, server_ports: &[u16]) -> Vec<u32> {
    let is_match = |row: &SocketRow| {
        (row.local.ip().to_canonical(), row.local.port()) == (client.ip().to_canonical(), client.port())
            && row.state == MIB_TCP_STATE_ESTAB
            && server_ports.contains(&row.remote_port)
    };
    rows(IpProtocol::Tcp).into_iter().filter(is_match).map(|row| row.pid).collect()
}

fn rows(proto: IpProtocol) -> Vec<SocketRow> {
    let port = |word: u32| u16::from_be(word as u16);
    let row = |ip: IpAddr, [local, remote]: [u32; 2], state: u32, pid| SocketRow {
        local: SocketAddr::new(ip, port(local)),
        remote_port: port(remote),
        state: state.cast_signed(),
        pid,
    };
    let (v4, listening) = (|word: u32| IpAddr::from(word.to_ne_bytes()), MIB_TCP_STATE_LISTEN.cast_unsigned());
    // SAFETY: each type is the row of its protocol and address family.
    unsafe {
        match proto {
            IpProtocol::Tcp => table::<MIB_TCPROW_OWNER_PID>(proto, AF_INET)
                .map(|it| row(v4(it.dwLocalAddr), [it.dwLocalPort, it.dwRemotePort], it.dwState, it.dwOwningPid))
                .chain(table::<MIB_TCP6ROW_OWNER_PID>(proto, AF_INET6).map(|it| {
                    row(it.ucLocalAddr.into(), [it.dwLocalPort, it.dwRemotePort], it.dwState, it.dwOwningPid)
                }))
                .collect(),
            IpProtocol::Udp => table::<MIB_UDPROW_OWNER_PID>(proto, AF_INET)
                .map(|it| row(v4(it.dwLocalAddr), [it.dwLocalPort, 0], listening, it.dwOwningPid))
                .chain(
                    table::<MIB_UDP6ROW_OWNER_PID>(proto, AF_INET6)
                        .map(|it| row(it.ucLocalAddr.into(), [it.dwLocalPort, 0], listening, it.dwOwningPid)),
                )
                .collect(),
        }
    }
}

/// Reads a table, which is a count followed by the rows. It is empty if that fails.
///
/// # Safety
///
/// `T` must be the `OWNER_PID` row of this protocol and address family.
unsafe fn table<T: Copy>(proto: IpProtocol, family: u16) -> std::vec::IntoIter<T> {
    let mut words = vec![0_u32; 4096];
    for _ in 0..READ_ATTEMPTS {
        let (mut size, buffer) = (size_of_val(words.as_slice()) as u32, words.as_mut_ptr().cast());
        // SAFETY: the buffer has the stated size.
        let result = unsafe {
            match proto {
                IpProtocol::Tcp => {
                    GetExtendedTcpTable(buffer, &raw mut size, 0, family.into(), TCP_TABLE_OWNER_PID_ALL, 0)
                }
                IpProtocol::Udp => GetExtendedUdpTable(buffer, &raw mut size, 0, family.into(), UDP_TABLE_OWNER_PID, 0),
            }
        };
        match result {
            NO_ERROR => {
                let count = (words[0] as usize).min(size_of_val(&words[1..]) / size_of::<T>());
                // SAFETY: the rows lie within the buffer, consist of integers, and need no more alignment than a `u32`.
                return Vec::from(unsafe { std::slice::from_raw_parts(words[1..].as_ptr().cast::<T>(), count) })
                    .into_iter();
            }
            // Twice the size that was asked for.
            ERROR_INSUFFICIENT_BUFFER => words.resize(size as usize / 2, 0),
            _ => break,
        }
    }
    Vec::new().into_iter()
}
