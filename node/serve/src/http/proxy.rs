//! Finds the client behind an HTTP proxy.
//!
//! A client that cannot be identified gets the address [`UNKNOWN_CLIENT`], never the address and permissions of its
//! proxy. If it is known to be in a private network, it gets [`PRIVATE_CLIENT`].

use std::net::{IpAddr, SocketAddr};
use std::sync::Once;

use axum::http::{HeaderMap, HeaderName, Request, Version};
use tracing::warn;
use weft_config::Config;
use weft_config::network::{IpRange, PRIVATE_CLIENT, UNKNOWN_CLIENT, is_private};
use weft_proto::forwarded::parse_hop;

/// Which proxies a server trusts, and how they report the client.
#[derive(Clone, Copy, Debug)]
pub struct ProxyTrust<'a> {
    /// The server's `…TrustedProxies`.
    pub proxies: &'a [IpRange],
    /// `clientAddressHeader`.
    pub header: Option<&'a HeaderName>,
    /// Whether an address is enough to get in, as it is by default.
    pub admits_by_address: bool,
}

impl<'a> ProxyTrust<'a> {
    /// For a server with these trusted proxies.
    pub fn new(proxies: &'a [IpRange], config: &'a Config) -> Self {
        Self {
            proxies,
            header: config.client_address_header.as_ref(),
            admits_by_address: config.auth.admits_by_address(),
        }
    }

    /// For a server without a configuration, which names no header and admits nobody by address.
    pub const fn of_proxies(proxies: &'a [IpRange]) -> Self {
        Self { proxies, header: None, admits_by_address: false }
    }

    /// The client of a media request, and whether a trusted proxy or another port of this node stands before it.
    pub fn identify<B>(&self, peer: SocketAddr, request: &Request<B>) -> (SocketAddr, bool) {
        match request.extensions().get() {
            Some(super::player::PassedClient { address, .. }) => (*address, true),
            None => (self.client(peer, request.version(), request.headers()), self.trusts(peer.ip())),
        }
    }

    /// The client of a media request.
    pub fn client(&self, peer: SocketAddr, version: Version, headers: &HeaderMap) -> SocketAddr {
        let client = self.vouched_client(peer.ip(), version, headers);
        // An untrusted header cannot say who the client is, but it is enough to show that the address is a proxy's.
        if self.admits_by_address && is_private(client) && !self.named_addresses(headers).all(is_private) {
            return SocketAddr::new(UNKNOWN_CLIENT, peer.port());
        }
        SocketAddr::new(client, peer.port())
    }

    /// The client of the API or the metrics. These admit the local machine by default, so no proxy counts as local,
    /// trusted or not.
    pub fn admin_client(&self, peer: SocketAddr, version: Version, headers: &HeaderMap) -> SocketAddr {
        let has_own_header = self.header.is_some_and(|name| headers.contains_key(name));
        let is_local_proxy =
            peer.ip().to_canonical().is_loopback() && (is_forwarded(version, headers) || has_own_header);
        if self.trusts(peer.ip()) || !is_local_proxy {
            return self.client(peer, version, headers);
        }
        // This port also serves media, to the same private clients as the media's own ports.
        let mut named = self.named_addresses(headers).peekable();
        let is_known_private = self.admits_by_address && named.peek().is_some() && named.all(is_private);
        SocketAddr::new(if is_known_private { PRIVATE_CLIENT } else { UNKNOWN_CLIENT }, peer.port())
    }

    /// The nearest address that is not a trusted proxy's. A proxy that is not trusted is itself the client.
    fn vouched_client(&self, peer: IpAddr, version: Version, headers: &HeaderMap) -> IpAddr {
        if !self.trusts(peer) {
            if peer.to_canonical().is_loopback() && has_forwarding_header(headers) {
                warn_of_untrusted_proxy();
            }
            return peer;
        }
        let reported = match self.header {
            Some(name) => self.chain(headers, name).last().flatten(),
            // Programs on the proxy's host connect from the same address.
            None if !is_forwarded(version, headers) => return peer,
            None => self.guess(headers),
        };
        match reported {
            None => UNKNOWN_CLIENT,
            // A forwarded loopback address may belong to another machine, so it must not count as this one's.
            Some(client) if client.is_loopback() => PRIVATE_CLIENT,
            Some(client) => client,
        }
    }

    /// All addresses in the forwarding headers, whoever has written them.
    fn named_addresses(&self, headers: &HeaderMap) -> impl Iterator<Item = IpAddr> {
        let names = FORWARDING_HEADERS.iter().copied().chain(self.header.map(HeaderName::as_str));
        let lines = names.flat_map(|name| headers.get_all(name));
        // A client can add bytes that are not text to the line to which its proxy appends.
        let hops = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b','));
        hops.filter_map(|hop| parse_hop(str::from_utf8(hop).ok()?))
    }

    /// Whether an address is that of a trusted proxy.
    pub fn trusts(&self, address: IpAddr) -> bool {
        self.proxies.iter().any(|range| range.contains(address))
    }

    /// Uses whichever of the two common headers is present. A proxy that sets one passes the other through from the
    /// client, so neither is trusted if they disagree.
    fn guess(&self, headers: &HeaderMap) -> Option<IpAddr> {
        let real_ip = self.chain(headers, &X_REAL_IP).last();
        let Some(forwarded_for) = self.chain(headers, &X_FORWARDED_FOR).last() else { return real_ip.flatten() };
        if real_ip.is_some_and(|real_ip| self.chain(headers, &X_FORWARDED_FOR).all(|hop| hop != real_ip)) {
            warn_of_conflict();
            return None;
        }
        forwarded_for
    }

    /// The hops that trusted proxies vouch for, nearest first. The last is the client, or `None` if it is malformed.
    ///
    /// All lines of the header form one list: HAProxy adds its own line after the client's.
    fn chain(&self, headers: &HeaderMap, name: &HeaderName) -> impl Iterator<Item = Option<IpAddr>> {
        let lines = headers.get_all(name).iter().rev();
        let mut hops = lines.flat_map(|line| line.to_str().unwrap_or_default().rsplit(',')).map(parse_hop);
        std::iter::successors(hops.next(), move |hop| hop.filter(|hop| self.trusts(*hop)).and_then(|_| hops.next()))
    }
}

/// By default nginx 1.22 adds no header, but forwards with HTTP/1.0.
fn is_forwarded(version: Version, headers: &HeaderMap) -> bool {
    version < Version::HTTP_11 || has_forwarding_header(headers)
}

fn has_forwarding_header(headers: &HeaderMap) -> bool {
    let is_forwarding =
        |name: &str| matches!(name, "forwarded" | "via" | "x-real-ip") || name.starts_with("x-forwarded-");
    headers.keys().any(|name| is_forwarding(name.as_str()))
}

fn warn_of_untrusted_proxy() {
    static WARNED: Once = Once::new();
    WARNED.call_once(|| {
        warn!(
            "a proxy on this machine is not listed in its server's `…TrustedProxies`, so `ips` cannot tell its clients \
             apart: add it there"
        );
    });
}

fn warn_of_conflict() {
    static WARNED: Once = Once::new();
    WARNED.call_once(|| {
        warn!(
            "`X-Forwarded-For` and `X-Real-IP` name different clients, so neither is trusted: set \
             `clientAddressHeader` to the one that your proxy writes"
        );
    });
}

/// The headers in which common proxies, tunnels and CDNs name their client.
const FORWARDING_HEADERS: [&str; 5] =
    ["x-forwarded-for", "x-real-ip", "forwarded", "cf-connecting-ip", "true-client-ip"];

static X_FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
static X_REAL_IP: HeaderName = HeaderName::from_static("x-real-ip");

#[cfg(test)]
mod tests {
    use super::*;

    /// The media client and the admin client of a request with these header lines.
    fn clients(header: Option<&str>, peer: &str, lines: &[&str]) -> [String; 2] {
        clients_with(false, header, peer, lines)
    }

    fn clients_with(admits_by_address: bool, header: Option<&str>, peer: &str, lines: &[&str]) -> [String; 2] {
        let proxies = ["10.0.0.0/8", "127.0.0.1"].map(|range| IpRange::parse(range).unwrap());
        let header = header.map(|name| name.parse().unwrap());
        let trust = ProxyTrust { proxies: &proxies, header: header.as_ref(), admits_by_address };
        let lines = lines.iter().map(|line| line.split_once(": ").unwrap());
        let headers =
            lines.map(|(name, value)| (name.parse().unwrap(), value.as_bytes().try_into().unwrap())).collect();
        let peer = SocketAddr::new(peer.parse().unwrap(), 1);
        [ProxyTrust::client, ProxyTrust::admin_client]
            .map(|find| find(&trust, peer, Version::HTTP_11, &headers).ip().to_string())
    }

    #[test]
    fn trusted_proxy_names_the_client() {
        for (lines, expected) in [
            (&["x-forwarded-for: 192.0.2.9"][..], "192.0.2.9"),
            (&["x-forwarded-for: 127.0.0.1, 192.0.2.9, 10.0.0.2"], "192.0.2.9"),
            (&["x-forwarded-for: 127.0.0.1", "x-forwarded-for: 192.0.2.9"], "192.0.2.9"),
            (&["x-real-ip: 192.0.2.9"], "192.0.2.9"),
            (&["x-forwarded-for: 192.0.2.9, 10.0.0.2", "x-real-ip: 10.0.0.2"], "192.0.2.9"),
            (&[], "10.0.0.1"),
        ] {
            assert_eq!(clients(None, "10.0.0.1", lines), [expected; 2], "{lines:?}");
        }
    }

    #[test]
    fn unidentified_client_is_unknown() {
        for lines in [
            &["via: 1.1 proxy"][..],
            &["x-forwarded-for: unknown"],
            &["x-forwarded-for: nonsense, 10.0.0.2"],
            &["x-forwarded-for: 192.0.2.1", "x-real-ip: 192.0.2.9"],
            &["x-forwarded-for: 192.0.2.9, 192.0.2.1", "x-real-ip: 192.0.2.9"],
        ] {
            assert_eq!(clients(None, "10.0.0.1", lines), ["0.0.0.0"; 2], "{lines:?}");
        }
    }

    #[test]
    fn forwarded_loopback_is_private_but_not_local() {
        for line in ["x-forwarded-for: ::1", "x-real-ip: 127.0.0.1"] {
            assert_eq!(clients(None, "10.0.0.1", &[line]), ["169.254.0.0"; 2], "{line}");
        }
    }

    #[test]
    fn public_client_is_never_private() {
        for line in [
            "x-forwarded-for: 203.0.113.5",
            "x-forwarded-for: 192.168.1.2, 203.0.113.5, 192.168.1.3",
            "x-forwarded-for: \u{e9}, 203.0.113.5",
            "x-real-ip: 2001:db8::5",
            "forwarded: for=203.0.113.5;proto=https",
            "cf-connecting-ip: 203.0.113.5",
        ] {
            for proxy in ["192.168.1.1", "::1"] {
                assert_eq!(clients_with(true, None, proxy, &[line]), ["0.0.0.0"; 2], "{line} from {proxy}");
            }
        }
        // A trusted proxy names a second one, which is not trusted.
        let chain = ["x-forwarded-for: 203.0.113.5, 192.168.1.1"];
        assert_eq!(clients_with(true, None, "10.0.0.1", &chain), ["0.0.0.0"; 2]);
        assert_eq!(clients_with(false, None, "10.0.0.1", &chain), ["192.168.1.1"; 2]);
    }

    #[test]
    fn private_client_of_an_untrusted_proxy_stays_private() {
        let lines = ["x-forwarded-for: 192.168.1.2"];
        assert_eq!(clients_with(true, None, "192.168.1.1", &lines), ["192.168.1.1"; 2]);
        assert_eq!(clients_with(true, None, "::1", &lines), ["::1", "169.254.0.0"]);
    }

    #[test]
    fn configured_header_is_the_only_source() {
        let lines = ["x-forwarded-for: 192.0.2.1", "cf-connecting-ip: 192.0.2.9"];
        assert_eq!(clients(Some("CF-Connecting-IP"), "127.0.0.1", &lines), ["192.0.2.9"; 2]);
        assert_eq!(clients(Some("X-Real-IP"), "127.0.0.1", &lines), ["0.0.0.0"; 2]);
        assert_eq!(clients(Some("X-Real-IP"), "127.0.0.1", &[]), ["0.0.0.0"; 2]);
    }

    #[test]
    fn untrusted_headers_are_ignored() {
        assert_eq!(clients(None, "192.0.2.5", &["x-forwarded-for: 10.0.0.2"]), ["192.0.2.5"; 2]);
        assert_eq!(clients(None, "::1", &["x-forwarded-for: 192.0.2.9"]), ["::1", "0.0.0.0"]);
    }
}
