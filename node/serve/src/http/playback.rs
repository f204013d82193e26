//! Lets the pages of other servers reach recordings on their own origin.
//!
//! A page cannot know how its viewer reaches the playback port: there may be a proxy, a port mapping or another
//! certificate. Its own server therefore passes the requests on, and the playback server checks them as its own.

use std::sync::OnceLock;

use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse as _, Response};
use futures_util::future::BoxFuture;

use super::Arrival;

/// A page's request for recordings.
pub struct PageRequest {
    /// The route is the last segment of the URL's path.
    pub head: Parts,
    /// The client, as the page's server has identified it.
    pub arrival: Arrival,
}

/// Serves recordings to pages.
pub trait PagePlayback: Send + Sync {
    /// Answers a request. Dropping the future cancels it.
    fn answer(&self, request: PageRequest) -> BoxFuture<'static, Response>;

    /// Answers a reader who rewinds, even while playback is off. The caller adds its own CORS headers.
    fn rewind(&self, request: PageRequest) -> BoxFuture<'static, Response>;
}

/// A handle to the playback server, which starts after the services that it uses.
#[derive(Default)]
pub struct PlaybackLink(OnceLock<Box<dyn PagePlayback>>);

impl PlaybackLink {
    /// Sets the server. Later calls have no effect.
    pub fn connect(&self, playback: impl PagePlayback + 'static) {
        self.0.get_or_init(|| Box::new(playback));
    }

    /// Passes a request to the server.
    pub fn answer(&self, request: PageRequest) -> BoxFuture<'static, Response> {
        self.0.get().map_or_else(unavailable, |playback| playback.answer(request))
    }

    /// The same for [`PagePlayback::rewind`].
    pub fn rewind(&self, request: PageRequest) -> BoxFuture<'static, Response> {
        self.0.get().map_or_else(unavailable, |playback| playback.rewind(request))
    }
}

fn unavailable() -> BoxFuture<'static, Response> {
    Box::pin(std::future::ready(StatusCode::SERVICE_UNAVAILABLE.into_response()))
}
