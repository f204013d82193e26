//! Carries `instant-acme`'s requests over the node's own HTTP client, and notes `Retry-After`, which its errors omit.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::body::{Body, to_bytes};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use hyper::header::RETRY_AFTER;
use hyper::{Request, Response};
use instant_acme::{Account, AccountBuilder, BodyWrapper, BytesResponse, Error};
use parking_lot::Mutex;
use weft_config::acme::AcmeConfig;
use weft_config::pem;
use weft_serve::io::client::{HttpClient, Trust};

use super::AcmeError;

/// The longest message is a chain of a few kilobytes.
const BODY_BYTES_MAX: usize = 1 << 20;

/// Clones share their connections and `Retry-After`.
#[derive(Clone)]
pub(super) struct AuthorityClient {
    http: Arc<HttpClient>,
    retry_after: Arc<Mutex<Option<Duration>>>,
}

impl AuthorityClient {
    pub(super) fn new(config: &AcmeConfig) -> Result<Self, AcmeError> {
        let roots = config.ca_file.as_deref().map(pem::roots).transpose().map_err(AcmeError::Roots)?;
        let trust = roots.map_or(Trust::System, |roots| Trust::Roots(Arc::new(roots)));
        Ok(Self {
            http: Arc::new(HttpClient::new(trust).with_trust_setting("acmeCAFile")),
            retry_after: Arc::default(),
        })
    }

    pub(super) fn account_builder(&self) -> AccountBuilder {
        Account::builder_with_http(Box::new(self.clone()))
    }

    /// The longest pause that an error response has asked for (RFC 8555 section 6.6).
    pub(super) fn retry_after(&self) -> Option<Duration> {
        *self.retry_after.lock()
    }
}

impl instant_acme::HttpClient for AuthorityClient {
    fn request(&self, request: Request<BodyWrapper<Bytes>>) -> BoxFuture<'static, Result<BytesResponse, Error>> {
        let (client, (head, body)) = (self.clone(), request.into_parts());
        Box::pin(async move {
            let body = to_bytes(Body::new(body), BODY_BYTES_MAX).await.map_err(|error| Error::Other(error.into()))?;
            let response = client.http.send(Request::from_parts(head, body), BODY_BYTES_MAX).await;
            let response = response.map_err(|error| Error::Other(error.into()))?;
            let mut longest = client.retry_after.lock();
            *longest = longest.max(requested_pause(&response, SystemTime::now()));
            let (parts, body) = response.into_parts();
            Ok(BytesResponse { parts, body: Box::new(body) })
        })
    }
}

/// `Retry-After` of an error response: seconds or a date (RFC 9110 section 10.2.3). On a success it only paces polling.
fn requested_pause(response: &Response<Bytes>, now: SystemTime) -> Option<Duration> {
    let header = response.headers().get(RETRY_AFTER).filter(|_| !response.status().is_success())?;
    let value = header.to_str().ok()?.trim();
    let seconds = value.parse().ok().map(Duration::from_secs);
    seconds.or_else(|| httpdate::parse_http_date(value).ok()?.duration_since(now).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_read_from_errors() {
        let pause = |status: u16, value: &str| {
            let response = Response::builder().status(status).header(RETRY_AFTER, value).body(Bytes::new()).unwrap();
            requested_pause(&response, SystemTime::UNIX_EPOCH).map(|pause| pause.as_secs())
        };
        assert_eq!(pause(429, "120"), Some(120));
        assert_eq!(pause(503, "Thu, 01 Jan 1970 01:00:00 GMT"), Some(3600));
        assert_eq!((pause(200, "3"), pause(429, "soon")), (None, None));
    }
}
