//! HTTP responses and their common headers.

use axum::http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ALLOW, CACHE_CONTROL, CONTENT_TYPE, LOCATION,
    RETRY_AFTER,
};
use axum::http::{HeaderName, HeaderValue, Response, StatusCode};
use weft_cluster::SubscribeError;
use weft_serve::auth::AuthError;
use weft_serve::http::{Body, ErrorCode, add_left_out};
use weft_serve::session::permit::Refusal;

pub(super) type HttpResponse = Response<Body>;

/// The reason a request failed.
#[derive(Debug)]
pub(super) enum HttpError {
    /// 400: the request is invalid.
    Bad(Box<str>),
    /// 400: the name is not a valid path name.
    InvalidPath(Box<str>),
    /// 400: HLS can carry none of the stream's codecs.
    NoCodec { message: Box<str>, codecs: Box<str> },
    /// 401, 429 or 503.
    Auth(AuthError),
    /// 404.
    NotFound(ErrorCode, &'static str),
    /// 405.
    Method,
    /// 503: a retry may succeed.
    RetryLater(ErrorCode, Box<str>),
}

impl HttpError {
    /// The status and the message for the client.
    pub(super) fn describe(&self) -> (StatusCode, &str) {
        match self {
            Self::Bad(text) | Self::InvalidPath(text) | Self::NoCodec { message: text, .. } => {
                (StatusCode::BAD_REQUEST, text)
            }
            Self::Auth(error) => (error.http_status().0, error.as_str()),
            Self::NotFound(_, text) => (StatusCode::NOT_FOUND, text),
            Self::Method => (StatusCode::METHOD_NOT_ALLOWED, "method not allowed"),
            Self::RetryLater(_, text) => (StatusCode::SERVICE_UNAVAILABLE, text),
        }
    }

    fn code(&self) -> ErrorCode {
        match self {
            Self::Bad(_) => ErrorCode::BadRequest,
            Self::InvalidPath(_) => ErrorCode::InvalidPath,
            Self::NoCodec { .. } => ErrorCode::NoCodec,
            Self::Auth(error) => ErrorCode::from(*error),
            Self::NotFound(code, _) | Self::RetryLater(code, _) => *code,
            Self::Method => ErrorCode::MethodNotAllowed,
        }
    }

    /// Returns the reason to log, or `None` for an authentication challenge or an unsupported method.
    pub(super) fn why(&self) -> Option<&str> {
        match self {
            Self::Bad(why) | Self::InvalidPath(why) | Self::NoCodec { message: why, .. } | Self::RetryLater(_, why) => {
                Some(why)
            }
            Self::NotFound(_, why) => Some(why),
            Self::Auth(error) => (*error != AuthError::NoCredentials).then_some(error.as_str()),
            Self::Method => None,
        }
    }
}

/// Playlists change, so caches must revalidate them.
pub(super) const NO_CACHE: &str = "no-cache";
/// Media files are immutable, so a viewer may cache them privately.
pub(super) const CACHE_PRIVATE: &str = "private, max-age=3600";
/// Media files served to a CDN may be cached publicly.
pub(super) const CACHE_PUBLIC: &str = "public, max-age=3600";
/// The response to a satisfied blocking reload is final for its URL (RFC 8216bis section B.1).
pub(super) const CACHE_BRIEFLY: &str = "public, max-age=6";
/// A CDN's other playlists have the shortest possible life, to which a browser's cache must not add.
pub(super) const CACHE_ONE_SECOND: &str = "public, s-maxage=1, max-age=0";

/// 200 OK.
pub(super) fn ok(content_type: &'static str, cache: &'static str, body: Body) -> HttpResponse {
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static(cache));
    response
}

/// 204 No Content.
pub(super) fn done() -> HttpResponse {
    let mut response = Response::new(Body::default());
    *response.status_mut() = StatusCode::NO_CONTENT;
    response
}

/// 302 Found.
pub(super) fn redirect(to: &str) -> HttpResponse {
    located(StatusCode::FOUND, to)
}

/// 307 Temporary Redirect, to another node.
pub(super) fn moved(to: &str) -> HttpResponse {
    located(StatusCode::TEMPORARY_REDIRECT, to)
}

fn located(status: StatusCode, to: &str) -> HttpResponse {
    let mut response = Response::new(Body::default());
    match HeaderValue::from_bytes(to.as_bytes()) {
        Ok(to) => {
            *response.status_mut() = status;
            response.headers_mut().insert(LOCATION, to);
            response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static(NO_CACHE));
        }
        Err(_) => *response.status_mut() = StatusCode::BAD_REQUEST,
    }
    response
}

/// The response to a CORS preflight request.
pub(super) fn preflight() -> HttpResponse {
    let mut response = Response::new(Body::default());
    *response.status_mut() = StatusCode::NO_CONTENT;
    let headers = response.headers_mut();
    headers.insert(ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("OPTIONS, GET, HEAD, PUT, DELETE"));
    headers.insert(ACCESS_CONTROL_ALLOW_HEADERS, HeaderValue::from_static("Authorization, Range"));
    response
}

impl From<HttpError> for HttpResponse {
    fn from(failure: HttpError) -> Self {
        let extra: Option<(HeaderName, &'static str)> = match failure {
            HttpError::Auth(error) => error.http_status().1,
            HttpError::Method => Some((ALLOW, "OPTIONS, GET, HEAD")),
            HttpError::RetryLater(..) => Some((RETRY_AFTER, "1")),
            HttpError::Bad(_) | HttpError::InvalidPath(_) | HttpError::NoCodec { .. } | HttpError::NotFound(..) => None,
        };
        let (status, text) = failure.describe();
        let mut response = ok("text/plain; charset=utf-8", NO_CACHE, Body::from(format!("{text}\n")));
        *response.status_mut() = status;
        failure.code().add_header(response.headers_mut());
        if let HttpError::NoCodec { codecs, .. } = &failure {
            add_left_out(response.headers_mut(), codecs);
        }
        if let Some((name, value)) = extra {
            response.headers_mut().insert(name, HeaderValue::from_static(value));
        }
        response
    }
}

/// Maps a refusal to an HTTP error.
pub(super) fn refusal(refusal: impl Into<Refusal>) -> HttpError {
    let refusal: Refusal = refusal.into();
    let code = refusal.code();
    match refusal {
        Refusal::InvalidPath(error) => HttpError::InvalidPath(error.to_string().into()),
        Refusal::Malformed(why) | Refusal::Unsupported(why) => HttpError::Bad(why.into()),
        Refusal::Auth(error) => HttpError::Auth(error),
        Refusal::Subscribe(SubscribeError::NoStream) => HttpError::NotFound(code, "no one is publishing to this path"),
        Refusal::Subscribe(SubscribeError::NotConfigured) => {
            HttpError::NotFound(code, "the path is not configured, or is disabled")
        }
        other => HttpError::RetryLater(code, other.to_string().into()),
    }
}
