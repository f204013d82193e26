//! Authentication and authorization, with one interface for all servers.
//!
//! A server builds an [`AuthRequest`] from its protocol's request and acts on the [`AuthDecision`]. An
//! [`Authenticator`] knows nothing about protocols or headers. A Digest response can only be checked against the
//! password, so it is passed as [`Credentials::Proof`].
//!
//! The node's authenticator is the [`AuthManager`]. It applies the `throttle` and delegates to `users`, `endpoint` or
//! `jwt`. `policy` revokes a session's [`Lease`] when its permission is removed. `delegation` has the checks that an
//! edge leaves to a core node, `login` those without anonymous access, and `rights` finds everything that a client may do.
//! `proxy_token` turns the header of a proxy for single sign-on into credentials.

mod claims;
mod client;
mod delegation;
mod endpoint;
mod error;
mod jwk;
mod jwks;
mod jwt;
mod lease;
mod listed_paths;
pub mod local_token;
mod login;
mod manager;
mod outsiders;
mod policy;
pub mod proxy_token;
mod recent;
mod reply;
mod rights;
mod throttle;
mod users;
pub mod web;

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use subtle::ConstantTimeEq;
use uuid::Uuid;
use weft_proto::challenge::ChallengeProof;
use weft_proto::credentials::{ClientCredentials, query_token};
use weft_proto::id::PathName;

pub use self::error::AuthError;
pub use self::lease::{Grant, Lease};
pub use self::manager::{AuthCounters, AuthManager};
pub use self::recent::RecentMap;
pub use self::rights::Rights;
pub(crate) use weft_config::auth::Access;
pub use weft_config::auth::Action;

/// A request for access.
#[derive(Clone, Debug)]
pub struct AuthRequest<'a> {
    /// The requested action.
    pub action: Action,
    /// The path, if the action concerns one.
    pub path: Option<&'a PathName>,
    /// The URL's query without the `?`; empty if there is none.
    pub query: &'a str,
    /// The protocol, ignoring TLS; empty for the API.
    pub protocol: &'static str,
    /// The client's address.
    pub peer: SocketAddr,
    /// The client's credentials, if any.
    pub credentials: Option<Credentials<'a>>,
    /// The connection or session, as the API lists it.
    pub id: Option<Uuid>,
    /// The client's user agent.
    pub user_agent: &'a str,
    /// The request came through another port, at an address where its own server does not listen. Anonymous access
    /// does not apply there.
    pub needs_login: bool,
}

impl AuthRequest<'_> {
    /// The fields that access rules match on.
    pub const fn access(&self) -> Access<'_> {
        Access { action: self.action, path: self.path, address: self.peer.ip().to_canonical() }
    }

    /// The id of the link whose token the client presents.
    pub(crate) fn link(&self) -> Option<Uuid> {
        weft_config::auth::AccessLink::id_of(&self.token()?)
    }

    /// The user that the client's JWT names. Like the name beside a password, it is not verified.
    pub(crate) fn claimed_user(&self) -> Option<String> {
        Some(claims::person(&claims::unverified(&self.token()?)?).to_owned())
    }

    /// The id of the saved login whose token the client presents.
    fn saved_login(&self) -> Option<Uuid> {
        weft_config::auth::SavedLogin::id_of(&self.token()?)
    }

    /// A token from a header, from the query, or in place of the password.
    pub(crate) fn token(&self) -> Option<String> {
        let shown = self.credentials.as_ref().and_then(Credentials::secret).filter(|secret| !secret.is_empty());
        match self.credentials {
            Some(Credentials::Token(token)) => Some(token.to_owned()),
            _ => query_token(self.query).or_else(|| shown.map(str::to_owned)),
        }
    }
}

/// The credentials that a client presents.
#[derive(Clone)]
pub enum Credentials<'a> {
    /// A user name and a plaintext password.
    Password {
        /// The user name.
        user: &'a str,
        /// The password.
        password: &'a str,
    },
    /// A token.
    Token(&'a str),
    /// A user name and proof that the client knows the password.
    Proof {
        /// The user name.
        user: &'a str,
        /// Checks a password.
        proof: &'a dyn PasswordProof,
    },
}

impl<'a> Credentials<'a> {
    /// Empty for a token.
    pub(crate) const fn user(&self) -> &'a str {
        match self {
            Self::Password { user, .. } | Self::Proof { user, .. } => user,
            Self::Token(_) => "",
        }
    }

    pub(crate) const fn secret(&self) -> Option<&'a str> {
        match self {
            Self::Password { password: secret, .. } | Self::Token(secret) => Some(secret),
            Self::Proof { .. } => None,
        }
    }
}

impl<'a> From<&'a ClientCredentials> for Credentials<'a> {
    fn from(sent: &'a ClientCredentials) -> Self {
        match sent {
            ClientCredentials::Password { user, password } => Self::Password { user, password },
            ClientCredentials::Token(token) => Self::Token(token),
        }
    }
}

impl fmt::Debug for Credentials<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Password { user, .. } => write!(f, "Password {{ user: {user:?}, password: <redacted> }}"),
            Self::Token(_) => f.write_str("Token(<redacted>)"),
            Self::Proof { user, .. } => write!(f, "Proof {{ user: {user:?} }}"),
        }
    }
}

/// Proves knowledge of a password without revealing it, as in Digest (RFC 7616).
///
/// The server builds it from the client's request. Any `Fn(&str) -> bool` implements this trait.
pub trait PasswordProof: Sync {
    /// Whether the proof was made with this password. Compares in constant time, see [`same`].
    fn fits(&self, password: &str) -> bool;

    /// The form in which another node can check it, if it has one.
    fn portable(&self) -> Option<&ChallengeProof> {
        None
    }
}

impl PasswordProof for ChallengeProof {
    fn fits(&self, password: &str) -> bool {
        Self::fits(self, password)
    }

    fn portable(&self) -> Option<&Self> {
        Some(self)
    }
}

impl<F: Fn(&str) -> bool + Sync> PasswordProof for F {
    fn fits(&self, password: &str) -> bool {
        self(password)
    }
}

/// The result of an access check.
#[derive(Clone, Debug)]
pub enum AuthDecision {
    /// Access is allowed.
    Allow {
        /// Set only if credentials were verified. A token may have an empty name.
        user: Option<Arc<str>>,
        /// Ends the session when the permission is revoked; `None` if it cannot be revoked.
        lease: Option<Lease>,
        /// The public path, if the requested one is a stream key.
        path: Option<PathName>,
        /// Replaces the path's `maxPublishBitrate`; 0 is no limit.
        bitrate_max: Option<u64>,
    },
    /// Access is refused.
    Refuse(AuthError),
}

/// Decides whether clients may perform actions.
#[async_trait]
pub trait Authenticator: Send + Sync {
    /// Checks a request. May take seconds, and is cancelled if the client leaves. Must not block: it runs on workers.
    async fn check(&self, request: &AuthRequest<'_>) -> AuthDecision;

    /// Whether [`Self::check`] would allow a request, for a page that shows only what its viewer may do.
    async fn would_allow(&self, _request: &AuthRequest<'_>) -> bool {
        false
    }

    /// Resumes a session that any node accepted earlier, if its grant is still valid.
    fn resume(&self, _grant: Grant, _access: &Access<'_>, _needs_login: bool) -> Option<Lease> {
        None
    }

    /// Whether a source that listens, and has no way to ask for a login, may take media from this sender.
    fn admits_sender(&self, _path: &PathName, _sender: SocketAddr) -> bool {
        true
    }

    /// Whether a [`PasswordProof`] can be checked at the moment. An edge needs its uplink for that.
    fn can_check_proofs(&self) -> bool {
        true
    }
}

/// Compares secrets in constant time. Only their lengths can leak.
pub fn constant_time_eq(a: &[u8], b: &[u8]) -> bool {
    a.ct_eq(b).into()
}

#[cfg(test)]
mod tests;
