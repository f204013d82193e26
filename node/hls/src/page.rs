//! The page that plays a path, and its script.

use axum::http::HeaderValue;
use axum::http::header::CONTENT_SECURITY_POLICY;
use weft_serve::http::page::{CODECS, POLICY, SCREEN, TIMELINE, TIMELINE_STYLE, script as whole, styled_player};

use super::respond::{HttpResponse, NO_CACHE, ok};

/// Plays HLS, for the page and the player element. It needs [`CODECS`].
pub(super) const PLAYBACK: &str = concat!(
    include_str!("player/playlist.js"),
    include_str!("player/quality.js"),
    include_str!("player/switch.js"),
    include_str!("player/track.js"),
    include_str!("player/playback.js"),
);

/// Serves the player page. The script reads the query flags.
pub(super) fn page(has_timeline: bool) -> HttpResponse {
    let style = if has_timeline { TIMELINE_STYLE } else { "" };
    let mut response = ok("text/html; charset=utf-8", NO_CACHE, styled_player("player.js", style));
    response.headers_mut().insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    response
}

/// Serves the player script.
pub(super) fn script(has_timeline: bool) -> HttpResponse {
    let [ways, controls, screen] = SCREEN;
    let own = [CODECS, ways, controls, screen, PLAYBACK, include_str!("player.js")];
    let timeline: &[&str] = if has_timeline { &[TIMELINE, include_str!("player/rewind.js")] } else { &[] };
    ok("text/javascript; charset=utf-8", NO_CACHE, whole(&[&own[..], timeline].concat()))
}
