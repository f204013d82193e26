//! The node's authenticator: asks the configured method, behind the throttle, and counts.

use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::Instant;
use utoipa::ToSchema;
use weft_cluster::metrics::DurationHistogram;

use super::endpoint::{AuthEndpoint, EndpointRequest};
use super::policy::{AuthPolicy, Verifier, lease};
use super::throttle::Throttle;
use super::users::{Argon2Pool, UserLookup};
use super::{
    Action, AuthDecision, AuthError, AuthRequest, Authenticator, Credentials, Grant, Lease, jwt, local_token, same,
};
use crate::config::auth::{Access, AuthConfig, UserConfig};
use crate::worker::admission::Admission;

/// Enforces an [`AuthConfig`].
pub struct AuthManager {
    policy: watch::Sender<Arc<AuthPolicy>>,
    admission: Arc<Admission>,
    local_token: Option<String>,
    throttle: Throttle,
    argon2: Argon2Pool,
    counters: Mutex<AuthCounters>,
    durations: DurationHistogram,
}

/// Checks of credentials since the node's start.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct AuthCounters {
    /// They were accepted.
    pub accepted: u64,
    /// They were wrong, or lacked the permission.
    pub failed: u64,
    /// They were not judged, because too many had failed.
    pub throttled: u64,
    /// They were not judged, because too many clients were waiting.
    pub busy: u64,
    /// The authentication server failed.
    pub unavailable: u64,
    /// Clients that wait for a decision now.
    pub waiting: u32,
}

/// The user, if credentials have decided, and the reason.
type VerifyResult = Result<(Option<Arc<str>>, Grant), AuthError>;

impl AuthManager {
    /// Clients that wait for a decision are counted in `admission`.
    pub fn new(config: AuthConfig, admission: Arc<Admission>, local_token: Option<String>) -> Self {
        Self {
            policy: watch::Sender::new(AuthPolicy::new(config)),
            admission,
            local_token,
            throttle: Throttle::default(),
            argon2: Argon2Pool::default(),
            counters: Mutex::default(),
            durations: DurationHistogram::new("weft_auth_duration_seconds", "Time to decide on a client's access."),
        }
    }

    /// Goes on with another configuration, and revokes the leases that it does not uphold.
    pub fn reconfigure(&self, config: &AuthConfig) {
        if self.policy.borrow().config != *config {
            self.policy.send_replace(AuthPolicy::new(config.clone()));
        }
    }

    /// Forgets the issuers' keys and the endpoint's answers.
    pub fn refresh(&self) {
        self.policy.send_modify(|policy| *policy = AuthPolicy::new(policy.config.clone()));
    }

    /// What it has counted.
    pub fn counters(&self) -> AuthCounters {
        AuthCounters { waiting: self.admission.waiting(), ..*self.counters.lock() }
    }

    /// How long its decisions took.
    pub const fn durations(&self) -> &DurationHistogram {
        &self.durations
    }

    async fn decide(&self, request: &AuthRequest<'_>) -> VerifyResult {
        let (policy, access) = (self.policy.borrow().clone(), request.access());
        let is_open = policy.config.allows_anonymous(&access);
        let verified = match &policy.verifier {
            // Also where everybody may: a name shows in lists, and may do more in the API.
            Verifier::Users(users) if !is_open || users.iter().any(|user| user.rule.allows(&access)) => {
                self.find_user(users, request).await
            }
            Verifier::Endpoint(_) if policy.config.needs_explicit_api(&access) => Err(AuthError::ApiClosed),
            Verifier::Endpoint(endpoint) if !is_open => Box::pin(self.ask_endpoint(endpoint, request)).await,
            Verifier::Jwt(issuers) if !is_open => {
                let token = request.token().ok_or(AuthError::NoCredentials)?;
                jwt::verify(issuers, &token, &access, &self.admission).await.map(|(user, grant)| (Some(user), grant))
            }
            _ => Err(AuthError::NoCredentials),
        };
        self.count(&verified);
        if is_open { verified.or(Ok((None, Grant::Anonymous))) } else { verified }
    }

    async fn find_user(&self, users: &[UserConfig], request: &AuthRequest<'_>) -> VerifyResult {
        let named = request.credentials.as_ref().filter(|credentials| !credentials.user().is_empty());
        let (credentials, access) = (named.ok_or(AuthError::NoCredentials)?, request.access());
        let attempt = &self.throttle.attempt(access.address, credentials, "");
        let lookup = UserLookup { access, credentials, attempt, argon2: &self.argon2, admission: &self.admission };
        let user = attempt.run(lookup.find(users)).await?;
        // The API shows the names of its users, so there a name alone proves nothing.
        let is_proven = user.password.is_some() || request.action != Action::Api;
        Ok((is_proven.then(|| credentials.user().into()), Grant::User(user.revision)))
    }

    async fn ask_endpoint(&self, endpoint: &AuthEndpoint, request: &AuthRequest<'_>) -> VerifyResult {
        let body = Arc::new(EndpointRequest::new(request));
        let grant = Grant::Endpoint(Some(body.clone()));
        let Some(credentials) = request.credentials.as_ref().filter(|_| body.has_credentials()) else {
            let is_allowed = endpoint.allows(&body, &self.admission).await?;
            return is_allowed.then_some((None, grant)).ok_or(AuthError::NoCredentials);
        };
        let verify = async {
            // A user of the API may set commands. An endpoint that lets this address in anyway vouches for no user.
            let anonymous = || EndpointRequest::new(&AuthRequest { credentials: None, query: "", ..request.clone() });
            let is_anybody = request.action == Action::Api && endpoint.allows(&anonymous(), &self.admission).await?;
            let user = (!is_anybody).then(|| credentials.user().into());
            endpoint.allows(&body, &self.admission).await?.then_some((user, grant)).ok_or(AuthError::Denied)
        };
        self.throttle.attempt(request.peer.ip(), credentials, request.query).run(verify).await
    }

    fn count(&self, verified: &VerifyResult) {
        match verified {
            Ok(_) => self.counters.lock().accepted += 1,
            // Most clients ask without credentials first.
            Err(AuthError::NoCredentials) => {}
            Err(AuthError::Throttled) => self.counters.lock().throttled += 1,
            Err(AuthError::Busy) => self.counters.lock().busy += 1,
            Err(AuthError::Unavailable) => self.counters.lock().unavailable += 1,
            Err(_) => self.counters.lock().failed += 1,
        }
    }
}

#[async_trait]
impl Authenticator for AuthManager {
    async fn check(&self, request: &AuthRequest<'_>) -> AuthDecision {
        if let (Action::Api, Some(Credentials::Token(shown))) = (request.action, &request.credentials)
            && self.local_token.as_ref().is_some_and(|token| same(token.as_bytes(), shown.as_bytes()))
        {
            return AuthDecision::Allow { user: Some(local_token::USER.into()), lease: None };
        }
        let begun = Instant::now();
        let decision = self.decide(request).await;
        // Scrapes would drown the clients of a quiet node.
        if request.action != Action::Metrics {
            self.durations.observe(begun.elapsed());
        }
        match decision {
            Ok((user, grant)) => {
                let lease = lease(self.policy.subscribe(), grant, &request.access(), Some(Instant::now()));
                AuthDecision::Allow { user, lease: Some(lease) }
            }
            Err(error) => AuthDecision::Refuse(error),
        }
    }

    fn resume(&self, grant: Grant, access: &Access<'_>) -> Option<Lease> {
        let holds = self.policy.borrow().upholds(&grant, access);
        holds.then(|| lease(self.policy.subscribe(), grant, access, None))
    }
}
