//! The node's authenticator: applies the throttle, runs the configured method, and counts the results.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use utoipa::ToSchema;
use weft_cluster::metrics::DurationHistogram;
use weft_config::auth::{Access, AccessLink, AuthConfig, JoinPrecaution, UserConfig};
use weft_config::network::{IpRange, PRIVATE_CLIENT, is_private};
use weft_proto::id::PathName;

use super::endpoint::{AuthEndpoint, EndpointRequest};
use super::policy::{AuthPolicy, Verifier, lease};
use super::reply::EndpointReply;
use super::throttle::Throttle;
use super::users::{Argon2Pool, UserLookup};
use super::{
    Action, AuthDecision, AuthError, AuthRequest, Authenticator, Credentials, Grant, Lease, constant_time_eq, jwt,
    local_token,
};
use crate::io::worker::admission::Admission;
use crate::uplink::Uplink;

/// How long a client waits for the first configuration of a cluster.
const HOLD_MAX: Duration = Duration::from_secs(5);

/// Enforces an [`AuthConfig`].
pub struct AuthManager {
    pub(super) policy: watch::Sender<Arc<AuthPolicy>>,
    pub(super) admission: Arc<Admission>,
    pub(super) uplink: Uplink,
    local_token: Option<String>,
    pub(super) throttle: Throttle,
    pub(super) argon2: Argon2Pool,
    counters: Mutex<AuthCounters>,
    durations: DurationHistogram,
}

/// Counters of credential checks since the node started.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct AuthCounters {
    /// Checks that succeeded.
    pub accepted: u64,
    /// Checks that failed because of wrong credentials or a missing permission.
    pub failed: u64,
    /// Attempts refused unchecked after too many failures.
    pub throttled: u64,
    /// Attempts refused unchecked because too many clients were waiting.
    pub busy: u64,
    /// Checks that failed because the authentication server was unavailable.
    pub unavailable: u64,
    /// Clients currently waiting for a decision.
    pub waiting: u32,
}

/// An accepted client.
pub(super) struct Verified {
    /// Set if the client was accepted on its credentials.
    pub(super) user: Option<Arc<str>>,
    pub(super) grant: Grant,
    /// The public path of a stream key.
    path: Option<PathName>,
    /// The endpoint's `maxPublishBitrate`.
    bitrate_max: Option<u64>,
}

impl Verified {
    pub(super) const fn new(user: Option<Arc<str>>, grant: Grant) -> Self {
        Self { user, grant, path: None, bitrate_max: None }
    }
}

pub(super) type VerifyResult = Result<Verified, AuthError>;

impl AuthManager {
    /// Clients that wait for a decision are counted in `admission`.
    pub fn new(config: AuthConfig, admission: Arc<Admission>, local_token: Option<String>) -> Self {
        Self::with_uplink(config, admission, local_token, Uplink::default())
    }

    /// Like [`Self::new`], for a node that may be an edge.
    pub fn with_uplink(
        config: AuthConfig,
        admission: Arc<Admission>,
        local_token: Option<String>,
        uplink: Uplink,
    ) -> Self {
        Self {
            policy: watch::Sender::new(Arc::new(AuthPolicy::new(config, &uplink))),
            admission,
            uplink,
            local_token,
            throttle: Throttle::default(),
            argon2: Argon2Pool::default(),
            counters: Mutex::default(),
            durations: DurationHistogram::new("weft_auth_duration_seconds", "Time to decide on a client's access."),
        }
    }

    /// Switches to a new configuration and revokes the leases that it no longer allows.
    pub fn reconfigure(&self, config: &AuthConfig) {
        if self.policy.borrow().config != *config {
            self.policy.send_modify(|policy| *policy = policy.followed_by(config.clone(), &self.uplink));
        }
    }

    /// Clears the cached issuer keys and endpoint responses.
    pub fn refresh(&self) {
        self.policy.send_modify(|policy| *policy = policy.refreshed(&self.uplink));
    }

    /// A snapshot of the counters.
    pub fn counters(&self) -> AuthCounters {
        AuthCounters { waiting: self.admission.waiting(), ..*self.counters.lock() }
    }

    /// The networks whose clients were recently refused because only private ones get in without a login.
    pub fn refused_networks(&self) -> Vec<IpRange> {
        self.policy.borrow().refused_networks.recent(Instant::now())
    }

    /// The histogram of decision times.
    pub const fn durations(&self) -> &DurationHistogram {
        &self.durations
    }

    pub(super) fn has_local_token(&self, request: &AuthRequest<'_>) -> bool {
        let (Action::Api, Some(Credentials::Token(shown))) = (request.action, &request.credentials) else {
            return false;
        };
        self.local_token.as_ref().is_some_and(|token| constant_time_eq(token.as_bytes(), shown.as_bytes()))
    }

    /// Returns the policy, once it can decide on this action.
    async fn policy_for(&self, action: Action) -> Result<Arc<AuthPolicy>, AuthError> {
        let can_decide = |policy: &Arc<AuthPolicy>| {
            policy.config.precaution != Some(JoinPrecaution::HoldClients) || !action.has_path()
        };
        let mut policies = self.policy.subscribe();
        let is_held = !can_decide(&policies.borrow());
        if is_held && Box::pin(timeout(HOLD_MAX, policies.wait_for(can_decide))).await.is_err() {
            return Err(AuthError::Busy);
        }
        Ok(policies.borrow().clone())
    }

    async fn decide(&self, request: &AuthRequest<'_>) -> VerifyResult {
        let policy = self.policy_for(request.action).await?;
        if request.needs_login {
            let verified = Box::pin(self.verify_login(&policy, request)).await;
            self.count(&verified);
            return verified;
        }
        let is_open = policy.config.allows_anonymous(&request.access());
        let verified = self.verify(&policy, request, is_open).await;
        self.count(&verified);
        if is_open {
            return verified.or(Ok(Verified::new(None, Grant::Anonymous)));
        }
        note_outsider(&policy, request, &verified);
        verified
    }

    /// With `is_open`, only links and internal users are checked.
    pub(super) async fn verify(&self, policy: &AuthPolicy, request: &AuthRequest<'_>, is_open: bool) -> VerifyResult {
        let (users, access) = (policy.config.users(), request.access());
        // A link's token is too long to guess, and is never passed to another server.
        if let Some(id) = request.link() {
            let link = policy.config.link(id).ok_or(AuthError::LinkOver)?;
            let verified = Verified::new(Some(AccessLink::session_user(id).into()), Grant::Link(id));
            return link.allows(&access).then_some(verified).ok_or(AuthError::Forbidden);
        }
        if let Some(id) = request.saved_login() {
            let (login, entries) = policy.config.saved_login(id).ok_or(AuthError::SessionOver)?;
            if !entries.iter().any(|user| user.rule.allows(&access)) {
                return Err(AuthError::Forbidden);
            }
            return Ok(Verified::new(Some(login.user.as_str().into()), Grant::Login(id)));
        }
        // Users are checked even for open actions: the name appears in lists, and may have more rights in the API.
        if (!is_open || users.iter().any(|user| user.rule.allows(&access)))
            && let Some(verified) = self.find_user(users, request, matches!(policy.verifier, Verifier::Users)).await?
        {
            return Ok(verified);
        }
        match policy.verifier_for(request) {
            Verifier::Endpoint(_) if policy.config.needs_explicit_api(&access) => Err(AuthError::ApiClosed),
            Verifier::Endpoint(_) if policy.config.withholds_from_endpoint(access.action) => Err(AuthError::Forbidden),
            Verifier::Endpoint(endpoint) if !is_open => Box::pin(self.ask_endpoint(endpoint, request)).await,
            Verifier::Jwt if !is_open => {
                let token = request.token().ok_or(AuthError::NoCredentials)?;
                let (user, grant) = jwt::verify(policy, &token, &access, &self.admission).await?;
                Ok(Verified::new(Some(user), grant))
            }
            _ => Err(AuthError::NoCredentials),
        }
    }

    /// `None` leaves the decision to the endpoint or the JWT issuers. A listed user's password is never passed to them.
    async fn find_user(
        &self,
        users: &[UserConfig],
        request: &AuthRequest<'_>,
        is_only_method: bool,
    ) -> Result<Option<Verified>, AuthError> {
        let Some(credentials) = request.credentials.as_ref().filter(|credentials| !credentials.user().is_empty())
        else {
            return Ok(None);
        };
        let access = request.access();
        let attempt = &self.throttle.attempt(access.address, credentials, "");
        let lookup = UserLookup { access, credentials, attempt, manager: self };
        if !is_only_method && !lookup.is_listed(users).await? {
            return Ok(None);
        }
        let user = attempt.run(lookup.find(users)).await?;
        // The API exposes user names, so a name alone proves nothing there.
        let is_proven = user.password.is_some() || request.action != Action::Api;
        let name = is_proven.then(|| credentials.user().into());
        Ok(Some(Verified::new(name, Grant::User(user.revision))))
    }

    async fn ask_endpoint(&self, endpoint: &AuthEndpoint, request: &AuthRequest<'_>) -> VerifyResult {
        let body = Arc::new(EndpointRequest::new(request));
        let ask = async |user: Option<Arc<str>>, refusal: AuthError| {
            let EndpointReply { path, user: named, bitrate_max } =
                endpoint.admit(&body, &self.admission).await?.ok_or(refusal)?;
            // For the API and the metrics, a user lifts the guards against other sites. A name must not do that alone.
            let user = if request.action.has_path() || user.is_some() { named.or(user) } else { None };
            Ok(Verified { user, grant: Grant::Endpoint(Some(body.clone())), path, bitrate_max })
        };
        let credentials = request.credentials.as_ref().filter(|_| body.has_credentials());
        if let Some(key) = request.path.filter(|_| credentials.is_none() && endpoint.is_stream_key(&body)) {
            // A stream key is a secret that can be guessed, like a token.
            let attempt = self.throttle.attempt(request.peer.ip(), &Credentials::Token(key.as_str()), request.query);
            return attempt.run(ask(None, AuthError::Denied)).await;
        }
        let Some(credentials) = credentials else { return ask(None, AuthError::NoCredentials).await };
        let verify = async {
            // An API user may configure commands. If the endpoint also accepts this address anonymously, its approval
            // does not prove the user's identity.
            let anonymous = || EndpointRequest::new(&AuthRequest { credentials: None, query: "", ..request.clone() });
            let is_anybody =
                request.action == Action::Api && endpoint.admit(&anonymous(), &self.admission).await?.is_some();
            ask((!is_anybody).then(|| credentials.user().into()), AuthError::Denied).await
        };
        // Repeats of a wrong password are not counted, so the stream key must be treated as part of the secret.
        let key = request.path.filter(|_| endpoint.is_stream_key(&body)).map_or("", PathName::as_str);
        self.throttle.attempt(request.peer.ip(), credentials, &format!("{key}?{}", request.query)).run(verify).await
    }

    fn count(&self, verified: &VerifyResult) {
        match verified {
            Ok(_) => self.counters.lock().accepted += 1,
            // Most clients try without credentials first.
            Err(AuthError::NoCredentials) => {}
            Err(AuthError::Throttled) => self.counters.lock().throttled += 1,
            Err(AuthError::Busy) => self.counters.lock().busy += 1,
            Err(AuthError::Unavailable | AuthError::NeedsUplink) => self.counters.lock().unavailable += 1,
            Err(_) => self.counters.lock().failed += 1,
        }
    }
}

/// Tells the operator how to admit a client that would have got in from a private network.
fn note_outsider(policy: &AuthPolicy, request: &AuthRequest<'_>, verified: &VerifyResult) {
    let access = request.access();
    let from_inside = Access { address: PRIVATE_CLIENT, ..access };
    let Some(path) = request.path else { return };
    if !policy.config.private_rules().any(|rule| rule.allows(&from_inside)) {
        return;
    }
    if verified.is_ok() {
        return policy.refused_networks.remove(access.address);
    }
    policy.refused_networks.report(request.protocol, path, request.peer, Instant::now());
}

#[async_trait]
impl Authenticator for AuthManager {
    async fn check(&self, request: &AuthRequest<'_>) -> AuthDecision {
        if self.has_local_token(request) {
            return AuthDecision::Allow {
                user: Some(local_token::USER.into()),
                lease: None,
                path: None,
                bitrate_max: None,
            };
        }
        let begun = Instant::now();
        let decision = self.decide(request).await;
        // Scrapes would dominate the histogram on a quiet node.
        if request.action != Action::Metrics {
            self.durations.observe(begun.elapsed());
        }
        match decision {
            Ok(Verified { user, grant, path, bitrate_max }) => {
                let policies = self.policy.subscribe();
                let lease = lease(policies, grant, &request.access(), request.needs_login, Some(Instant::now()));
                AuthDecision::Allow { user, lease: Some(lease), path, bitrate_max }
            }
            Err(error) => AuthDecision::Refuse(error),
        }
    }

    async fn would_allow(&self, request: &AuthRequest<'_>) -> bool {
        let Ok(policy) = self.policy_for(request.action).await else { return false };
        if request.needs_login {
            return Box::pin(self.verify_login(&policy, request)).await.is_ok();
        }
        // An endpoint is not asked about an anonymous client's every page.
        let is_known = request.credentials.is_some() || request.token().is_some();
        policy.config.allows_anonymous(&request.access())
            || is_known && self.verify(&policy, request, false).await.is_ok()
    }

    fn resume(&self, grant: Grant, access: &Access<'_>, needs_login: bool) -> Option<Lease> {
        let holds = self.policy.borrow().upholds(&grant, access, needs_login);
        holds.then(|| lease(self.policy.subscribe(), grant, access, needs_login, None))
    }

    fn admits_sender(&self, path: &PathName, sender: SocketAddr) -> bool {
        let address = sender.ip().to_canonical();
        // Such a source is made for encoders that cannot log in, so having users does not close it to the local ones.
        if is_private(address) {
            return true;
        }
        let policy = self.policy.borrow();
        let is_admitted =
            policy.config.allows_anonymous(&Access { action: Action::Publish, path: Some(path), address });
        if !is_admitted {
            policy.refused_networks.report("UDP", path, sender, Instant::now());
        }
        is_admitted
    }

    fn can_check_proofs(&self) -> bool {
        let is_edge = self.policy.borrow().config.proofs_at_core.is_some();
        !is_edge || self.uplink.is_up()
    }
}
