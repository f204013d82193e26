//! The pages that play and publish a path, and the scripts that they and others embed.

use axum::http::HeaderValue;
use axum::http::header::CONTENT_SECURITY_POLICY;
use weft_serve::http::{Body, PlayerProtocol};
use weft_web::assets::{self, POLICY};

use super::respond::{HttpResponse, ok};

/// The player element reads with WHEP, and talks with WHIP.
pub(super) static PLAYER: PlayerProtocol = PlayerProtocol { accepts: super::request::is_for_player };

fn answer(page: Body) -> HttpResponse {
    let mut response = ok("text/html; charset=utf-8", page);
    response.headers_mut().insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    response
}

/// Plays a path.
pub(super) fn reader() -> HttpResponse {
    answer(assets::player_page("reader.js", ""))
}

/// Publishes to a path.
pub(super) fn publisher() -> HttpResponse {
    answer(assets::publisher_page("publisher.js"))
}

fn script(name: &'static str) -> HttpResponse {
    ok("text/javascript; charset=utf-8", Body::from(assets::script(name)))
}

/// For embedding.
pub(super) fn reader_script() -> HttpResponse {
    script("reader.js")
}

/// For embedding.
pub(super) fn publisher_script() -> HttpResponse {
    script("publisher.js")
}
