//! Checks ports and kernel limits.

use std::io::ErrorKind;
use std::net::{SocketAddr, UdpSocket};
use std::path::Path;

use weft_base::sys::ports::{self, IpProtocol};
use weft_base::sys::resources::{descriptor_limit, has_file_open_in, sysctl};
use weft_base::sys::socket::PERMISSION_HINT;
use weft_config::{Config, Listener};
use weft_serve::io::worker::bind::{BACKLOG, UDP_BUFFER_BYTES};
use weft_serve::limits::CONNECTIONS_MAX;
use weft_serve::server::resolve;

use super::{CheckStatus, Diagnosis, or_ok};

/// Finds the process that holds one of the ports and uses this data folder.
pub(super) fn running_node(config: &Config, folder: &Path) -> Option<u32> {
    let holders = sockets(config).filter_map(|(_, address, protocol)| ports::port_owner(address, protocol));
    holders.map(|holder| holder.pid).find(|pid| has_file_open_in(*pid, folder))
}

pub(super) fn ports(config: &Config, node: Option<u32>) -> Vec<Diagnosis> {
    let check = |(Listener { key, is_optional, .. }, address, protocol): (Listener, SocketAddr, IpProtocol)| {
        let message = match (ports::taken_by_another(address, protocol), ports::port_owner(address, protocol)) {
            (_, Some(holder)) if Some(holder.pid) == node => return None,
            (Some(taken), Some(_)) => format!("{taken}: stop it, or change `{key}`"),
            (Some(taken), None) => format!("{taken}: {}", ports::HOLDER_HINT),
            (None, _) if UdpSocket::bind(address).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied) => {
                format!("this user may not bind port {}: {PERMISSION_HINT}, or change `{key}`", address.port())
            }
            (None, _) => return None,
        };
        Some((if is_optional { CheckStatus::Warning } else { CheckStatus::Error }, message))
    };
    let good = node.map_or_else(|| "all are free".into(), |pid| format!("only the running node (pid {pid}) uses them"));
    or_ok(sockets(config).filter_map(check).collect(), good)
}

pub(super) fn descriptors(node: Option<u32>) -> Diagnosis {
    match descriptor_limit(node.unwrap_or_else(std::process::id)) {
        Some(limit) if limit < DESCRIPTORS_MIN => {
            let advice = format!("raise it to {CONNECTIONS_MAX} (systemd: LimitNOFILE; Docker: --ulimit nofile)");
            (CheckStatus::Warning, format!("the limit is {limit}, and each client needs one: {advice}"))
        }
        Some(limit) => (CheckStatus::Ok, format!("the limit is {limit}")),
        None => (CheckStatus::Note, "the limit cannot be read".into()),
    }
}

pub(super) fn udp_buffers(config: &Config) -> Vec<Diagnosis> {
    let receive = config.udp_read_buffer_size.unwrap_or(UDP_BUFFER_BYTES);
    vec![
        at_least("net.core.rmem_max", receive as u64, "keyframes received over UDP can lose packets"),
        at_least("net.core.wmem_max", UDP_BUFFER_BYTES as u64, "many readers over UDP delay each other"),
    ]
}

pub(super) fn backlog() -> Diagnosis {
    at_least("net.core.somaxconn", BACKLOG as u64, "clients that all reconnect at once wait for seconds")
}

fn at_least(name: &str, wanted: u64, harm: &str) -> Diagnosis {
    match sysctl(name) {
        Some(value) if value >= wanted => (CheckStatus::Ok, format!("{name} is {value}")),
        Some(value) => (CheckStatus::Warning, format!("{name} is {value}, so {harm}: run `sysctl -w {name}={wanted}`")),
        None => (CheckStatus::Note, format!("{name} cannot be read here; on the host it should be {wanted} or more")),
    }
}

/// Skips unresolvable addresses, which the configuration check reports.
fn sockets(config: &Config) -> impl Iterator<Item = (Listener, SocketAddr, IpProtocol)> {
    config.listeners().into_iter().filter_map(|listener| {
        let address = resolve(listener.name, &listener.address).ok().filter(|address| address.port() != 0)?;
        let protocol = if listener.is_udp { IpProtocol::Udp } else { IpProtocol::Tcp };
        Some((listener, address, protocol))
    })
}

/// From this limit on, a node keeps its whole reserve of descriptors, and has 12,000 left for clients.
const DESCRIPTORS_MIN: u64 = 16_384;
