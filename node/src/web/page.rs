//! What the pages of all servers have in common: how they look, the screen of a player, and in which words it says what
//! is wrong. Each server has its own scripts behind these.

use bytes::Bytes;

use super::Body;

/// A page may run its own scripts and style, and talk to this server and to others of its cluster; nothing else.
pub const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'unsafe-inline'; connect-src *; \
     media-src * blob:; img-src 'self' data:; base-uri 'none'; form-action 'none'";

/// What scripts of players have before their own: the screen, with what a person does there.
pub const SCREEN: [&str; 3] =
    [include_str!("page/ways.js"), include_str!("page/controls.js"), include_str!("page/screen.js")];

/// A page in the common style, for which `{{style}}` stands in it, as `{{login}}` does for the log-in form.
pub fn page(html: &str) -> Body {
    Body::from(
        html.replace("{{style}}", include_str!("page/style.css")).replace("{{login}}", include_str!("page/login.html")),
    )
}

/// The page that plays a path, by a script of this name beside it.
pub fn player(script: &str) -> Body {
    page(&include_str!("page/player.html").replace("{{script}}", script))
}

/// One script of these, which see each other's names. Nobody else does, for a page may have several scripts.
pub fn script(own: &[&'static str]) -> Body {
    let common = [include_str!("page/trouble.js"), include_str!("page/page.js"), include_str!("page/login.js")];
    let parts = ["'use strict';\n(() => {\n"].into_iter().chain(common).chain(own.iter().copied()).chain(["})();\n"]);
    Body::pieces(parts.map(|part| Bytes::from_static(part.as_bytes())))
}
