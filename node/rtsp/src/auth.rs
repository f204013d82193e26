//! Authenticates requests with Basic or Digest credentials, and maps refusals to RTSP responses.

use std::fmt::Display;
use std::time::Duration;

use weft_cluster::{PublishError, SubscribeError};
use weft_proto::challenge::ChallengeProof;
use weft_proto::rtsp::auth::{self, Algorithm, basic_challenge, digest_challenge};
use weft_proto::rtsp::machine::Outcome;
use weft_proto::rtsp::{Method, StatusCode};
use weft_proto::time::Now;
use weft_serve::auth::{Action, AuthError, Credentials};
use weft_serve::http::Exposure;
use weft_serve::session::permit::{Permit, PermitRequest, Refusal, Role};

use super::api::PLAIN;
use super::session::Session;

/// The authentication realm, which matches MediaMTX's.
const REALM: &str = "mediamtx";

/// How long after its DESCRIBE a client may send SETUP without being authenticated again.
const PERMIT_REUSE_WINDOW: Duration = Duration::from_secs(30);

/// The reader's latest permit. DESCRIBE and each SETUP need one, but an auth endpoint must see each session only once.
pub(super) struct ReaderPermit {
    wanted: WantedAccess,
    request: AccessRequest,
    permit: Permit,
    granted_at: Now,
}

/// The parts of a request that decide whether it is allowed.
#[derive(Clone)]
pub(super) struct AccessRequest {
    /// Needed to verify a digest.
    pub(super) method: Method,
    pub(super) path: String,
    pub(super) query: String,
    pub(super) authorization: Option<auth::Credentials>,
}

/// The kind of permit that a request needs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WantedAccess {
    Live(Role),
    /// Recordings, as far as the playback server lets this connection have them.
    Footage(Exposure),
}

impl Session {
    /// Gets a permit to read or to play back, reusing the last one if the path, query and credentials are unchanged.
    pub(super) fn reader_permit(
        &self,
        wanted: WantedAccess,
        request: AccessRequest,
    ) -> impl Future<Output = Result<Permit, Refusal>> + use<> {
        let (last, now) = (self.last_permit.clone(), self.connection.now());
        let is_reusable = |last: &&ReaderPermit| {
            let AccessRequest { path, query, authorization, .. } = &last.request;
            (path, query, authorization) == (&request.path, &request.query, &request.authorization)
                && last.wanted == wanted
                && (self.reader_slot.is_some()
                    || self.replay.is_some()
                    || now.since(last.granted_at) < PERMIT_REUSE_WINDOW)
                && !last.permit.is_revoked()
        };
        let reused = last.borrow().as_ref().filter(is_reusable).map(|last| last.permit.clone());
        let fresh = self.permit(wanted, request.clone());
        async move {
            if let Some(permit) = reused {
                return Ok(permit);
            }
            let permit = fresh.await?;
            *last.borrow_mut() = Some(ReaderPermit { wanted, request, permit: permit.clone(), granted_at: now });
            Ok(permit)
        }
    }

    /// Requests a permit.
    pub(super) fn permit(
        &self,
        wanted: WantedAccess,
        request: AccessRequest,
    ) -> impl Future<Output = Result<Permit, Refusal>> + use<> {
        let (services, nonce) = (self.connection.services.clone(), self.nonce.clone());
        let (protocol, peer, id) = (PLAIN.protocol, self.record.peer, Some(self.record.id));
        let (user_agent, (has_basic, has_digest)) = (self.record.status().user_agent, self.auth_methods());
        async move {
            let AccessRequest { method, path, query, authorization } = &request;
            let proof;
            let credentials = match authorization {
                Some(auth::Credentials::Basic { user, password }) if has_basic => {
                    Some(Credentials::Password { user, password })
                }
                // A reconnecting client first tries the nonce from its previous connection.
                Some(sent @ auth::Credentials::Digest(digest))
                    if has_digest && digest.nonce == nonce && digest.realm == REALM =>
                {
                    proof = ChallengeProof::digest(method, sent);
                    Some(Credentials::Proof { user: &digest.user, proof: &proof })
                }
                _ => None,
            };
            let question = PermitRequest {
                role: Role::Reader,
                path,
                query,
                protocol,
                peer,
                credentials,
                id,
                user_agent: &user_agent,
                needs_login: false,
            };
            match wanted {
                WantedAccess::Live(role) => services.permit(PermitRequest { role, ..question }).await,
                WantedAccess::Footage(exposure) => {
                    let needs_login = exposure != Exposure::Open;
                    services.permit_action(Action::Playback, PermitRequest { needs_login, ..question }).await
                }
            }
        }
    }

    /// Logs a refusal and converts it to an RTSP outcome.
    pub(super) fn refuse(&self, role: Role, path: &str, refusal: &Refusal) -> Outcome {
        // Clients always try without credentials first, so that is not logged.
        if *refusal != Refusal::Auth(AuthError::NoCredentials) {
            self.record.log_refusal(role.as_str(), self.connection.services.loggable_path(role, path), refusal);
        }
        let status = match refusal {
            Refusal::Auth(error) => return self.refuse_login(*error),
            Refusal::InvalidPath(_) | Refusal::Malformed(_) => StatusCode::BAD_REQUEST,
            Refusal::Publish(PublishError::AlreadyPublished | PublishError::Pulled) => StatusCode::FORBIDDEN,
            Refusal::Publish(PublishError::NotConfigured)
            | Refusal::Subscribe(SubscribeError::NoStream | SubscribeError::NotConfigured) => StatusCode::NOT_FOUND,
            Refusal::Unsupported(_) | Refusal::Publish(PublishError::NoRandomAccess(_)) => {
                StatusCode::UNSUPPORTED_MEDIA_TYPE
            }
            Refusal::Subscribe(SubscribeError::TooManyReaders | SubscribeError::NodeFull) => {
                StatusCode::NOT_ENOUGH_BANDWIDTH
            }
            Refusal::Publish(_) | Refusal::Subscribe(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        match refusal {
            Refusal::Malformed(_)
            | Refusal::Unsupported(_)
            | Refusal::Subscribe(SubscribeError::NodeFull)
            | Refusal::Publish(PublishError::PoolNode) => refused_with(status, refusal),
            _ => Outcome::refused(status),
        }
    }

    fn refuse_login(&self, error: AuthError) -> Outcome {
        let (has_basic, has_digest) = self.auth_methods();
        let is_cut_off = !has_basic && !self.connection.services.authenticator.can_check_proofs();
        let error = if is_cut_off { AuthError::NeedsUplink } else { error };
        let why = ("Warning", format!("199 weft \"{error}\""));
        if error.is_temporary() {
            let headers = vec![("Retry-After", "1".to_owned()), why];
            return Outcome::Refused { status: StatusCode::SERVICE_UNAVAILABLE, headers };
        }
        let digest = has_digest.then(|| digest_challenge(REALM, &self.nonce, Algorithm::Md5));
        let basic = has_basic.then(|| basic_challenge(REALM));
        let headers = digest.into_iter().chain(basic).map(|value| ("WWW-Authenticate", value)).chain([why]).collect();
        Outcome::Refused { status: StatusCode::UNAUTHORIZED, headers }
    }

    /// Whether Basic and Digest are offered. The cluster may hash its passwords even if this node enables Digest.
    fn auth_methods(&self) -> (bool, bool) {
        let settings = self.local.server.settings.load();
        let services = &self.connection.services;
        let has_digest = settings.digest && services.config.load().auth.accepts_proofs();
        (settings.basic, has_digest && services.authenticator.can_check_proofs())
    }
}

/// A refusal that gives its reason in a `Warning` header (RFC 2068 section 14.45).
pub(super) fn refused_with(status: StatusCode, why: impl Display) -> Outcome {
    let is_unsafe = |c: char| c == '"' || c == '\\' || !(' '..='~').contains(&c);
    let text = why.to_string().replace(is_unsafe, "?");
    Outcome::Refused { status, headers: vec![("Warning", format!("199 weft \"{text}\""))] }
}
