//! HTTP for browsers and players: on the workers, within bounds, each server with its own answers.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use axum::http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_ORIGIN, HOST, VARY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, Request, Version};

use crate::auth::web::allow_origin;
use crate::config::network::IpRange;

mod body;
mod listener;
pub mod page;
mod plain_request;
pub mod redirect;
mod write_timeout;

pub use body::Body;
pub use listener::{HttpHandler, HttpOptions, accept};

/// The client that a proxy speaks for: the last address of `X-Forwarded-For` that is no trusted proxy's own. All lines of it are one
/// list: HAProxy adds a line of its own behind whatever the client has sent.
pub fn client(peer: IpAddr, headers: &HeaderMap, trusted_proxies: &[IpRange]) -> IpAddr {
    let trusted = |address: IpAddr| trusted_proxies.iter().any(|range| range.contains(address));
    let mut client = peer;
    let lines = headers.get_all("x-forwarded-for").iter().rev();
    for hop in lines.flat_map(|line| line.to_str().unwrap_or_default().rsplit(',')) {
        if !trusted(client) {
            break;
        }
        let Ok(address) = hop.trim().parse::<IpAddr>() else { break };
        client = address.to_canonical();
    }
    client
}

/// An address that has no rights of its own.
pub const STRANGER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);

/// Like [`client`], for servers that give this machine more rights than others: nobody is on this machine through a proxy.
pub fn admin_client(
    peer: SocketAddr,
    version: Version,
    headers: &HeaderMap,
    trusted_proxies: &[IpRange],
) -> SocketAddr {
    const FORWARDED: [&str; 7] = [
        "forwarded",
        "via",
        "x-forwarded-for",
        "x-forwarded-host",
        "x-forwarded-proto",
        "x-forwarded-server",
        "x-real-ip",
    ];
    // nginx 1.22 forwards by HTTP/1.0 and adds no header unless it is told to.
    if version >= Version::HTTP_11 && !FORWARDED.iter().any(|name| headers.contains_key(*name)) {
        return peer;
    }
    let client = client(peer.ip(), headers, trusted_proxies);
    if client.to_canonical().is_loopback() { STRANGER } else { SocketAddr::new(client, peer.port()) }
}

/// The port under which the client knows this node.
pub fn port<B>(request: &Request<B>, secure: bool) -> u16 {
    // HTTP/2 has the host in the target, HTTP/1 in a field.
    let asked = request.uri().port_u16();
    let host = || request.headers().get(HOST)?.to_str().ok()?.parse::<Authority>().ok()?.port_u16();
    asked.or_else(host).unwrap_or(if secure { 443 } else { 80 })
}

/// The same at another node, whose host is this; nodes have their servers at one port. `query`: empty, or what follows
/// `?`.
pub fn at_node(host: &str, secure: bool, port: u16, path: &str, query: &str) -> String {
    let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
    let scheme = if secure { "https" } else { "http" };
    let mark = if query.is_empty() { "" } else { "?" };
    format!("{scheme}://{host}:{port}{path}{mark}{query}")
}

/// The folder that a path without its last slash means, relative to it: a proxy may serve this node below a path of its own.
pub fn folder(path: &str, query: &str) -> String {
    let last = path.rsplit('/').next().unwrap_or_default();
    let mark = if query.is_empty() { "" } else { "?" };
    // With a colon in it the name alone would be a scheme.
    format!("./{last}/{mark}{query}")
}

/// The path below which a proxy serves this node, as `X-Forwarded-Prefix` says: empty, or with a slash in front only. Nobody but who
/// says it reads the answer, so it need not be a trusted proxy.
pub fn prefix(headers: &HeaderMap) -> &str {
    let said = headers.get("x-forwarded-prefix").and_then(|prefix| prefix.to_str().ok()).unwrap_or_default();
    let prefix = said.trim().trim_end_matches('/');
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/-._~%!$&'()*+,;=:@".contains(c);
    let is_path = prefix.starts_with('/') && !prefix.starts_with("//") && prefix.chars().all(is_plain);
    if is_path { prefix } else { "" }
}

/// Adds what every response says: which origins may read it, and that its type is what it says. Whether this one may.
pub fn finish(headers: &mut HeaderMap, allowed: &[String], origin: Option<&HeaderValue>) -> bool {
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    let Some(origin) = allow_origin(allowed, origin) else { return false };
    if origin != "*" {
        headers.insert(VARY, HeaderValue::from_static("Origin"));
    }
    headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.insert(ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_found_from_wherever_a_proxy_serves_it() {
        assert_eq!(folder("/live/cam", "muted=0"), "./cam/?muted=0");
        assert_eq!(folder("/a:b", ""), "./a:b/");
        assert_eq!(folder("//host", ""), "./host/", "no other host");
    }

    #[test]
    fn a_prefix_is_a_path() {
        let seen = |said: &str| {
            let line = ("x-forwarded-prefix".parse().unwrap(), said.parse().unwrap());
            prefix(&HeaderMap::from_iter([line])).to_owned()
        };
        assert_eq!([seen("/video"), seen("/a/b/")], ["/video", "/a/b"]);
        for other in ["", "/", "video", "//host", "https://host", "/a b", "/a\"b"] {
            assert_eq!(seen(other), "", "{other}");
        }
        assert_eq!(prefix(&HeaderMap::new()), "");
    }

    #[test]
    fn whoever_stands_behind_a_proxy_does_not_choose_his_address() {
        let proxies = [IpRange::parse("10.0.0.0/8").unwrap()];
        let seen = |peer: &str, lines: &[&str]| {
            let lines = lines.iter().map(|line| ("x-forwarded-for".parse().unwrap(), line.parse().unwrap()));
            client(peer.parse().unwrap(), &HeaderMap::from_iter(lines), &proxies).to_string()
        };
        assert_eq!(seen("10.0.0.1", &["192.0.2.9"]), "192.0.2.9");
        assert_eq!(seen("10.0.0.1", &["127.0.0.1, 192.0.2.9, 10.0.0.2"]), "192.0.2.9");
        assert_eq!(
            seen("10.0.0.1", &["127.0.0.1", "192.0.2.9"]),
            "192.0.2.9",
            "a line of the client's own stands first"
        );
        assert_eq!(seen("192.0.2.5", &["127.0.0.1"]), "192.0.2.5", "nobody trusts this one");
        assert_eq!(seen("10.0.0.1", &[]), "10.0.0.1");
    }
}
