//! Everything that one client may do, for pages that list its paths and for making links.
//!
//! A client **holds** a permission that it has by its own credentials, and is **allowed** that or what is open to everybody.
//! Lists show only what it holds, because the name of an open path may be its only protection.

use std::net::IpAddr;
use std::sync::Arc;

use weft_config::auth::{AccessLink, Permission, SavedLogin, UserConfig};
use weft_proto::id::PathName;

use super::endpoint::EndpointRequest;
use super::policy::{AuthPolicy, Verifier};
use super::users::UserLookup;
use super::{Access, Action, AuthError, AuthManager, AuthRequest, jwt, local_token};

/// How many paths are matched before other tasks get a turn.
const PATHS_PER_TURN: usize = 1000;

/// A client's permissions under one configuration.
pub struct Rights {
    /// Set if the client has proved who it is.
    pub user: Option<Arc<str>>,
    /// Whether it may use the API.
    pub is_administrator: bool,
    /// The id of the saved login whose token it has presented.
    pub saved_login: Option<uuid::Uuid>,
    basis: RightsBasis,
    address: IpAddr,
    policy: Arc<AuthPolicy>,
    manager: Arc<AuthManager>,
}

enum RightsBasis {
    /// The credentials prove nothing, or there are none.
    Address,
    LocalToken,
    Link(AccessLink),
    Users(Vec<UserConfig>),
    Jwt(Vec<Permission>),
    /// The endpoint has to be asked about each access.
    Endpoint(EndpointRequest),
}

impl AuthManager {
    /// Identifies the client of a request for the action `api`, which it need not have.
    pub async fn rights(self: &Arc<Self>, request: &AuthRequest<'_>) -> Result<Rights, AuthError> {
        let policy = self.policy.borrow().clone();
        let (user, basis) = match self.identify(&policy, request).await {
            Err(_) if policy.config.allows_anonymous(&request.access()) => (None, RightsBasis::Address),
            identified => identified?,
        };
        let address = request.access().address;
        let mut rights = Rights {
            user,
            is_administrator: false,
            saved_login: request.saved_login(),
            basis,
            address,
            policy,
            manager: self.clone(),
        };
        rights.is_administrator = rights.throttled(rights.allows(Action::Api, None), false).await?;
        if matches!(rights.basis, RightsBasis::Endpoint(_)) && !rights.holds(Action::Api, None).await? {
            rights.user = rights.user.filter(|_| !rights.is_administrator);
        }
        if let (RightsBasis::Endpoint(request), Verifier::Endpoint(endpoint)) = (&rights.basis, &rights.policy.verifier)
            && rights.user.is_some()
            && let Some(named) = endpoint.user_of(request, &self.admission).await?
        {
            rights.user = Some(named);
        }
        match (&rights.user, rights.is_administrator) {
            (None, false) if !matches!(rights.basis, RightsBasis::Users(_)) => Err(AuthError::NoCredentials),
            _ => Ok(rights),
        }
    }

    async fn identify(
        &self,
        policy: &AuthPolicy,
        request: &AuthRequest<'_>,
    ) -> Result<(Option<Arc<str>>, RightsBasis), AuthError> {
        let config = &policy.config;
        let access = request.access();
        if self.has_local_token(request) {
            return Ok((Some(local_token::USER.into()), RightsBasis::LocalToken));
        }
        if let Some(id) = request.link() {
            return Ok((
                Some(AccessLink::session_user(id).into()),
                RightsBasis::Link(config.link(id).ok_or(AuthError::LinkOver)?.clone()),
            ));
        }
        if let Some(id) = request.saved_login() {
            let (login, mut entries) = config.saved_login(id).ok_or(AuthError::SessionOver)?;
            entries.retain(|user| user.rule.covers(access.address));
            if entries.is_empty() {
                return Err(AuthError::WrongCredentials);
            }
            return Ok((Some(login.user.as_str().into()), RightsBasis::Users(entries.into_iter().cloned().collect())));
        }
        if let Some(credentials) = request.credentials.as_ref().filter(|credentials| !credentials.user().is_empty()) {
            let attempt = &self.throttle.attempt(access.address, credentials, "");
            let lookup = UserLookup { access, credentials, attempt, manager: self };
            if matches!(policy.verifier, Verifier::Users) || lookup.is_listed(config.users()).await? {
                let entries = attempt.run(lookup.find_all(config.users())).await?;
                let is_proven = entries.iter().all(|entry| entry.password.is_some());
                return Ok((is_proven.then(|| credentials.user().into()), RightsBasis::Users(entries)));
            }
        }
        match policy.verifier_for(request) {
            Verifier::Users => Err(AuthError::NoCredentials),
            Verifier::Endpoint(_) if config.needs_explicit_api(&access) => Err(AuthError::ApiClosed),
            Verifier::Endpoint(_) => {
                let user = request.credentials.as_ref().map(|credentials| credentials.user().into());
                Ok((user, RightsBasis::Endpoint(EndpointRequest::new(&AuthRequest { query: "", ..request.clone() }))))
            }
            Verifier::Jwt => {
                let token = request.token().ok_or(AuthError::NoCredentials)?;
                let token = jwt::validate(policy, &token, access.address, &self.admission).await?;
                let mut permissions: Vec<_> = token.permissions.iter().flat_map(Permission::parse).collect();
                permissions.retain(|permission| permission.is_effective(config.incomplete_entries));
                permissions.extend(token.roles.iter().flat_map(|role| &role.permissions).cloned());
                Ok((Some(token.user), RightsBasis::Jwt(permissions)))
            }
        }
    }
}

impl Rights {
    /// Whether the client would be let in.
    pub async fn allows(&self, action: Action, path: Option<&PathName>) -> Result<bool, AuthError> {
        let access = Access { action, path, address: self.address };
        Ok(self.policy.config.allows_anonymous(&access) || self.is_granted(&access).await?)
    }

    /// The paths that the client may know of: all for an administrator, and otherwise those that it holds `read` or
    /// `playback` for.
    pub async fn visible<'a>(
        &self,
        paths: impl Iterator<Item = &'a PathName> + Send,
    ) -> Result<Vec<&'a PathName>, AuthError> {
        if self.is_administrator {
            return Ok(paths.collect());
        }
        let asks_endpoint = matches!(self.basis, RightsBasis::Endpoint(_));
        let mut paths: Vec<_> = paths.collect();
        if let (RightsBasis::Endpoint(request), Verifier::Endpoint(endpoint)) = (&self.basis, &self.policy.verifier) {
            if let Some(listed) = endpoint.paths_of(request, &self.manager.admission).await? {
                paths.retain(|path| listed.contains(path));
                let result = if listed.is_empty() { Err(AuthError::Denied) } else { Ok(paths) };
                return self.throttled(std::future::ready(result), true).await;
            }
            paths.truncate(endpoint.listed_paths);
        }
        let find = async {
            let mut found = Vec::new();
            for turn in paths.chunks(PATHS_PER_TURN) {
                for path in turn {
                    if self.holds(Action::Read, Some(path)).await? || self.holds(Action::Playback, Some(path)).await? {
                        found.push(*path);
                    }
                }
                tokio::task::yield_now().await;
            }
            // An endpoint does not say whether the password or the path was wrong.
            if asks_endpoint && found.is_empty() { Err(AuthError::Denied) } else { Ok(found) }
        };
        self.throttled(find, true).await
    }

    /// Refuses an endpoint's client that is no administrator. Only [`Self::visible`] can tell whether its login is right.
    pub async fn confirm(&self) -> Result<(), AuthError> {
        let is_unknown = matches!(self.basis, RightsBasis::Endpoint(_)) && !self.is_administrator;
        self.throttled(std::future::ready(if is_unknown { Err(AuthError::Denied) } else { Ok(()) }), true).await
    }

    /// Like [`Self::confirm`], before a change. It does not rely on the responses that are kept for lists.
    pub async fn confirm_afresh(&self, action: Action, path: Option<&PathName>) -> Result<(), AuthError> {
        self.confirm().await?;
        let access = Access { action, path, address: self.address };
        if let (RightsBasis::Endpoint(request), Verifier::Endpoint(endpoint)) = (&self.basis, &self.policy.verifier)
            && !self.policy.config.allows_anonymous(&access)
        {
            endpoint.admit(&request.for_access(&access), &self.manager.admission).await?.ok_or(AuthError::Denied)?;
        }
        Ok(())
    }

    /// Whether the client may make a link. A link outlasts a token and works from anywhere, so without `api` only an
    /// internal user may, whose links end with the permission.
    pub async fn may_share(&self, action: Action, path: &PathName) -> Result<bool, AuthError> {
        Ok(match &self.basis {
            RightsBasis::LocalToken => true,
            RightsBasis::Link(_) => false,
            _ if self.is_administrator => self.allows(action, Some(path)).await?,
            _ => self.entries().iter().any(|user| user.may_share(action, path)),
        })
    }

    /// The client's entry of `authInternalUsers` that upholds a link.
    pub fn maker(&self, action: Action, path: &PathName) -> Option<&UserConfig> {
        let may_share = |user: &&UserConfig| user.rule.mentions(Action::Api) || user.may_share(action, path);
        self.entries().iter().find(may_share).filter(|_| self.user.is_some())
    }

    /// The links that the client may see and revoke.
    pub fn links(&self) -> impl Iterator<Item = &AccessLink> {
        let is_own =
            |link: &AccessLink| self.is_administrator || self.entries().iter().any(|user| link.is_made_by(user));
        self.policy.config.links.iter().filter(move |link| !link.time_left().is_zero() && is_own(link))
    }

    /// The client's entries of `authInternalUsers`, if this request has their password.
    pub fn proven_entries(&self) -> Option<&[UserConfig]> {
        Some(self.entries()).filter(|entries| !entries.is_empty() && self.user.is_some() && self.saved_login.is_none())
    }

    /// Creates a saved login and its token. That needs an internal user's password, so that a token cannot outlive its
    /// revocation by making another.
    pub fn new_login(&self, note: String) -> Option<(SavedLogin, String)> {
        Some(SavedLogin::new(self.user.as_deref()?, self.proven_entries()?, note, std::time::SystemTime::now()))
    }

    /// The saved logins that the client may see and revoke.
    pub fn logins(&self) -> impl Iterator<Item = &SavedLogin> {
        let all = self.policy.config.logins.iter();
        all.filter(|login| self.is_administrator || self.entries().iter().any(|user| login.is_of(user)))
    }

    /// The link that the client has logged in with.
    pub const fn link(&self) -> Option<&AccessLink> {
        if let RightsBasis::Link(link) = &self.basis { Some(link) } else { None }
    }

    fn entries(&self) -> &[UserConfig] {
        if let RightsBasis::Users(entries) = &self.basis { entries } else { &[] }
    }

    async fn holds(&self, action: Action, path: Option<&PathName>) -> Result<bool, AuthError> {
        let access = Access { action, path, address: self.address };
        Ok(self.is_granted(&access).await?
            && match &self.basis {
                RightsBasis::Endpoint(request) => !self.ask_endpoint(&request.without_credentials(), &access).await?,
                _ => true,
            })
    }

    async fn is_granted(&self, access: &Access<'_>) -> Result<bool, AuthError> {
        Ok(match &self.basis {
            RightsBasis::Address => false,
            RightsBasis::LocalToken => access.action == Action::Api,
            RightsBasis::Link(link) => link.allows(access),
            RightsBasis::Users(entries) => entries.iter().any(|user| user.rule.allows(access)),
            RightsBasis::Jwt(permissions) => permissions.iter().any(|permission| permission.allows(access)),
            RightsBasis::Endpoint(request) => self.ask_endpoint(request, access).await?,
        })
    }

    async fn ask_endpoint(&self, request: &EndpointRequest, access: &Access<'_>) -> Result<bool, AuthError> {
        let Verifier::Endpoint(endpoint) = &self.policy.verifier else { return Ok(false) };
        if self.policy.config.withholds_from_endpoint(access.action) {
            return Ok(false);
        }
        endpoint.would_admit(&request.for_access(access), &self.manager.admission).await
    }

    /// Limits guessing at the endpoint. A step that does not `conclude` the login counts neither way.
    async fn throttled<T>(
        &self,
        step: impl Future<Output = Result<T, AuthError>>,
        concludes: bool,
    ) -> Result<T, AuthError> {
        let RightsBasis::Endpoint(request) = &self.basis else { return step.await };
        let Some(credentials) = request.credentials() else { return step.await };
        let attempt = self.manager.throttle.attempt(self.address, &credentials, "");
        attempt.check()?;
        if concludes { attempt.run(step).await } else { step.await.and_then(|done| attempt.check().map(|()| done)) }
    }
}
