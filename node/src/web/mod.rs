//! HTTP for browsers and players: on the workers, within bounds, each server with its own answers.

use axum::http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_ORIGIN, HOST, VARY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, Request};

use crate::auth::web::allow_origin;

mod body;
mod listener;
pub mod page;
mod plain_request;
mod proxy;
pub mod redirect;
mod write_timeout;

pub use body::Body;
pub use listener::{HttpHandler, HttpOptions, accept};
pub use proxy::ProxyTrust;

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
}
