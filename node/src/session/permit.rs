//! May this client publish or read? One question and one set of refusals for all protocols.
//!
//! The answer may take seconds, so a session waits for it beside its other work. Once it is
//! [granted](super::record::SessionRecord::grant) to a session, revoking it stops that session.

use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU8;

use futures_util::FutureExt as _;
use uuid::Uuid;
use weft_cluster::path::STANDBY_RANK;
use weft_cluster::{PublishError, SubscribeError};
use weft_proto::credentials::ClientCredentials;
use weft_proto::id::PathName;
use weft_proto::query::StandbyRequest;

use super::Services;
use crate::auth::{Access, Action, AuthDecision, AuthError, AuthRequest, Credentials, Grant, Lease};
use crate::config::KeySet;
use crate::limits::{PERMIT_TIMEOUT, QUERY_CHARS_MAX};

/// What a client does with a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It reads.
    Reader,
    /// It publishes.
    Publisher,
}

/// What a client asks for, as it wrote it.
#[derive(Debug)]
pub struct PermitRequest<'a> {
    /// Read or publish.
    pub role: Role,
    /// The path, not checked yet.
    pub path: &'a str,
    /// What follows `?` in the URL.
    pub query: &'a str,
    /// The protocol, without regard to TLS.
    pub protocol: &'static str,
    /// The client.
    pub peer: SocketAddr,
    /// What it shows by the protocol's own means. Without that, the query may hold credentials.
    pub credentials: Option<Credentials<'a>>,
    /// The connection or session, as the API lists it; none for a page.
    pub id: Option<Uuid>,
    /// The client's name for itself.
    pub user_agent: &'a str,
}

/// The right to publish or read one path.
#[derive(Clone, Debug)]
pub struct Permit {
    /// The path. For a stream key, this is the public path and not the requested one.
    pub path: PathName,
    /// The query, cut to its limit.
    pub query: String,
    /// The user; empty for anybody.
    pub user: String,
    /// The protocols' keys of the path, such as a passphrase that the handshake must prove. `None` if the path is not configured:
    /// the fabric will refuse it.
    pub path_keys: Option<KeySet>,
    pub(super) lease: Option<Lease>,
}

/// Why a client may not publish or read. Each protocol turns this into its own status.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The path's name, the query or the description is malformed.
    #[error("{0}")]
    Malformed(String),
    /// The authenticator does not let the client in.
    #[error(transparent)]
    Auth(#[from] AuthError),
    /// The client and the stream have no codec in common.
    #[error("{0}")]
    Unsupported(String),
    /// The fabric does not take the publisher.
    #[error(transparent)]
    Publish(#[from] PublishError),
    /// The fabric does not take the reader.
    #[error(transparent)]
    Subscribe(#[from] SubscribeError),
}

impl Permit {
    /// What a client that comes back must prove, for [`Services::resume_permit`].
    pub fn grant(&self) -> &Grant {
        self.lease.as_ref().map_or(&Grant::Anonymous, |lease| &lease.grant)
    }

    /// Whether it has been revoked.
    pub fn is_revoked(&self) -> bool {
        self.lease.clone().is_some_and(|lease| lease.revoked().now_or_never().is_some())
    }

    /// Waits until it is taken away, for a client that has no session.
    pub async fn revoked(self) {
        match self.lease {
            Some(lease) => lease.revoked().await,
            None => std::future::pending().await,
        }
    }
}

impl Role {
    /// As logs name it.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Reader => "reader",
            Self::Publisher => "publisher",
        }
    }
}

impl Services {
    /// Asks the authenticator, for [`PERMIT_TIMEOUT`] at most.
    pub async fn permit(&self, request: PermitRequest<'_>) -> Result<Permit, Refusal> {
        self.permit_action(if request.role == Role::Reader { Action::Read } else { Action::Publish }, request).await
    }

    /// The same for an action that the role does not tell, as that of a reader of recordings.
    pub async fn permit_action(&self, action: Action, request: PermitRequest<'_>) -> Result<Permit, Refusal> {
        let PermitRequest { path, query, protocol, peer, credentials, id, user_agent, .. } = request;
        let path = PathName::new(path).map_err(|error| Refusal::Malformed(error.to_string()))?;
        let in_query = ClientCredentials::from_query(query);
        let credentials = credentials.or(in_query.as_ref().map(Credentials::from));
        let request = AuthRequest { action, path: Some(&path), query, protocol, peer, credentials, id, user_agent };
        let decision = tokio::time::timeout(PERMIT_TIMEOUT, self.authenticator.check(&request)).await;
        match decision.map_err(|_| AuthError::Unavailable)? {
            AuthDecision::Allow { user, lease, path: public_path } => {
                let permit =
                    self.unchecked_permit(public_path.unwrap_or(path), query, user.as_deref().unwrap_or_default());
                Ok(Permit { lease, ..permit })
            }
            AuthDecision::Refuse(error) => Err(error.into()),
        }
    }

    /// Puts a reader's permit under an earlier decision, which the client has proved with a signed token.
    pub fn resume_permit(&self, permit: Permit, grant: Grant, address: IpAddr) -> Result<Permit, AuthError> {
        let access = Access { action: Action::Read, path: Some(&permit.path), address };
        let lease = self.authenticator.resume(grant, &access).ok_or(AuthError::SessionOver)?;
        Ok(Permit { lease: Some(lease), ..permit })
    }

    /// A requested path as the log may show it.
    pub fn loggable_path<'a>(&self, role: Role, path: &'a str) -> &'a str {
        if role == Role::Publisher && self.config.load().auth.has_stream_keys() { "<stream key>" } else { path }
    }

    /// The permit of a client that the protocol has checked itself. Nothing revokes it.
    pub fn unchecked_permit(&self, path: PathName, query: &str, user: &str) -> Permit {
        let path_keys = self.config.load().path(&path).map(|(_, config)| config.protocol_keys.clone());
        let query = query.chars().take(QUERY_CHARS_MAX).collect();
        Permit { path, query, user: user.to_owned(), path_keys, lease: None }
    }
}

/// The rank of a publisher whose query asks to stand by.
pub fn standby_rank(query: &str) -> Result<Option<NonZeroU8>, Refusal> {
    let standby = StandbyRequest::of(query).map_err(|error| Refusal::Malformed(error.to_string()))?;
    Ok(standby.map(|standby| standby.rank.unwrap_or(STANDBY_RANK)))
}
