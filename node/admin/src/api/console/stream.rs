//! `/cluster/live`: frames as server-sent events.
//!
//! A frame is built only when the connection can accept one, so a slow viewer skips frames and nothing is queued.

use std::convert::Infallible;
use std::sync::Arc;

use axum::Extension;
use axum::body::Body;
use axum::extract::{Query, State};
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt as _, stream};
use tokio::sync::watch;
use weft_serve::auth::Lease;

use super::frame::{LiveFrame, LiveQuery};
use super::{Console, LiveState};
use crate::api::ApiError;
use crate::api::access::User;
use crate::api::openapi::{Routes, Schema, get};
use crate::limits::{CONSOLE_SEARCH_BYTES_MAX, CONSOLE_VIEWERS_MAX};

pub(in crate::api) fn routes<S>(console: Arc<Console>) -> Routes<S> {
    let operation = get("/cluster/live", "The console's data: an endless stream with a frame each second")
        .query("paths", "integer", "How many paths a frame lists")
        .query("sessions", "integer", "How many sessions a frame lists")
        .query("events", "integer", "How many events a frame lists")
        .query("offset", "integer", "Rows to skip in each list")
        .query("search", "string", "Words that a row must contain")
        .query("path", "string", "Only rows of this path")
        .query("node", "string", "Only rows and history of this node")
        .query("cameras", "boolean", "Leave out working renditions of other paths, unless there is a `search`")
        .query("sort", "string", "Largest first: `readers`, `inbound` or `outbound` for paths, `bytes` for sessions")
        .returns(Schema::Events(Box::new(Schema::of::<LiveFrame<'_>>())));
    Routes::default().route(operation, live).with_state(console)
}

/// One open stream. Dropping it frees its slot.
struct ConsoleViewer {
    console: Arc<Console>,
    query: Arc<LiveQuery>,
    user: Option<Arc<str>>,
    live: watch::Receiver<LiveState>,
}

async fn live(
    State(console): State<Arc<Console>>,
    Extension(User { name: user, .. }): Extension<User>,
    Extension(lease): Extension<Option<Lease>>,
    Query(query): Query<LiveQuery>,
) -> Result<Response, ApiError> {
    let texts = [&query.search, &query.path];
    if crate::api::rows::size(&texts) > CONSOLE_SEARCH_BYTES_MAX {
        return Err(ApiError::BadRequest("the search is too long".into()));
    }
    let revoked = async {
        match lease {
            Some(lease) => lease.revoked().await,
            None => std::future::pending().await,
        }
    };
    let frames = stream::unfold(ConsoleViewer::join(console, query, user)?, |mut viewer| async {
        Some((Ok::<_, Infallible>(viewer.next_event().await?), viewer))
    });
    // `x-accel-buffering` stops nginx from buffering the events.
    let headers = [("content-type", "text/event-stream"), ("cache-control", "no-store"), ("x-accel-buffering", "no")];
    Ok((headers, Body::from_stream(frames.take_until(revoked))).into_response())
}

impl ConsoleViewer {
    fn join(console: Arc<Console>, query: LiveQuery, user: Option<Arc<str>>) -> Result<Self, ApiError> {
        let (query, mut viewers) = (Arc::new(query), console.viewers.lock());
        viewers.retain(|viewer| viewer.strong_count() > 0);
        if viewers.len() >= CONSOLE_VIEWERS_MAX {
            let message =
                format!("{CONSOLE_VIEWERS_MAX} consoles are open on this node: close one, or use another node");
            return Err(ApiError::Unavailable(message));
        }
        viewers.push(Arc::downgrade(&query));
        drop(viewers);
        console.viewer_joined.notify_one();
        let mut live = console.live.subscribe();
        live.mark_changed();
        Ok(Self { console, query, user, live })
    }

    async fn next_event(&mut self) -> Option<String> {
        loop {
            self.live.changed().await.ok()?;
            let (live, query, user) = (self.live.borrow_and_update().clone(), self.query.clone(), self.user.clone());
            let render = move |console: &Console| {
                let frame = LiveFrame::of(&live, &query, user.as_deref(), &console.backends.config.in_force())?;
                // JSON escapes line breaks, so no text can end the event.
                Some(format!("data: {}\n\n", serde_json::to_string(&frame).ok()?))
            };
            if let Some(event) = self.console.off_thread(render).await? {
                return Some(event);
            }
        }
    }
}
