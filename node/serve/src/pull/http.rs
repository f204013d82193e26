//! HTTP for all sources and forwards: one connection from a [`Dialer`], with redirects, logins and streamed bodies.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::Pin;

use bytes::Bytes;
use hyper::body::{Body as _, Incoming};
use hyper::header::{HOST, HeaderMap, HeaderValue, LOCATION, USER_AGENT, WWW_AUTHENTICATE};
use hyper::http::request::Builder;
use hyper::{Method, Request, Response};
use tokio::task::JoinHandle;
use url::Url;
use uuid::Uuid;
use weft_cluster::task::spawn_local;
use weft_proto::challenge::HttpChallenge;

use super::{Dialer, SourceEnd, login};
pub use crate::io::client::AGENT;
use crate::io::client::http_connection::{HttpClientConnection, HttpQuirks, basic_credentials, host, target};
use crate::io::worker::tcp::MaybeTlsStream;

/// The most redirects for one request, as in MediaMTX's Go client.
pub const REDIRECTS_MAX: usize = 10;

/// Sends requests one after the other, on one connection for as long as that lasts.
#[derive(Default)]
pub struct SourceHttpClient {
    connection: Option<SourceConnection>,
    has_title_case: bool,
}

struct SourceConnection {
    http: HttpClientConnection,
    addresses: (SocketAddr, SocketAddr),
    driver: JoinHandle<()>,
}

impl SourceHttpClient {
    /// A client for a server that may know header names only with capitals.
    pub const fn with_title_case() -> Self {
        Self { connection: None, has_title_case: true }
    }

    /// Sends a [`request`]. Read the response's body, or [disconnect](Self::disconnect), before the next one.
    pub async fn send(
        &mut self,
        dialer: Dialer<'_>,
        url: &Url,
        head: Builder,
        body: String,
    ) -> Result<Response<Incoming>, SourceEnd> {
        let request = head
            .body(Bytes::from(body))
            .map_err(|error| SourceEnd::Server(format!("cannot build the request: {error}")))?;
        // The server may have closed the idle connection, which only shows on the next request.
        if let Some(mut kept) = self.connection.take().filter(|kept| kept.http.serves(url))
            && kept.http.ready().await.is_ok()
            && let Ok(response) = kept.http.send(request.clone()).await
        {
            self.connection = Some(kept);
            return Ok(response);
        }
        let connection = self.connect(dialer, url).await?;
        self.connection.insert(connection).http.send(request).await.map_err(broken)
    }

    /// Closes the connection.
    pub fn disconnect(&mut self) {
        self.connection = None;
    }

    /// The local and the remote address of the connection, if there is one.
    pub fn addresses(&self) -> Option<(SocketAddr, SocketAddr)> {
        self.connection.as_ref().map(|connection| connection.addresses)
    }

    /// Returns the URL to continue with, if the response to `url` is a redirect.
    pub fn redirect(&mut self, url: &Url, response: &Response<Incoming>) -> Result<Option<Url>, SourceEnd> {
        if !response.status().is_redirection() || !response.headers().contains_key(LOCATION) {
            return Ok(None);
        }
        // The unread body would block the connection.
        self.disconnect();
        location(url, response.headers())
            .map(Some)
            .ok_or_else(|| SourceEnd::Server("invalid redirect from the server".into()))
    }

    async fn connect(&self, dialer: Dialer<'_>, url: &Url) -> Result<SourceConnection, SourceEnd> {
        let is_encrypted = url.scheme() == "https";
        let socket = dialer.connect(url, if is_encrypted { 443 } else { 80 }, is_encrypted).await?;
        let addresses = socket.addresses()?;
        // Cameras write their responses by hand.
        let quirks = HttpQuirks { sends_title_case: self.has_title_case, tolerates_bad_headers: true };
        let opened = match socket {
            MaybeTlsStream::Plain(stream) => HttpClientConnection::open(stream, url, quirks).await,
            MaybeTlsStream::Tls(stream) => HttpClientConnection::open(*stream, url, quirks).await,
        };
        let (http, driver) = opened.map_err(broken)?;
        Ok(SourceConnection { http, addresses, driver: spawn_local(driver) })
    }
}

impl Drop for SourceConnection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

/// Begins a request for a URL.
pub fn request(method: &Method, url: &Url) -> Builder {
    Request::builder().method(method).uri(target(url)).header(HOST, host(url)).header(USER_AGENT, AGENT)
}

/// The HTTP URL in the `Location` of the response to `url`.
pub fn location(url: &Url, headers: &HeaderMap) -> Option<Url> {
    let location = url.join(headers.get(LOCATION)?.to_str().ok()?).ok()?;
    matches!(location.scheme(), "http" | "https").then_some(location)
}

/// Reads the next piece of a body. Trailers are ignored.
pub async fn next_chunk(body: &mut Incoming) -> Result<Option<Bytes>, SourceEnd> {
    while let Some(frame) = poll_fn(|cx| Pin::new(&mut *body).poll_frame(cx)).await {
        if let Ok(data) = frame.map_err(broken)?.into_data() {
            return Ok(Some(data));
        }
    }
    Ok(None)
}

/// Reads a whole body. After an error, `bytes` has what came before it.
pub async fn read_body(mut body: Incoming, bytes: &mut Vec<u8>, bytes_max: usize) -> Result<(), SourceEnd> {
    while let Some(chunk) = next_chunk(&mut body).await? {
        if bytes.len() + chunk.len() > bytes_max {
            return Err(SourceEnd::Server("the server's answer is too long".into()));
        }
        bytes.extend_from_slice(&chunk);
    }
    Ok(())
}

/// The strongest challenge of a response.
pub fn challenge(headers: &HeaderMap) -> Option<HttpChallenge> {
    HttpChallenge::choose(headers.get_all(WWW_AUTHENTICATE).iter().filter_map(|value| value.to_str().ok()))
}

/// Builds the `Authorization` that answers a challenge.
pub fn answer(
    challenge: &mut HttpChallenge,
    method: &Method,
    url: &Url,
    (user, password): &(String, String),
) -> Option<HeaderValue> {
    secret(&challenge.answer(method.as_str(), target(url), (user, password), &Uuid::new_v4().simple().to_string()))
}

/// Builds Basic credentials (RFC 7617) from a URL's user and password, if present.
pub fn basic(url: &Url) -> Option<HeaderValue> {
    let (user, password) = login(url)?;
    secret(&basic_credentials(format!("{user}:{password}").as_bytes()))
}

/// Builds a header value that is marked as sensitive.
pub fn secret(text: &str) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_bytes(text.as_bytes()).ok()?;
    value.set_sensitive(true);
    Some(value)
}

fn broken(error: hyper::Error) -> SourceEnd {
    SourceEnd::Broken(std::io::Error::other(error))
}
