//! Checks for addresses that browsers or other nodes cannot reach, as far as this machine can tell.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr, TcpStream, ToSocketAddrs};
use std::time::Duration;

use weft_base::sys::machine;
use weft_config::network::is_public;
use weft_config::value::Address;
use weft_config::{Config, Mode};

use super::{CheckStatus, Diagnosis, or_ok};

pub(super) fn for_browsers(config: &Config) -> Vec<Diagnosis> {
    const HOSTS: &str = "webrtcAdditionalHosts";
    let (keys, public_host) = (&config.protocol_keys, &config.cluster.public_host);
    let mut found = Vec::new();
    if !public_host.is_empty() && resolved((public_host.as_str(), 0)).is_empty() {
        found.push((CheckStatus::Warning, format!("`cluster.publicHost`: {public_host} cannot be resolved here")));
    }
    if !keys.bool("webrtc") {
        return found;
    }
    let mut offered = Vec::new();
    for host in keys.texts(HOSTS) {
        match &resolved((host.as_str(), 0))[..] {
            [] => found
                .push((CheckStatus::Error, format!("`{HOSTS}`: cannot resolve {host}; write a host without a port"))),
            addresses => offered.extend(addresses.iter().map(SocketAddr::ip)),
        }
    }
    let is_hidden = offered.is_empty() && machine::is_container();
    match keys.optional_address("webrtcLocalUDPAddress").as_ref().and_then(bound_ip) {
        Some(ip) => offered.push(ip),
        None if keys.bool("webrtcIPsFromInterfaces") => {
            let names = keys.texts("webrtcIPsFromInterfacesList");
            let excluded = keys.texts("webrtcIPsFromInterfacesExcludeList");
            let is_offered = |name: &String| (names.is_empty() || names.contains(name)) && !excluded.contains(name);
            let all = if_addrs::get_if_addrs().unwrap_or_default();
            offered.extend(all.iter().filter(|one| is_offered(&one.name)).map(|one| one.ip()));
        }
        None => {}
    }
    let advice = format!("add the address that they can reach to `{HOSTS}`");
    found.push(match offered.iter().find(|ip| is_public(ip)).or(offered.iter().find(|ip| !ip.is_loopback())) {
        Some(ip) if is_public(ip) => (CheckStatus::Ok, format!("WebRTC offers the public address {ip}")),
        _ if !keys.records("webrtcICEServers2").is_empty() => {
            (CheckStatus::Note, "WebRTC relies on STUN or TURN; the node's log says whether they answer".into())
        }
        Some(ip) if is_hidden => {
            (CheckStatus::Warning, format!("WebRTC offers the container's address {ip}: {advice}"))
        }
        Some(ip) => (CheckStatus::Note, format!("WebRTC offers the private address {ip}; for the internet, {advice}")),
        None => (CheckStatus::Warning, format!("WebRTC offers no address to other machines: {advice}")),
    });
    found
}

/// Connects to the configured peers over TCP. UDP can only be checked in a running cluster.
pub(super) fn for_nodes(config: &Config) -> Vec<Diagnosis> {
    if config.mode == Mode::Standalone {
        return Vec::new();
    }
    let (cluster, mut found, mut has_remote_peer) = (&config.cluster, Vec::new(), false);
    let advertised = cluster.advertise.as_ref().map(resolved);
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    let is_here = |ip: IpAddr| ip.is_loopback() || interfaces.iter().any(|interface| interface.ip() == ip);
    let is_own = |peer: &SocketAddr| {
        advertised.iter().flatten().any(|own| own == peer) || is_here(peer.ip()) && peer.port() == cluster.address.port
    };
    for peer in BTreeSet::from_iter(&cluster.peers) {
        let addresses = resolved(peer);
        has_remote_peer |= addresses.iter().any(|address| !is_here(address.ip()));
        if addresses.is_empty() {
            found.push((CheckStatus::Warning, format!("the peer {peer} cannot be resolved: write HOST:PORT")));
        } else if !addresses.iter().any(|to| is_own(to) || TcpStream::connect_timeout(to, CONNECT_TIMEOUT).is_ok()) {
            found.push((CheckStatus::Warning, format!("cannot connect to the peer {peer}: {OPEN_PORTS}")));
        }
    }
    let mut own = advertised.iter().flatten().map(SocketAddr::ip).chain(bound_ip(&cluster.address));
    if advertised.as_ref().is_some_and(Vec::is_empty) {
        found.push((CheckStatus::Error, "`cluster.advertise` cannot be resolved: write HOST:PORT".into()));
    } else if let Some(ip) = own.find(|ip| has_remote_peer && (ip.is_loopback() || ip.is_unspecified())) {
        let advice = "set `cluster.address` and `cluster.advertise` to addresses on their network";
        found.push((CheckStatus::Warning, format!("other machines cannot reach this node at {ip}: {advice}")));
    }
    or_ok(found, "all configured peers accept TCP connections".into())
}

const OPEN_PORTS: &str = "start it, or open that port for TCP and UDP, and the next one for UDP";

/// Returns `None` for a wildcard address.
fn bound_ip(address: &Address) -> Option<IpAddr> {
    address.resolve().ok().map(|address| address.ip()).filter(|ip| !ip.is_unspecified())
}

fn resolved(address: impl ToSocketAddrs) -> Vec<SocketAddr> {
    address.to_socket_addrs().into_iter().flatten().collect()
}

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
