//! The page that plays a path, and its script.

use weft_web::assets::{self, TIMELINE_STYLE};
use weft_web::files::FileRequest;

use super::respond::HttpResponse;

/// Serves the player page. The script reads the query flags.
pub(super) fn page(request: &FileRequest, has_timeline: bool) -> HttpResponse {
    let (name, style) = if has_timeline { ("hls-timeline.html", TIMELINE_STYLE) } else { ("hls.html", "") };
    assets::player_page(request, name, "player.js", style)
}

/// Serves the player script.
pub(super) fn script(request: &FileRequest, has_timeline: bool) -> HttpResponse {
    assets::script(request, if has_timeline { "hls-timeline-page.js" } else { "hls-page.js" })
}
