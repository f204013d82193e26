//! Assets shared by the pages of all servers: the style sheet, the player UI and the status messages. Each server
//! appends its own scripts.

use bytes::Bytes;

use super::Body;

/// The content security policy: own scripts, inline styles, and connections to any host, for other cluster nodes.
pub const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'unsafe-inline'; connect-src *; \
     media-src * blob:; img-src 'self' data: blob:; base-uri 'none'; form-action 'none'";

/// The player UI and controls, included after [`CODECS`] and before each player's own scripts.
pub const SCREEN: [&str; 3] = [
    include_str!("page/ways.js"),
    include_str!("page/controls.js"),
    concat!(include_str!("page/poster.js"), include_str!("page/screen.js")),
];

/// The names of codecs, and the parser of MP4 headers.
pub const CODECS: &str = include_str!("page/codecs.js");

/// The timeline of recordings, which needs [`CODECS`].
pub const TIMELINE: &str = concat!(
    include_str!("page/timeline/recordings.js"),
    include_str!("page/timeline/scale.js"),
    include_str!("page/timeline/chunks.js"),
    include_str!("page/timeline/replay.js"),
    include_str!("page/timeline/ruler.js"),
    include_str!("page/timeline/preview.js"),
    include_str!("page/timeline/download.js"),
    include_str!("page/timeline/clip.js"),
    include_str!("page/timeline/timeline.js"),
);

/// The timeline's style sheet.
pub const TIMELINE_STYLE: &str = include_str!("page/timeline/timeline.css");

/// Builds a page, replacing `{{style}}` with the common style sheet and `{{login}}` with the login form.
pub fn page(html: &str) -> Body {
    Body::from(
        html.replace("{{style}}", include_str!("page/style.css")).replace("{{login}}", include_str!("page/login.html")),
    )
}

/// Builds the player page, which loads `script` from the same directory.
pub fn player(script: &str) -> Body {
    styled_player(script, "")
}

/// Builds the player page with a further style sheet.
pub fn styled_player(script: &str, style: &str) -> Body {
    let html = include_str!("page/player.html").replace("{{script}}", script);
    page(&html.replace("{{style}}", &["{{style}}", style].concat()))
}

/// Concatenates the common scripts and `own` in one private scope, so that several bundles can share a page.
pub fn script(own: &[&'static str]) -> Body {
    let common = [include_str!("page/trouble.js"), include_str!("page/page.js"), include_str!("page/login.js")];
    let parts = ["'use strict';\n(() => {\n"].into_iter().chain(common).chain(own.iter().copied()).chain(["})();\n"]);
    Body::pieces(parts.map(|part| Bytes::from_static(part.as_bytes())))
}
