//! Passes `/console/playback/ROUTE` to the playback server, for the timeline. That checks the permission `playback`
//! instead of `api`, because a media element or a download can only present a session token.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::{ConnectInfo, Request};
use axum::http::header::{ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_ORIGIN};
use axum::routing::get;
use weft_config::network::{IpRange, UNKNOWN_CLIENT};
use weft_serve::http::PageRequest;
use weft_serve::session::Services;

pub(in crate::api) fn router<S>(services: Arc<Services>, trusted_proxies: Vec<IpRange>) -> Router<S> {
    let pass_on = move |request: Request| {
        let head = request.into_parts().0;
        let peer = head.extensions.get::<ConnectInfo<SocketAddr>>();
        let peer = peer.map_or(SocketAddr::new(UNKNOWN_CLIENT, 0), |ConnectInfo(peer)| *peer);
        let response = services.playback.answer(PageRequest { head, peer, trusted_proxies });
        async move {
            // On this port, the API's rules decide which other origins may read a response.
            let mut response = response.await;
            response.headers_mut().remove(ACCESS_CONTROL_ALLOW_ORIGIN);
            response.headers_mut().remove(ACCESS_CONTROL_ALLOW_CREDENTIALS);
            response
        }
    };
    Router::new().route("/console/playback/{route}", get(pass_on)).with_state(())
}
