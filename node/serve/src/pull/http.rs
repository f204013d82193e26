//! HTTP for sources and forwards, using hyper on top of a [`Dialer`].

use std::net::IpAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::HeaderValue;
use hyper_util::rt::TokioIo;
use tokio::task::JoinHandle;
use url::{Origin, Url};

use super::{Dialer, SourceEnd, login};
pub use crate::io::client::AGENT;
use crate::io::worker::tcp::MaybeTlsStream;
use crate::limits::HTTP_HEAD_BYTES_MAX;

/// A connection to a server.
pub struct HttpClientConnection {
    /// The server's origin.
    pub origin: Origin,
    /// The local address of the connection.
    pub local: IpAddr,
    /// Sends requests.
    pub sender: SendRequest<String>,
    driver: JoinHandle<()>,
}

impl Drop for HttpClientConnection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

impl HttpClientConnection {
    /// Connects to a URL's server, with TLS for `https`.
    pub async fn to(dialer: Dialer<'_>, url: &Url) -> Result<Self, SourceEnd> {
        Self::open(dialer, url, http1::Builder::new()).await
    }

    /// Like [`Self::to`], for a server that may know header names only with capitals.
    pub async fn with_title_case(dialer: Dialer<'_>, url: &Url) -> Result<Self, SourceEnd> {
        Self::open(dialer, url, http1::Builder::new().title_case_headers(true).clone()).await
    }

    async fn open(dialer: Dialer<'_>, url: &Url, mut builder: http1::Builder) -> Result<Self, SourceEnd> {
        let is_encrypted = url.scheme() == "https";
        let socket = dialer.connect(url, if is_encrypted { 443 } else { 80 }, is_encrypted).await?;
        let (local, _) = socket.addresses()?;
        builder.max_buf_size(HTTP_HEAD_BYTES_MAX * 4);
        // Cameras write their responses by hand.
        builder.allow_spaces_after_header_name_in_responses(true).ignore_invalid_headers_in_responses(true);
        let (sender, driver) = match socket {
            MaybeTlsStream::Plain(stream) => {
                let (sender, connection) = builder.handshake(TokioIo::new(stream)).await.map_err(broken)?;
                (sender, actix_rt::spawn(async move { drop(connection.await) }))
            }
            MaybeTlsStream::Tls(stream) => {
                let (sender, connection) = builder.handshake(TokioIo::new(*stream)).await.map_err(broken)?;
                (sender, actix_rt::spawn(async move { drop(connection.await) }))
            }
        };
        Ok(Self { origin: url.origin(), local: local.ip(), sender, driver })
    }
}

/// The value of `Host` (RFC 9110 section 7.2).
pub fn host(url: &Url) -> String {
    let host = url.host_str().unwrap_or_default();
    url.port().map_or_else(|| host.to_owned(), |port| format!("{host}:{port}"))
}

/// Builds Basic credentials (RFC 7617) from a URL's user and password, if present.
pub fn basic(url: &Url) -> Option<HeaderValue> {
    let (user, password) = login(url)?;
    secret(&format!("Basic {}", STANDARD.encode(format!("{user}:{password}"))))
}

/// Builds a header value that is marked as sensitive.
pub fn secret(text: &str) -> Option<HeaderValue> {
    let mut value = HeaderValue::try_from(text).ok()?;
    value.set_sensitive(true);
    Some(value)
}

/// Converts a hyper error.
pub fn broken(error: hyper::Error) -> SourceEnd {
    SourceEnd::Broken(std::io::Error::other(error))
}
