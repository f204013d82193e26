//! Decides how much one port may serve on behalf of another server.
//!
//! An operator may keep media from a network only by the address that its server listens on. A port that passes
//! requests on must not undo that, so on any other address it serves only clients that have logged in.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use axum::http::Request;

use super::ProxyTrust;

/// Stands for a local address that is not known. Only a wildcard listener covers it.
const UNKNOWN_ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// A request extension: the local address of the request's connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct LocalAddress(pub(super) IpAddr);

/// Where a request arrived and who sent it, as determined by the port that received it.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    /// The client. Behind a proxy, it differs from the socket's peer.
    pub client: SocketAddr,
    /// Whether the socket's peer is a trusted proxy.
    pub is_proxied: bool,
    peer: IpAddr,
    local: IpAddr,
}

/// Which clients a server accepts through another port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exposure {
    /// The same as on its own port, because it listens on this address too.
    Open,
    /// Only clients that have logged in.
    LoginOnly,
    /// None, because it listens on a loopback address and the connection is from another machine.
    Closed,
}

impl Arrival {
    /// Describes a request on a media port.
    pub fn at_media_port<B>(trust: ProxyTrust<'_>, peer: SocketAddr, request: &Request<B>) -> Self {
        Self::new(trust, peer, trust.client(peer, request.version(), request.headers()), request)
    }

    /// Describes a request on the API's port, where the client of an unlisted proxy never counts as local.
    pub fn at_api_port<B>(trust: ProxyTrust<'_>, peer: SocketAddr, request: &Request<B>) -> Self {
        let mut arrival =
            Self::new(trust, peer, trust.admin_client(peer, request.version(), request.headers()), request);
        let is_unlisted_proxy = !arrival.is_proxied && arrival.client != peer;
        if is_unlisted_proxy {
            arrival.local = UNKNOWN_ADDRESS;
        }
        arrival
    }

    /// Describes a connection of a protocol other than HTTP. Behind a proxy, the client counts as the peer.
    pub const fn of_connection(client: SocketAddr, local: IpAddr) -> Self {
        Self { client, is_proxied: false, peer: client.ip(), local }
    }

    /// Applies the rule to a server that listens on `listener`.
    pub fn exposure(&self, listener: IpAddr) -> Exposure {
        if listener.to_canonical().is_loopback() && !self.peer.to_canonical().is_loopback() {
            Exposure::Closed
        } else if covers(listener, self.local) {
            Exposure::Open
        } else {
            Exposure::LoginOnly
        }
    }

    fn new<B>(trust: ProxyTrust<'_>, peer: SocketAddr, client: SocketAddr, request: &Request<B>) -> Self {
        let local = request.extensions().get().map_or(UNKNOWN_ADDRESS, |LocalAddress(local)| *local);
        Self { client, is_proxied: trust.trusts(peer.ip()), peer: peer.ip(), local }
    }
}

/// Whether a socket that is bound to `listener` accepts connections to `local`.
fn covers(listener: IpAddr, local: IpAddr) -> bool {
    match normalize(listener) {
        // The node binds `::` for both IPv4 and IPv6.
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => true,
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => normalize(local).is_ipv4(),
        listener => listener == normalize(local),
    }
}

/// Unmaps IPv4 addresses, and merges the two addresses of `localhost`, because a browser may choose either.
fn normalize(address: IpAddr) -> IpAddr {
    if address == Ipv6Addr::LOCALHOST { Ipv4Addr::LOCALHOST.into() } else { address.to_canonical() }
}

#[cfg(test)]
mod tests {
    use weft_config::network::IpRange;

    use super::Exposure::{Closed, LoginOnly, Open};
    use super::*;

    const NO_PROXIES: ProxyTrust<'static> = ProxyTrust { proxies: &[], header: None, admits_by_address: false };

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    fn request_to(local: &str) -> Request<()> {
        Request::get("/").extension(LocalAddress(ip(local))).body(()).unwrap()
    }

    #[test]
    fn exposure_follows_the_listener() {
        for (listener, local, peer, expected) in [
            ("::", "192.0.2.1", "192.0.2.9", Open),
            ("::", "2001:db8::1", "2001:db8::9", Open),
            ("0.0.0.0", "::ffff:192.0.2.1", "::ffff:192.0.2.9", Open),
            ("0.0.0.0", "2001:db8::1", "2001:db8::9", LoginOnly),
            ("0.0.0.0", "::1", "::1", Open),
            ("10.0.0.1", "::ffff:10.0.0.1", "::ffff:10.0.0.9", Open),
            ("::ffff:10.0.0.1", "10.0.0.1", "10.0.0.9", Open),
            ("10.0.0.1", "192.0.2.1", "10.0.0.9", LoginOnly),
            ("10.0.0.1", "127.0.0.1", "127.0.0.1", LoginOnly),
            ("fd00::1", "fd00::1", "fd00::9", Open),
            ("fd00::1", "2001:db8::1", "2001:db8::9", LoginOnly),
            ("127.0.0.1", "::1", "::1", Open),
            ("127.0.0.1", "127.0.0.2", "127.0.0.1", LoginOnly),
            ("127.0.0.1", "192.0.2.1", "192.0.2.9", Closed),
            ("::ffff:127.0.0.1", "192.0.2.1", "192.0.2.9", Closed),
        ] {
            for describe in [Arrival::at_api_port, Arrival::at_media_port] {
                let arrival = describe(NO_PROXIES, SocketAddr::new(ip(peer), 1), &request_to(local));
                assert_eq!(arrival.exposure(ip(listener)), expected, "{listener} through {local}");
            }
        }
    }

    #[test]
    fn unlisted_proxy_is_not_local() {
        let peer = SocketAddr::new(ip("127.0.0.1"), 1);
        let mut request = request_to("127.0.0.1");
        request.headers_mut().insert("x-forwarded-for", "192.0.2.9".parse().unwrap());

        let unlisted = Arrival::at_api_port(NO_PROXIES, peer, &request);
        assert_eq!(unlisted.client.ip(), ip("0.0.0.0"));
        assert_eq!(unlisted.exposure(ip("127.0.0.1")), LoginOnly);
        assert_eq!(unlisted.exposure(ip("::")), Open);

        let proxies = [IpRange::parse("127.0.0.1").unwrap()];
        let listed = Arrival::at_api_port(ProxyTrust { proxies: &proxies, ..NO_PROXIES }, peer, &request);
        assert_eq!(listed.client.ip(), ip("192.0.2.9"));
        assert_eq!(listed.exposure(ip("127.0.0.1")), Open);
    }
}
