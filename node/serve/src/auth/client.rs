//! Requests to the operator's authentication server.

use std::fmt::Display;
use std::time::Duration;

use bytes::Bytes;
use hyper::header::{CONTENT_TYPE, LOCATION};
use hyper::{Method, Request, Response};
use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::warn;
use url::Url;
use weft_base::query::PeerQuery;
use weft_cluster::LogThrottle;
use weft_config::auth::AuthServerConfig;

use super::AuthError;
use super::delegation::{ServerResponse, call_server};
use crate::io::client::{HttpClient, HttpClientError};
use crate::limits::{AUTH_RESPONSE_BYTES_MAX, AUTH_SERVER_TIMEOUT};
use crate::uplink::Uplink;

/// Sends requests to one URL and logs failures.
pub(super) struct AuthServerClient {
    url: Url,
    http: HttpClient,
    /// Set on an edge that does not know the URL.
    uplink: Option<Uplink>,
    warnings: Mutex<LogThrottle>,
}

impl AuthServerClient {
    pub(super) fn new(config: &AuthServerConfig, uplink: &Uplink) -> Self {
        let http = HttpClient::new(config.fingerprint.into()).with_trust_setting(config.fingerprint_key);
        let uplink = config.is_at_core().then(|| uplink.clone());
        Self { url: config.url.clone(), http, uplink, warnings: Mutex::new(LogThrottle::new(WARN_INTERVAL)) }
    }

    /// Like [`Self::send`], but an edge may have to make a core node do it.
    pub(super) async fn send_or_delegate<Q: PeerQuery<Response = ServerResponse>>(
        &self,
        (method, json): (Method, Bytes),
        delegated: impl FnOnce() -> Q,
    ) -> Result<Response<Bytes>, AuthError> {
        match &self.uplink {
            Some(uplink) => call_server(uplink, &delegated()).await.map_err(|why| self.failed(why)),
            None => self.send(method, json).await,
        }
    }

    /// Sends a request and returns the response, whatever its status.
    pub(super) async fn send(&self, method: Method, json: Bytes) -> Result<Response<Bytes>, AuthError> {
        match tokio::time::timeout(AUTH_SERVER_TIMEOUT, self.follow_redirects(method, json)).await {
            Ok(response) => response.map_err(|error| self.failed(error)),
            Err(_) => Err(self.failed(format_args!("no response within {} s", AUTH_SERVER_TIMEOUT.as_secs()))),
        }
    }

    /// The server's name in the log. The rest of the URL may hold secrets.
    pub(super) fn origin(&self) -> String {
        self.url.origin().ascii_serialization()
    }

    /// Logs the cause for the operator, and returns a generic error for the client.
    pub(super) fn failed(&self, why: impl Display) -> AuthError {
        if self.warnings.lock().allows(Instant::now()) {
            warn!(server = self.origin(), "request to the authentication server failed: {why}");
        }
        AuthError::Unavailable
    }

    /// Frameworks redirect `/auth` to `/auth/`. Redirects to another host or from HTTPS to HTTP are not followed, to
    /// protect passwords. A POST never becomes a GET, because a login page would answer that with 200.
    async fn follow_redirects(&self, method: Method, json: Bytes) -> Result<Response<Bytes>, HttpClientError> {
        let (mut url, mut redirects) = (self.url.clone(), 0);
        loop {
            let request = Request::builder().method(&method).uri(url.as_str()).header(CONTENT_TYPE, "application/json");
            let request = request.body(json.clone()).map_err(|_| HttpClientError::Url)?;
            // An endpoint decides by its status, whatever page its framework renders. A JWKS needs the whole body.
            let response = match method {
                Method::POST => self.http.send_for_status(request, AUTH_RESPONSE_BYTES_MAX).await?,
                _ => self.http.send(request, AUTH_RESPONSE_BYTES_MAX).await?,
            };
            let status = response.status();
            let follows = matches!(status.as_u16(), 307 | 308) || status.is_redirection() && method == Method::GET;
            let next = response.headers().get(LOCATION).and_then(|to| url.join(to.to_str().ok()?).ok());
            match next.filter(|next| next.host() == url.host() && [url.scheme(), "https"].contains(&next.scheme())) {
                Some(next) if follows && redirects < REDIRECTS_MAX => (url, redirects) = (next, redirects + 1),
                _ => return Ok(response),
            }
        }
    }
}

/// Allows one redirect to HTTPS, one to a trailing slash, and one spare.
const REDIRECTS_MAX: u32 = 3;

/// Rate-limits warnings, because an outage fails every request in the same way.
const WARN_INTERVAL: Duration = Duration::from_secs(10);
