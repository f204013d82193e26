//! An HTTP/1.1 client for requests whose responses fit in memory. It keeps connections open and follows no redirects.

use std::io;
use std::time::{Duration, Instant};

use axum::body::{Body, to_bytes};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::{AUTHORIZATION, HOST, HeaderValue, USER_AGENT};
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use tokio::io::{AsyncRead, AsyncWrite};
use url::{Origin, Position, Url};
use weft_cluster::task::spawn;

use super::tls::{self, TlsClientError, Trust};
use crate::limits::HTTP_HEAD_BYTES_MAX;

/// The `User-Agent` of outgoing requests.
pub const AGENT: &str = concat!("weft/", env!("CARGO_PKG_VERSION"));

/// Sends requests from any thread that has a runtime.
#[derive(Debug, Default)]
pub struct HttpClient {
    trust: Trust,
    trust_setting: Option<&'static str>,
    idle: Mutex<Vec<IdleConnection>>,
}

#[derive(Debug)]
struct IdleConnection {
    origin: Origin,
    since: Instant,
    sender: SendRequest<Body>,
}

/// A failed request. Messages never contain the URL's credentials, path or query.
#[derive(Debug, thiserror::Error)]
pub enum HttpClientError {
    /// The URI is relative or has an unsupported scheme.
    #[error("not an http:// or https:// URL")]
    Url,
    /// The server cannot be reached.
    #[error("cannot connect to {host}: {error}")]
    Connect {
        /// The host and port.
        host: String,
        /// The cause.
        error: io::Error,
    },
    /// The handshake failed.
    #[error(transparent)]
    Tls(#[from] TlsClientError),
    /// The server closed the connection or does not speak HTTP.
    #[error(transparent)]
    Http(#[from] hyper::Error),
    /// The body is truncated or exceeds this many bytes.
    #[error("the response ended early or is longer than {0} bytes")]
    Body(usize),
}

impl HttpClient {
    /// A client without connections.
    pub fn new(trust: Trust) -> Self {
        Self { trust, ..Self::default() }
    }

    /// Sets the key or flag that certificate errors suggest.
    pub const fn with_trust_setting(mut self, setting: &'static str) -> Self {
        self.trust_setting = Some(setting);
        self
    }

    /// Sends a request with an absolute URI, whose user and password become Basic credentials. The caller sets the deadline; dropping
    /// the future closes the connection.
    pub async fn send(&self, request: Request<Bytes>, body_max: usize) -> Result<Response<Bytes>, HttpClientError> {
        let (head, body) = self.exchange(request, body_max).await?.into_parts();
        Ok(Response::from_parts(head, body.ok_or(HttpClientError::Body(body_max))?))
    }

    /// Like [`Self::send`], for callers that go by the status: an oversized or incomplete body is returned as empty.
    pub(crate) async fn send_for_status(
        &self,
        request: Request<Bytes>,
        body_max: usize,
    ) -> Result<Response<Bytes>, HttpClientError> {
        Ok(self.exchange(request, body_max).await?.map(Option::unwrap_or_default))
    }

    /// Like [`Self::send`], for a body that is read as it arrives. It uses a connection of its own.
    pub async fn open(&self, mut request: Request<Bytes>) -> Result<Response<Body>, HttpClientError> {
        let url = to_origin_form(&mut request).ok_or(HttpClientError::Url)?;
        Ok(self.connect(&url).await?.send_request(request.map(Body::from)).await?.map(Body::new))
    }

    async fn exchange(
        &self,
        mut request: Request<Bytes>,
        body_max: usize,
    ) -> Result<Response<Option<Bytes>>, HttpClientError> {
        let url = to_origin_form(&mut request).ok_or(HttpClientError::Url)?;
        let mut sender = match self.take_idle(&url.origin()) {
            Some(sender) => sender,
            None => self.connect(&url).await?,
        };
        let (head, body) = sender.send_request(request.map(Body::from)).await?.into_parts();
        let body = to_bytes(Body::new(body), body_max).await.ok();
        let mut idle = self.idle.lock();
        if body.is_some() && idle.len() < IDLE_MAX {
            idle.push(IdleConnection { origin: url.origin(), since: Instant::now(), sender });
        }
        Ok(Response::from_parts(head, body))
    }

    fn take_idle(&self, origin: &Origin) -> Option<SendRequest<Body>> {
        let mut idle = self.idle.lock();
        idle.retain(|connection| connection.since.elapsed() < REUSE_WITHIN && !connection.sender.is_closed());
        let index = idle.iter().rposition(|connection| connection.origin == *origin && connection.sender.is_ready())?;
        Some(idle.remove(index).sender)
    }

    async fn connect(&self, url: &Url) -> Result<SendRequest<Body>, HttpClientError> {
        let (name, port) = url.host_str().zip(url.port_or_known_default()).ok_or(HttpClientError::Url)?;
        let dial = || async move {
            let stream = super::dial(name, port).await;
            stream.map_err(|error| HttpClientError::Connect { host: format!("{name}:{port}"), error })
        };
        match url.scheme() {
            "http" => handshake(dial().await?).await,
            "https" => handshake(tls::connect(name, &self.trust, self.trust_setting, dial).await?).await,
            _ => Err(HttpClientError::Url),
        }
    }
}

/// Moves host and credentials from the URI to headers (RFC 9112 section 3.2.1), and returns the URL.
fn to_origin_form(request: &mut Request<Bytes>) -> Option<Url> {
    let url = Url::parse(&request.uri().to_string()).ok()?;
    *request.uri_mut() = url[Position::BeforePath..Position::AfterQuery].parse().ok()?;
    let headers = request.headers_mut();
    headers.entry(HOST).or_insert(url[Position::BeforeHost..Position::AfterPort].parse().ok()?);
    headers.entry(USER_AGENT).or_insert(HeaderValue::from_static(AGENT));
    if !url.username().is_empty() {
        let login = format!("{}:{}", url.username(), url.password().unwrap_or_default());
        let basic = STANDARD.encode(percent_decode_str(&login).collect::<Vec<_>>());
        headers.entry(AUTHORIZATION).or_insert(format!("Basic {basic}").parse().ok()?);
    }
    Some(url)
}

async fn handshake(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
) -> Result<SendRequest<Body>, HttpClientError> {
    let mut builder = http1::Builder::new();
    // Hand-written servers look for `Content-Length` in this spelling.
    builder.max_buf_size(HTTP_HEAD_BYTES_MAX * 4).title_case_headers(true);
    let (sender, connection) = builder.handshake(TokioIo::new(stream)).await?;
    // Ends when the sender is dropped.
    spawn(connection);
    Ok(sender)
}

/// The maximum number of idle connections.
const IDLE_MAX: usize = 32;

/// Below the shortest common keep-alive time (gunicorn's 2 s), so that no request meets a connection that is being closed.
const REUSE_WITHIN: Duration = Duration::from_secs(1);
