//! The console's static files. They contain no data, so they need no authentication.

use axum::Router;
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_config::Config;
use weft_web::assets::{PLAYER_SCRIPT, TIMELINE_STYLE, script};
use weft_web::files::FileRequest;

macro_rules! files {
    ($($name:literal)*) => { &[$(($name, include_str!(concat!("page/", $name)))),*] };
}

const FILES: &[(&str, &str)] = files!(
    "index.html" "icon.svg" "base.css" "views.css" "cameras.css"
    "shell/actions.js" "shell/api.js" "shell/change.js" "shell/connection.js" "shell/differences.js" "shell/dom.js"
    "shell/effects.js" "shell/fields.js" "shell/format.js" "shell/lists.js" "shell/loaded.js" "shell/main.js" "shell/menu.js"
    "shell/other-nodes.js" "shell/review.js" "shell/revocable.js" "shell/route.js" "shell/titles.js"
    "cameras/boxes.js" "cameras/encoder.js" "cameras/forward-states.js"
    "cameras/camera.js" "cameras/camera-form.js" "cameras/camera-trial.js" "cameras/cameras.js" "cameras/discovery.js"
    "cameras/forwards.js" "cameras/path-form.js" "cameras/path-name.js" "cameras/sub-stream.js" "cameras/thumbnails.js"
    "cameras/tiles.js" "cameras/wall.js"
    "footage/events.js" "footage/footage.js" "footage/pictures.js" "footage/playback.js" "footage/protection.js"
    "footage/recording-choice.js" "footage/retention.js"
    "people/access.js" "people/audit.js" "people/links.js" "people/logins.js" "people/networks.js"
    "people/other-path.js" "people/password.js" "people/setup.js"
    "people/users.js"
    "cluster/charts.js" "cluster/configuration.js" "cluster/details.js" "cluster/overview.js" "cluster/problems.js"
    "cluster/own-keys.js" "cluster/topology.js"
);

/// The page runs only its own files, talks only to this node, cannot be framed, and cannot turn text into markup.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' blob:; \
     media-src 'self' blob:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
     require-trusted-types-for 'script'";

/// The listeners that have a player page for each path, the preferred one first.
const PLAYER_LISTENERS: [&str; 2] = ["webrtcAddress", "hlsAddress"];

/// Where this node serves player pages.
#[derive(Serialize, ToSchema)]
pub(super) struct PlayerPort {
    /// The protocol.
    name: &'static str,
    scheme: &'static str,
    port: u16,
}

/// Where a node serves the console.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ConsoleAddress {
    is_encrypted: bool,
    /// `cluster.publicHost`; empty without one.
    public_host: String,
    /// The host in `apiAddress`, which may be empty or stand for all addresses.
    listener_host: String,
    port: u16,
}

impl ConsoleAddress {
    pub(super) fn of(config: &Config) -> Option<Self> {
        let listener = config.listeners().into_iter().find(|it| it.key == "apiAddress" && it.address.port != 0)?;
        Some(Self {
            is_encrypted: listener.is_encrypted,
            public_host: config.cluster.public_host.clone(),
            listener_host: listener.address.host,
            port: listener.address.port,
        })
    }
}

impl PlayerPort {
    pub(super) fn all(config: &Config) -> Vec<Self> {
        let listeners = config.listeners();
        let find = |key| {
            let listener = listeners.iter().find(|listener| listener.key == key && listener.address.port != 0)?;
            let scheme = if listener.is_encrypted { "https" } else { "http" };
            Some(Self { name: listener.name, scheme, port: listener.address.port })
        };
        PLAYER_LISTENERS.into_iter().filter_map(find).collect()
    }
}

pub(in crate::api) fn router<S: Clone + Send + Sync + 'static>() -> Router<S> {
    // Relative, because a proxy may serve the API under a path prefix.
    let redirect = get(async || Redirect::temporary("console/"));
    let mut router = Router::new().route("/", redirect.clone()).route("/console", redirect);
    for (name, text) in FILES.iter().copied().chain([("timeline.css", TIMELINE_STYLE)]) {
        let handler = async move |headers: HeaderMap| with_policy(FileRequest::of(&headers).answer(name, || text));
        router = router.route(&format!("/console/{}", name.trim_end_matches("index.html")), get(handler));
    }
    for name in ["shared.js", PLAYER_SCRIPT] {
        let handler = async move |headers: HeaderMap| with_policy(script(&FileRequest::of(&headers), name));
        router = router.route(&format!("/console/{name}"), get(handler));
    }
    router
}

fn with_policy(file: impl IntoResponse) -> Response {
    let headers =
        [("content-security-policy", POLICY), ("x-frame-options", "DENY"), ("referrer-policy", "same-origin")];
    (headers, file).into_response()
}
