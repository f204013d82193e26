//! An HTTP/1.1 client for requests whose responses fit in memory. It keeps connections open and follows no redirects.

use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use axum::body::{Body, to_bytes};
use bytes::Bytes;
use hyper::header::{AUTHORIZATION, HOST, HeaderValue, USER_AGENT};
use hyper::{Request, Response};
use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use url::Url;
use weft_base::sys::local_socket;
use weft_cluster::task::spawn;

use super::http_connection::{AGENT, HttpClientConnection, HttpQuirks, basic_credentials, host, target};
use super::tls::{self, TlsClientError, Trust};

/// Sends requests from any thread that has a runtime.
#[derive(Debug, Default)]
pub struct HttpClient {
    trust: Trust,
    trust_setting: Option<&'static str>,
    socket_file: Option<PathBuf>,
    idle: Mutex<Vec<IdleConnection>>,
}

#[derive(Debug)]
struct IdleConnection {
    since: Instant,
    connection: HttpClientConnection,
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

    /// Sends all requests to a Unix socket, if one is given, instead of their hosts.
    pub fn with_socket(self, socket_file: Option<PathBuf>) -> Self {
        Self { socket_file, ..self }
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
        Ok(self.connect(&url).await?.send(request).await?.map(Body::new))
    }

    async fn exchange(
        &self,
        mut request: Request<Bytes>,
        body_max: usize,
    ) -> Result<Response<Option<Bytes>>, HttpClientError> {
        let url = to_origin_form(&mut request).ok_or(HttpClientError::Url)?;
        let mut connection = match self.take_idle(&url) {
            Some(connection) => connection,
            None => self.connect(&url).await?,
        };
        let (head, body) = connection.send(request).await?.into_parts();
        let body = to_bytes(Body::new(body), body_max).await.ok();
        let mut idle = self.idle.lock();
        if body.is_some() && idle.len() < IDLE_MAX {
            idle.push(IdleConnection { since: Instant::now(), connection });
        }
        Ok(Response::from_parts(head, body))
    }

    fn take_idle(&self, url: &Url) -> Option<HttpClientConnection> {
        let mut idle = self.idle.lock();
        idle.retain(|kept| kept.since.elapsed() < REUSE_WITHIN && !kept.connection.is_closed());
        let index = idle.iter().rposition(|kept| kept.connection.serves(url) && kept.connection.is_ready())?;
        Some(idle.remove(index).connection)
    }

    async fn connect(&self, url: &Url) -> Result<HttpClientConnection, HttpClientError> {
        let (name, port) = url.host_str().zip(url.port_or_known_default()).ok_or(HttpClientError::Url)?;
        let dial = || async move {
            let stream = super::dial(name, port).await;
            stream.map_err(|error| HttpClientError::Connect { host: format!("{name}:{port}"), error })
        };
        let (connection, driver) = match (url.scheme(), &self.socket_file) {
            (_, Some(file)) => {
                let failed = |error| HttpClientError::Connect { host: file.display().to_string(), error };
                HttpClientConnection::open(local_socket::connect(file).await.map_err(failed)?, url, QUIRKS).await?
            }
            ("http", None) => HttpClientConnection::open(dial().await?, url, QUIRKS).await?,
            ("https", None) => {
                let stream = tls::connect(name, &self.trust, self.trust_setting, dial).await?;
                HttpClientConnection::open(stream, url, QUIRKS).await?
            }
            _ => return Err(HttpClientError::Url),
        };
        spawn(driver);
        Ok(connection)
    }
}

/// Moves host and credentials from the URI to headers (RFC 9112 section 3.2.1), and returns the URL.
fn to_origin_form(request: &mut Request<Bytes>) -> Option<Url> {
    let url = Url::parse(&request.uri().to_string()).ok()?;
    *request.uri_mut() = target(&url).parse().ok()?;
    let headers = request.headers_mut();
    headers.entry(HOST).or_insert(host(&url).parse().ok()?);
    headers.entry(USER_AGENT).or_insert(HeaderValue::from_static(AGENT));
    if !url.username().is_empty() {
        let login = format!("{}:{}", url.username(), url.password().unwrap_or_default());
        let basic = basic_credentials(&percent_decode_str(&login).collect::<Vec<_>>());
        headers.entry(AUTHORIZATION).or_insert(basic.parse().ok()?);
    }
    Some(url)
}

/// Hand-written servers look for `Content-Length` in this spelling.
const QUIRKS: HttpQuirks = HttpQuirks { sends_title_case: true, tolerates_bad_headers: false };

/// The maximum number of idle connections.
const IDLE_MAX: usize = 32;

/// Below the shortest common keep-alive time (gunicorn's 2 s), so that no request meets a connection that is being closed.
const REUSE_WITHIN: Duration = Duration::from_secs(1);
