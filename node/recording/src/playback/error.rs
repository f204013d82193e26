//! Playback errors and their HTTP responses.

use std::collections::BTreeSet;

use axum::Json;
use axum::response::{IntoResponse, Response};
use hyper::StatusCode;
use hyper::header::{ALLOW, CONTENT_RANGE, HeaderValue, RETRY_AFTER};
use serde_json::json;
use weft_media::snapshot::SnapshotError;
use weft_serve::auth::AuthError;
use weft_serve::http::ErrorCode;

use crate::archive::ArchiveError;
use crate::limits::PLAYBACK_MP4_SAMPLES_MAX;

/// A failed request. The message is sent to the client.
#[derive(Debug, thiserror::Error)]
pub(super) enum PlaybackError {
    #[error("{0}")]
    BadRequest(String),
    #[error("invalid path name: {0}")]
    InvalidPath(String),
    #[error("path '{0}' is not configured")]
    NotConfigured(String),
    #[error(transparent)]
    Auth(AuthError),
    #[error("playback is off: set `playback: yes`")]
    Off,
    #[error("not found: this port serves GET /list and GET /get")]
    NoRoute,
    #[error("this path cannot be rewound: it needs `readerRewind`, and `record: yes` in fMP4")]
    NoRewind,
    #[error("not found")]
    NoRewindRoute,
    #[error("no show is being recorded on this path")]
    NoShow,
    #[error("this is outside the time that readers may rewind")]
    OutsideWindow,
    #[error("a node that may have this show does not answer: try again")]
    ShowUnreachable,
    #[error("method not allowed")]
    WrongMethod,
    #[error("no recording segments found")]
    NoSegments,
    #[error("no recording segments found, but they may be on a node that does not answer: {0}")]
    NodesMissing(String),
    #[error(
        "the interval has more than {PLAYBACK_MP4_SAMPLES_MAX} frames: shorten `duration`, or use `format=fmp4` \
         (`--format fmp4` with `weft recordings export`)"
    )]
    TooLong,
    #[error("the playlist would be too long: shorten `duration`, or choose a later `start`")]
    PlaylistTooLong,
    #[error("the range is outside the file, which has {0} bytes")]
    OutOfRange(u64),
    #[error("too many downloads at a time: try again")]
    Busy,
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// The cause names files, so it is only logged.
    #[error("the recordings cannot be read now: try again, or see the node's log")]
    Archive(#[from] ArchiveError),
}

impl PlaybackError {
    /// The error for an empty result, which is conclusive only if all nodes responded.
    pub(super) fn not_found(missing: &BTreeSet<String>) -> Self {
        if missing.is_empty() {
            Self::NoSegments
        } else {
            Self::NodesMissing(Vec::from_iter(missing.clone()).join(", "))
        }
    }
}

impl IntoResponse for PlaybackError {
    fn into_response(self) -> Response {
        let (status, header) = match &self {
            Self::BadRequest(_)
            | Self::InvalidPath(_)
            | Self::NotConfigured(_)
            | Self::TooLong
            | Self::PlaylistTooLong => (StatusCode::BAD_REQUEST, None),
            Self::Auth(error) => error.http_status(),
            Self::Off | Self::NoRoute | Self::NoSegments => (StatusCode::NOT_FOUND, None),
            Self::NoRewind | Self::NoRewindRoute | Self::NoShow | Self::OutsideWindow => (StatusCode::NOT_FOUND, None),
            Self::Snapshot(error) => (error.status(), None),
            Self::WrongMethod => (StatusCode::METHOD_NOT_ALLOWED, Some((ALLOW, "GET, HEAD, OPTIONS"))),
            Self::OutOfRange(_) => (StatusCode::RANGE_NOT_SATISFIABLE, None),
            Self::NodesMissing(_) | Self::ShowUnreachable | Self::Busy | Self::Archive(_) => {
                (StatusCode::SERVICE_UNAVAILABLE, Some((RETRY_AFTER, "1")))
            }
        };
        let code = match &self {
            Self::InvalidPath(_) => ErrorCode::InvalidPath,
            Self::NotConfigured(_) => ErrorCode::PathNotConfigured,
            Self::Auth(error) => ErrorCode::from(*error),
            Self::Off => ErrorCode::ProtocolOff,
            Self::NoRoute => ErrorCode::NoRoute,
            Self::NoSegments | Self::NoShow | Self::OutsideWindow => ErrorCode::NoSegment,
            _ => ErrorCode::of_status(status),
        };
        let range = match self {
            Self::OutOfRange(length) => Some([(CONTENT_RANGE, format!("bytes */{length}"))]),
            _ => None,
        };
        let body = json!({"status": "error", "error": self.to_string(), "code": code});
        let mut response = (status, range, Json(body)).into_response();
        response.headers_mut().extend(header.map(|(name, value)| (name, HeaderValue::from_static(value))));
        response
    }
}
