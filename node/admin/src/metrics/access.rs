//! Access control for scrapes.
//!
//! As in the API, an address is weak evidence: a local proxy forwards anybody's requests, and a browser sends those of
//! any open page.

use std::net::{IpAddr, SocketAddr};

use hyper::Method;
use hyper::header::{AUTHORIZATION, AsHeaderName, HOST, HeaderName, HeaderValue, ORIGIN, USER_AGENT};
use hyper::http::request::Parts;
use hyper::http::uri::Authority;
use weft_config::network::IpRange;
use weft_proto::credentials::ClientCredentials;
use weft_serve::audit::AuditTrail;
use weft_serve::auth::web::is_named;
use weft_serve::auth::{Action, AuthDecision, AuthError, AuthRequest, Authenticator, Credentials};
use weft_serve::http;
use weft_serve::io::telemetry::refusals::RefusedClient;

/// The settings that access checks use.
pub(super) struct ScrapeRules {
    pub(super) allow_origins: Vec<String>,
    pub(super) trusted_proxies: Vec<IpRange>,
    pub(super) client_address_header: Option<HeaderName>,
}

/// The reason why a scrape is refused.
#[derive(Debug, thiserror::Error)]
pub(super) enum ScrapeRefusal {
    #[error("{0}; metrics need the permission `metrics`, which by default only this machine has")]
    Auth(AuthError),
    #[error("a browser without a user must ask for metrics at localhost or an IP address")]
    ForeignHost,
}

impl ScrapeRules {
    /// Authorizes a request. Returns whether a user authenticated with a token. A proxy may make one from a cookie, but
    /// no response has `Access-Control-Allow-Credentials`, so a page that sends cookies cannot read it.
    pub(super) async fn check(
        &self,
        authenticator: &dyn Authenticator,
        audit: &AuditTrail,
        request: &Parts,
        peer: SocketAddr,
    ) -> Result<bool, ScrapeRefusal> {
        let (authorization, user_agent) = (text(request, AUTHORIZATION), text(request, USER_AGENT));
        let shown = ClientCredentials::from_header(authorization);
        // The default user has no metrics.
        let header = self.client_address_header.as_ref();
        let trust = http::ProxyTrust { proxies: &self.trusted_proxies, header, admits_by_address: false };
        let peer = trust.admin_client(peer, request.version, &request.headers);
        let question = AuthRequest {
            action: Action::Metrics,
            path: None,
            query: request.uri.query().unwrap_or_default(),
            protocol: "",
            peer,
            credentials: shown.as_ref().map(Credentials::from),
            id: None,
            user_agent,
            needs_login: false,
        };
        let refusal = match authenticator.check(&question).await {
            AuthDecision::Refuse(error) => {
                audit.record_refusal(&question, "", error);
                ScrapeRefusal::Auth(error)
            }
            AuthDecision::Allow { user: None, .. } if user_agent.starts_with("Mozilla/") && may_be_rebound(request) => {
                ScrapeRefusal::ForeignHost
            }
            AuthDecision::Allow { user, .. } => {
                let is_token = authorization.get(..6).is_some_and(|scheme| scheme.eq_ignore_ascii_case("bearer"));
                return Ok(user.is_some() && is_token);
            }
        };
        RefusedClient { who: "metrics client", protocol: "HTTP", path: "/metrics", peer }.log(&refusal);
        Err(refusal)
    }

    /// The request's origin, if its pages may read the answer (CORS).
    pub(super) fn allowed_origin(&self, request: &Parts, has_token: bool) -> Option<HeaderValue> {
        let allows_any =
            (has_token || request.method == Method::OPTIONS) && self.allow_origins.iter().any(|origin| origin == "*");
        request.headers.get(ORIGIN).filter(|origin| allows_any || is_named(&self.allow_origins, origin)).cloned()
    }
}

/// Whether the host could be a DNS rebinding attack. A page can point its own name here, but not an IP or `localhost`.
fn may_be_rebound(request: &Parts) -> bool {
    let is_fixed = |host: &str| host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    request.headers.contains_key(HOST) && !text(request, HOST).parse::<Authority>().is_ok_and(|at| is_fixed(at.host()))
}

fn text(request: &Parts, name: impl AsHeaderName) -> &str {
    request.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}
