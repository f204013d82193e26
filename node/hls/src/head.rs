//! The parts of a request head that HLS needs, besides those of every request.

use std::net::SocketAddr;
use std::ops::Deref;

use axum::http::header::{COOKIE, ORIGIN, RANGE, REFERER, USER_AGENT};
use axum::http::{HeaderMap, Request};
use weft_web::WebRequest;

use super::server::HlsServer;

/// The client, target and relevant headers of a request.
pub(super) struct RequestHead {
    common: WebRequest,
    /// The session token from the cookie.
    pub(super) cookie: Option<Box<str>>,
    /// The client returned the probe cookie.
    pub(super) keeps_cookies: bool,
    /// The request comes from a JavaScript player rather than a native one.
    pub(super) by_script: bool,
    /// The request comes from the native player of an Apple device.
    pub(super) is_apple_player: bool,
}

impl RequestHead {
    /// Copies the needed fields. The caller should drop the request before it awaits anything.
    pub(super) fn new<B>(server: &HlsServer, request: &Request<B>, peer: SocketAddr, secure: bool) -> Self {
        let headers = request.headers();
        Self {
            common: WebRequest::new(&server.services, &server.settings.load().rules, request, (peer, secure)),
            cookie: cookie(headers, "hlsSession").map(Box::from),
            keeps_cookies: cookie(headers, "cookieCheck").is_some(),
            by_script: is_by_script(headers),
            is_apple_player: is_apple_player(headers),
        }
    }

    pub(super) fn is_vlc(&self) -> bool {
        self.user_agent.as_deref().is_some_and(|agent| agent.contains("LibVLC"))
    }
}

impl Deref for RequestHead {
    type Target = WebRequest;

    fn deref(&self) -> &WebRequest {
        &self.common
    }
}

/// Browsers send `Sec-Fetch-Dest` only to secure origins. Otherwise a script is recognized by `Origin` or `Referer`
/// without the `Range` header or Safari session id that a media element sends.
fn is_by_script(headers: &HeaderMap) -> bool {
    let is_native = headers.contains_key(RANGE) || headers.contains_key("x-playback-session-id");
    match headers.get("sec-fetch-dest") {
        Some(destination) => destination == "empty",
        None => !is_native && (headers.contains_key(ORIGIN) || headers.contains_key(REFERER)),
    }
}

/// In Safari, the player may have the browser's user agent.
fn is_apple_player(headers: &HeaderMap) -> bool {
    headers.contains_key("x-playback-session-id")
        || headers.get(USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"AppleCoreMedia"))
}

fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers
        .get_all(COOKIE)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .find_map(|cookies| cookies.split(';').find_map(|pair| pair.trim().strip_prefix(name)?.strip_prefix('=')))
}
