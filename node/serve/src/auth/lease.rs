//! Grants and leases, which keep an access decision revocable for the life of a session.

use std::fmt;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};
use serde::{Deserialize, Serialize};

use super::endpoint::EndpointRequest;

/// A revocable permission.
#[derive(Clone)]
pub struct Lease {
    /// Lets any node [resume](super::Authenticator::resume) the session.
    pub grant: Grant,
    revoked: Shared<BoxFuture<'static, ()>>,
}

/// The basis on which a client was accepted. It contains secrets, so it must be encrypted before a client gets it.
/// Other releases read its serialized form.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Grant {
    /// No credentials were needed.
    Anonymous,
    /// The client is the internal user with this [revision](weft_config::auth::UserConfig::revision).
    User(u64),
    /// The endpoint accepted the client. The request is kept if it may be needed for a recheck.
    Endpoint(Option<Arc<EndpointRequest>>),
    /// The client presented a JWT.
    Jwt {
        /// The issuer's [revision](weft_config::auth::IssuerConfig::revision).
        issuer: u64,
        /// The expiry as a Unix timestamp.
        expires: Option<u64>,
        /// The [ids](weft_config::auth::RoleConfig::id) of the roles that allowed the access; empty if the token itself did.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        roles: Vec<u64>,
    },
    /// The client presented the token of this [link](weft_config::auth::AccessLink).
    Link(uuid::Uuid),
    /// The client presented a node's [local token](super::local_token).
    LocalToken,
    /// The client presented the token of this [saved login](weft_config::auth::SavedLogin).
    Login(uuid::Uuid),
}

impl Grant {
    /// Whether both come from JWTs of one issuer, and this one expires later.
    pub fn outlasts(&self, other: &Self) -> bool {
        let (Self::Jwt { issuer, expires, .. }, Self::Jwt { issuer: other_issuer, expires: other_expires, .. }) =
            (self, other)
        else {
            return false;
        };
        issuer == other_issuer && expires.unwrap_or(u64::MAX) > other_expires.unwrap_or(u64::MAX)
    }
}

impl Lease {
    /// Creates a lease that lasts until `revoked` completes.
    pub fn new(grant: Grant, revoked: impl Future<Output = ()> + Send + 'static) -> Self {
        Self { grant, revoked: revoked.boxed().shared() }
    }

    /// Waits until the lease is revoked.
    pub fn revoked(self) -> impl Future<Output = ()> {
        self.revoked
    }
}

impl fmt::Debug for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Grant(<redacted>)")
    }
}

impl fmt::Debug for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lease").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_later_jwt_of_same_issuer_outlasts() {
        let jwt = |issuer, expires| Grant::Jwt { issuer, expires, roles: Vec::new() };
        let first = jwt(1, Some(100));
        assert!(jwt(1, Some(101)).outlasts(&first) && jwt(1, None).outlasts(&first));
        for other in [jwt(1, Some(100)), jwt(1, Some(99)), jwt(2, Some(101)), Grant::User(1), Grant::Anonymous] {
            assert!(!other.outlasts(&first));
        }
        assert!(!first.outlasts(&jwt(1, None)) && !first.outlasts(&Grant::Anonymous));
    }
}
