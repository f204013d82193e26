//! Serves `PATH/snapshot.jpg` and `PATH/snapshot.mp4` for the servers that have a player page.
//!
//! A snapshot needs the permission to read, but is no session: it is not listed, and counts neither towards
//! `maxReaders` nor towards the node's capacity.

use std::net::IpAddr;

use axum::http::header::{
    ACCESS_CONTROL_EXPOSE_HEADERS, CACHE_CONTROL, CONTENT_TYPE, ETAG, LAST_MODIFIED, RETRY_AFTER,
};
use axum::http::{HeaderName, HeaderValue, Response, StatusCode};
use weft_base::clock::{from_unix_micros, rfc3339};
use weft_cluster::path::{Identity, SessionInfo};
use weft_media::snapshot::{Snapshot, SnapshotError, SnapshotFormat, SnapshotRequest};
use weft_proto::query::parameter;
use weft_serve::audit::{AuditAct, AuditEvent};
use weft_serve::http::{Body, ErrorCode};
use weft_serve::session::Services;
use weft_serve::session::permit::{Permit, Refusal};
use weft_serve::usage::TrafficKind;

use crate::files::FileRequest;

/// Only the client may cache a snapshot, and it must revalidate it.
const CACHE: &str = "private, no-cache";

/// The exact date of the frame.
const FRAME_DATE: HeaderName = HeaderName::from_static("weft-date");

/// The parameters of a snapshot, which mean nothing to a source.
const PARAMETERS: [&str; 3] = ["width", "height", "maxAge"];

/// The end of the year 9999, in Unix microseconds. HTTP has no later dates.
const DATE_MICROS_MAX: i64 = 253_402_300_799_000_000;

/// The file in a snapshot's URL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotFile {
    /// `snapshot.jpg`.
    Jpeg,
    /// `snapshot.mp4`.
    Mp4,
}

impl SnapshotFile {
    /// Recognizes the last segment of a URL.
    pub fn parse(name: &str) -> Option<Self> {
        match name {
            "snapshot.jpg" => Some(Self::Jpeg),
            "snapshot.mp4" => Some(Self::Mp4),
            _ => None,
        }
    }
}

/// Responds to a request for a snapshot. Ask for the permit without a session id, so that an authentication
/// endpoint does not spend a single-use ticket on it.
pub async fn answer(
    services: &Services,
    (permit, client): (Permit, IpAddr),
    query: &str,
    file: SnapshotFile,
    cached: &FileRequest,
) -> Result<Response<Body>, Refusal> {
    let [width, height, max_age] = PARAMETERS.map(|name| parameter(query, name));
    let format = match file {
        SnapshotFile::Jpeg => SnapshotFormat::jpeg(width, height),
        SnapshotFile::Mp4 => Ok(SnapshotFormat::Mp4),
    };
    let request = match format.and_then(|format| SnapshotRequest::new(format, max_age)) {
        Ok(request) => request,
        Err(error) => return Ok(failure(&error)),
    };
    let snapshot = match take_snapshot(services, &permit, request).await? {
        Ok(snapshot) => snapshot,
        Err(error) => return Ok(failure(&error)),
    };
    services.audit.record(&AuditEvent::viewing(AuditAct::Snapshot, &permit.user, client, permit.path.as_str()));
    let response = success(snapshot, request.format, cached);
    services.hooks.usage.account(&permit.path).add(TrafficKind::Viewers, response.body().len());
    Ok(response)
}

async fn take_snapshot(
    services: &Services,
    permit: &Permit,
    request: SnapshotRequest,
) -> Result<Result<Snapshot, SnapshotError>, Refusal> {
    let Permit { query, user, .. } = permit;
    let target = services.read_target(&permit.path, query)?;
    let (path, track) = (target.path(), target.rendition.as_ref().map_or(0, |rendition| rendition.track));
    let is_on_demand = services.config.load().path(path).is_some_and(|(_, config)| config.on_demand().is_some());
    // The owner can be asked only for its first video track.
    if track == 0 && !is_on_demand {
        match services.snapshots.of_live_path(&services.fabric, path, request).await {
            // A relay also works over a detour, and for any size.
            Err(SnapshotError::OwnerUnavailable) => {}
            result => return Ok(result),
        }
    }
    // An on-demand source gets the same query from a poster as from its player.
    let is_own = |pair: &str| pair.split_once('=').is_some_and(|(name, _)| PARAMETERS.contains(&name));
    let others: Vec<&str> = query.split('&').filter(|pair| !is_own(pair)).collect();
    let _demand = services.hooks.demand(path, &others.join("&"), user);
    let identity = Identity { user: user.clone(), address: None };
    let info = SessionInfo { kind: "hidden", id: uuid::Uuid::new_v4().to_string(), identity };
    let handle = services.fabric.demand(path.clone(), info).await?;
    Ok(services.snapshots.of_track(&services.fabric, handle.stream(), track, request).await)
}

/// Returns the snapshot, or 304 if the client has it already.
pub fn success(snapshot: Snapshot, format: SnapshotFormat, cached: &FileRequest) -> Response<Body> {
    let mut response = if cached.has(&snapshot.etag) {
        respond(StatusCode::NOT_MODIFIED, format.media_type(), Body::default())
    } else {
        respond(StatusCode::OK, format.media_type(), snapshot.body.into())
    };
    response.headers_mut().extend(HeaderValue::from_str(&snapshot.etag).map(|etag| (ETAG, etag)));
    let date = from_unix_micros(snapshot.date.unix_micros().min(DATE_MICROS_MAX));
    let headers = response.headers_mut();
    headers.extend(HeaderValue::from_str(&httpdate::fmt_http_date(date)).map(|date| (LAST_MODIFIED, date)));
    headers.extend(HeaderValue::from_str(&rfc3339(date)).map(|date| (FRAME_DATE, date)));
    headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static("Weft-Date"));
    response
}

/// Returns the code of a failed snapshot.
pub fn error_code(error: &SnapshotError) -> ErrorCode {
    match error {
        SnapshotError::NoStream => ErrorCode::NoStream,
        _ => ErrorCode::of_status(error.status()),
    }
}

fn failure(error: &SnapshotError) -> Response<Body> {
    let mut response = respond(error.status(), "text/plain; charset=utf-8", format!("{error}\n").into());
    error_code(error).add_header(response.headers_mut());
    if error.status() == StatusCode::SERVICE_UNAVAILABLE {
        response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
    }
    response
}

fn respond(status: StatusCode, media_type: &'static str, body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static(CACHE));
    response
}
