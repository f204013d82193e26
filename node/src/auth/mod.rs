//! Who may do what, asked by every server in the same words.
//!
//! A server turns what its protocol brings into an [`AuthRequest`] and acts on the [`AuthDecision`]. An
//! [`Authenticator`] knows users; it knows no protocol, and no header. Digest, whose proof can be checked only by
//! whoever has the password, passes through as [`Credentials::Proof`].

pub mod web;

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use subtle::ConstantTimeEq;
use tokio::sync::watch;
use weft_proto::id::PathName;

/// What somebody wants to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// Feed a path.
    Publish,
    /// Take from a path.
    Read,
    /// Take a recording.
    Playback,
    /// Use the HTTP API.
    Api,
    /// Read metrics.
    Metrics,
    /// Read profiles.
    Pprof,
}

/// A question to the authenticator.
#[derive(Clone, Debug)]
pub struct AuthRequest<'a> {
    /// What is wanted.
    pub action: Action,
    /// Of which path, if the action is about one.
    pub path: Option<&'a PathName>,
    /// What follows `?` in the URL, without it; empty if nothing does.
    pub query: &'a str,
    /// The protocol, as logs name it; `HTTP` for the API.
    pub protocol: &'static str,
    /// Who asks.
    pub peer: SocketAddr,
    /// What they show, if anything.
    pub credentials: Option<Credentials<'a>>,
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
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuthDecision {
    /// Go on, as this user; without a name for nobody in particular.
    Allow {
        /// Name.
        user: Option<Arc<str>>,
        /// Ends the session when the right is taken away; none for a right that lasts.
        lease: Option<Lease>,
    },
    /// Nothing was shown, or it was wrong: ask for credentials, where the protocol can.
    Challenge,
    /// No, whoever it is.
    Deny,
}

/// A right that lasts until its [`Revoker`] is dropped.
#[derive(Clone, Debug)]
pub struct Lease(watch::Receiver<()>);

/// The authenticator's end of any number of leases. Dropping it revokes them all.
#[derive(Debug, Default)]
pub struct Revoker(watch::Sender<()>);

impl Revoker {
    /// One more lease.
    pub fn lease(&self) -> Lease {
        Lease(self.0.subscribe())
    }
}

impl Lease {
    /// Waits until the right is taken away.
    pub async fn revoked(mut self) {
        // Nothing is ever sent: this returns when the sender is dropped.
        let _ = self.0.changed().await;
    }
}

impl PartialEq for Lease {
    fn eq(&self, other: &Self) -> bool {
        self.0.same_channel(&other.0)
    }
}

impl Eq for Lease {}

/// Decides who may do what.
#[async_trait]
pub trait Authenticator: Send + Sync {
    /// May take seconds, and is dropped if the client leaves meanwhile. Must not block: it runs on worker threads.
    async fn check(&self, request: &AuthRequest<'_>) -> AuthDecision;
}

/// What holds without users: everybody may publish, read and play back; only this machine may use API, metrics and profiles.
#[derive(Clone, Copy, Debug, Default)]
pub struct DefaultAuthenticator;

#[async_trait]
impl Authenticator for DefaultAuthenticator {
    async fn check(&self, request: &AuthRequest<'_>) -> AuthDecision {
        match request.action {
            Action::Publish | Action::Read | Action::Playback => AuthDecision::Allow { user: None, lease: None },
            // A client that came by IPv4 to an IPv6 socket has a mapped address.
            Action::Api | Action::Metrics | Action::Pprof if request.peer.ip().to_canonical().is_loopback() => {
                AuthDecision::Allow { user: None, lease: None }
            }
            Action::Api | Action::Metrics | Action::Pprof => AuthDecision::Challenge,
        }
    }
}

/// Compares secrets in a time that tells nothing but their lengths.
pub fn same(a: &[u8], b: &[u8]) -> bool {
    a.ct_eq(b).into()
}

#[cfg(test)]
mod tests;
