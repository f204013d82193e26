//! Who may do what, as it is configured. [`crate::auth`] enforces it.

mod permission;
mod read;
mod rules;
mod secret;
#[cfg(test)]
mod tests;

use std::time::Duration;

use url::Url;

pub use self::permission::{Access, AccessRule, Action, Permission, is_localhost};
pub(super) use self::read::read;
pub(super) use self::rules::check;
pub use self::secret::StoredSecret;

/// The `auth…` keys.
#[derive(Clone, Debug, PartialEq)]
pub struct AuthConfig {
    /// What needs no credentials: the entries of user `any`, or the method's exclusions.
    pub anonymous: Vec<AccessRule>,
    /// Who decides the rest.
    pub method: AuthMethod,
    /// Users that are checked before an endpoint or JWTs: `authInternalUsersFirst`.
    pub first_users: Vec<UserConfig>,
    /// The user wrote `api: yes`. MediaMTX's API is off without that, so a file that lacks it never meant to open one.
    pub is_api_explicit: bool,
}

/// `authMethod` with its keys.
#[derive(Clone, Debug, PartialEq)]
pub enum AuthMethod {
    /// Users with a name.
    Internal(Vec<UserConfig>),
    /// An HTTP endpoint.
    Http(EndpointConfig),
    /// Tokens of these issuers.
    Jwt(Vec<IssuerConfig>),
}

/// An entry of `authInternalUsers`.
#[derive(Clone, Debug, PartialEq)]
pub struct UserConfig {
    /// `user`.
    pub name: StoredSecret,
    /// `pass`; without one, any password is accepted.
    pub password: Option<StoredSecret>,
    /// Changes with name and password, and is the same on all nodes. As secret as a hash of the password.
    pub revision: u64,
    /// `ips` and `permissions`.
    pub rule: AccessRule,
}

/// The `authHTTP…` keys.
#[derive(Clone, Debug, PartialEq)]
pub struct EndpointConfig {
    /// Whom to ask.
    pub server: AuthServerConfig,
    /// `authHTTPCacheDuration`.
    pub cache_duration: Duration,
    /// `authHTTPRecheckInterval`.
    pub recheck_interval: Option<Duration>,
    /// `authHTTPStreamKeys`.
    pub has_stream_keys: bool,
}

/// One issuer of JWTs.
#[derive(Clone, Debug, PartialEq)]
pub struct IssuerConfig {
    /// Where its keys are.
    pub jwks: AuthServerConfig,
    /// `authJWTJWKSRefresh`.
    pub refresh: Duration,
    /// What `iss` must be.
    pub issuer: Option<String>,
    /// What `aud` must contain.
    pub audience: Option<String>,
    /// `authJWTExpiry: disconnect`.
    pub expiry_ends_sessions: bool,
    /// The claim with the permissions.
    pub claim_key: String,
    /// Changes with the URL, issuer, audience and claim, and is the same on all nodes.
    pub revision: u64,
}

/// An endpoint, or the server of a JWKS.
#[derive(Clone, Debug, PartialEq)]
pub struct AuthServerConfig {
    /// HTTP or HTTPS.
    pub url: Url,
    /// The SHA-256 of its certificate.
    pub fingerprint: Option<[u8; 32]>,
    /// The key that sets it, for messages.
    pub fingerprint_key: &'static str,
}

impl AuthConfig {
    /// The internal users that are in effect, whatever the method.
    pub fn users(&self) -> &[UserConfig] {
        if let AuthMethod::Internal(users) = &self.method { users } else { &self.first_users }
    }

    /// Whether the path that a publisher asks for is a secret.
    pub const fn has_stream_keys(&self) -> bool {
        matches!(&self.method, AuthMethod::Http(endpoint) if endpoint.has_stream_keys)
    }

    /// Whether this needs no credentials.
    pub fn allows_anonymous(&self, access: &Access<'_>) -> bool {
        let is_meant = |rule: &AccessRule| !rule.networks.is_empty() || !self.needs_explicit_api(access);
        self.anonymous.iter().any(|rule| rule.allows(access) && is_meant(rule))
    }

    /// Whether another host asks for the API, and the configuration does not say `api: yes`.
    pub fn needs_explicit_api(&self, access: &Access<'_>) -> bool {
        access.action == Action::Api && !self.is_api_explicit && !is_localhost(access.address)
    }

    /// Whether anybody, from anywhere, may do this on some path.
    pub fn is_open(&self, action: Action) -> bool {
        self.anonymous.iter().any(|rule| rule.networks.is_empty() && rule.mentions(action))
    }

    /// The same for all paths.
    pub fn is_open_on_all_paths(&self, action: Action) -> bool {
        self.anonymous.iter().any(|rule| rule.networks.is_empty() && rule.is_blanket(action))
    }

    /// The key that says what needs no credentials.
    pub const fn anonymous_key(&self) -> &'static str {
        match self.method {
            AuthMethod::Internal(_) => "authInternalUsers",
            AuthMethod::Http(_) => "authHTTPExclude",
            AuthMethod::Jwt(_) => "authJWTExclude",
        }
    }

    /// Whether challenge and response can work: they need all passwords in clear.
    pub fn accepts_proofs(&self) -> bool {
        let is_plain = |user: &UserConfig| user.password.iter().chain([&user.name]).all(|one| one.plain().is_some());
        matches!(&self.method, AuthMethod::Internal(users) if users.iter().all(is_plain))
    }
}
