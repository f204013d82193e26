//! Decides whether a client may publish or read, with one request type and one set of refusals for all protocols.
//!
//! A decision may take seconds, so a session awaits it alongside its other work. Once a permit is
//! [granted](super::registry::SessionRecord::grant) to a session, revoking it stops that session.

use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU8;
use std::time::Instant;

use futures_util::FutureExt as _;
use uuid::Uuid;
use weft_cluster::path::STANDBY_RANK;
use weft_cluster::{PublishError, SubscribeError, trace};
use weft_proto::credentials::ClientCredentials;
use weft_proto::id::{PathKind, PathName, PathNameError, original_name};
use weft_proto::query::StandbyRequest;

use super::Services;
use super::capacity::without_mark;
use crate::auth::{Access, Action, AuthDecision, AuthError, AuthRequest, Credentials, Grant, Lease};
use crate::http::ErrorCode;
use crate::limits::{PERMIT_TIMEOUT, QUERY_CHARS_MAX};

/// A client's role on a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Reads the stream.
    Reader,
    /// Publishes the stream.
    Publisher,
}

/// A client's request, not yet validated.
#[derive(Debug)]
pub struct PermitRequest<'a> {
    /// Read or publish.
    pub role: Role,
    /// The path, not checked yet.
    pub path: &'a str,
    /// The URL's query string.
    pub query: &'a str,
    /// The protocol name, the same with or without TLS.
    pub protocol: &'static str,
    /// The client.
    pub peer: SocketAddr,
    /// Credentials sent through the protocol's own mechanism. If there are none, the query may hold some.
    pub credentials: Option<Credentials<'a>>,
    /// The connection or session, as the API lists it; none for a page.
    pub id: Option<Uuid>,
    /// The client's user agent.
    pub user_agent: &'a str,
    /// See [`AuthRequest::needs_login`].
    pub needs_login: bool,
}

/// The right to publish or read one path.
#[derive(Clone, Debug)]
pub struct Permit {
    /// The path. For a stream key, this is the public path and not the requested one.
    pub path: PathName,
    /// The query, truncated to its limit.
    pub query: String,
    /// The user; empty if anonymous.
    pub user: String,
    pub(super) lease: Option<Lease>,
    /// A publisher's `maxPublishBitrate`.
    pub(super) bitrate_max: Option<u64>,
}

/// Why a client may not publish or read. Each protocol turns this into its own status.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The name is not a valid path name.
    #[error(transparent)]
    InvalidPath(PathNameError),
    /// The path's name, the query or the description is malformed.
    #[error("{0}")]
    Malformed(String),
    /// The authenticator rejected the client.
    #[error(transparent)]
    Auth(#[from] AuthError),
    /// The client and the stream have no codec in common.
    #[error("{0}")]
    Unsupported(String),
    /// The fabric rejected the publisher.
    #[error(transparent)]
    Publish(#[from] PublishError),
    /// The fabric rejected the reader.
    #[error(transparent)]
    Subscribe(#[from] SubscribeError),
}

impl Refusal {
    /// The code for clients over HTTP.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::InvalidPath(_) => ErrorCode::InvalidPath,
            Self::Malformed(_) | Self::Unsupported(_) => ErrorCode::BadRequest,
            Self::Auth(error) => ErrorCode::from(*error),
            Self::Publish(error) => ErrorCode::from(*error),
            Self::Subscribe(error) => ErrorCode::from(*error),
        }
    }
}

impl Permit {
    /// The grant that a returning client must prove, for [`Services::resume_permit`].
    pub fn grant(&self) -> &Grant {
        self.lease.as_ref().map_or(&Grant::Anonymous, |lease| &lease.grant)
    }

    /// Whether it has been revoked.
    pub fn is_revoked(&self) -> bool {
        self.lease.clone().is_some_and(|lease| lease.revoked().now_or_never().is_some())
    }

    /// Waits until the permit is revoked. For clients that have no session.
    pub async fn revoked(self) {
        match self.lease {
            Some(lease) => lease.revoked().await,
            None => std::future::pending().await,
        }
    }
}

impl Role {
    /// The name used in logs.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Reader => "reader",
            Self::Publisher => "publisher",
        }
    }
}

impl Services {
    /// Queries the authenticator, waiting at most [`PERMIT_TIMEOUT`].
    pub async fn permit(&self, request: PermitRequest<'_>) -> Result<Permit, Refusal> {
        let PermitRequest { role, id, .. } = request;
        let began = Instant::now();
        let permit =
            self.permit_action(if role == Role::Reader { Action::Read } else { Action::Publish }, request).await;
        if let (Role::Reader, Some(id)) = (role, id) {
            trace::viewer_authenticated(id, permit.as_ref().ok().map(|permit| &permit.path), began);
        }
        permit
    }

    /// Like [`Self::permit`], for an action that the role does not imply, such as playing back recordings.
    pub async fn permit_action(&self, action: Action, request: PermitRequest<'_>) -> Result<Permit, Refusal> {
        let PermitRequest { path, query, protocol, peer, credentials, id, user_agent, needs_login, .. } = request;
        let path = PathName::new(path).map_err(Refusal::InvalidPath)?;
        if action == Action::Publish && path.kind() == PathKind::Talk {
            let request = PermitRequest { path: original_name(path.as_str()), credentials, ..request };
            let permit = Permit { path: path.clone(), ..Box::pin(self.permit_action(Action::Talk, request)).await? };
            // A request without a session only asks whether it would be let in.
            return if id.is_some() { Box::pin(self.open_talk(permit, peer.ip())).await } else { Ok(permit) };
        } else if path.is_companion() {
            return Err(Refusal::Malformed(
                "`/.transcode/`, `/.profile/` and `/.talk` are reserved: read a rendition with `?rendition=`"
                    .to_owned(),
            ));
        }
        let query = &*without_mark(query);
        let in_query = ClientCredentials::from_query(query);
        let credentials = credentials.or(in_query.as_ref().map(Credentials::from));
        let request =
            AuthRequest { action, path: Some(&path), query, protocol, peer, credentials, id, user_agent, needs_login };
        let decision = tokio::time::timeout(PERMIT_TIMEOUT, self.authenticator.check(&request)).await;
        match decision.map_err(|_| AuthError::Unavailable)? {
            AuthDecision::Allow { user, lease, path: public_path, bitrate_max } => {
                let permit =
                    self.unchecked_permit(public_path.unwrap_or(path), query, user.as_deref().unwrap_or_default());
                let of_path = || self.config.load().path(&permit.path)?.1.max_publish_bitrate;
                let limit = || bitrate_max.or_else(of_path).filter(|bitrate| *bitrate > 0);
                Ok(Permit { lease, bitrate_max: (action == Action::Publish).then(limit).flatten(), ..permit })
            }
            AuthDecision::Refuse(error) => {
                let role = if action == Action::Publish { Role::Publisher } else { Role::Reader };
                self.audit.record_refusal(&request, self.loggable_path(role, path.as_str()), error);
                Err(error.into())
            }
        }
    }

    /// Attaches a reader's permit to an earlier decision, which the client has proved with a signed token.
    pub fn resume_permit(
        &self,
        action: Action,
        permit: Permit,
        grant: Grant,
        address: IpAddr,
        needs_login: bool,
    ) -> Result<Permit, AuthError> {
        let access = Access { action, path: Some(&permit.path), address };
        let lease = self.authenticator.resume(grant, &access, needs_login).ok_or(AuthError::SessionOver)?;
        Ok(Permit { lease: Some(lease), ..permit })
    }

    /// Redacts a requested path for the log if it may be a stream key.
    pub fn loggable_path<'a>(&self, role: Role, path: &'a str) -> &'a str {
        if role == Role::Publisher && self.config.load().auth.has_stream_keys() { "<stream key>" } else { path }
    }

    /// Creates a permit for a client that the protocol has checked itself. It cannot be revoked.
    pub fn unchecked_permit(&self, path: PathName, query: &str, user: &str) -> Permit {
        let query = without_mark(query).chars().take(QUERY_CHARS_MAX).collect();
        Permit { path, query, user: user.to_owned(), lease: None, bitrate_max: None }
    }
}

/// The standby rank that a publisher's query requests, if any.
pub fn standby_rank(query: &str) -> Result<Option<NonZeroU8>, Refusal> {
    let standby = StandbyRequest::of(query).map_err(|error| Refusal::Malformed(error.to_string()))?;
    Ok(standby.map(|standby| standby.rank.unwrap_or(STANDBY_RANK)))
}
