//! The active authentication configuration, and the revocation of earlier grants.

use std::collections::HashMap;
use std::future::pending;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use weft_config::auth::{Access, AuthConfig, AuthMethod};
use weft_proto::id::PathName;

use super::endpoint::AuthEndpoint;
use super::jwt::{self, JwtIssuer, time_until};
use super::outsiders::RefusedNetworks;
use super::{Action, AuthRequest, Grant, Lease};
use crate::uplink::Uplink;

/// A configuration with its caches and connections. Replaced whenever the configuration changes.
pub(super) struct AuthPolicy {
    pub(super) config: AuthConfig,
    pub(super) verifier: Verifier,
    /// The issuers for `authMethod: jwt` or `authJWTFirst`.
    pub(super) issuers: Arc<[JwtIssuer]>,
    /// The new revisions of users and issuers, by those that they had before this edge gave up its secrets. Without them,
    /// upgrading the last core node would end the sessions here.
    successors: HashMap<u64, u64>,
    /// Starts empty with each configuration, which may admit those networks.
    pub(super) refused_networks: RefusedNetworks,
}

/// The method that checks credentials.
#[derive(Clone)]
pub(super) enum Verifier {
    Users,
    Endpoint(Arc<AuthEndpoint>),
    Jwt,
}

/// Watches a session's grant until it is revoked.
struct LeaseWatch {
    policies: watch::Receiver<Arc<AuthPolicy>>,
    grant: Grant,
    action: Action,
    path: Option<PathName>,
    address: IpAddr,
    needs_login: bool,
    /// When this node last checked the grant.
    checked_at: Option<Instant>,
}

impl Verifier {
    fn new(method: &AuthMethod, uplink: &Uplink) -> Self {
        match method {
            AuthMethod::Internal(_) => Self::Users,
            AuthMethod::Http(endpoint) => Self::Endpoint(Arc::new(AuthEndpoint::new(endpoint, uplink))),
            AuthMethod::Jwt(_) => Self::Jwt,
        }
    }
}

fn issuers(config: &AuthConfig, uplink: &Uplink) -> Arc<[JwtIssuer]> {
    config.issuers().iter().zip(0..).map(|(issuer, position)| JwtIssuer::new(issuer, position, uplink)).collect()
}

impl AuthPolicy {
    pub(super) fn new(config: AuthConfig, uplink: &Uplink) -> Self {
        let verifier = Verifier::new(&config.method, uplink);
        let issuers = issuers(&config, uplink);
        Self { config, verifier, issuers, successors: HashMap::new(), refused_networks: RefusedNetworks::default() }
    }

    /// Returns the same policy without the cached keys and responses.
    pub(super) fn refreshed(&self, uplink: &Uplink) -> Arc<Self> {
        Arc::new(Self { successors: self.successors.clone(), ..Self::new(self.config.clone(), uplink) })
    }

    /// Returns the policy that replaces this one. An unchanged method keeps its caches, because its server may be down.
    pub(super) fn followed_by(&self, config: AuthConfig, uplink: &Uplink) -> Arc<Self> {
        let mut successors = self.successors.clone();
        if self.config.proofs_at_core.is_none() && config.proofs_at_core.is_some() {
            for old in self.config.users() {
                let new = config.users().iter().find(|new| (&new.name, &new.rule) == (&old.name, &old.rule));
                successors.extend(new.map(|new| (old.revision, new.revision)));
            }
            let same = self.config.issuers().iter().zip(config.issuers()).filter(|(old, new)| old.issuer == new.issuer);
            successors.extend(same.map(|(old, new)| (old.revision, new.revision)));
        }
        let is_unchanged = self.config.method == config.method;
        let verifier = if is_unchanged { self.verifier.clone() } else { Verifier::new(&config.method, uplink) };
        let has_same_issuers = self.config.issuers() == config.issuers();
        let issuers = if has_same_issuers { self.issuers.clone() } else { issuers(&config, uplink) };
        Arc::new(Self { config, verifier, issuers, successors, refused_networks: RefusedNetworks::default() })
    }

    /// The method for a client that is no internal user.
    pub(super) fn verifier_for(&self, request: &AuthRequest<'_>) -> &Verifier {
        // Such a token never reaches the endpoint, not even when it is refused. Other tokens may be the endpoint's own.
        let has_issuer = !self.config.first_issuers.is_empty()
            && request.token().is_some_and(|token| jwt::names_issuer(&self.issuers, &token));
        if has_issuer { &Verifier::Jwt } else { &self.verifier }
    }

    /// Whether a grant is still valid, as far as can be determined without contacting a server.
    pub(super) fn upholds(&self, grant: &Grant, access: &Access<'_>, needs_login: bool) -> bool {
        let is_administrator = || self.is_granted(grant, &Access { action: Action::Api, path: None, ..*access });
        self.is_granted(grant, access) || self.config.allows_anonymous(access) && (!needs_login || is_administrator())
    }

    /// Whether a grant allows an access by itself.
    fn is_granted(&self, grant: &Grant, access: &Access<'_>) -> bool {
        let is_same = |known: u64, granted: &u64| known == *granted || self.successors.get(granted) == Some(&known);
        match (grant, &self.verifier) {
            (Grant::User(revision), _) => {
                self.config.users().iter().any(|user| is_same(user.revision, revision) && user.rule.allows(access))
            }
            (Grant::Endpoint(_), _) if self.config.withholds_from_endpoint(access.action) => false,
            (Grant::Endpoint(request), Verifier::Endpoint(endpoint)) => {
                request.is_some() || endpoint.recheck_interval.is_none()
            }
            (Grant::Jwt { issuer, expires, roles }, _) => {
                let has_role = || self.config.roles.iter().any(|role| roles.contains(&role.id) && role.allows(access));
                self.issuers.iter().any(|known| is_same(known.config.revision, issuer))
                    && expires.is_none_or(|at| !time_until(at).is_zero())
                    && (roles.is_empty() || has_role())
            }
            (Grant::Link(id), _) => self.config.link(*id).is_some_and(|link| link.allows(access)),
            (Grant::Login(id), _) => self
                .config
                .saved_login(*id)
                .is_some_and(|(_, entries)| entries.iter().any(|user| user.rule.allows(access))),
            (Grant::LocalToken, _) => access.action == Action::Api,
            _ => false,
        }
    }
}

/// Creates a lease that follows the active policy. Without `checked_at`, a recheck is due immediately.
pub(super) fn lease(
    policies: watch::Receiver<Arc<AuthPolicy>>,
    grant: Grant,
    access: &Access<'_>,
    needs_login: bool,
    checked_at: Option<Instant>,
) -> Lease {
    let portable = match (&grant, &policies.borrow().verifier) {
        // Omit the request, which would make the viewer's token long.
        (Grant::Endpoint(_), Verifier::Endpoint(endpoint)) if endpoint.recheck_interval.is_none() => {
            Grant::Endpoint(None)
        }
        _ => grant.clone(),
    };
    let (action, path, address) = (access.action, access.path.cloned(), access.address);
    Lease::new(portable, LeaseWatch { policies, grant, action, path, address, needs_login, checked_at }.revoked())
}

impl LeaseWatch {
    async fn revoked(mut self) {
        loop {
            let policy = self.policies.borrow_and_update().clone();
            let access = Access { action: self.action, path: self.path.as_ref(), address: self.address };
            if !policy.upholds(&self.grant, &access, self.needs_login) {
                return;
            }
            let can_lapse = self.needs_login || !policy.config.allows_anonymous(&access);
            tokio::select! {
                Ok(()) = self.policies.changed() => {}
                () = lapsed(&self.grant, &policy, &mut self.checked_at), if can_lapse => return,
                // The node is stopping.
                else => pending().await,
            }
        }
    }
}

/// Waits until a grant expires or fails a recheck under the given policy.
async fn lapsed(grant: &Grant, policy: &AuthPolicy, checked_at: &mut Option<Instant>) {
    match (grant, &policy.verifier) {
        (Grant::Jwt { expires: Some(at), .. }, _) => {
            while !time_until(*at).is_zero() {
                sleep(time_until(*at).min(WALL_CLOCK_POLL)).await;
            }
        }
        (Grant::Link(id), _) => {
            while let Some(link) = policy.config.link(*id) {
                sleep(link.time_left().min(WALL_CLOCK_POLL)).await;
            }
        }
        (Grant::Endpoint(Some(request)), Verifier::Endpoint(endpoint)) => {
            let Some(interval) = endpoint.recheck_interval else { return pending().await };
            loop {
                sleep_until(checked_at.map_or_else(Instant::now, |at| at + interval)).await;
                // Boxed, so that idle sessions do not carry the request's large future.
                if Box::pin(endpoint.revokes(request)).await {
                    return;
                }
                *checked_at = Some(Instant::now());
            }
        }
        _ => pending().await,
    }
}

/// The wall clock may be stepped while a session waits for its expiry.
const WALL_CLOCK_POLL: Duration = Duration::from_secs(60);
