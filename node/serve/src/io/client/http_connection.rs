//! One outgoing HTTP/1.1 connection, and the headers of its requests. This is the node's only use of hyper's client.
//!
//! The caller dials, and decides how long to keep the connection.

use axum::body::Body;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use url::{Origin, Position, Url};

use crate::limits::HTTP_HEAD_BYTES_MAX;

/// The `User-Agent` of outgoing requests.
pub const AGENT: &str = concat!("weft/", env!("CARGO_PKG_VERSION"));

/// Allowances for servers that write and parse HTTP by hand.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HttpQuirks {
    /// Sends `Content-Length` instead of `content-length`.
    pub(crate) sends_title_case: bool,
    /// Accepts spaces after a header's name, and skips invalid headers.
    pub(crate) tolerates_bad_headers: bool,
}

/// Moves a connection's bytes, and must be spawned. It ends once the connection and its last response are dropped.
pub(crate) type HttpDriver = BoxFuture<'static, ()>;

/// A connection to one origin, which carries one request at a time.
#[derive(Debug)]
pub(crate) struct HttpClientConnection {
    origin: Origin,
    sender: SendRequest<Body>,
}

impl HttpClientConnection {
    /// Starts HTTP on a stream that is connected to the origin of `url`.
    pub(crate) async fn open(
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        url: &Url,
        quirks: HttpQuirks,
    ) -> hyper::Result<(Self, HttpDriver)> {
        let mut builder = http1::Builder::new();
        builder.max_buf_size(HTTP_HEAD_BYTES_MAX * 4);
        builder.title_case_headers(quirks.sends_title_case);
        builder.allow_spaces_after_header_name_in_responses(quirks.tolerates_bad_headers);
        builder.ignore_invalid_headers_in_responses(quirks.tolerates_bad_headers);
        let (sender, connection) = builder.handshake(TokioIo::new(stream)).await?;
        // An error also reaches the request that it interrupts.
        let driver = connection.map(drop).boxed();
        Ok((Self { origin: url.origin(), sender }, driver))
    }

    /// Whether a request for `url` belongs on this connection.
    pub(crate) fn serves(&self, url: &Url) -> bool {
        self.origin == url.origin()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Whether it can take a request now.
    pub(crate) fn is_ready(&self) -> bool {
        self.sender.is_ready()
    }

    /// Waits until it can take a request.
    pub(crate) async fn ready(&mut self) -> hyper::Result<()> {
        self.sender.ready().await
    }

    /// Sends a request whose URI is a [`target`], and returns once the response's head has arrived.
    pub(crate) async fn send(&mut self, request: Request<Bytes>) -> hyper::Result<Response<Incoming>> {
        self.sender.send_request(request.map(Body::from)).await
    }
}

/// The path and query of a URL, for the request line (RFC 9112 section 3.2.1).
pub(crate) fn target(url: &Url) -> &str {
    &url[Position::BeforePath..Position::AfterQuery]
}

/// The `Host` header for a URL.
pub(crate) fn host(url: &Url) -> &str {
    &url[Position::BeforeHost..Position::AfterPort]
}

/// The `Authorization` header for `user:password` (RFC 7617).
pub(crate) fn basic_credentials(login: &[u8]) -> String {
    format!("Basic {}", STANDARD.encode(login))
}
