//! The parts of a request head that the handler needs.
//!
//! They are copied because the originals borrow the connection's read buffer. While that is borrowed, hyper allocates
//! another 8 KB buffer to detect a disconnect. Most viewers are blocked on a request most of the time, so a pending
//! request must use little memory.

use std::net::SocketAddr;

use axum::http::header::{
    ACCESS_CONTROL_REQUEST_METHOD, AUTHORIZATION, COOKIE, HeaderName, HeaderValue, ORIGIN, RANGE, REFERER, USER_AGENT,
};
use axum::http::{HeaderMap, Method, Request};
use weft_serve::auth::web::{LoginPrompt, is_foreign_page};
use weft_serve::{http, snapshot};

use super::server::HlsServer;

/// The client, target and relevant headers of a request.
pub(super) struct RequestHead {
    pub(super) method: Method,
    /// The client's address. Behind a trusted proxy, it differs from the socket's peer.
    pub(super) peer: SocketAddr,
    /// The request came through a trusted proxy.
    pub(super) is_proxied: bool,
    /// Another port passed the request on, from an address where this server does not listen. Or a page of another
    /// site wants to move a camera, which its visitor's address must not allow.
    pub(super) needs_login: bool,
    pub(super) secure: bool,
    /// The port that the client used to reach this node.
    pub(super) port: u16,
    pub(super) path: Box<str>,
    pub(super) query: Box<str>,
    pub(super) authorization: Option<Box<str>>,
    pub(super) login_prompt: LoginPrompt,
    pub(super) user_agent: Option<Box<str>>,
    pub(super) origin: Option<HeaderValue>,
    pub(super) if_none_match: Option<Box<str>>,
    /// The session token from the cookie.
    pub(super) cookie: Option<Box<str>>,
    /// The client returned the probe cookie.
    pub(super) keeps_cookies: bool,
    /// The request is a CORS preflight.
    pub(super) preflight: bool,
    /// The request comes from a JavaScript player rather than a native one.
    pub(super) by_script: bool,
    /// The request comes from the native player of an Apple device.
    pub(super) is_apple_player: bool,
}

impl RequestHead {
    /// Copies the needed fields. The caller should drop the request before it awaits anything.
    pub(super) fn new<B>(server: &HlsServer, request: &Request<B>, peer: SocketAddr, secure: bool) -> Self {
        let (headers, settings, config) = (request.headers(), server.settings.load(), server.services.config.load());
        let trust =
            http::ProxyTrust { proxies: &settings.trusted_proxies, header: config.client_address_header.as_ref() };
        let (peer, is_proxied) = trust.identify(peer, request);
        Self {
            peer,
            is_proxied,
            needs_login: http::needs_login(request)
                || request.method() == Method::PUT && is_foreign_page(&settings.allow_origins, headers),
            secure,
            port: http::port(request, secure),
            path: request.uri().path().into(),
            query: request.uri().query().unwrap_or_default().into(),
            authorization: text(headers, &AUTHORIZATION),
            login_prompt: LoginPrompt::of(headers),
            user_agent: text(headers, &USER_AGENT),
            origin: headers.get(ORIGIN).and_then(|origin| HeaderValue::from_bytes(origin.as_bytes()).ok()),
            if_none_match: snapshot::if_none_match(headers),
            cookie: cookie(headers, "hlsSession").map(Box::from),
            keeps_cookies: cookie(headers, "cookieCheck").is_some(),
            preflight: headers.contains_key(ACCESS_CONTROL_REQUEST_METHOD),
            by_script: is_by_script(headers),
            is_apple_player: is_apple_player(headers),
            method: request.method().clone(),
        }
    }
}

impl HlsServer {
    /// Describes a request that is passed on to another server.
    pub(super) fn arrival<B>(&self, request: &Request<B>, peer: SocketAddr) -> http::Arrival {
        let settings = self.settings.load();
        let config = self.services.config.load();
        let trust =
            http::ProxyTrust { proxies: &settings.trusted_proxies, header: config.client_address_header.as_ref() };
        http::Arrival::at_media_port(trust, peer, request)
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

fn text(headers: &HeaderMap, name: &HeaderName) -> Option<Box<str>> {
    headers.get(name)?.to_str().ok().map(Box::from)
}

fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers
        .get_all(COOKIE)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .find_map(|cookies| cookies.split(';').find_map(|pair| pair.trim().strip_prefix(name)?.strip_prefix('=')))
}
