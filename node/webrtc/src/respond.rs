//! Responses, and the headers that all of them have.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_lc_rs::hmac;
use axum::http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_EXPOSE_HEADERS, ALLOW, CACHE_CONTROL,
    CONTENT_TYPE, LINK, LOCATION, RETRY_AFTER,
};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use weft_cluster::{PublishError, SubscribeError};
use weft_config::protocols::webrtc::IceServer;
use weft_serve::auth::AuthError;
use weft_serve::http::{self, Body, ErrorCode, add_left_out};
use weft_serve::session::permit::Refusal;

pub(super) type HttpResponse = Response<Body>;

/// Why a request failed.
#[derive(Debug)]
pub(super) enum HttpError {
    /// 400: the request is malformed.
    Bad(String),
    /// 400: the name is not a valid path name.
    InvalidPath(String),
    /// 401, 429 or 503.
    Auth(AuthError),
    /// 404.
    NotFound(ErrorCode, &'static str),
    /// 405.
    Method,
    /// 406: no usable media.
    Unusable(String),
    /// 406: the client offers none of the stream's codecs.
    NoCodec { message: String, codecs: String },
    /// 409: the path already has a publisher.
    Taken(String),
    /// 412: the request targets an earlier ICE session.
    Stale,
    /// 413.
    TooLarge,
    /// 415: wrong content type; holds the expected one.
    Format(&'static str),
    /// 428: `If-Match` is missing, although the client has sent it before.
    PreconditionRequired,
    /// 503: the client may retry.
    RetryLater(ErrorCode, String),
}

impl HttpError {
    /// The reason to log. `None` for routine errors, such as a password challenge or an unsupported method.
    pub(super) fn why(&self) -> Option<&str> {
        match self {
            Self::Bad(why)
            | Self::InvalidPath(why)
            | Self::Unusable(why)
            | Self::NoCodec { message: why, .. }
            | Self::Taken(why)
            | Self::RetryLater(_, why) => Some(why),
            Self::NotFound(_, why) => Some(why),
            Self::Auth(error) => (*error != AuthError::NoCredentials).then_some(error.as_str()),
            Self::TooLarge => Some("the offer is too long"),
            Self::Format(_) => Some("the offer has the wrong Content-Type"),
            Self::Method | Self::Stale | Self::PreconditionRequired => None,
        }
    }

    /// The code, unless it is the general one of the status.
    fn specific_code(&self) -> Option<ErrorCode> {
        match self {
            Self::InvalidPath(_) => Some(ErrorCode::InvalidPath),
            Self::NoCodec { .. } => Some(ErrorCode::NoCodec),
            Self::Auth(error) => Some(ErrorCode::from(*error)),
            Self::NotFound(code, _) | Self::RetryLater(code, _) => Some(*code),
            _ => None,
        }
    }
}

impl From<Refusal> for HttpError {
    fn from(refusal: Refusal) -> Self {
        let why = refusal.to_string();
        let code = refusal.code();
        match refusal {
            Refusal::InvalidPath(_) => Self::InvalidPath(why),
            Refusal::Malformed(_) => Self::Bad(why),
            Refusal::Auth(error) => Self::Auth(error),
            Refusal::Subscribe(SubscribeError::NoStream) => Self::NotFound(code, "no one is publishing to this path"),
            Refusal::Subscribe(SubscribeError::NotConfigured) | Refusal::Publish(PublishError::NotConfigured) => {
                Self::NotFound(code, "the path is not configured, or is disabled")
            }
            Refusal::Publish(
                PublishError::AlreadyPublished | PublishError::PublishedElsewhere | PublishError::Pulled,
            ) => Self::Taken(why),
            Refusal::Unsupported(_) | Refusal::Publish(PublishError::NoRandomAccess(_)) => Self::Unusable(why),
            Refusal::Publish(_) | Refusal::Subscribe(_) => Self::RetryLater(code, why),
        }
    }
}

/// Responses must not be served from a cache.
const NO_CACHE: &str = "no-cache";

/// 200.
pub(super) fn ok(content_type: &'static str, body: Body) -> HttpResponse {
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static(NO_CACHE));
    response
}

/// 204.
pub(super) fn nothing() -> HttpResponse {
    let mut response = Response::new(Body::default());
    *response.status_mut() = StatusCode::NO_CONTENT;
    response
}

/// 302 or 307: a redirect.
pub(super) fn located(status: StatusCode, to: &str) -> HttpResponse {
    let mut response = Response::new(Body::default());
    match HeaderValue::from_bytes(to.as_bytes()) {
        Ok(to) => {
            *response.status_mut() = status;
            response.headers_mut().insert(LOCATION, to);
        }
        Err(_) => *response.status_mut() = StatusCode::BAD_REQUEST,
    }
    response
}

/// Adds the CORS preflight headers.
pub(super) fn preflight(headers: &mut HeaderMap) {
    headers.insert(ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static(METHODS));
    headers.insert(ACCESS_CONTROL_ALLOW_HEADERS, HeaderValue::from_static("Authorization, Content-Type, If-Match"));
}

const METHODS: &str = "OPTIONS, GET, POST, PATCH, DELETE";

impl From<HttpError> for HttpResponse {
    fn from(failure: HttpError) -> Self {
        let mut extra: Option<(HeaderName, &'static str)> = None;
        let mut left_out = String::new();
        let code = failure.specific_code();
        let (status, text) = match failure {
            HttpError::Bad(text) | HttpError::InvalidPath(text) => (StatusCode::BAD_REQUEST, text),
            HttpError::Auth(error) => {
                let status;
                (status, extra) = error.http_status();
                (status, error.to_string())
            }
            HttpError::NotFound(_, text) => (StatusCode::NOT_FOUND, text.into()),
            HttpError::Method => {
                extra = Some((ALLOW, "OPTIONS, GET, HEAD, POST"));
                (StatusCode::METHOD_NOT_ALLOWED, "method not allowed".into())
            }
            HttpError::Unusable(text) => (StatusCode::NOT_ACCEPTABLE, text),
            HttpError::NoCodec { message, codecs } => {
                left_out = codecs;
                (StatusCode::NOT_ACCEPTABLE, message)
            }
            HttpError::Taken(text) => (StatusCode::CONFLICT, text),
            HttpError::Stale => (StatusCode::PRECONDITION_FAILED, "the ETag is out of date: ICE was restarted".into()),
            HttpError::PreconditionRequired => {
                (StatusCode::PRECONDITION_REQUIRED, "expected If-Match with the last ETag".into())
            }
            HttpError::TooLarge => (StatusCode::PAYLOAD_TOO_LARGE, "the SDP is too large".into()),
            HttpError::Format(wanted) => (StatusCode::UNSUPPORTED_MEDIA_TYPE, format!("expected {wanted}")),
            HttpError::RetryLater(_, text) => {
                extra = Some((RETRY_AFTER, "1"));
                (StatusCode::SERVICE_UNAVAILABLE, text)
            }
        };
        let code = code.unwrap_or_else(|| ErrorCode::of_status(status));
        let body = serde_json::json!({"status": "error", "error": text, "code": code}).to_string();
        let mut response = ok("application/json; charset=utf-8", Body::from(body));
        *response.status_mut() = status;
        add_left_out(response.headers_mut(), &left_out);
        if let Some((name, value)) = extra {
            response.headers_mut().insert(name, HeaderValue::from_static(value));
        }
        response
    }
}

/// Adds the header `Weft-Languages`, unless there are none.
pub(super) fn add_languages(headers: &mut HeaderMap, languages: &[String]) {
    if !languages.is_empty()
        && let Ok(value) = HeaderValue::from_str(&languages.join(", "))
    {
        headers.insert(HeaderName::from_static("weft-languages"), value);
    }
}

/// Adds the common response headers, including the ones that CORS exposes.
pub(super) fn finish(headers: &mut HeaderMap, allowed: &[String], origin: Option<&HeaderValue>) {
    if http::finish(headers, allowed, origin) {
        let exposed = HeaderValue::from_static(
            "Accept-Patch, ETag, ID, Link, Location, Retry-After, Weft-Date, Weft-Error, Weft-Filler, Weft-Languages, \
             Weft-Left-Out",
        );
        headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, exposed);
    }
}

/// Lifetime of credentials derived from a shared secret.
const CREDENTIAL_LIFETIME: Duration = Duration::from_secs(24 * 3600);

/// Adds a `Link` header for each ICE server (RFC 9725 section 4.6).
pub(super) fn link_ice_servers(headers: &mut HeaderMap, servers: &[IceServer]) {
    for server in servers {
        let mut link = format!("<{}>; rel=\"ice-server\"", server.url);
        let (username, password) = credentials(server);
        if !username.is_empty() {
            let (username, password) = (quoted(&username), quoted(&password));
            link += &format!("; username=\"{username}\"; credential=\"{password}\"; credential-type=\"password\"");
        }
        if let Ok(link) = HeaderValue::from_bytes(link.as_bytes()) {
            headers.append(LINK, link);
        }
    }
}

/// Adds a link to the same resource on another node, for failover.
pub(super) fn link_alternate(headers: &mut HeaderMap, url: &str) {
    if let Ok(link) = HeaderValue::from_str(&format!("<{url}>; rel=\"alternate\"")) {
        headers.append(LINK, link);
    }
}

/// The username and password for an ICE server.
pub(super) fn credentials(server: &IceServer) -> (String, String) {
    let IceServer { username, password, .. } = server;
    if username == "AUTH_SECRET" { timed_credentials(password) } else { (username.clone(), password.clone()) }
}

fn quoted(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"")
}

/// A username that contains its expiry time, and its HMAC (draft-uberti-behave-turn-rest-00).
fn timed_credentials(secret: &str) -> (String, String) {
    let until = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default() + CREDENTIAL_LIFETIME;
    let username = format!("{}:{}", until.as_secs(), uuid::Uuid::new_v4().simple());
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, secret.as_bytes());
    let password = STANDARD.encode(hmac::sign(&key, username.as_bytes()));
    (username, password)
}
