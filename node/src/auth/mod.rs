//! Who may do what, asked by every server in the same words.
//!
//! A server turns what its protocol brings into an [`AuthRequest`] and acts on the [`AuthDecision`]. An
//! [`Authenticator`] knows users; it knows no protocol, and no header. Digest, whose proof can be checked only by
//! whoever has the password, passes through as [`Credentials::Proof`].
//!
//! The node's authenticator is the [`AuthManager`]. It asks `users`, the `endpoint` or `jwt`, behind the `throttle`; `policy` ends a
//! session's [`Lease`] when its right is gone.

mod client;
mod endpoint;
mod error;
mod jwk;
mod jwks;
mod jwt;
mod lease;
pub mod local_token;
mod manager;
mod policy;
mod recent;
mod throttle;
mod users;
pub mod web;

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use subtle::ConstantTimeEq;
use uuid::Uuid;
use weft_proto::credentials::{ClientCredentials, query_token};
use weft_proto::id::PathName;

pub use self::endpoint::EndpointRequest;
pub use self::error::AuthError;
pub use self::lease::{Grant, Lease};
pub use self::manager::{AuthCounters, AuthManager};
pub use self::recent::RecentMap;
pub use crate::config::auth::{Access, Action};

/// A question to the authenticator.
#[derive(Clone, Debug)]
pub struct AuthRequest<'a> {
    /// What is wanted.
    pub action: Action,
    /// Of which path, if the action is about one.
    pub path: Option<&'a PathName>,
    /// What follows `?` in the URL, without it; empty if nothing does.
    pub query: &'a str,
    /// The protocol, without regard to TLS; empty for the API.
    pub protocol: &'static str,
    /// Who asks.
    pub peer: SocketAddr,
    /// What they show, if anything.
    pub credentials: Option<Credentials<'a>>,
    /// The connection or session, as the API lists it.
    pub id: Option<Uuid>,
    /// The client's name for itself.
    pub user_agent: &'a str,
}

impl AuthRequest<'_> {
    /// What rules decide by.
    pub const fn access(&self) -> Access<'_> {
        Access { action: self.action, path: self.path, address: self.peer.ip().to_canonical() }
    }

    /// A token from a header, from the query, or in place of the password.
    fn token(&self) -> Option<String> {
        let shown = self.credentials.as_ref().and_then(Credentials::secret).filter(|secret| !secret.is_empty());
        match self.credentials {
            Some(Credentials::Token(token)) => Some(token.to_owned()),
            _ => query_token(self.query).or_else(|| shown.map(str::to_owned)),
        }
    }
}

/// What somebody shows.
#[derive(Clone)]
pub enum Credentials<'a> {
    /// A name and a password, in clear.
    Password {
        /// Name.
        user: &'a str,
        /// Password.
        password: &'a str,
    },
    /// A token.
    Token(&'a str),
    /// A name and a proof of knowing the password.
    Proof {
        /// Name.
        user: &'a str,
        /// Checks a password.
        proof: &'a dyn PasswordProof,
    },
}

impl<'a> Credentials<'a> {
    /// Empty for a token.
    const fn user(&self) -> &'a str {
        match self {
            Self::Password { user, .. } | Self::Proof { user, .. } => user,
            Self::Token(_) => "",
        }
    }

    const fn secret(&self) -> Option<&'a str> {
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

/// A proof of knowing a password without saying it, as in Digest (RFC 7616).
///
/// The server makes it of all that the client sent. Any `Fn(&str) -> bool` is one.
pub trait PasswordProof: Sync {
    /// Whether the proof was made with this password. Compares in constant time, see [`same`].
    fn fits(&self, password: &str) -> bool;
}

impl<F: Fn(&str) -> bool + Sync> PasswordProof for F {
    fn fits(&self, password: &str) -> bool {
        self(password)
    }
}

/// The answer.
#[derive(Clone, Debug)]
pub enum AuthDecision {
    /// Go on, as this user; without a name for nobody in particular.
    Allow {
        /// Only where credentials were verified; a token may have an empty name.
        user: Option<Arc<str>>,
        /// Ends the session when the right is taken away; none for a right that lasts.
        lease: Option<Lease>,
        /// The public path, if the requested one is a stream key.
        path: Option<PathName>,
    },
    /// No.
    Refuse(AuthError),
}

/// Decides who may do what.
#[async_trait]
pub trait Authenticator: Send + Sync {
    /// May take seconds, and is dropped if the client leaves meanwhile. Must not block: it runs on worker threads.
    async fn check(&self, request: &AuthRequest<'_>) -> AuthDecision;

    /// Continues a session that some node has let in, if that decision still holds.
    fn resume(&self, _grant: Grant, _access: &Access<'_>) -> Option<Lease> {
        None
    }
}

/// Compares secrets in a time that tells nothing but their lengths.
pub fn same(a: &[u8], b: &[u8]) -> bool {
    a.ct_eq(b).into()
}

#[cfg(test)]
mod tests;
