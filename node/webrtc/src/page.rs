//! The pages that play and publish a path, and the scripts that they and others embed.

use axum::http::HeaderValue;
use axum::http::header::CONTENT_SECURITY_POLICY;
use weft_serve::http::page::{self, CODECS, POLICY, SCREEN};
use weft_serve::http::{Body, PlayerProtocol};

use super::respond::{HttpResponse, ok};

/// What both scripts have in common.
const SESSION: &str = include_str!("page/session.js");

const READER: &str = include_str!("page/reader.js");

/// The player element reads with WHEP, and talks with WHIP.
pub(super) static PLAYER: PlayerProtocol = PlayerProtocol {
    accepts: super::request::is_for_player,
    scripts: &[SESSION, READER, include_str!("page/transport.js"), include_str!("page/talk.js")],
};

fn answer(page: Body) -> HttpResponse {
    let mut response = ok("text/html; charset=utf-8", page);
    response.headers_mut().insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    response
}

/// Plays a path.
pub(super) fn reader() -> HttpResponse {
    answer(page::player("reader.js"))
}

/// Publishes to a path.
pub(super) fn publisher() -> HttpResponse {
    answer(page::page(include_str!("page/publisher.html")))
}

fn script(own: &[&'static str]) -> HttpResponse {
    ok("text/javascript; charset=utf-8", page::script(own))
}

/// For embedding.
pub(super) fn reader_script() -> HttpResponse {
    let [ways, controls, screen] = SCREEN;
    script(&[
        CODECS,
        ways,
        controls,
        screen,
        SESSION,
        include_str!("page/lip_sync.js"),
        READER,
        include_str!("page/reader_page.js"),
    ])
}

/// For embedding.
pub(super) fn publisher_script() -> HttpResponse {
    script(&[SESSION, include_str!("page/capture.js"), include_str!("page/publisher.js")])
}
