//! The pages that play and publish a path, and the scripts that they and others embed.

use weft_serve::http::PlayerProtocol;
use weft_serve::session::permit::Role;
use weft_web::assets;
use weft_web::files::FileRequest;

use super::respond::HttpResponse;

/// The player element reads with WHEP, and talks with WHIP.
pub(super) static PLAYER: PlayerProtocol = PlayerProtocol { accepts: super::request::is_for_player };

/// Serves the page that plays a path, or the one that publishes to it.
pub(super) fn page(request: &FileRequest, role: Role) -> HttpResponse {
    match role {
        Role::Reader => assets::player_page(request, "whep.html", script_name(role), ""),
        Role::Publisher => assets::publisher_page(request, "whip.html", script_name(role)),
    }
}

/// Serves the script of a page. Other pages may embed it too.
pub(super) fn script(request: &FileRequest, role: Role) -> HttpResponse {
    assets::script(request, script_name(role))
}

const fn script_name(role: Role) -> &'static str {
    match role {
        Role::Reader => "reader.js",
        Role::Publisher => "publisher.js",
    }
}
