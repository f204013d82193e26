//! Serves `<weft-player>`: its script, the requests that other ports pass on, and its WebRTC requests on this port.

use std::net::SocketAddr;
use std::rc::Rc;

use axum::body::Body;
use axum::http::{Method, Request, Response};
use hyper::body::Incoming;
use weft_serve::http::{self, PROTOCOL_OFF, PlayerProtocol};

use super::head::RequestHead;
use super::page::PLAYBACK;
use super::playback::ResponseBody;
use super::respond::{HttpError, HttpResponse};
use super::server::LocalServer;
use super::stream::{self, StreamTarget};
use super::{camera, request};

pub(super) static PLAYER: PlayerProtocol = PlayerProtocol {
    accepts: |path| StreamTarget::of(path).is_some() || request::is_for_media(path) || camera::target(path).is_some(),
    scripts: &[PLAYBACK, include_str!("player/transport.js"), include_str!("stream/transport.js")],
};

/// Answers a request that another port has passed on.
pub(super) async fn answer_passed(
    local_server: Rc<LocalServer>,
    request: Request<Body>,
    client: SocketAddr,
) -> Response<Body> {
    match StreamTarget::of(request.uri().path()) {
        Some(target) => stream::answer(local_server, request, target, (client, false)).await.map(Body::new),
        None => request::answer(local_server, request, client, false).await.map(Body::new),
    }
}

/// Whether a request is for WHEP, or for the WHIP of talk. `GET` is not, because it may be for the page of such a path.
pub(super) fn is_for_peer_connection<B>(request: &Request<B>) -> bool {
    let path = request.uri().path();
    !matches!(*request.method(), Method::GET | Method::HEAD)
        && (path.rsplit('/').take(2).any(|name| name == "whep") || path.contains("/.talk/whip"))
        && !(PLAYER.accepts)(path)
}

/// Has the WebRTC server answer such a request.
pub(super) async fn pass_peer_connection(
    local_server: Rc<LocalServer>,
    request: Request<Incoming>,
    peer: SocketAddr,
) -> Response<ResponseBody> {
    let server = &local_server.server;
    let head = RequestHead::new(server, &request, peer, false);
    let arrival = server.arrival(&request, peer);
    match server.services.player.pass(request.map(Body::new), arrival).await {
        Some(response) => response.map(ResponseBody::Streamed),
        None => {
            let mut response = if head.preflight {
                super::respond::preflight()
            } else {
                HttpResponse::from(HttpError::NotFound(PROTOCOL_OFF))
            };
            http::finish(response.headers_mut(), &server.settings.load().allow_origins, head.origin.as_ref());
            response.map(ResponseBody::Live)
        }
    }
}
