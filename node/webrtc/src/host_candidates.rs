//! The node's own addresses, as ICE candidates.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};

use tracing::{debug, warn};
use weft_proto::webrtc::answer::Candidate;

/// The inputs for gathering host candidates.
#[derive(Clone, Debug)]
pub(super) struct HostCandidates {
    /// The media socket for UDP.
    pub(super) udp: Option<SocketAddr>,
    /// The media listener for TCP.
    pub(super) tcp: Option<SocketAddr>,
    /// `webrtcIPsFromInterfaces`.
    pub(super) ips_from_interfaces: bool,
    /// `webrtcIPsFromInterfacesList`; empty for all.
    pub(super) interfaces: Vec<String>,
    /// `webrtcIPsFromInterfacesExcludeList`.
    pub(super) excluded_interfaces: Vec<String>,
    /// `webrtcAdditionalHosts`.
    pub(super) additional_hosts: Vec<String>,
}

impl HostCandidates {
    /// Gathers the candidates, UDP first. Blocks on DNS lookups; `should_warn` logs failed ones as warnings.
    pub(super) fn gather(&self, should_warn: bool) -> Vec<Candidate> {
        let of = |bound: Option<SocketAddr>| bound.into_iter().flat_map(|bound| addresses(self, bound, should_warn));
        of(self.udp).map(Candidate::udp).chain(of(self.tcp).map(Candidate::tcp)).collect()
    }
}

/// The addresses to advertise for a port: configured hosts first, then the interfaces, with loopback last.
fn addresses(config: &HostCandidates, bound: SocketAddr, should_warn: bool) -> Vec<SocketAddr> {
    let mut addresses: Vec<IpAddr> = Vec::new();
    for host in &config.additional_hosts {
        match (host.as_str(), bound.port()).to_socket_addrs() {
            Ok(found) => addresses.extend(found.map(|address| address.ip())),
            Err(error) if should_warn => warn!("webrtcAdditionalHosts: cannot resolve {host}: {error}; will retry"),
            Err(error) => debug!("webrtcAdditionalHosts: {host}: {error}"),
        }
    }
    if !bound.ip().is_unspecified() {
        addresses.push(bound.ip());
    } else if config.ips_from_interfaces {
        addresses.extend(interfaces(&config.interfaces, &config.excluded_interfaces));
    }
    let mut advertised: Vec<IpAddr> = Vec::new();
    for address in addresses.into_iter().map(|address| address.to_canonical()) {
        let is_reachable = address.is_ipv4() || bound.is_ipv6();
        if is_reachable && !advertised.contains(&address) {
            advertised.push(address);
        }
    }
    advertised.into_iter().map(|ip| SocketAddr::new(ip, bound.port())).collect()
}

/// The addresses of the given interfaces, or of all, except excluded interfaces and link-local addresses.
fn interfaces(wanted: &[String], excluded: &[String]) -> Vec<IpAddr> {
    let found = match if_addrs::get_if_addrs() {
        Ok(found) => found,
        Err(error) => {
            warn!("cannot list the addresses of the network interfaces: {error}");
            return Vec::new();
        }
    };
    let is_wanted = |name: &String| (wanted.is_empty() || wanted.contains(name)) && !excluded.contains(name);
    let named = found.into_iter().filter(|interface| is_wanted(&interface.name) && !interface.is_link_local());
    let mut addresses: Vec<IpAddr> = named.map(|interface| interface.ip()).collect();
    addresses.sort_by_key(IpAddr::is_loopback);
    addresses
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excluded_interfaces_are_not_offered() {
        let all = if_addrs::get_if_addrs().unwrap();
        let loopback: Vec<String> = all.into_iter().filter(|one| one.is_loopback()).map(|one| one.name).collect();
        assert!(interfaces(&[], &[]).iter().any(IpAddr::is_loopback));
        assert!(!interfaces(&[], &loopback).iter().any(IpAddr::is_loopback));
        assert!(interfaces(&loopback, &loopback).is_empty());
    }
}
