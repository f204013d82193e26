//! Passes the console's requests for media on, so that its own port is the only one that a browser must reach.
//!
//! `/console/media/PATH/FILE` goes to the servers of the player, and `/console/playback/ROUTE` to the playback server.
//! They check `read` or `playback` instead of `api`, as on their own ports, and require a login on an address where
//! they do not listen.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::http::header::{ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_ORIGIN};
use axum::middleware::map_response;
use axum::response::{IntoResponse as _, Response};
use axum::routing::{any, get};
use weft_serve::http::{ErrorCode, PROTOCOL_OFF, PageRequest};
use weft_serve::session::Services;

use crate::api::access::AccessRules;

const MEDIA: &str = "/console/media";

type MediaState = State<(Arc<Services>, Arc<AccessRules>)>;

pub(in crate::api) fn router<S>(services: Arc<Services>, rules: Arc<AccessRules>) -> Router<S> {
    Router::new()
        .route(&format!("{MEDIA}/{{*file}}"), any(live))
        .route("/console/playback/{route}", get(recorded))
        .layer(map_response(without_cors))
        .with_state((services, rules))
}

async fn live(State((services, rules)): MediaState, mut request: Request) -> Response {
    let arrival = rules.arrival(&request);
    let target = request.uri().path_and_query().and_then(|target| target.as_str().strip_prefix(MEDIA)?.parse().ok());
    *request.uri_mut() = target.unwrap_or_default();
    let response = services.player.pass(request, arrival).await;
    response.unwrap_or_else(protocol_off)
}

fn protocol_off() -> Response {
    let mut response = (StatusCode::NOT_FOUND, PROTOCOL_OFF).into_response();
    ErrorCode::ProtocolOff.add_header(response.headers_mut());
    response
}

async fn recorded(State((services, rules)): MediaState, request: Request) -> Response {
    let arrival = rules.arrival(&request);
    services.playback.answer(PageRequest { head: request.into_parts().0, arrival }).await
}

/// On this port, the API's rules decide which other origins may read a response.
async fn without_cors(mut response: Response) -> Response {
    response.headers_mut().remove(ACCESS_CONTROL_ALLOW_ORIGIN);
    response.headers_mut().remove(ACCESS_CONTROL_ALLOW_CREDENTIALS);
    response
}
