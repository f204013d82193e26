//! Refusal responses and origin checks shared by all HTTP servers.

use axum::http::header::{ACCEPT, HOST, ORIGIN, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode};

use super::AuthError;

/// The initiator of a request (Fetch Metadata): `same-origin`, `same-site`, `cross-site`, or `none` for the user.
pub const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");

/// The mode of a request; `navigate` means that the response is shown to the user.
const SEC_FETCH_MODE: HeaderName = HeaderName::from_static("sec-fetch-mode");

/// How the user is prompted for a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoginPrompt {
    /// The client prompts when it gets a Basic challenge.
    Client,
    /// A browser is navigating to the URL. If that is one of our pages, its login form prompts.
    Navigation,
    /// The request comes from one of our pages.
    Form,
}

impl LoginPrompt {
    /// Determines the prompt from a request's `Accept` header.
    pub fn of(headers: &HeaderMap) -> Self {
        match headers.get(ACCEPT).and_then(|accept| accept.to_str().ok()).unwrap_or_default() {
            accept if accept.contains("login=form") => Self::Form,
            accept if accept.starts_with("text/html") => Self::Navigation,
            _ => Self::Client,
        }
    }

    /// Serves a refused page to a browser anyway, with the error status, so that it can show the login form.
    pub fn refused_page<B>(self, error: AuthError, mut page: Response<B>) -> Result<Response<B>, AuthError> {
        *page.status_mut() = error.http_status().0;
        Self::Form.apply(&mut page);
        if self == Self::Navigation { Ok(page) } else { Err(error) }
    }

    /// Keeps the browser's own dialog from covering the form.
    pub fn apply<B>(self, response: &mut Response<B>) {
        if self == Self::Form && response.status() == StatusCode::UNAUTHORIZED {
            response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer realm=\"mediamtx\""));
        }
    }
}

impl AuthError {
    /// The HTTP status and its accompanying header. As in MediaMTX, a missing permission is also 401, because another
    /// user may have it.
    pub const fn http_status(self) -> (StatusCode, Option<(HeaderName, &'static str)>) {
        match self {
            Self::Throttled => (StatusCode::TOO_MANY_REQUESTS, Some((RETRY_AFTER, "1"))),
            Self::Busy | Self::Unavailable | Self::NeedsUplink => {
                (StatusCode::SERVICE_UNAVAILABLE, Some((RETRY_AFTER, "1")))
            }
            Self::SessionOver | Self::ApiClosed | Self::LinkOver => (StatusCode::UNAUTHORIZED, None),
            _ => (StatusCode::UNAUTHORIZED, Some((WWW_AUTHENTICATE, "Basic realm=\"mediamtx\""))),
        }
    }
}

/// The value of `Access-Control-Allow-Origin`: `*` if all origins are allowed, or else the origin if it is allowed.
pub fn allow_origin(allowed: &[String], origin: Option<&HeaderValue>) -> Option<HeaderValue> {
    if allowed.iter().any(|pattern| pattern == "*") {
        return Some(HeaderValue::from_static("*"));
    }
    let origin = origin?;
    is_named(allowed, origin).then(|| origin.clone())
}

/// Whether an origin is allowed by name, not just by `*`.
pub fn is_named(allowed: &[String], origin: &HeaderValue) -> bool {
    let Ok(text) = origin.to_str() else { return false };
    allowed.iter().any(|pattern| pattern != "*" && fits(pattern, text))
}

/// Whether the request comes from a cross-origin page whose origin is not listed.
pub fn is_foreign_page(allowed: &[String], headers: &HeaderMap) -> bool {
    // No page can set this header. It holds even if the page's own proxy has rewritten `Host`.
    if headers.get(SEC_FETCH_SITE).is_some_and(|site| site == "same-origin") {
        return false;
    }
    let Some(origin) = headers.get(ORIGIN) else {
        // Browsers omit `Origin` on safe requests. Following a link is allowed: no page can read the response.
        let is_other = |site: &HeaderValue| site == "cross-site" || site == "same-site";
        return headers.get(SEC_FETCH_SITE).is_some_and(is_other)
            && headers.get(SEC_FETCH_MODE).is_none_or(|mode| mode != "navigate");
    };
    let host = headers.get(HOST).and_then(|host| host.to_str().ok());
    let at = origin.to_str().ok().and_then(|origin| origin.split_once("://")).map(|(_, at)| at);
    !is_named(allowed, origin) && (at.is_none() || at != host)
}

/// Matches an exact origin such as `https://example.com`, or any subdomain with `https://*.example.com`.
fn fits(pattern: &str, origin: &str) -> bool {
    match pattern.split_once('*') {
        None => pattern == origin,
        Some((before, after)) => origin
            .strip_prefix(before)
            .and_then(|rest| rest.strip_suffix(after))
            .is_some_and(|middle| !middle.is_empty() && !middle.contains(['/', '@', ':'])),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origins_match_exactly_or_by_wildcard() {
        assert!(fits("https://a.example", "https://a.example"));
        assert!(fits("https://*.example", "https://a.b.example"));
        for (pattern, origin) in [
            ("https://a.example", "https://a.example.evil"),
            ("https://*.example", "https://.example"),
            ("https://*.example", "https://evil/.example"),
            ("https://*.example", "http://a.example"),
        ] {
            assert!(!fits(pattern, origin), "{pattern} {origin}");
        }
    }
}
