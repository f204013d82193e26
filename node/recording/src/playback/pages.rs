//! Serves the timeline of the HLS page and the console, whose servers pass their requests on.
//!
//! The routes and permissions are those of the playback port, with these differences:
//!
//! - `list` is how a page finds out whether to show a timeline, so "no" is not an error. It has the node's time too.
//! - `link` opens a session for an interval, and `get` accepts that, because a download cannot send credentials in a
//!   header and its URL stays in the browser's history.
//! - `events` lists the starts and ends of the events in an interval, in Unix milliseconds. `gaps` does the same for
//!   the gaps, and adds the reason for each.
//! - `search` is `/events/search`, with relative links.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::{SystemTime, UNIX_EPOCH};

use actix_rt::{Arbiter, ArbiterHandle};
use axum::Json;
use axum::response::{IntoResponse as _, Response};
use futures_util::future::BoxFuture;
use hyper::header::{ACCESS_CONTROL_EXPOSE_HEADERS, CACHE_CONTROL, HeaderValue};
use hyper::{Method, StatusCode};
use serde_json::json;
use tokio::sync::watch;
use weft_proto::id::PathName;
use weft_proto::query::{parameter, query_value};
use weft_serve::auth::web::LoginPrompt;
use weft_serve::auth::{Action, AuthError};
use weft_serve::http::{Exposure, PagePlayback, PageRequest};

use super::error::PlaybackError;
use super::query::{self, DownloadFormat};
use super::request::PlaybackRequest;
use super::rewind::RewindRequest;
use super::session::PlaylistSession;
use super::thread::run_on;
use super::usage::counted;
use super::{PlaybackHandler, PlaybackServer};

/// Runs the requests of pages on the playback server's thread, where they delay neither media nor the API.
pub struct PageServer {
    handler: PlaybackHandler,
    /// The handler for [rewinding](super::rewind).
    for_readers: PlaybackHandler,
    thread: Arc<OnceLock<ArbiterHandle>>,
    address: watch::Receiver<Option<SocketAddr>>,
}

impl PageServer {
    /// Creates the entry to a server.
    pub fn of(server: &PlaybackServer) -> Self {
        let handler = server.handler().clone();
        let for_readers = PlaybackHandler { state: Arc::new(handler.state.for_readers()), ..handler.clone() };
        Self { handler, for_readers, thread: server.thread(), address: server.address() }
    }
}

impl PagePlayback for PageServer {
    fn answer(&self, PageRequest { head, arrival }: PageRequest) -> BoxFuture<'static, Response> {
        let handler = self.handler.clone();
        let config = handler.services.config.load_full();
        let exposure = match *self.address.borrow() {
            Some(listener) if config.playback.enabled => arrival.exposure(listener.ip()),
            _ => Exposure::Closed,
        };
        let needs_login = exposure != Exposure::Open;
        let request = PlaybackRequest { head, arrival, action: Action::Playback, needs_login, secure: false, config };
        let (Some(thread), Exposure::Open | Exposure::LoginOnly) = (self.thread.get(), exposure) else {
            let is_list = route(&request) == "/list";
            let outcome = if is_list { Ok(StatusCode::NO_CONTENT.into_response()) } else { Err(PlaybackError::Off) };
            return Box::pin(std::future::ready(request.finish(outcome)));
        };
        respond_on(thread, async move || {
            let mut response = request.finish(answer(&handler, &request).await);
            LoginPrompt::Form.apply(&mut response);
            counted(response, &handler.services.hooks.usage, &request)
        })
    }

    fn rewind(&self, PageRequest { head, arrival }: PageRequest) -> BoxFuture<'static, Response> {
        let handler = self.for_readers.clone();
        let config = handler.services.config.load_full();
        let request =
            PlaybackRequest { head, arrival, action: Action::Read, needs_login: false, secure: false, config };
        let path = query_value(request.query(), "path").and_then(|path| PathName::new(&path).ok());
        let Some(rule) = path.and_then(|path| request.config.rewind_rule(&path)) else {
            // Every player asks for the window, so "no" is not an error, and costs no login.
            let is_window = route(&request) == "/window";
            let response = if is_window {
                StatusCode::NO_CONTENT.into_response()
            } else {
                PlaybackError::NoRewind.into_response()
            };
            return Box::pin(std::future::ready(response));
        };
        // Without `playback: yes`, the first reader who rewinds starts the thread.
        let thread = self.thread.get_or_init(|| Arbiter::new().handle());
        respond_on(thread, async move || {
            let rewind = RewindRequest { handler: &handler, request: &request, rule };
            let mut response = request.response_of(rewind.answer(route(&request)).await);
            response.headers_mut().insert(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static("Weft-Languages"));
            counted(response, &handler.services.hooks.usage, &request)
        })
    }
}

fn respond_on(
    thread: &ArbiterHandle,
    respond: impl AsyncFnOnce() -> Response + Send + 'static,
) -> BoxFuture<'static, Response> {
    let response = run_on(thread, respond);
    Box::pin(async { response.await.unwrap_or_else(|_| StatusCode::SERVICE_UNAVAILABLE.into_response()) })
}

fn route(request: &PlaybackRequest) -> &str {
    let path = request.head.uri.path();
    &path[path.rfind('/').unwrap_or_default()..]
}

async fn answer(handler: &PlaybackHandler, request: &PlaybackRequest) -> Result<Response, PlaybackError> {
    let has = |name| parameter(request.query(), name).is_some();
    match (&request.head.method, route(request)) {
        (&Method::GET, "/list") => list(handler, request).await,
        (&Method::GET, "/events") => events(handler, request).await,
        (&Method::GET, "/search") => handler.search(request, ".").await,
        (&Method::GET, "/gaps") => gaps(handler, request).await,
        (&Method::GET, "/link") => link(handler, request).await,
        (&Method::GET | &Method::HEAD, "/get") if has("session") && has("from") => download(handler, request).await,
        (_, route) => handler.route(request, route).await,
    }
}

async fn list(handler: &PlaybackHandler, request: &PlaybackRequest) -> Result<Response, PlaybackError> {
    let mut response = match handler.list(request, true).await {
        Err(PlaybackError::NoSegments) => Json(json!([])).into_response(),
        Err(PlaybackError::Auth(error)) if error.http_status().0 == StatusCode::UNAUTHORIZED => {
            StatusCode::NO_CONTENT.into_response()
        }
        other => other?,
    };
    // The viewer's clock may be wrong, and `Date` has whole seconds.
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64;
    response.headers_mut().insert("weft-now", now.into());
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}

async fn events(handler: &PlaybackHandler, request: &PlaybackRequest) -> Result<Response, PlaybackError> {
    let (path, interval) = (handler.permit(request).await?.path, query::list_interval(request.query())?);
    let events = handler.state.archive.events_within(&path, interval).await;
    let events: Vec<_> = events.iter().map(|dates| [dates.start / 1000, dates.end / 1000]).collect();
    Ok(([(CACHE_CONTROL, "no-store")], Json(events)).into_response())
}

async fn gaps(handler: &PlaybackHandler, request: &PlaybackRequest) -> Result<Response, PlaybackError> {
    let path = handler.permit(request).await?.path;
    let gaps = handler.state.archive.gaps(&path, &query::list_interval(request.query())?).await?.found;
    let gaps: Vec<_> =
        gaps.iter().map(|(gap, _)| (gap.dates.start / 1000, gap.dates.end / 1000, gap.cause.reason())).collect();
    Ok(([(CACHE_CONTROL, "no-store")], Json(gaps)).into_response())
}

async fn link(handler: &PlaybackHandler, request: &PlaybackRequest) -> Result<Response, PlaybackError> {
    let (permit, interval) = (handler.permit(request).await?, query::download_interval(request.query())?);
    let session = PlaylistSession::open(&handler.services, request.action, permit, interval).await;
    Ok(([(CACHE_CONTROL, "no-store")], Json(json!({"query": session.query}))).into_response())
}

async fn download(handler: &PlaybackHandler, request: &PlaybackRequest) -> Result<Response, PlaybackError> {
    let (session, wanted) = (handler.session(request).await?, query::download_interval(request.query())?);
    // A playlist would open a new session, and so extend this one for ever.
    let is_file = query::download_format(request.query())? != DownloadFormat::Playlist;
    if !is_file || wanted.start < session.interval.start || wanted.end > session.interval.end {
        return Err(PlaybackError::Auth(AuthError::SessionOver));
    }
    handler.get(request, session.permit).await
}
