//! The page that plays a path, and its script.

use axum::http::HeaderValue;
use axum::http::header::CONTENT_SECURITY_POLICY;
use weft_serve::http::Body;
use weft_web::assets::{self, POLICY, TIMELINE_STYLE};

use super::respond::{HttpResponse, NO_CACHE, ok};

/// Serves the player page. The script reads the query flags.
pub(super) fn page(has_timeline: bool) -> HttpResponse {
    let style = if has_timeline { TIMELINE_STYLE } else { "" };
    let mut response = ok("text/html; charset=utf-8", NO_CACHE, assets::player_page("player.js", style));
    response.headers_mut().insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    response
}

/// Serves the player script.
pub(super) fn script(has_timeline: bool) -> HttpResponse {
    let name = if has_timeline { "hls-timeline-page.js" } else { "hls-page.js" };
    ok("text/javascript; charset=utf-8", NO_CACHE, Body::from(assets::script(name)))
}
