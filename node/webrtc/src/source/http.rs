//! Signaling for a WHEP source (draft-ietf-wish-whep) or a WHIP forward (RFC 9725): fetches the ICE servers, posts the
//! offer and deletes the session.

use std::net::IpAddr;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue, LINK};
use hyper::{Method, Response, StatusCode};
use tracing::debug;
use url::{Origin, Url};
use weft_proto::webrtc::description::DESCRIPTION_BYTES_MAX;

use crate::TAKES_REORDERED;
use weft_proto::webrtc::link::{self, IceServer};
use weft_serve::pull::http::{self, REDIRECTS_MAX, SourceHttpClient, basic, secret};
use weft_serve::pull::{Dialer, SourceEnd};

/// Maximum number of ICE servers to use. Each is queried from every local address.
const ICE_SERVERS_MAX: usize = 8;

/// The HTTP client of one source or forward.
pub(crate) struct SignalingClient<'a> {
    dialer: Dialer<'a>,
    /// The origins that the credentials are for, and the `Authorization` value.
    login: Option<(Vec<Origin>, HeaderValue)>,
    is_token: bool,
    http: SourceHttpClient,
}

/// The server's response to an offer.
pub(crate) struct OfferResponse {
    /// The SDP answer.
    pub(crate) sdp: Bytes,
    /// The session URL, used to delete it.
    pub(crate) resource: Option<Url>,
}

impl<'a> SignalingClient<'a> {
    /// Creates a client for this URL. A token, unless it is empty, takes the place of the password.
    pub(crate) fn new(dialer: Dialer<'a>, url: &Url, token: &str) -> Self {
        let login = if token.is_empty() { basic(url) } else { secret(&format!("Bearer {token}")) };
        Self {
            dialer,
            login: login.map(|login| (vec![url.origin()], login)),
            is_token: !token.is_empty(),
            http: SourceHttpClient::default(),
        }
    }

    /// This node's address on the connection to the server.
    pub(crate) fn local(&self) -> Option<IpAddr> {
        self.http.addresses().map(|(local, _)| local.ip())
    }

    /// Fetches the ICE servers that the server advertises, if any (RFC 9725 section 4.6).
    pub(crate) async fn ice_servers(&mut self, url: &Url) -> Result<Vec<IceServer>, SourceEnd> {
        let asked = self.follow(&Method::OPTIONS, url, "").await?.0;
        let links = asked.headers().get_all(LINK).iter().filter_map(|value| value.to_str().ok());
        let servers = links.flat_map(link::ice_servers).take(ICE_SERVERS_MAX).collect();
        self.read(asked.into_body()).await?;
        Ok(servers)
    }

    /// Offers a session.
    pub(crate) async fn offer(&mut self, url: &Url, sdp: &str) -> Result<OfferResponse, SourceEnd> {
        let (response, url) = self.follow(&Method::POST, url, sdp).await?;
        if !response.status().is_success() {
            return Err(self.refused(response).await);
        }
        let resource = http::location(&url, response.headers());
        if let Some(resource) = &resource {
            self.pass_token(&url, resource);
        }
        let sdp = self.read(response.into_body()).await?;
        Ok(OfferResponse { sdp, resource })
    }

    /// Ends a session.
    pub(crate) async fn end(&mut self, resource: &Url) {
        if let Err(end) = self.ask(&Method::DELETE, resource, "").await {
            debug!("cannot delete the WebRTC session on the server: {end}");
        }
    }

    /// Sends a request and follows redirects. Returns the response and the final URL.
    async fn follow(&mut self, method: &Method, url: &Url, body: &str) -> Result<(Response<Incoming>, Url), SourceEnd> {
        let mut url = url.clone();
        for _ in 0..=REDIRECTS_MAX {
            let (dialer, asked) = (self.dialer, self.ask(method, &url, body));
            let response = dialer.step("no answer from the server", asked).await?;
            let Some(next) = self.http.redirect(&url, &response)? else { return Ok((response, url)) };
            if matches!(response.status(), StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT) {
                self.pass_token(&url, &next);
            }
            url = next;
        }
        Err(SourceEnd::Server("too many redirects".into()))
    }

    /// Lets a server that gets the token name another that needs it, as load balancers do (RFC 9725 sections 4.5 and
    /// 4.7). It never goes from HTTPS to HTTP.
    fn pass_token(&mut self, from: &Url, to: &Url) {
        if let Some((origins, _)) = self.login.as_mut().filter(|_| self.is_token)
            && origins.contains(&from.origin())
            && (to.scheme() == "https" || from.scheme() == "http")
        {
            origins.push(to.origin());
        }
    }

    /// Sends a request, reusing the connection if possible.
    async fn ask(&mut self, method: &Method, url: &Url, body: &str) -> Result<Response<Incoming>, SourceEnd> {
        let mut builder = http::request(method, url);
        if !body.is_empty() {
            builder = builder.header(CONTENT_TYPE, "application/sdp").header(TAKES_REORDERED, "1");
        }
        if let Some((_, login)) = self.login.as_ref().filter(|(origins, _)| origins.contains(&url.origin())) {
            builder = builder.header(AUTHORIZATION, login);
        }
        self.http.send(self.dialer, url, builder, body.to_owned()).await
    }

    /// Reads a whole body, so that the connection can be reused.
    async fn read(&mut self, body: Incoming) -> Result<Bytes, SourceEnd> {
        let mut bytes = Vec::new();
        let read = http::read_body(body, &mut bytes, DESCRIPTION_BYTES_MAX);
        self.dialer.step("the server stopped in the middle of a response", read).await?;
        Ok(bytes.into())
    }

    async fn refused(&mut self, response: Response<Incoming>) -> SourceEnd {
        let status = response.status();
        let hint = match status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => ": wrong user, password or token".to_owned(),
            StatusCode::NOT_FOUND => ": no such stream".to_owned(),
            // Servers usually explain the error in the body.
            _ => self.read(response.into_body()).await.ok().and_then(|body| error_summary(&body)).unwrap_or_default(),
        };
        SourceEnd::Server(format!("the server answered the offer with {status}{hint}"))
    }
}

/// The first line of an error body, sanitized for the log.
fn error_summary(body: &[u8]) -> Option<String> {
    let text = std::str::from_utf8(body).ok()?.lines().next()?.trim();
    let shown: String = text.chars().filter(|letter| !letter.is_control()).take(200).collect();
    (!shown.is_empty()).then(|| format!(": {shown}"))
}
