//! The authentication settings. `weft_serve::auth` enforces them.

mod link;
mod permission;
mod read;
mod role;
mod rules;
mod saved_login;
mod secret;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use hyper::header::HeaderName;
use url::Url;
use weft_proto::id::PathName;

pub use self::link::{AccessLink, LinkEdit};
pub use self::permission::{Access, AccessRule, Action, IncompleteEntries, Permission, is_localhost};
pub(crate) use self::read::{depends_on_paths, login_revision, parse_networks, read};
pub use self::role::RoleConfig;
pub(crate) use self::rules::check;
pub use self::saved_login::{LoginEdit, SavedLogin};
pub use self::secret::StoredSecret;
use super::paths::plain_name;
use crate::syntax::network::UNKNOWN_CLIENT;

/// The `auth…` keys.
#[derive(Clone, Debug, PartialEq)]
pub struct AuthConfig {
    /// Access that needs no credentials: the entries of user `any`, or the method's exclusions.
    pub anonymous: Vec<AccessRule>,
    /// The method that checks all other access.
    pub method: AuthMethod,
    /// Users that are checked before an endpoint or JWTs: `authInternalUsersFirst`.
    pub first_users: Arc<[UserConfig]>,
    /// Issuers whose tokens are checked before an endpoint: `authJWTFirst`.
    pub first_issuers: Vec<IssuerConfig>,
    /// `authJWTRoles`; empty unless JWTs are accepted.
    pub roles: Vec<RoleConfig>,
    /// `authJWTHeader`; `None` unless JWTs are accepted.
    pub token_header: Option<HeaderName>,
    /// The links whose makers still have their permission. Some may have expired.
    pub links: Vec<AccessLink>,
    /// The saved logins whose users still have the same password.
    pub logins: Vec<SavedLogin>,
    /// The user wrote `api: yes`. MediaMTX's API is off by default, so a file without it does not mean to expose one.
    pub is_api_explicit: bool,
    /// On an edge, which has no plain passwords, whether the core nodes can check proofs.
    pub proofs_at_core: Option<bool>,
    /// Whether `authInternalUsers` is set, or implied by `compatibility`.
    pub(crate) has_user_list: bool,
    /// The permissions for `api` or `metrics` that have a `path`: the key that has each, and a warning.
    pub ignored_paths: Vec<(&'static str, String)>,
    /// The named users without a password. They are among [`Self::users`] only if any password is accepted.
    pub users_without_password: Vec<UserConfig>,
    /// The effect of those two kinds of entries.
    pub incomplete_entries: IncompleteEntries,
    /// Whether that effect has taken `api` from an internal user.
    has_lost_administrator: bool,
    /// Whether anything was invalid.
    has_skipped_entries: bool,
    /// The precaution of a node that has just entered a cluster.
    pub precaution: Option<JoinPrecaution>,
}

/// A restriction that keeps strangers out while the access rules of a node and its cluster may differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinPrecaution {
    /// The cluster's rules are not known yet, so media clients wait.
    HoldClients,
    /// The node has brought footage that its cluster would show to anonymous clients, so other nodes cannot read it.
    HideFootage,
}

/// `authMethod` with its keys.
#[derive(Clone, Debug, PartialEq)]
pub enum AuthMethod {
    /// Named internal users. Copies of a configuration share them.
    Internal(Arc<[UserConfig]>),
    /// An HTTP endpoint.
    Http(EndpointConfig),
    /// JWTs from these issuers.
    Jwt(Vec<IssuerConfig>),
}

/// An entry of `authInternalUsers`.
#[derive(Clone, Debug, PartialEq)]
pub struct UserConfig {
    /// `user`.
    pub name: StoredSecret,
    /// `pass`; see [`IncompleteEntries`] for a user without one.
    pub password: Option<StoredSecret>,
    /// Changes with the name or password, and is the same on all nodes. As sensitive as a password hash.
    pub revision: u64,
    /// `ips` and `permissions`.
    pub rule: AccessRule,
}

/// The `authHTTP…` keys.
#[derive(Clone, Debug, PartialEq)]
pub struct EndpointConfig {
    /// The endpoint's URL and certificate.
    pub server: AuthServerConfig,
    /// `authHTTPCacheDuration`.
    pub cache_duration: Duration,
    /// `authHTTPRecheckInterval`.
    pub recheck_interval: Option<Duration>,
    /// `authHTTPListedPaths`.
    pub listed_paths: usize,
    /// `authHTTPStreamKeys`.
    pub has_stream_keys: bool,
    /// `authHTTPCameraActions`.
    pub decides_camera_actions: bool,
}

/// One issuer of JWTs.
#[derive(Clone, Debug, PartialEq)]
pub struct IssuerConfig {
    /// The server of its public keys.
    pub jwks: AuthServerConfig,
    /// `authJWTJWKSRefresh`.
    pub refresh: Duration,
    /// The required `iss` claim.
    pub issuer: Option<String>,
    /// The value that the `aud` claim must contain.
    pub audience: Option<String>,
    /// `authJWTExpiry: disconnect`.
    pub expiry_ends_sessions: bool,
    /// The claim with the permissions.
    pub claim_key: String,
    /// The effect of a token's `api` or `metrics` with a `path`.
    pub incomplete_entries: IncompleteEntries,
    /// Changes with the URL, issuer, audience and claim, and is the same on all nodes.
    pub revision: u64,
}

/// An endpoint, or the server of a JWKS.
#[derive(Clone, Debug, PartialEq)]
pub struct AuthServerConfig {
    /// An HTTP or HTTPS URL.
    pub url: Url,
    /// The SHA-256 of its certificate.
    pub fingerprint: Option<[u8; 32]>,
    /// The name of the fingerprint's configuration key, for messages.
    pub fingerprint_key: &'static str,
}

impl UserConfig {
    /// Whether the user may pass a permission on. A link works from any address, so one with `ips` may not.
    pub fn may_share(&self, action: Action, path: &PathName) -> bool {
        let access = Access { action, path: Some(path), address: UNKNOWN_CLIENT };
        self.password.is_some() && self.rule.networks.is_empty() && self.rule.allows(&access)
    }
}

impl AuthServerConfig {
    /// Whether this node is an edge that must call the server through a core node.
    pub fn is_at_core(&self) -> bool {
        self.url.host_str() == Some(crate::keys::edge_profile::CORE_HOST)
    }
}

impl AuthConfig {
    /// The internal users that are in effect, whatever the method.
    pub fn users(&self) -> &[UserConfig] {
        if let AuthMethod::Internal(users) = &self.method { users } else { &self.first_users }
    }

    /// The issuers of JWTs that are in effect, whatever the method.
    pub fn issuers(&self) -> &[IssuerConfig] {
        if let AuthMethod::Jwt(issuers) = &self.method { issuers } else { &self.first_issuers }
    }

    /// Whether both have the same users, roles, method and anonymous access. Links and saved logins do not count.
    pub fn admits_like(&self, other: &Self) -> bool {
        self.anonymous == other.anonymous
            && self.method == other.method
            && self.first_users == other.first_users
            && self.first_issuers == other.first_issuers
            && self.roles == other.roles
    }

    /// Whether anybody can log in to the API, with a password or through another server.
    pub fn has_administrator(&self) -> bool {
        let AuthMethod::Internal(users) = &self.method else { return true };
        users.iter().any(|user| user.password.is_some() && user.rule.mentions(Action::Api))
    }

    /// Whether the only entries that were meant to log in to the API are incomplete, and therefore do not.
    pub fn has_lost_last_administrator(&self) -> bool {
        self.has_lost_administrator && !self.has_administrator()
    }

    /// The issuers whose tokens are accepted for any `iss` and any `aud`.
    pub fn unchecked_issuers(&self) -> impl Iterator<Item = &IssuerConfig> {
        self.issuers().iter().filter(|issuer| issuer.issuer.is_none() && issuer.audience.is_none())
    }

    /// The link with this id, unless it has ended.
    pub fn link(&self, id: uuid::Uuid) -> Option<&AccessLink> {
        self.links.iter().find(|link| link.id == id && !link.time_left().is_zero())
    }

    /// The saved login with this id and the entries of its user, unless it has ended.
    pub fn saved_login(&self, id: uuid::Uuid) -> Option<(&SavedLogin, Vec<&UserConfig>)> {
        let login = self.logins.iter().find(|login| login.id == id)?;
        Some((login, self.users().iter().filter(|user| login.is_of(user)).collect()))
    }

    /// Whether the path that a publisher requests is a secret stream key.
    pub const fn has_stream_keys(&self) -> bool {
        matches!(&self.method, AuthMethod::Http(endpoint) if endpoint.has_stream_keys)
    }

    /// Whether an endpoint is the method, and must not be asked about this action. Many accept whatever they do not know.
    pub const fn withholds_from_endpoint(&self, action: Action) -> bool {
        action.is_own_to_weft() && matches!(&self.method, AuthMethod::Http(it) if !it.decides_camera_actions)
    }

    /// Whether this access needs no credentials.
    pub fn allows_anonymous(&self, access: &Access<'_>) -> bool {
        let is_meant = |rule: &AccessRule| !rule.networks.is_empty() || !self.needs_explicit_api(access);
        self.anonymous.iter().any(|rule| rule.allows(access) && is_meant(rule))
    }

    /// Whether a remote host requests the API although the configuration lacks `api: yes`.
    pub fn needs_explicit_api(&self, access: &Access<'_>) -> bool {
        access.action == Action::Api && !self.is_api_explicit && !is_localhost(access.address)
    }

    /// Whether anonymous clients from any address may perform the action on at least one path.
    pub fn is_open(&self, action: Action) -> bool {
        self.anonymous.iter().any(|rule| rule.networks.is_empty() && rule.mentions(action))
    }

    /// Like [`Self::is_open`], but on all paths.
    pub fn is_open_on_all_paths(&self, action: Action) -> bool {
        self.anonymous.iter().any(|rule| rule.networks.is_empty() && rule.is_blanket(action))
    }

    /// Like [`Self::is_open`], but on paths that a client makes up. That includes `all_others`, and patterns like `~.+`.
    pub fn is_open_on_any_name(&self, action: Action) -> bool {
        let open = || self.anonymous.iter().filter(|rule| rule.networks.is_empty()).flat_map(|rule| &rule.permissions);
        // No pattern that is meant to restrict anything matches both of these.
        let mut made_up = ["q7", "Zx/9_k"].into_iter().filter_map(plain_name);
        made_up.all(|path| open().any(|permission| permission.action == action && permission.covers(&path)))
    }

    /// Like [`Self::is_open_on_all_paths`], but it is enough that all private networks may.
    pub fn is_open_by_default_or_wider(&self, action: Action) -> bool {
        self.anonymous.iter().any(|rule| rule.is_default_or_wider() && rule.is_blanket(action))
    }

    /// The rules that admit clients for being in a private network, as the default user does.
    pub fn private_rules(&self) -> impl Iterator<Item = &AccessRule> {
        self.anonymous.iter().filter(|rule| rule.has_default_networks())
    }

    /// Whether media rely on a client's address alone, so that a proxy's address must not stand in for a stranger's.
    pub fn admits_by_address(&self) -> bool {
        // MediaMTX ignores the headers of a proxy that is not listed.
        let is_like_mediamtx = self.incomplete_entries == IncompleteEntries::Unrestricted;
        let is_by_address = |rule: &AccessRule| {
            !rule.covers(UNKNOWN_CLIENT) && rule.permissions.iter().any(|permission| permission.action.has_path())
        };
        self.private_rules().next().is_some() || !is_like_mediamtx && self.anonymous.iter().any(is_by_address)
    }

    /// The key that configures anonymous access.
    pub const fn anonymous_key(&self) -> &'static str {
        match self.method {
            AuthMethod::Internal(_) => "authInternalUsers",
            AuthMethod::Http(_) => "authHTTPExclude",
            AuthMethod::Jwt(_) => "authJWTExclude",
        }
    }

    /// Whether challenge-response authentication can work. It needs all names and passwords in plaintext.
    pub fn accepts_proofs(&self) -> bool {
        let is_plain = |user: &UserConfig| user.password.iter().chain([&user.name]).all(|one| one.plain().is_some());
        matches!(&self.method, AuthMethod::Internal(users) if self.proofs_at_core.unwrap_or_else(|| users.iter().all(is_plain)))
    }
}
