//! `authMethod: http`: an external endpoint decides. Its responses are cached only if that is configured.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::{Method, StatusCode};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use uuid::Uuid;
use weft_config::auth::{EndpointConfig, StoredSecret};

use super::client::AuthServerClient;
use super::delegation::CallAuthEndpoint;
use super::listed_paths::ListedPaths;
use super::reply::EndpointReply;
use super::{Action, AuthError, AuthRequest, Credentials, RecentMap};
use crate::io::worker::admission::Admission;
use crate::limits::AUTH_RECHECKS_MAX;
use crate::uplink::Uplink;

/// The body of the POST, as MediaMTX sends it.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EndpointRequest {
    ip: IpAddr,
    user: String,
    password: String,
    token: String,
    action: String,
    path: String,
    protocol: String,
    id: Option<Uuid>,
    query: String,
    user_agent: String,
}

/// The endpoint's decision on one request.
#[derive(Clone, Debug, PartialEq)]
enum Verdict {
    Allow(EndpointReply),
    Deny(Option<Arc<ListedPaths>>),
    /// The status reports a server problem, not a decision about the client.
    ServerError,
}

/// The endpoint of one configuration.
pub(super) struct AuthEndpoint {
    pub(super) recheck_interval: Option<Duration>,
    pub(super) client: AuthServerClient,
    pub(super) listed_paths: usize,
    cache_duration: Duration,
    has_stream_keys: bool,
    /// Separate from `denied`, so that unauthenticated clients cannot evict these entries.
    allowed: Mutex<RecentMap<[u8; 32], (Instant, Verdict)>>,
    denied: Mutex<RecentMap<[u8; 32], (Instant, Verdict)>>,
    /// The decisions behind lists of paths, which pages request every few seconds.
    listed: Mutex<RecentMap<[u8; 32], (Instant, Verdict)>>,
    rechecks: Semaphore,
}

/// How long a decision is reused for lists. Sessions are checked by themselves.
const LISTED_DURATION: Duration = Duration::from_secs(60);

impl EndpointRequest {
    pub(super) fn new(request: &AuthRequest<'_>) -> Self {
        let (user, password) = match request.credentials {
            Some(Credentials::Password { user, password }) => (user, password),
            _ => ("", ""),
        };
        Self {
            ip: request.peer.ip().to_canonical(),
            user: user.to_owned(),
            password: password.to_owned(),
            token: request.token().unwrap_or_default(),
            action: request.action.as_str().to_owned(),
            path: request.path.map(ToString::to_string).unwrap_or_default(),
            protocol: request.protocol.to_ascii_lowercase(),
            id: request.id,
            query: request.query.to_owned(),
            user_agent: request.user_agent.to_owned(),
        }
    }

    /// The same client's request for another access.
    pub(super) fn for_access(&self, access: &super::Access<'_>) -> Self {
        // The protocol that the console's player falls back to. Playback and the API have none.
        let protocol = if access.action == Action::Read { "hls" } else { "" };
        let path = access.path.map(ToString::to_string).unwrap_or_default();
        Self { action: access.action.as_str().to_owned(), path, protocol: protocol.to_owned(), ..self.clone() }
    }

    pub(super) fn without_credentials(&self) -> Self {
        Self { user: String::new(), password: String::new(), token: String::new(), ..self.clone() }
    }

    pub(super) const fn has_credentials(&self) -> bool {
        !self.user.is_empty() || !self.token.is_empty()
    }

    pub(super) fn credentials(&self) -> Option<Credentials<'_>> {
        self.has_credentials().then(|| match self.user.as_str() {
            "" => Credentials::Token(&self.token),
            user => Credentials::Password { user, password: &self.password },
        })
    }

    pub(super) fn path(&self) -> &str {
        &self.path
    }

    pub(super) fn query(&self) -> &str {
        &self.query
    }

    /// Sessions that differ only in their id share a cache entry. Requests without an id, such as page loads, have a
    /// separate entry, so the endpoint still sees the first session's id.
    fn cache_key(&self) -> [u8; 32] {
        StoredSecret::sha256(&Self { id: self.id.map(|_| Uuid::nil()), ..self.clone() }.to_json())
    }

    pub(super) fn to_json(&self) -> String {
        serde_json::to_string(self).expect("a struct of strings serializes")
    }
}

impl AuthEndpoint {
    pub(super) fn new(config: &EndpointConfig, uplink: &Uplink) -> Self {
        Self {
            recheck_interval: config.recheck_interval,
            client: AuthServerClient::new(&config.server, uplink),
            listed_paths: config.listed_paths,
            cache_duration: config.cache_duration,
            has_stream_keys: config.has_stream_keys,
            allowed: Mutex::default(),
            denied: Mutex::default(),
            listed: Mutex::default(),
            rechecks: Semaphore::new(AUTH_RECHECKS_MAX),
        }
    }

    /// Whether the endpoint has recently accepted this request, or does so now.
    pub(super) async fn would_admit(
        &self,
        request: &EndpointRequest,
        admission: &Arc<Admission>,
    ) -> Result<bool, AuthError> {
        Ok(matches!(self.recent_verdict(request, admission).await?, Verdict::Allow(_)))
    }

    /// The paths that the endpoint lists in its refusal of this request.
    pub(super) async fn paths_of(
        &self,
        request: &EndpointRequest,
        admission: &Arc<Admission>,
    ) -> Result<Option<Arc<ListedPaths>>, AuthError> {
        Ok(if let Verdict::Deny(paths) = self.recent_verdict(request, admission).await? { paths } else { None })
    }

    /// The user that the endpoint names for this request, when it accepts it or lists paths.
    pub(super) async fn user_of(
        &self,
        request: &EndpointRequest,
        admission: &Arc<Admission>,
    ) -> Result<Option<Arc<str>>, AuthError> {
        Ok(match self.recent_verdict(request, admission).await? {
            Verdict::Allow(reply) => reply.user,
            Verdict::Deny(Some(listed)) => listed.user(),
            Verdict::Deny(None) | Verdict::ServerError => None,
        })
    }

    /// Authenticates a new client; `None` means refused.
    pub(super) async fn admit(
        &self,
        request: &EndpointRequest,
        admission: &Arc<Admission>,
    ) -> Result<Option<EndpointReply>, AuthError> {
        Ok(if let Verdict::Allow(reply) = self.verdict(request, admission).await? { Some(reply) } else { None })
    }

    async fn recent_verdict(
        &self,
        request: &EndpointRequest,
        admission: &Arc<Admission>,
    ) -> Result<Verdict, AuthError> {
        let key = request.cache_key();
        let known = self.listed.lock().get(&key).filter(|(at, _)| at.elapsed() < LISTED_DURATION).cloned();
        if let Some((_, verdict)) = known {
            return Ok(verdict);
        }
        let verdict = self.verdict(request, admission).await?;
        self.listed.lock().insert(key, (Instant::now(), verdict.clone()));
        Ok(verdict)
    }

    async fn verdict(&self, request: &EndpointRequest, admission: &Arc<Admission>) -> Result<Verdict, AuthError> {
        let verdict = match self.cached(request) {
            Some(verdict) => verdict,
            None => {
                let _waiting = admission.wait(request.ip).ok_or(AuthError::Busy)?;
                self.post(request).await?
            }
        };
        match verdict {
            // Simple endpoints crash on an empty user, and clients send credentials only after a refusal.
            Verdict::ServerError if !request.has_credentials() && !self.is_stream_key(request) => {
                Ok(Verdict::Deny(None))
            }
            Verdict::ServerError => Err(AuthError::Unavailable),
            verdict => Ok(verdict),
        }
    }

    /// Whether the endpoint now refuses a session that it accepted earlier. Errors and timeouts revoke nothing.
    pub(super) async fn revokes(&self, request: &EndpointRequest) -> bool {
        let _slot = self.rechecks.acquire().await;
        matches!(self.post(request).await, Ok(Verdict::Deny(_)))
    }

    /// Whether the request's path is a secret.
    pub(super) fn is_stream_key(&self, request: &EndpointRequest) -> bool {
        self.has_stream_keys && request.action == Action::Publish.as_str()
    }

    fn cached(&self, request: &EndpointRequest) -> Option<Verdict> {
        let key = (!self.cache_duration.is_zero()).then(|| request.cache_key())?;
        let (at, verdict) = [&self.allowed, &self.denied].iter().find_map(|cache| cache.lock().get(&key).cloned())?;
        (at.elapsed() < self.cache_duration).then_some(verdict)
    }

    async fn post(&self, request: &EndpointRequest) -> Result<Verdict, AuthError> {
        let delegated = || CallAuthEndpoint(request.clone());
        let response = self.client.send_or_delegate((Method::POST, request.to_json().into()), delegated).await?;
        let (status, is_stream_key) = (response.status(), self.is_stream_key(request));
        if status.is_server_error() || matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::REQUEST_TIMEOUT) {
            self.client.failed(format_args!("status {status}"));
            return Ok(Verdict::ServerError);
        }
        let path = (!is_stream_key).then_some(&request.path);
        tracing::debug!(%status, action = request.action, path, "the authentication server answered");
        let verdict = if status.is_success() {
            let is_publisher = request.action == Action::Publish.as_str();
            let reply = EndpointReply::parse(response.body(), is_publisher, is_stream_key);
            Verdict::Allow(reply.map_err(|why| self.client.failed(why))?)
        } else if request.action == Action::Api.as_str() {
            Verdict::Deny(ListedPaths::parse(response.body()).map(Arc::new))
        } else {
            Verdict::Deny(None)
        };
        if !self.cache_duration.is_zero() {
            let (key, caches) = (request.cache_key(), (&self.allowed, &self.denied));
            let (current, outdated) = if status.is_success() { caches } else { (caches.1, caches.0) };
            outdated.lock().remove(&key);
            current.lock().insert(key, (Instant::now(), verdict.clone()));
        }
        Ok(verdict)
    }
}
