//! The player, the timeline and the built-in pages. `docs/internals/player.md` describes their modules.
//!
//! Each file in `scripts/` is served as one script, which `linker` joins with the modules that it imports.

mod linker;

use axum::http::header::CONTENT_SECURITY_POLICY;
use axum::http::{HeaderValue, Response};
use weft_serve::http::Body;

use crate::files::FileRequest;

/// The content security policy: own scripts, inline styles, and connections to any host, for other cluster nodes.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'unsafe-inline'; connect-src *; \
     media-src * blob:; img-src 'self' data: blob:; base-uri 'none'; form-action 'none'";

/// The timeline's style sheet.
pub const TIMELINE_STYLE: &str = include_str!("timeline/timeline.css");

/// The name under which the element's script is served.
pub const PLAYER_SCRIPT: &str = "weft-player.js";

/// The element's declarations for TypeScript.
pub const PLAYER_TYPES: &str = include_str!("weft-player.d.ts");

macro_rules! modules {
    ($($name:literal)*) => { &[$(($name, include_str!($name))),*] };
}

const MODULES: &[(&str, &str)] = modules!(
    "common/codecs.js" "common/dom.js" "common/icons.js" "common/languages.js" "common/mp4.js" "common/requests.js"
    "common/retry.js" "common/time.js" "common/trouble.js" "common/waiting.js"
    "hls/playback.js" "hls/playlist.js" "hls/quality.js" "hls/requests.js" "hls/session.js" "hls/switch.js"
    "hls/track.js" "hls/transport.js"
    "moq/clock.js" "moq/connection.js" "moq/decoding.js" "moq/encoding.js" "moq/output.js" "moq/publisher.js"
    "moq/subscriber.js" "moq/transport.js" "moq/wire.js"
    "page/capture.js" "page/controls.js" "page/login.js" "page/page.js" "page/poster.js" "page/publishing.js"
    "page/screen.js" "page/ways.js"
    "player/attempt.js" "player/camera.js" "player/captions.js" "player/data.js" "player/display.js"
    "player/element.js" "player/fallback.js" "player/footage.js" "player/language-menu.js"
    "player/live.js" "player/mse.js" "player/overlay.js" "player/progress.js" "player/rewind.js" "player/rewind-bar.js"
    "player/schedule.js" "player/socket.js" "player/steering.js"
    "scripts/hls-page.js" "scripts/hls-timeline-page.js" "scripts/publisher.js" "scripts/reader.js"
    "scripts/moq-page.js" "scripts/moq-publisher.js" "scripts/shared.js" "scripts/weft-player.js"
    "timeline/chunks.js" "timeline/clip.js" "timeline/download.js" "timeline/pictures.js" "timeline/preview.js"
    "timeline/recordings.js" "timeline/replay.js" "timeline/ruler.js" "timeline/scale.js" "timeline/timeline.js"
    "webrtc/connection.js" "webrtc/lip-sync.js" "webrtc/publisher.js" "webrtc/reader.js" "webrtc/session.js"
    "webrtc/talk.js" "webrtc/transport.js"
);

/// Serves a file of `scripts/`, with all that it imports.
pub fn script(request: &FileRequest, name: &'static str) -> Response<Body> {
    request.answer(name, || linker::link(MODULES, &format!("scripts/{name}")).expect("a test links every script"))
}

/// Serves the player page, which loads `script` from the same directory and has a further style sheet. See
/// [`FileRequest::answer`] for `name`.
pub fn player_page(request: &FileRequest, name: &'static str, script: &str, style: &str) -> Response<Body> {
    page(request, name, [include_str!("page/player.html"), script, style])
}

/// Serves the page that publishes a camera or a screen with `script`.
pub fn publisher_page(request: &FileRequest, name: &'static str, script: &str) -> Response<Body> {
    page(request, name, [include_str!("page/publisher.html"), script, ""])
}

fn page(request: &FileRequest, name: &'static str, [html, script, style]: [&str; 3]) -> Response<Body> {
    let mut response = request.answer(name, || {
        let style = [include_str!("page/style.css"), style].concat();
        let html = html.replace("{{script}}", script).replace("{{style}}", &style);
        html.replace("{{login}}", include_str!("page/login.html"))
    });
    response.headers_mut().insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_script_links_and_every_module_is_used() {
        let entries = MODULES.iter().filter(|(path, _)| path.starts_with("scripts/"));
        let scripts: Vec<_> = entries.map(|(path, _)| linker::link(MODULES, path).unwrap()).collect();
        for (path, _) in MODULES {
            assert!(scripts.iter().any(|script| script.contains(&format!("modules['{path}'] ="))), "{path}");
        }
    }

    #[test]
    fn there_is_one_feeder() {
        let feeders = MODULES.iter().filter(|(_, text)| text.contains("appendBuffer")).map(|(path, _)| *path);
        assert_eq!(Vec::from_iter(feeders), ["player/mse.js"]);
    }
}
