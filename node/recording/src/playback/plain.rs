//! The response to `/get` with `format=mp4`: a file whose sample tables precede its media, or a range of it.

use std::time::{Duration, SystemTime};

use axum::response::{IntoResponse as _, Response};
use hyper::StatusCode;
use hyper::header::{
    ACCEPT_RANGES, CACHE_CONTROL, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, ETAG, IF_RANGE, LOCATION, RANGE,
};
use weft_base::clock::from_unix_micros;
use weft_proto::recording::{RequestedRange, Span};
use weft_serve::session::permit::Permit;

use super::body::{DownloadSlot, MediaFiles};
use super::error::PlaybackError;
use super::query;
use super::request::PlaybackRequest;
use super::state::PlaybackState;
use crate::archive::LocatedSegment;

/// A span that ended less than this ago may still grow.
const GROWS_WITHIN: Duration = Duration::from_secs(30);

/// Plans the file, and returns a response that streams the requested part of it.
pub(super) async fn respond(
    state: &PlaybackState,
    span: &Span<'_, LocatedSegment>,
    request: &PlaybackRequest,
    permit: Permit,
) -> Result<Response, PlaybackError> {
    let slot = DownloadSlot::take(state)?;
    let plan = state.plans.plan(state, span, request.tracks(&permit.path)?).await?;
    let (interval, wanted) = (span.interval(), request.header(RANGE));
    let is_recent = from_unix_micros(interval.end) + GROWS_WITHIN > SystemTime::now();
    match plan.settled_date.filter(|_| is_recent) {
        None if request.is_head() || !wanted.is_empty() => state.plans.keep(&plan),
        // The file would differ for each request, so a client that uses ranges is sent to one that is final.
        Some(end) if !wanted.is_empty() && (interval.start + 1..interval.end).contains(&end) => {
            let location = format!("get?{}", query::with_interval(request.query(), &(interval.start..end)));
            // Without a lifetime, ffmpeg returns to the first URL for each seek.
            let headers = [(LOCATION, &*location), (CACHE_CONTROL, "private, max-age=3600")];
            return Ok((StatusCode::TEMPORARY_REDIRECT, headers).into_response());
        }
        _ => {}
    }
    // RFC 9110 section 14.2: only GET has ranges.
    let applies = !request.is_head() && ["", &*plan.etag].contains(&request.header(IF_RANGE));
    let (status, range) = match RequestedRange::parse(if applies { wanted } else { "" }, plan.length) {
        RequestedRange::Whole => (StatusCode::OK, 0..plan.length),
        RequestedRange::Part(range) => (StatusCode::PARTIAL_CONTENT, range),
        RequestedRange::Unsatisfiable => return Err(PlaybackError::OutOfRange(plan.length)),
    };
    let content_range = (status == StatusCode::PARTIAL_CONTENT)
        .then(|| [(CONTENT_RANGE, format!("bytes {}-{}/{}", range.start, range.end - 1, plan.length))]);
    let headers = [(CONTENT_TYPE, "video/mp4"), (ACCEPT_RANGES, "bytes"), (ETAG, &*plan.etag)];
    let length = [(CONTENT_LENGTH, range.end - range.start)];
    let mut response = (status, headers, plan.language_header.clone(), length, content_range, ()).into_response();
    if !request.is_head() {
        let files = MediaFiles::new(span.layout().0.into_iter().map(|placed| placed.segment));
        *response.body_mut() = slot.stream(permit, files.read(plan.slice(range)));
    }
    Ok(response)
}
