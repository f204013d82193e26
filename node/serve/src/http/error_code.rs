//! The stable codes of errors over HTTP. Clients branch on these, and only display the messages.

use axum::http::header::ACCESS_CONTROL_EXPOSE_HEADERS;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_cluster::{PublishError, SubscribeError};

use crate::auth::AuthError;

/// Carries the code of an error whose body is plain text.
const ERROR_CODE: HeaderName = HeaderName::from_static("weft-error");

/// Lists the stream's codecs that the client does not get, so that a page can explain why they are missing.
const LEFT_OUT: HeaderName = HeaderName::from_static("weft-left-out");

/// The cause of an error. Later releases may add codes; treat an unknown one according to the status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum ErrorCode {
    /// The request is invalid.
    BadRequest,
    /// Credentials are missing or wrong.
    Unauthorized,
    /// The caller lacks a permission.
    Forbidden,
    /// The item does not exist.
    NotFound,
    /// The route does not have this method.
    MethodNotAllowed,
    /// The request conflicts with the current state.
    Conflict,
    /// `If-Match` is out of date or missing.
    PreconditionFailed,
    /// The request's body is too large.
    TooLarge,
    /// The client has made too many attempts.
    Throttled,
    /// A retry may succeed.
    Unavailable,
    /// The node has failed, or lacks a feature.
    ServerError,
    /// The token, link or session is invalid or has ended.
    InvalidToken,
    /// The node has no such route.
    NoRoute,
    /// The protocol is switched off.
    ProtocolOff,
    /// The name is not a valid path name.
    InvalidPath,
    /// No enabled entry of `paths` matches the name.
    PathNotConfigured,
    /// The path already has an entry.
    PathExists,
    /// Nobody publishes to the path.
    NoStream,
    /// The client or the format supports none of the stream's codecs.
    NoCodec,
    /// The playlist or segment does not exist yet.
    Starting,
    /// The path has reached `maxReaders`.
    TooManyReaders,
    /// The node is being drained.
    Draining,
    /// No recorded segment matches.
    NoSegment,
    /// A segment was deleted, but a copy may remain.
    PartlyDeleted,
}

impl ErrorCode {
    /// Returns the general code of an error status.
    pub fn of_status(status: StatusCode) -> Self {
        match status {
            StatusCode::UNAUTHORIZED => Self::Unauthorized,
            StatusCode::FORBIDDEN => Self::Forbidden,
            StatusCode::NOT_FOUND => Self::NotFound,
            StatusCode::METHOD_NOT_ALLOWED => Self::MethodNotAllowed,
            StatusCode::CONFLICT => Self::Conflict,
            StatusCode::PRECONDITION_FAILED | StatusCode::PRECONDITION_REQUIRED => Self::PreconditionFailed,
            StatusCode::PAYLOAD_TOO_LARGE => Self::TooLarge,
            StatusCode::TOO_MANY_REQUESTS => Self::Throttled,
            StatusCode::SERVICE_UNAVAILABLE => Self::Unavailable,
            _ if status.is_server_error() => Self::ServerError,
            _ => Self::BadRequest,
        }
    }

    /// Its name for clients.
    pub fn name(self) -> String {
        serde_json::json!(self).as_str().unwrap_or_default().to_owned()
    }

    /// Adds the code to a response whose body is plain text, and lets pages of other origins read it.
    pub fn add_header(self, headers: &mut HeaderMap) {
        if let Ok(value) = HeaderValue::from_str(&self.name()) {
            headers.insert(ERROR_CODE, value);
            headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static("Weft-Error, Weft-Left-Out"));
        }
    }
}

/// Adds the header `Weft-Left-Out`, unless there are no `codecs`. They are separated by a comma and a space.
pub fn add_left_out(headers: &mut HeaderMap, codecs: &str) {
    if !codecs.is_empty()
        && let Ok(value) = HeaderValue::from_str(codecs)
    {
        headers.insert(LEFT_OUT, value);
    }
}

impl From<AuthError> for ErrorCode {
    fn from(error: AuthError) -> Self {
        match error {
            AuthError::NoCredentials | AuthError::WrongCredentials | AuthError::Denied => Self::Unauthorized,
            AuthError::Forbidden | AuthError::ApiClosed | AuthError::MalformedPermission => Self::Forbidden,
            AuthError::InvalidToken
            | AuthError::UnusableKey
            | AuthError::UnsupportedAlgorithm
            | AuthError::ExpiredToken
            | AuthError::ForeignToken
            | AuthError::NoPermissionsClaim
            | AuthError::SessionOver
            | AuthError::LinkOver => Self::InvalidToken,
            AuthError::Throttled => Self::Throttled,
            AuthError::Busy | AuthError::Unavailable | AuthError::NeedsUplink => Self::Unavailable,
        }
    }
}

impl From<SubscribeError> for ErrorCode {
    fn from(error: SubscribeError) -> Self {
        match error {
            SubscribeError::NoStream => Self::NoStream,
            SubscribeError::NotConfigured => Self::PathNotConfigured,
            SubscribeError::TooManyReaders => Self::TooManyReaders,
            SubscribeError::Draining => Self::Draining,
            _ => Self::Unavailable,
        }
    }
}

impl From<PublishError> for ErrorCode {
    fn from(error: PublishError) -> Self {
        match error {
            PublishError::AlreadyPublished | PublishError::PublishedElsewhere | PublishError::Pulled => Self::Conflict,
            PublishError::NoRandomAccess(_) => Self::BadRequest,
            PublishError::NotConfigured => Self::PathNotConfigured,
            PublishError::Draining => Self::Draining,
            _ => Self::Unavailable,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_has_the_code_and_is_exposed() {
        let mut headers = HeaderMap::new();
        ErrorCode::from(SubscribeError::TooManyReaders).add_header(&mut headers);
        assert_eq!(headers["weft-error"], "tooManyReaders");
        assert_eq!(headers["access-control-expose-headers"], "Weft-Error, Weft-Left-Out");
    }

    #[test]
    fn every_code_is_documented() {
        let manual = include_str!("../../../../docs/reference/api.md");
        let schema = serde_json::to_value(<ErrorCode as utoipa::PartialSchema>::schema()).unwrap();
        for code in schema["enum"].as_array().unwrap() {
            let row = format!("| `{}` |", code.as_str().unwrap());
            assert!(manual.contains(&row), "{code}");
        }
    }
}
