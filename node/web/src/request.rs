//! The parts of a request head that the handler needs.
//!
//! They are copied because the originals borrow the connection's read buffer. While that is borrowed, hyper allocates
//! another 8 KB buffer to detect a disconnect. Most viewers are blocked on a request most of the time, so a pending
//! request must use little memory.

use std::net::SocketAddr;

use axum::http::header::{ACCESS_CONTROL_REQUEST_METHOD, AUTHORIZATION, HeaderValue, ORIGIN, USER_AGENT};
use axum::http::{Method, Request};
use uuid::Uuid;
use weft_proto::credentials::ClientCredentials;
use weft_proto::id::PathName;
use weft_serve::auth::Credentials;
use weft_serve::auth::web::{LoginPrompt, is_foreign_page};
use weft_serve::http;
use weft_serve::io::telemetry::refusals::RefusedClient;
use weft_serve::session::Services;
use weft_serve::session::capacity::{NewViewer, is_redirected};
use weft_serve::session::permit::{Permit, PermitRequest, Refusal, Role};

use crate::files::FileRequest;
use crate::port::PortRules;
use crate::respond::WebError;

/// External authentication servers know these requests by the port that usually serves them.
const PROTOCOL: &str = "HLS";

/// The client, target and relevant headers of a request.
#[derive(Clone)]
pub struct WebRequest {
    /// The method.
    pub method: Method,
    /// The client's address. Behind a trusted proxy, it differs from the socket's peer.
    pub peer: SocketAddr,
    /// The request came through a trusted proxy.
    is_proxied: bool,
    /// Another port passed the request on, from an address where this server does not listen. Or a page of another
    /// site wants to move a camera or post data, which its visitor's address must not allow.
    pub needs_login: bool,
    /// The request came over TLS.
    pub secure: bool,
    /// The port that the client used to reach this node.
    port: u16,
    /// The URL's path.
    pub path: Box<str>,
    /// The URL's query, without the `?`.
    pub query: Box<str>,
    /// The `Authorization` header.
    pub authorization: Option<Box<str>>,
    /// How a refusal asks for a login.
    pub login_prompt: LoginPrompt,
    /// The `User-Agent` header.
    pub user_agent: Option<Box<str>>,
    /// The `Origin` header.
    pub origin: Option<HeaderValue>,
    /// The request is a CORS preflight.
    pub preflight: bool,
    /// The forms that the client takes or has.
    pub file: FileRequest,
}

impl WebRequest {
    /// Copies the needed fields. `secure` is true if the request arrived over TLS.
    pub fn new<B>(
        services: &Services,
        rules: &PortRules,
        request: &Request<B>,
        (peer, secure): (SocketAddr, bool),
    ) -> Self {
        let headers = request.headers();
        let text = |name| headers.get(name)?.to_str().ok().map(Box::from);
        let (peer, is_proxied) = rules.trust(&services.config.load()).identify(peer, request);
        Self {
            method: request.method().clone(),
            peer,
            is_proxied,
            needs_login: http::needs_login(request)
                || matches!(*request.method(), Method::PUT | Method::POST)
                    && is_foreign_page(&rules.allow_origins, headers),
            secure,
            port: http::port(request, secure),
            path: request.uri().path().into(),
            query: request.uri().query().unwrap_or_default().into(),
            authorization: text(AUTHORIZATION),
            login_prompt: LoginPrompt::of(headers),
            user_agent: text(USER_AGENT),
            origin: headers.get(ORIGIN).and_then(|origin| HeaderValue::from_bytes(origin.as_bytes()).ok()),
            preflight: request.method() == Method::OPTIONS && headers.contains_key(ACCESS_CONTROL_REQUEST_METHOD),
            file: FileRequest::of(headers),
        }
    }

    /// Checks that the client may read a path. `id` is that of its session, if it gets one.
    pub async fn read_permit(&self, services: &Services, path: &str, id: Option<Uuid>) -> Result<Permit, Refusal> {
        let credentials = self.authorization.as_deref().and_then(ClientCredentials::from_header);
        let query = shown_query(&self.query);
        services.permit(PermitRequest { id, ..self.permit_request(path, &query, credentials.as_ref()) }).await
    }

    /// While this node drains, returns the same URI on another node, where the viewer's token is valid too. The clients of
    /// a proxy are not redirected, because it may be their only way to the nodes. Nor are those that a full node has sent here.
    pub fn elsewhere(&self, services: &Services) -> Option<String> {
        let must_stay = || self.is_proxied || is_redirected(&self.query);
        if !services.fabric.is_draining() || must_stay() {
            return None;
        }
        let host = services.fabric.elsewhere()?;
        Some(http::at_node(&host, self.secure, self.port, &self.path, &self.query))
    }

    /// Returns the URL for a new viewer on a node that has capacity, if this one has none.
    pub fn url_with_capacity(&self, services: &Services, path: &PathName) -> Option<String> {
        let Self { port, secure: is_encrypted, is_proxied, .. } = *self;
        let viewer = NewViewer { url_name: "hls", path, query: &self.query, port, is_encrypted, is_proxied };
        let to = services.redirect_viewer(viewer)?;
        Some(http::at_node(&to.host, is_encrypted, to.port, &self.path, &to.query))
    }

    pub(crate) fn permit_request<'a>(
        &'a self,
        path: &'a str,
        query: &'a str,
        credentials: Option<&'a ClientCredentials>,
    ) -> PermitRequest<'a> {
        PermitRequest {
            role: Role::Reader,
            path,
            query,
            protocol: PROTOCOL,
            peer: self.peer,
            credentials: credentials.map(Credentials::from),
            id: None,
            user_agent: self.user_agent.as_deref().unwrap_or_default(),
            needs_login: self.needs_login,
        }
    }

    pub(crate) fn log_refusal(&self, failure: &WebError) {
        if failure.is_logged {
            RefusedClient { who: "reader", protocol: PROTOCOL, path: &self.path, peer: self.peer }
                .log(&failure.message);
        }
    }
}

/// Returns the query without the server's own parameters, as the API shows it.
pub fn shown_query(query: &str) -> String {
    let own = ["cookieCheck=", "session=", "joined=", "parts=no", "_HLS_"];
    let others = query.split('&').filter(|pair| !own.iter().any(|word| pair.starts_with(word)));
    others.collect::<Vec<_>>().join("&")
}

#[cfg(test)]
mod tests {
    use weft_proto::query::parameter;

    use super::*;

    #[test]
    fn shown_query_omits_internal_parameters() {
        assert_eq!(shown_query("token=a&cookieCheck=1&_HLS_msn=3&session=x&b=c"), "token=a&b=c");
        assert_eq!(parameter("asession=1&session=2", "session"), Some("2"));
    }
}
