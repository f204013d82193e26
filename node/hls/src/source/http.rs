//! The requests of HLS sources, with their cookies and byte ranges. Each client has one keep-alive connection.

use std::cell::RefCell;
use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use http_body::Body as _;
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, COOKIE, HeaderMap, HeaderValue, LAST_MODIFIED, RANGE, SET_COOKIE};
use hyper::http::request::Builder;
use hyper::{Method, StatusCode};
use url::Url;
use weft_proto::challenge::HttpChallenge;
use weft_serve::pull::byte_stream::ByteStream;
use weft_serve::pull::http::{self, REDIRECTS_MAX, SourceHttpClient};
use weft_serve::pull::{PullContext, SourceEnd, login};

use super::byte_range::{ByteRange, RangeCutter};
use super::cookies::CookieJar;

/// Some servers state a length for a live stream, usually the largest that 31 or 32 bits hold.
const LIVE_LENGTH_MIN: u64 = 1 << 30;

/// State shared by all requests of a source.
pub(super) struct HttpContext {
    /// The source's URL. Its login is sent only to its origin.
    url: Url,
    /// The last Digest challenge. Until there is one, the login is sent as Basic.
    digest: RefCell<Option<HttpChallenge>>,
    cookies: CookieJar,
}

impl HttpContext {
    /// Creates the context for a source URL.
    pub(super) fn of(url: &Url) -> Self {
        Self { url: url.clone(), digest: RefCell::default(), cookies: CookieJar::default() }
    }

    /// Notes the Digest challenge of a refusal. Returns whether there is one that the login can answer.
    fn take_challenge(&self, url: &Url, headers: &HeaderMap) -> bool {
        let digest = http::challenge(headers).filter(|challenge| !challenge.is_basic());
        let digest = digest.filter(|_| url.origin() == self.url.origin() && login(&self.url).is_some());
        digest.is_some_and(|digest| {
            self.digest.replace(Some(digest));
            true
        })
    }

    fn authorization(&self, url: &Url) -> Option<HeaderValue> {
        if url.origin() != self.url.origin() {
            return None;
        }
        match &mut *self.digest.borrow_mut() {
            Some(digest) => http::answer(digest, &Method::GET, url, &login(&self.url)?),
            None => http::basic(&self.url),
        }
    }
}

/// Requests resources sequentially.
pub(super) struct Client {
    session: Rc<HttpContext>,
    http: SourceHttpClient,
}

/// A response whose body has not been read yet.
pub(super) struct StreamingResponse {
    body: Incoming,
    /// Set if the server ignored the byte range. The rest of the file is not read, so the connection ends with this response.
    whole_file: Option<(RangeCutter, SourceHttpClient)>,
    /// The final URL after redirects.
    pub(super) url: Url,
    /// In lower case.
    pub(super) content_type: String,
    has_modification_date: bool,
}

impl Client {
    pub(super) fn new(session: Rc<HttpContext>) -> Self {
        Self { session, http: SourceHttpClient::default() }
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
        let all = answer.rest(pull, what, &[], bytes_max).await.inspect_err(|_| self.http.disconnect())?;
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
            let sent = self.http.send(pull.dialer(), &url, self.session.request(&url, range), String::new());
            let response = pull.step("no answer from the server", sent).await?;
            let cookies = response.headers().get_all(SET_COOKIE).iter();
            cookies.filter_map(|cookie| cookie.to_str().ok()).for_each(|cookie| self.session.cookies.set(&url, cookie));
            if let Some(next) = self.http.redirect(&url, &response)? {
                url = next;
                continue;
            }
            let status = response.status();
            match status {
                StatusCode::OK | StatusCode::PARTIAL_CONTENT => {
                    let content_type = response.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
                    let content_type = content_type.unwrap_or_default().to_ascii_lowercase();
                    let has_modification_date = response.headers().contains_key(LAST_MODIFIED);
                    let body = response.into_body();
                    let ignored = range.filter(|_| status == StatusCode::OK);
                    let cutter = ignored.and_then(|range| RangeCutter::new(range, body.size_hint().exact()));
                    let whole_file = cutter.map(|cutter| (cutter, std::mem::take(&mut self.http)));
                    return Ok(StreamingResponse { body, whole_file, url, content_type, has_modification_date });
                }
                StatusCode::UNAUTHORIZED if !is_challenged && self.session.take_challenge(&url, response.headers()) => {
                    is_challenged = true;
                    self.http.disconnect();
                }
                _ => {
                    self.http.disconnect();
                    return Err(refused(what, status));
                }
            }
        }
        Err(SourceEnd::Server(format!("too many redirects for {what}")))
    }
}

impl HttpContext {
    fn request(&self, url: &Url, range: Option<ByteRange>) -> Builder {
        let mut builder = http::request(&Method::GET, url);
        if let Some((start, length)) = range {
            let end = start.saturating_add(length).saturating_sub(1);
            builder = builder.header(RANGE, format!("bytes={start}-{end}"));
        }
        if let Some(login) = self.authorization(url) {
            builder = builder.header(AUTHORIZATION, login);
        }
        if let Some(cookies) = self.cookies.header(url) {
            builder = builder.header(COOKIE, cookies);
        }
        builder
    }
}

impl StreamingResponse {
    /// Whether the server has stated where the body ends.
    pub(super) fn has_length(&self) -> bool {
        self.body.size_hint().exact().is_some()
    }

    /// Whether the body is a stored file, and not a live stream.
    pub(super) fn is_file(&self) -> bool {
        self.body.size_hint().exact().is_some_and(|length| length < LIVE_LENGTH_MIN || self.has_modification_date)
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
}

impl ByteStream for StreamingResponse {
    /// Returns the next chunk of the requested bytes.
    async fn next(&mut self, pull: &PullContext) -> Result<Option<Bytes>, SourceEnd> {
        while !self.whole_file.as_ref().is_some_and(|(cutter, _)| cutter.is_complete()) {
            let chunk =
                pull.step("the server stopped in the middle of a response", http::next_chunk(&mut self.body)).await?;
            let Some((cutter, _)) = &mut self.whole_file else { return Ok(chunk) };
            let chunk = chunk.ok_or_else(|| SourceEnd::Server("the file ends before its byte range does".into()))?;
            let wanted = cutter.cut(&chunk);
            if !wanted.is_empty() {
                return Ok(Some(wanted));
            }
        }
        Ok(None)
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
