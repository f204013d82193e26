//! The HTTP layer for browsers and players. It runs on the workers, and each server supplies its own handler.

use axum::http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_ORIGIN, HOST, VARY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, Request};

use crate::auth::web::allow_origin;

mod arrival;
mod body;
mod error_code;
mod listener;
mod plain_request;
mod playback;
mod player;
mod probes;
mod proxy;
pub mod redirect;
mod write_timeout;

pub use arrival::{Arrival, Exposure};
pub use body::Body;
pub use error_code::{ErrorCode, add_left_out};
pub use listener::{HttpHandler, HttpOptions, UpgradedConnection, accept, accept_local};
pub use plain_request::redirect as redirect_to_https;
pub use playback::{PagePlayback, PageRequest, PlaybackLink};
pub use player::{PlayerLink, PlayerProtocol, needs_login};
pub use probes::{HealthProbe, HealthProbes};
pub use proxy::ProxyTrust;

/// The error for a request of the player that no server takes.
pub const PROTOCOL_OFF: &str = "this protocol is off";

/// Returns the port that the client used to reach this node.
pub fn port<B>(request: &Request<B>, secure: bool) -> u16 {
    // HTTP/2 carries the host in the request target, HTTP/1 in a header.
    let asked = request.uri().port_u16();
    let host = || request.headers().get(HOST)?.to_str().ok()?.parse::<Authority>().ok()?.port_u16();
    asked.or_else(host).unwrap_or(if secure { 443 } else { 80 })
}

/// Joins a host and a port. IPv6 addresses are enclosed in brackets (RFC 3986 section 3.2.2).
pub fn authority(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Builds the equivalent URL on the node at `host`. `query` excludes the `?`.
pub fn at_node(host: &str, secure: bool, port: u16, path: &str, query: &str) -> String {
    let scheme = if secure { "https" } else { "http" };
    let mark = if query.is_empty() { "" } else { "?" };
    format!("{scheme}://{}{path}{mark}{query}", authority(host, port))
}

/// Returns a relative URL that adds the trailing slash. It is relative because a proxy may add a path prefix.
pub fn folder(path: &str, query: &str) -> String {
    let last = path.rsplit('/').next().unwrap_or_default();
    let mark = if query.is_empty() { "" } else { "?" };
    // Without `./`, a name containing a colon would be parsed as a scheme.
    format!("./{last}/{mark}{query}")
}

/// Returns the path prefix from `X-Forwarded-Prefix`: empty, or with a leading and no trailing slash. The proxy need
/// not be trusted, because the value only affects the sender's own response.
pub fn prefix(headers: &HeaderMap) -> &str {
    let raw = headers.get("x-forwarded-prefix").and_then(|prefix| prefix.to_str().ok()).unwrap_or_default();
    let prefix = raw.trim().trim_end_matches('/');
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/-._~%!$&'()*+,;=:@".contains(c);
    let is_path = prefix.starts_with('/') && !prefix.starts_with("//") && prefix.chars().all(is_plain);
    if is_path { prefix } else { "" }
}

/// Adds the CORS and `nosniff` headers to a response. Returns whether `origin` is allowed.
pub fn finish(headers: &mut HeaderMap, allowed: &[String], origin: Option<&HeaderValue>) -> bool {
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    // Also without an allowed origin, or a cache would pass this response on to pages that need the headers.
    if !allowed.iter().any(|pattern| pattern == "*") {
        headers.append(VARY, HeaderValue::from_static("Origin"));
    }
    let Some(origin) = allow_origin(allowed, origin) else { return false };
    if origin != "*" {
        headers.insert(ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
    }
    headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    true
}

/// Tells Weft's player that a show may follow, with languages that the present stream lacks.
pub fn mark_filler(headers: &mut HeaderMap) {
    headers.insert("weft-filler", HeaderValue::from_static("yes"));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folder_url_is_relative() {
        assert_eq!(folder("/live/cam", "muted=0"), "./cam/?muted=0");
        assert_eq!(folder("/a:b", ""), "./a:b/");
        assert_eq!(folder("//host", ""), "./host/", "must not redirect to another host");
    }

    #[test]
    fn only_listed_origins_get_credentials() {
        let origin = HeaderValue::from_static("https://a.example");
        for (allowed, has_credentials) in [("*", false), ("https://a.example", true)] {
            let mut headers = HeaderMap::new();
            assert!(finish(&mut headers, &[allowed.to_owned()], Some(&origin)));
            assert_eq!(headers.contains_key(ACCESS_CONTROL_ALLOW_CREDENTIALS), has_credentials, "{allowed}");
        }
    }

    #[test]
    fn prefix_must_be_a_path() {
        let seen = |raw: &str| {
            let line = ("x-forwarded-prefix".parse().unwrap(), raw.parse().unwrap());
            prefix(&HeaderMap::from_iter([line])).to_owned()
        };
        assert_eq!([seen("/video"), seen("/a/b/")], ["/video", "/a/b"]);
        for other in ["", "/", "video", "//host", "https://host", "/a b", "/a\"b"] {
            assert_eq!(seen(other), "", "{other}");
        }
        assert_eq!(prefix(&HeaderMap::new()), "");
    }
}
