//! What remains of a decision while its session lasts.

use std::fmt;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};
use serde::{Deserialize, Serialize};

use super::endpoint::EndpointRequest;

/// A right that can be taken away.
#[derive(Clone)]
pub struct Lease {
    /// With this, any node can [resume](super::Authenticator::resume) the session.
    pub grant: Grant,
    revoked: Shared<BoxFuture<'static, ()>>,
}

/// Why a client was let in. It holds secrets: a client may carry it only encrypted. Other releases read its serialized form.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Grant {
    /// No credentials were needed.
    Anonymous,
    /// It is the internal user with this [revision](crate::config::auth::UserConfig::revision).
    User(u64),
    /// The endpoint agreed. The request is there if it may have to be repeated.
    Endpoint(Option<Arc<EndpointRequest>>),
    /// It showed a JWT.
    Jwt {
        /// The issuer's [revision](crate::config::auth::IssuerConfig::revision).
        issuer: u64,
        /// Seconds after 1970.
        expires: Option<u64>,
    },
}

impl Lease {
    /// A right that lasts until `revoked` is ready.
    pub fn new(grant: Grant, revoked: impl Future<Output = ()> + Send + 'static) -> Self {
        Self { grant, revoked: revoked.boxed().shared() }
    }

    /// Waits until the right is taken away.
    pub fn revoked(self) -> impl Future<Output = ()> {
        self.revoked
    }
}

impl fmt::Debug for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lease").finish_non_exhaustive()
    }
}
