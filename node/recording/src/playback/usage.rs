//! Counts what a response sends of a path's recordings.

use axum::body::Body;
use axum::response::Response;
use http_body_util::BodyExt as _;
use hyper::StatusCode;
use hyper::header::CONTENT_TYPE;
use weft_proto::id::PathName;
use weft_proto::query::query_value;
use weft_serve::usage::{TrafficKind, UsageLedger};

use super::request::PlaybackRequest;

/// Counts the body as it is sent, since a client may leave a long download at any time.
pub(super) fn counted(response: Response, usage: &UsageLedger, request: &PlaybackRequest) -> Response {
    // Only these show that the client may use the path that it names.
    let is_permitted = matches!(response.status(), StatusCode::OK | StatusCode::PARTIAL_CONTENT);
    // Pages repeat their lists all day, without playing anything.
    let is_list = response.headers().get(CONTENT_TYPE).is_some_and(|kind| kind == "application/json");
    if !is_permitted || is_list {
        return response;
    }
    let Some(path) = query_value(request.query(), "path").and_then(|path| PathName::new(&path).ok()) else {
        return response;
    };
    let account = usage.account(&path);
    response.map(|body| {
        Body::new(body.inspect_frame(move |frame| {
            account.add(TrafficKind::Replays, frame.data_ref().map_or(0, |data| data.len() as u64));
        }))
    })
}
