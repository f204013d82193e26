//! Extends the session of a viewer who sends fresh JWTs.
//!
//! The URIs of a session must not change, so its token keeps the expiry of the first JWT. Each node therefore checks the
//! JWTs that it gets, and remembers the latest expiry in its own session. Nodes exchange nothing about it.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use weft_proto::credentials::query_token;
use weft_proto::id::PathName;
use weft_serve::auth::Grant;
use weft_serve::session::token::TokenSubject;

use super::head::RequestHead;
use super::respond::HttpError;
use super::server::HlsServer;
use super::session::Session;

/// The JWT that keeps a session open.
#[derive(Debug)]
pub(super) struct SessionJwt {
    grant: Grant,
    /// A hash of the last credentials that were checked. A player repeats them in each request.
    checked: Option<u64>,
}

impl SessionJwt {
    /// Returns `None` for other grants.
    pub(super) fn of(grant: &Grant) -> Option<Self> {
        matches!(grant, Grant::Jwt { .. }).then(|| Self { grant: grant.clone(), checked: None })
    }
}

impl RequestHead {
    /// Gives `subject` and its session the grant that lasts longest: that of the token, of the session, or of the JWT in
    /// this request. Returns whether `subject` has changed.
    pub(super) async fn extend(
        &self,
        server: &HlsServer,
        path: &PathName,
        subject: &mut TokenSubject,
    ) -> Result<bool, HttpError> {
        let Some(first @ Grant::Jwt { .. }) = server.services.signer.unseal(subject) else { return Ok(false) };
        let session = server.sessions.peek(&subject.id).filter(|session| session.record.stopped().is_none());
        let known = session.as_ref().and_then(|session| session.jwt.as_ref());
        let mut latest = first.clone();
        let mut unchecked = self.credentials_hash();
        if let Some(known) = known {
            let mut known = known.lock();
            if known.grant.outlasts(&latest) {
                latest = known.grant.clone();
            }
            if unchecked.is_some() && std::mem::replace(&mut known.checked, unchecked) == unchecked {
                unchecked = None;
            }
        }
        if unchecked.is_some() {
            match self.permit(server, path, None).await {
                Ok(fresh) if fresh.user == subject.user && fresh.grant().outlasts(&latest) => {
                    latest = fresh.grant().clone();
                }
                // The issuer's keys are missing. A player gives up after a 401, but repeats this request.
                Err(HttpError::Auth(error))
                    if error.is_temporary() && session.is_none() && self.resume(server, path, subject).is_err() =>
                {
                    return Err(HttpError::Auth(error));
                }
                // Other credentials neither extend the session nor end it.
                _ => {}
            }
        }
        if let Some(session) = &session {
            self.replace_lease(server, path, session, &latest);
        }
        let is_extended = latest.outlasts(&first);
        if is_extended {
            subject.sealed_grant = server.services.signer.seal(subject.id, &latest);
        }
        Ok(is_extended)
    }

    /// Lets a session last as long as `grant`, unless it already lasts longer.
    fn replace_lease(&self, server: &HlsServer, path: &PathName, session: &Session, grant: &Grant) {
        let Some(known) = &session.jwt else { return };
        // Locked throughout, because other workers serve the same viewer.
        let mut known = known.lock();
        if !grant.outlasts(&known.grant) {
            return;
        }
        // The session keeps its query, which hooks and the API show.
        let status = session.record.status();
        let permit = server.services.unchecked_permit(path.clone(), &status.query, &status.user);
        if let Ok(permit) = self.resume_grant(server, permit, grant.clone()) {
            session.record.grant(&permit);
            known.grant = grant.clone();
        }
    }

    /// A collision only makes a session ignore a JWT.
    fn credentials_hash(&self) -> Option<u64> {
        let in_query = query_token(&self.query);
        if self.authorization.is_none() && in_query.is_none() {
            return None;
        }
        let mut hasher = DefaultHasher::new();
        (&self.authorization, in_query).hash(&mut hasher);
        Some(hasher.finish())
    }
}
