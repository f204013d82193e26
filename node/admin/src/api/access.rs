//! Access control for the API: credentials, the client's address and cross-origin requests.
//!
//! Permissions are granted by user or by address. An address is weak evidence: a browser sends requests on behalf of
//! any open page, and a local proxy on behalf of anyone. So a proxied request never counts as local. A browser
//! without credentials must use one of this machine's names, and must not be acting for a cross-origin page that is
//! missing from `apiAllowOrigins`.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use axum::Json;
use axum::extract::{ConnectInfo, Request, State};
use axum::http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD, AUTHORIZATION, COOKIE,
    HOST, ORIGIN, USER_AGENT, VARY,
};
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use weft_config::auth::is_localhost;
use weft_config::network::{IpRange, UNKNOWN_CLIENT};
use weft_proto::credentials::ClientCredentials;
use weft_serve::audit::AuditEvent;
use weft_serve::auth::web::{LoginPrompt, SEC_FETCH_SITE, is_foreign_page, is_named};
use weft_serve::auth::{Action, AuthDecision, AuthError, AuthManager, AuthRequest, Authenticator, Credentials};
use weft_serve::http::{Arrival, ErrorCode, ProxyTrust};
use weft_serve::io::telemetry::refusals::RefusedClient;
use weft_serve::session::Services;
use weft_serve::session::permit::{PermitRequest, Role};

use super::{ErrorBody, audit, failure};

/// An admitted caller.
#[derive(Clone, Debug)]
pub(super) struct User {
    /// The authenticated user, if any.
    pub(super) name: Option<Arc<str>>,
    /// Whether the caller's address is in `apiPrivilegedIPs`.
    pub(super) has_privileged_address: bool,
    /// Whether images and camera controls need a login, because the HLS server does not listen on this address. Never
    /// set for a local or privileged caller.
    media_needs_login: bool,
}

impl User {
    /// Whether the API's own routes may return images of a stream.
    pub(super) const fn may_see_images(&self) -> bool {
        self.name.is_some() || !self.media_needs_login
    }
}

/// The reason for refusing an image to a caller who was admitted by address.
pub(super) const IMAGES_NEED_LOGIN: &str = "images need credentials on an address where the HLS server does not listen";

/// Marks a response to a user whose page sent a token itself, and may therefore read it under `*`.
#[derive(Clone, Copy, Debug)]
struct TokenAuthenticated;

/// The settings that requests are checked against.
pub(super) struct AccessRules {
    pub(super) authenticator: Arc<dyn Authenticator>,
    /// Origins that may use the API. `*` does not count as listing an origin.
    pub(super) allow_origins: Vec<String>,
    /// Host names of this machine, besides `localhost`.
    pub(super) hosts: Vec<String>,
    pub(super) privileged_networks: Vec<IpRange>,
    pub(super) trusted_proxies: Vec<IpRange>,
    pub(super) services: Option<Arc<Services>>,
}

/// Admits a request if the authenticator accepts it and it is not a cross-site forgery.
pub(super) async fn authenticate(State(rules): State<Arc<AccessRules>>, mut request: Request, next: Next) -> Response {
    let (credentials, peer) = (credentials(request.headers()), rules.client(&request));
    let prompt = LoginPrompt::of(request.headers());
    let auth_request = auth_request((request.uri(), request.headers()), peer, credentials.as_ref());
    let mut response = match rules.authenticator.check(&auth_request).await {
        AuthDecision::Allow { user, lease, .. } => {
            request.extensions_mut().insert(lease);
            rules.admit(user, request, next).await
        }
        AuthDecision::Refuse(error) => refuse(error, peer),
    };
    prompt.apply(&mut response);
    response
}

/// Like [`authenticate`], for routes that need no permission `api`. They get the caller's `Arc<Rights>`.
pub(super) async fn identify(
    State((rules, manager)): State<(Arc<AccessRules>, Arc<AuthManager>)>,
    mut request: Request,
    next: Next,
) -> Response {
    let (credentials, peer) = (credentials(request.headers()), rules.client(&request));
    let prompt = LoginPrompt::of(request.headers());
    let auth_request = auth_request((request.uri(), request.headers()), peer, credentials.as_ref());
    let mut response = match manager.rights(&auth_request).await {
        Ok(rights) => {
            let user = rights.user.clone();
            request.extensions_mut().insert(Arc::new(rights));
            rules.admit(user, request, next).await
        }
        Err(error) => refuse(error, peer),
    };
    prompt.apply(&mut response);
    response
}

/// A caller, for a route that checks a permission on a path by itself.
pub(super) struct CallerDetails {
    head: Parts,
    peer: SocketAddr,
    credentials: Option<ClientCredentials>,
    needs_login: bool,
}

impl CallerDetails {
    pub(super) fn of(rules: &AccessRules, request: Request) -> Self {
        let needs_login = request.extensions().get::<User>().is_none_or(|user| user.media_needs_login);
        Self {
            peer: rules.client(&request),
            credentials: credentials(request.headers()),
            needs_login,
            head: request.into_parts().0,
        }
    }

    pub(super) fn permit_request<'a>(&'a self, path: &'a str) -> PermitRequest<'a> {
        let AuthRequest { query, protocol, peer, credentials, id, user_agent, .. } =
            auth_request((&self.head.uri, &self.head.headers), self.peer, self.credentials.as_ref());
        PermitRequest {
            role: Role::Reader,
            path,
            query,
            protocol,
            peer,
            credentials,
            id,
            user_agent,
            needs_login: self.needs_login,
        }
    }
}

fn credentials(headers: &HeaderMap) -> Option<ClientCredentials> {
    ClientCredentials::from_header(text(headers, &AUTHORIZATION))
}

fn auth_request<'a>(
    (uri, headers): (&'a Uri, &'a HeaderMap),
    peer: SocketAddr,
    credentials: Option<&'a ClientCredentials>,
) -> AuthRequest<'a> {
    AuthRequest {
        action: Action::Api,
        path: None,
        query: uri.query().unwrap_or_default(),
        protocol: "",
        peer,
        credentials: credentials.map(Credentials::from),
        id: None,
        user_agent: text(headers, &USER_AGENT),
        needs_login: false,
    }
}

fn refuse(error: AuthError, peer: SocketAddr) -> Response {
    RefusedClient { who: "API client", protocol: "HTTP", path: "/", peer }.log(hint(error));
    audit::refuse(error);
    refusal(error)
}

/// Returns MediaMTX's error string, which clients match on, plus a hint.
pub(super) fn refusal(error: AuthError) -> Response {
    let (status, header) = error.http_status();
    let code = ErrorCode::from(error);
    let body = ErrorBody { status: "error", error: "authentication error".into(), code, hint: Some(hint(error)) };
    (status, header.map(|header| [header]), Json(body)).into_response()
}

const fn hint(error: AuthError) -> &'static str {
    match error {
        AuthError::NoCredentials => "authentication required: send a user or token that has the permission `api`",
        error => error.as_str(),
    }
}

/// Backends on other hosts are exempt from the host check: they may use any name, such as a Compose service's.
/// Browsers send `Origin` with every write.
fn may_be_browser(peer: SocketAddr, headers: &HeaderMap) -> bool {
    is_localhost(peer.ip())
        || headers.contains_key(ORIGIN)
        || headers.contains_key(SEC_FETCH_SITE)
        || text(headers, &USER_AGENT).starts_with("Mozilla/")
}

fn text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> &'a str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

const FOREIGN_PAGE: &str = "cross-origin API request refused: add the page's origin to apiAllowOrigins";

const FOREIGN_HOST: &str = "API request refused because its Host header is not a name of this machine: use localhost or an IP address, or \
     add the name to apiAllowOrigins";

/// The other end of a request's connection. Fails closed if that is not known.
fn socket_peer(request: &Request) -> SocketAddr {
    request.extensions().get().map_or(SocketAddr::new(UNKNOWN_CLIENT, 0), |ConnectInfo(peer)| *peer)
}

impl AccessRules {
    /// The client's address.
    pub(super) fn client(&self, request: &Request) -> SocketAddr {
        self.arrival(request).client
    }

    /// Describes a request to the audit trail, before it is checked.
    pub(super) fn attempt(&self, request: &Request) -> AuditEvent {
        let credentials = credentials(request.headers());
        AuditEvent::attempt(
            &auth_request((request.uri(), request.headers()), self.client(request), credentials.as_ref()),
            "",
        )
    }

    /// Identifies the client. Every route on this port uses this, also those that pass requests on.
    pub(super) fn arrival(&self, request: &Request) -> Arrival {
        let config = self.services.as_ref().map(|services| services.config.load());
        let trust = match &config {
            Some(config) => ProxyTrust::new(&self.trusted_proxies, config),
            None => ProxyTrust::of_proxies(&self.trusted_proxies),
        };
        Arrival::at_api_port(trust, socket_peer(request), request)
    }

    /// Whether the HLS server, which also offers snapshots and camera controls, listens where a request arrived.
    fn is_media_open(&self, arrival: &Arrival) -> bool {
        self.services.as_ref().is_some_and(|services| services.player.is_open("/any/index.m3u8", arrival))
    }

    /// Runs the request of an accepted caller, unless it is a forgery.
    async fn admit(&self, user: Option<Arc<str>>, mut request: Request, next: Next) -> Response {
        let arrival = self.arrival(&request);
        let peer = arrival.client;
        let is_exempt = user.is_some() && has_own_token(request.headers()) && self.allows_any_origin();
        if !is_exempt && is_foreign_page(&self.allow_origins, request.headers()) {
            audit::refuse(AuthError::Forbidden);
            return failure(StatusCode::FORBIDDEN, FOREIGN_PAGE);
        }
        if user.is_none() && may_be_browser(peer, request.headers()) && !self.is_this_machine(&request) {
            audit::refuse(AuthError::Forbidden);
            return failure(StatusCode::FORBIDDEN, FOREIGN_HOST);
        }
        audit::admit(user.as_deref());
        let is_local = peer.ip().to_canonical().is_loopback();
        let has_privileged_address = self.privileged_networks.iter().any(|range| range.contains(peer.ip()));
        let media_needs_login = !is_local && !has_privileged_address && !self.is_media_open(&arrival);
        request.extensions_mut().insert(User { name: user, has_privileged_address, media_needs_login });
        let mut response = next.run(request).await;
        if is_exempt {
            response.extensions_mut().insert(TokenAuthenticated);
        }
        response
    }

    /// Whether `Host` names this machine. With DNS rebinding, a page can point its own name at the loopback address
    /// and become same-origin with the API. That is impossible with a literal IP address.
    fn is_this_machine(&self, request: &Request) -> bool {
        let Some(host) = request.headers().get(HOST) else { return true };
        let Some(host) = host.to_str().ok().and_then(|host| host.parse::<Authority>().ok()) else { return false };
        let name = host.host().trim_end_matches('.').to_ascii_lowercase();
        let named = |origin: &String| origin.split_once("://").is_some_and(|(_, at)| at == host.as_str() || at == name);
        name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
            || name == "localhost"
            || name.ends_with(".localhost")
            || self.hosts.iter().any(|known| known.eq_ignore_ascii_case(&name))
            || self.allow_origins.iter().any(named)
    }

    /// Whether `*` is listed, which admits the pages that send a token.
    fn allows_any_origin(&self) -> bool {
        self.allow_origins.iter().any(|pattern| pattern == "*")
    }
}

/// Whether the client itself has sent a bearer token. Browsers add saved passwords and cookies to the requests of any
/// page, and a proxy for single sign-on turns such a cookie into a token.
fn has_own_token(headers: &HeaderMap) -> bool {
    let scheme = text(headers, &AUTHORIZATION).get(..6);
    scheme.is_some_and(|scheme| scheme.eq_ignore_ascii_case("bearer")) && !headers.contains_key(COOKIE)
}

/// Whether a preflight request announces an `Authorization` header.
fn announces_credentials(headers: &HeaderMap) -> bool {
    let names = headers.get(ACCESS_CONTROL_REQUEST_HEADERS).and_then(|names| names.to_str().ok()).unwrap_or_default();
    names.split(',').any(|name| name.trim().eq_ignore_ascii_case("authorization"))
}

/// Adds CORS headers and answers preflight requests.
pub(super) async fn cross_origin(State(rules): State<Arc<AccessRules>>, request: Request, next: Next) -> Response {
    let is_preflight =
        request.method() == Method::OPTIONS && request.headers().contains_key(ACCESS_CONTROL_REQUEST_METHOD);
    let origin = request.headers().get(ORIGIN).cloned();
    let announces_token = is_preflight && announces_credentials(request.headers());
    let mut response = if is_preflight { preflight() } else { next.run(request).await };
    let has_token = announces_token || response.extensions().get::<TokenAuthenticated>().is_some();
    let headers = response.headers_mut();
    headers.insert(VARY, HeaderValue::from_static("Origin"));
    headers.insert("cross-origin-resource-policy", HeaderValue::from_static("same-origin"));
    let Some(origin) = origin else { return response };
    let is_listed = is_named(&rules.allow_origins, &origin);
    if is_listed || has_token && rules.allows_any_origin() {
        headers.insert("cross-origin-resource-policy", HeaderValue::from_static("cross-origin"));
        headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    }
    // Only a listed origin may use the browser's cookies and saved passwords.
    if is_listed {
        headers.insert(ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
    }
    response
}

fn preflight() -> Response {
    let headers = [
        (ACCESS_CONTROL_ALLOW_METHODS, "OPTIONS, GET, POST, PATCH, DELETE"),
        (ACCESS_CONTROL_ALLOW_HEADERS, "Authorization, Content-Type, If-Match, Idempotency-Key"),
    ];
    (StatusCode::NO_CONTENT, headers).into_response()
}
