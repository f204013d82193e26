//! Responses and errors.

use std::fmt::Display;

use axum::http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ALLOW, CACHE_CONTROL, CONTENT_TYPE, LOCATION,
    RETRY_AFTER,
};
use axum::http::{HeaderName, HeaderValue, Response, StatusCode};
use weft_cluster::SubscribeError;
use weft_serve::auth::AuthError;
use weft_serve::http::{Body, ErrorCode, add_left_out};
use weft_serve::session::permit::Refusal;

use crate::body::ResponseBody;

/// A response of the ports for viewers.
pub type WebResponse = Response<ResponseBody>;

const NO_CACHE: &str = "no-cache";

/// The reason a request failed.
#[derive(Debug)]
pub struct WebError {
    pub(crate) status: StatusCode,
    pub(crate) code: ErrorCode,
    pub(crate) message: String,
    /// The stream's codecs, if none of them can be sent. They are separated by a comma and a space.
    pub(crate) left_out: String,
    pub(crate) header: Option<(HeaderName, &'static str)>,
    /// False for the ordinary steps of a client, such as a request before its login.
    pub(crate) is_logged: bool,
}

impl WebError {
    /// An error with the code that its status implies.
    pub fn new(status: StatusCode, message: impl Display) -> Self {
        let header = (status == StatusCode::SERVICE_UNAVAILABLE).then_some((RETRY_AFTER, "1"));
        let code = ErrorCode::of_status(status);
        Self { status, code, message: message.to_string(), left_out: String::new(), header, is_logged: true }
    }

    pub(crate) fn unlogged(status: StatusCode, message: impl Display) -> Self {
        Self { is_logged: false, ..Self::new(status, message) }
    }

    pub(crate) fn bad_request(message: impl Display) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    /// The error for a route that only reads.
    pub fn wrong_method() -> Self {
        Self {
            header: Some((ALLOW, "OPTIONS, GET, HEAD")),
            ..Self::unlogged(StatusCode::METHOD_NOT_ALLOWED, "method not allowed")
        }
    }

    /// The response, with the message as text.
    pub fn response(self) -> Response<Body> {
        let headers = [(CONTENT_TYPE, "text/plain; charset=utf-8"), (CACHE_CONTROL, NO_CACHE)];
        let mut response = empty(self.status, headers.into_iter().chain(self.header));
        self.code.add_header(response.headers_mut());
        add_left_out(response.headers_mut(), &self.left_out);
        response.map(|_| Body::from(self.message + "\n"))
    }
}

impl<T: Into<Refusal>> From<T> for WebError {
    fn from(refusal: T) -> Self {
        let refusal: Refusal = refusal.into();
        let code = refusal.code();
        let error = match refusal {
            Refusal::InvalidPath(error) => Self::bad_request(error),
            Refusal::Malformed(why) | Refusal::Unsupported(why) => Self::bad_request(why),
            Refusal::Auth(error) => {
                let (status, header) = error.http_status();
                Self { header, is_logged: error != AuthError::NoCredentials, ..Self::new(status, error) }
            }
            Refusal::Subscribe(error @ (SubscribeError::NoStream | SubscribeError::NotConfigured)) => {
                Self::new(StatusCode::NOT_FOUND, error)
            }
            other => Self::new(StatusCode::SERVICE_UNAVAILABLE, other),
        };
        Self { code, ..error }
    }
}

pub(crate) fn empty(status: StatusCode, headers: impl IntoIterator<Item = (HeaderName, &'static str)>) -> WebResponse {
    let mut response = Response::new(ResponseBody::Live(Body::default()));
    *response.status_mut() = status;
    response.headers_mut().extend(headers.into_iter().map(|(name, value)| (name, HeaderValue::from_static(value))));
    response
}

/// A response that must not be cached.
pub fn ok(content_type: &'static str, body: Body) -> WebResponse {
    empty(StatusCode::OK, [(CONTENT_TYPE, content_type), (CACHE_CONTROL, NO_CACHE)]).map(|_| ResponseBody::Live(body))
}

/// A temporary redirect.
pub fn redirect(to: &str) -> Result<WebResponse, WebError> {
    let mut response = empty(StatusCode::TEMPORARY_REDIRECT, [(CACHE_CONTROL, NO_CACHE)]);
    response.headers_mut().insert(LOCATION, HeaderValue::from_bytes(to.as_bytes()).map_err(WebError::bad_request)?);
    Ok(response)
}

/// The response to a CORS preflight request.
pub(crate) fn preflight() -> WebResponse {
    let methods = (ACCESS_CONTROL_ALLOW_METHODS, "OPTIONS, GET, HEAD, POST, PUT, DELETE");
    empty(StatusCode::NO_CONTENT, [methods, (ACCESS_CONTROL_ALLOW_HEADERS, "Authorization, Content-Type, Range")])
}
