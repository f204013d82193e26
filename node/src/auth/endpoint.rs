//! `authMethod: http`: an endpoint decides, and its answers are kept for a short time.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::{Method, StatusCode};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use uuid::Uuid;

use super::client::AuthServerClient;
use super::{AuthError, AuthRequest, Credentials, RecentMap};
use crate::config::auth::{EndpointConfig, StoredSecret};
use crate::limits::AUTH_RECHECKS_MAX;
use crate::worker::admission::Admission;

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

/// The endpoint of one configuration.
pub(super) struct AuthEndpoint {
    pub(super) recheck_interval: Option<Duration>,
    client: AuthServerClient,
    cache_duration: Duration,
    /// When it last said yes. Apart from the refusals, so that strangers cannot crowd these out.
    allowed: Mutex<RecentMap<[u8; 32], Instant>>,
    denied: Mutex<RecentMap<[u8; 32], Instant>>,
    rechecks: Semaphore,
}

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

    pub(super) const fn has_credentials(&self) -> bool {
        !self.user.is_empty() || !self.token.is_empty()
    }

    /// Sessions that differ only in their id share an answer. A page that comes before them does not hide the first one's id.
    fn cache_key(&self) -> [u8; 32] {
        StoredSecret::sha256(&Self { id: self.id.map(|_| Uuid::nil()), ..self.clone() }.to_json())
    }

    fn to_json(&self) -> String {
        serde_json::to_string(self).expect("a struct of texts serializes")
    }
}

impl AuthEndpoint {
    pub(super) fn new(config: &EndpointConfig) -> Self {
        Self {
            recheck_interval: config.recheck_interval,
            client: AuthServerClient::new(&config.server),
            cache_duration: config.cache_duration,
            allowed: Mutex::default(),
            denied: Mutex::default(),
            rechecks: Semaphore::new(AUTH_RECHECKS_MAX),
        }
    }

    /// Whether a new client may come in.
    pub(super) async fn allows(
        &self,
        request: &EndpointRequest,
        admission: &Arc<Admission>,
    ) -> Result<bool, AuthError> {
        let key = request.cache_key();
        for (cache, answer) in [(&self.allowed, true), (&self.denied, false)] {
            if cache.lock().get(&key).is_some_and(|at| at.elapsed() < self.cache_duration) {
                return Ok(answer);
            }
        }
        let _waiting = admission.wait(request.ip).ok_or(AuthError::Busy)?;
        match self.post(request).await? {
            Some(answer) => Ok(answer),
            // Simple endpoints crash on an empty user, and clients show theirs only after a refusal.
            None if !request.has_credentials() => Ok(false),
            None => Err(AuthError::Unavailable),
        }
    }

    /// Whether the endpoint now refuses a session that it has let in. One that fails or hangs refuses nobody.
    pub(super) async fn revokes(&self, request: &EndpointRequest) -> bool {
        let _slot = self.rechecks.acquire().await;
        self.post(request).await == Ok(Some(false))
    }

    /// Asks, and remembers the answer. `None` for a status that is about the server and not the client.
    async fn post(&self, request: &EndpointRequest) -> Result<Option<bool>, AuthError> {
        let status = self.client.send(Method::POST, request.to_json().into()).await?.status();
        if status.is_server_error() || matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::REQUEST_TIMEOUT) {
            self.client.failed(format_args!("status {status}"));
            return Ok(None);
        }
        tracing::debug!(%status, action = request.action, path = request.path, "the authentication server answered");
        let (key, is_allowed) = (request.cache_key(), status.is_success());
        let (now, before) = if is_allowed { (&self.allowed, &self.denied) } else { (&self.denied, &self.allowed) };
        before.lock().remove(&key);
        now.lock().insert(key, Instant::now());
        Ok(Some(is_allowed))
    }
}
