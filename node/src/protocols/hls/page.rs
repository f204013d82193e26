//! The page that plays a path, and its script.

use axum::http::HeaderValue;
use axum::http::header::CONTENT_SECURITY_POLICY;

use super::respond::{HttpResponse, NO_CACHE, ok};
use crate::serve::http::page::{POLICY, SCREEN, player, script as whole};

/// Serves the player page. The script reads the query flags.
pub(super) fn page() -> HttpResponse {
    let mut response = ok("text/html; charset=utf-8", NO_CACHE, player("player.js"));
    response.headers_mut().insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    response
}

/// Serves the player script.
pub(super) fn script() -> HttpResponse {
    let [ways, controls, screen] = SCREEN;
    let own = [
        ways,
        controls,
        screen,
        include_str!("player/playlist.js"),
        include_str!("player/codecs.js"),
        include_str!("player/track.js"),
        include_str!("player.js"),
    ];
    ok("text/javascript; charset=utf-8", NO_CACHE, whole(&own))
}
