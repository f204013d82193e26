//! The HTTP client of HLS sources. Each client has one keep-alive connection.

use std::cell::RefCell;
use std::pin::Pin;
use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use http_body::Body as _;
use hyper::body::Incoming;
use hyper::header::{
    AUTHORIZATION, CONTENT_TYPE, COOKIE, HOST, HeaderMap, HeaderValue, LOCATION, RANGE, SET_COOKIE, USER_AGENT,
    WWW_AUTHENTICATE,
};
use hyper::{Request, Response, StatusCode};
use tracing::debug;
use url::Url;
use uuid::Uuid;
use weft_proto::rtsp::Method;
use weft_proto::rtsp::auth::Challenge;
use weft_serve::pull::http::{AGENT, HttpClientConnection, basic, broken, host, secret};
use weft_serve::pull::{PullContext, SourceEnd, login};

use super::byte_range::{ByteRange, RangeCutter};
use super::cookies::CookieJar;

/// The redirect limit per resource, matching MediaMTX's Go client.
const REDIRECTS_MAX: usize = 10;

/// State shared by all requests of a source.
pub(super) struct HttpContext {
    /// The source's URL. Its login is sent only to its origin.
    url: Url,
    /// The last Digest challenge, and how often it was answered. Until there is one, the login is sent as Basic.
    digest: RefCell<Option<(Challenge, u32)>>,
    cookies: CookieJar,
}

impl HttpContext {
    /// Creates the context for a source URL.
    pub(super) fn of(url: &Url) -> Self {
        Self { url: url.clone(), digest: RefCell::default(), cookies: CookieJar::default() }
    }

    /// Notes the Digest challenge of a refusal. Returns whether there is one that the login can answer.
    fn take_challenge(&self, url: &Url, headers: &HeaderMap) -> bool {
        let challenges = headers.get_all(WWW_AUTHENTICATE).iter().filter_map(|value| value.to_str().ok());
        let digest = Challenge::choose(challenges).filter(|challenge| *challenge != Challenge::Basic);
        let digest = digest.filter(|_| url.origin() == self.url.origin() && login(&self.url).is_some());
        digest.is_some_and(|digest| {
            self.digest.replace(Some((digest, 0)));
            true
        })
    }

    fn authorization(&self, url: &Url, uri: &str) -> Option<HeaderValue> {
        let (user, password) = &login(&self.url).filter(|_| url.origin() == self.url.origin())?;
        let Some((digest, count)) = &mut *self.digest.borrow_mut() else { return basic(&self.url) };
        *count = count.saturating_add(1);
        let nonce = Uuid::new_v4().simple().to_string();
        secret(&digest.answer(&Method::from_name("GET"), uri, user, password, (&nonce, *count)).to_header())
    }
}

/// Requests resources sequentially.
pub(super) struct Client {
    session: Rc<HttpContext>,
    connection: Option<HttpClientConnection>,
}

/// A response whose body has not been read yet.
pub(super) struct StreamingResponse {
    body: Incoming,
    /// Set if the server ignored the byte range. The rest of the file is not read, so the connection ends with this response.
    whole_file: Option<(RangeCutter, Option<HttpClientConnection>)>,
    /// The final URL after redirects.
    pub(super) url: Url,
    /// In lower case.
    pub(super) content_type: String,
}

impl Client {
    pub(super) const fn new(session: Rc<HttpContext>) -> Self {
        Self { session, connection: None }
    }

    /// Returns the context shared with the source's other clients.
    pub(super) fn session(&self) -> Rc<HttpContext> {
        self.session.clone()
    }

    /// Downloads a small resource and returns its body and final URL.
    pub(super) async fn small(
        &mut self,
        pull: &PullContext,
        what: &'static str,
        url: &Url,
        range: Option<ByteRange>,
        bytes_max: usize,
    ) -> Result<(Bytes, Url), SourceEnd> {
        let mut answer = self.get(pull, what, url, range).await?;
        // The connection cannot be reused without draining the body.
        let all = answer.rest(pull, what, &[], bytes_max).await.inspect_err(|_| self.connection = None)?;
        Ok((all, answer.url))
    }

    /// Requests a resource, following redirects.
    pub(super) async fn get(
        &mut self,
        pull: &PullContext,
        what: &'static str,
        url: &Url,
        range: Option<ByteRange>,
    ) -> Result<StreamingResponse, SourceEnd> {
        let mut url = url.clone();
        let mut is_challenged = false;
        for _ in 0..=REDIRECTS_MAX {
            let response = pull.step("no answer from the server", self.send(pull, &url, range)).await?;
            let cookies = response.headers().get_all(SET_COOKIE).iter();
            cookies.filter_map(|cookie| cookie.to_str().ok()).for_each(|cookie| self.session.cookies.set(&url, cookie));
            let status = response.status();
            match (status, response.headers().get(LOCATION)) {
                (StatusCode::OK | StatusCode::PARTIAL_CONTENT, _) => {
                    let content_type = response.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
                    let content_type = content_type.unwrap_or_default().to_ascii_lowercase();
                    let body = response.into_body();
                    let ignored = range.filter(|_| status == StatusCode::OK);
                    let cutter = ignored.and_then(|range| RangeCutter::new(range, body.size_hint().exact()));
                    let whole_file = cutter.map(|cutter| (cutter, self.connection.take()));
                    return Ok(StreamingResponse { body, whole_file, url, content_type });
                }
                (StatusCode::UNAUTHORIZED, _)
                    if !is_challenged && self.session.take_challenge(&url, response.headers()) =>
                {
                    is_challenged = true;
                    self.connection = None;
                }
                (status, Some(location)) if status.is_redirection() => {
                    let next = location.to_str().ok().and_then(|location| url.join(location).ok());
                    let next = next.filter(|next| matches!(next.scheme(), "http" | "https"));
                    url = next.ok_or_else(|| SourceEnd::Server(format!("invalid redirect for {what}")))?;
                    // The unread body would block the connection.
                    self.connection = None;
                }
                (status, _) => {
                    self.connection = None;
                    return Err(refused(what, status));
                }
            }
        }
        Err(SourceEnd::Server(format!("too many redirects for {what}")))
    }

    async fn send(
        &mut self,
        pull: &PullContext,
        url: &Url,
        range: Option<ByteRange>,
    ) -> Result<Response<Incoming>, SourceEnd> {
        let origin = url.origin();
        if let Some(connection) =
            self.connection.as_mut().filter(|connection| connection.origin == origin && !connection.sender.is_closed())
        {
            // The server may have closed the idle connection, which only shows on the next request.
            if connection.sender.ready().await.is_ok()
                && let Ok(response) = connection.sender.send_request(self.session.request(url, range)?).await
            {
                return Ok(response);
            }
            debug!(path = %pull.path, "keep-alive connection was closed");
        }
        self.connection = None;
        let connection = self.connection.insert(HttpClientConnection::to(pull.dialer(), url).await?);
        let request = self.session.request(url, range)?;
        connection.sender.send_request(request).await.map_err(broken)
    }
}

impl HttpContext {
    fn request(&self, url: &Url, range: Option<ByteRange>) -> Result<Request<String>, SourceEnd> {
        let query = url.query().map(|query| format!("?{query}")).unwrap_or_default();
        let uri = format!("{}{query}", url.path());
        let mut builder = Request::get(&uri).header(HOST, host(url));
        builder = builder.header(USER_AGENT, AGENT);
        if let Some((start, length)) = range {
            let end = start.saturating_add(length).saturating_sub(1);
            builder = builder.header(RANGE, format!("bytes={start}-{end}"));
        }
        if let Some(login) = self.authorization(url, &uri) {
            builder = builder.header(AUTHORIZATION, login);
        }
        if let Some(cookies) = self.cookies.header(url) {
            builder = builder.header(COOKIE, cookies);
        }
        builder.body(String::new()).map_err(|error| SourceEnd::Server(format!("cannot build the request: {error}")))
    }
}

impl StreamingResponse {
    /// Whether the server has stated where the body ends.
    pub(super) fn has_length(&self) -> bool {
        self.body.size_hint().exact().is_some()
    }

    /// Returns the whole body, of which `first` has been read.
    pub(super) async fn rest(
        &mut self,
        pull: &PullContext,
        what: &str,
        first: &[u8],
        bytes_max: usize,
    ) -> Result<Bytes, SourceEnd> {
        let mut all = BytesMut::from(first);
        while let Some(bytes) = self.next(pull).await? {
            if all.len() + bytes.len() > bytes_max {
                return Err(SourceEnd::Server(format!("{what} has more than {bytes_max} bytes")));
            }
            all.extend_from_slice(&bytes);
        }
        Ok(all.freeze())
    }

    /// Returns the next chunk of the requested bytes.
    pub(super) async fn next(&mut self, pull: &PullContext) -> Result<Option<Bytes>, SourceEnd> {
        while !self.whole_file.as_ref().is_some_and(|(cutter, _)| cutter.is_complete()) {
            let chunk = self.next_chunk(pull).await?;
            let Some((cutter, _)) = &mut self.whole_file else { return Ok(chunk) };
            let chunk = chunk.ok_or_else(|| SourceEnd::Server("the file ends before its byte range does".into()))?;
            let wanted = cutter.cut(&chunk);
            if !wanted.is_empty() {
                return Ok(Some(wanted));
            }
        }
        Ok(None)
    }

    async fn next_chunk(&mut self, pull: &PullContext) -> Result<Option<Bytes>, SourceEnd> {
        let body = &mut self.body;
        let next = async {
            loop {
                let frame = std::future::poll_fn(|cx| Pin::new(&mut *body).poll_frame(cx)).await;
                match frame {
                    None => return Ok(None),
                    Some(Err(error)) => return Err(broken(error)),
                    // Ignore trailers.
                    Some(Ok(frame)) => {
                        if let Ok(data) = frame.into_data() {
                            return Ok(Some(data));
                        }
                    }
                }
            }
        };
        pull.step("the server stopped in the middle of a response", next).await
    }
}

fn refused(what: &str, status: StatusCode) -> SourceEnd {
    let hint = match status.as_u16() {
        401 | 403 => ": wrong user or password",
        404 => ": check the URL",
        _ => "",
    };
    SourceEnd::Server(format!("the server answered the request for {what} with {status}{hint}"))
}
