//! The sessions of playlists. Native players send credentials only with their first request, so all later URLs carry a
//! token, which any node accepts.
//!
//! An authentication endpoint may limit a client to certain times. A token is therefore valid for one path and one
//! interval, and the chunks in its playlist are signed.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use tokio::time::{sleep, timeout};
use url::form_urlencoded;
use uuid::Uuid;
use weft_cluster::task::spawn_local;
use weft_proto::id::PathName;
use weft_proto::query::{parameter, query_value};
use weft_proto::recording::Chunk;
use weft_serve::auth::{Action, AuthError, Grant};
use weft_serve::session::Services;
use weft_serve::session::permit::Permit;
use weft_serve::session::token::{TOKEN_LIFETIME, TokenSubject};

use super::error::PlaybackError;
use super::request::PlaybackRequest;
use crate::limits::PLAYBACK_RECHECKED_SESSIONS_MAX;

const SESSION_OVER: PlaybackError = PlaybackError::Auth(AuthError::SessionOver);

/// How long the endpoint is asked about a session before another request has to renew that.
const RECHECK_FOR: Duration = Duration::from_secs(600);

/// The permits that the authentication endpoint rechecks, or has revoked. One request is too short for that.
pub(super) type RecheckedPermits = Arc<Mutex<BTreeMap<Uuid, Permit>>>;

/// A client's right to play one interval of a path.
pub(super) struct PlaylistSession<'a> {
    services: &'a Services,
    id: Uuid,
    pub(super) permit: Permit,
    /// In Unix time. It ends at `i64::MAX` if the playlist follows the live stream.
    pub(super) interval: Range<i64>,
    /// The query that resumes the session.
    pub(super) query: String,
}

impl<'a> PlaylistSession<'a> {
    /// Opens a session for a client that has been admitted to an action.
    pub(super) async fn open(services: &'a Services, action: Action, permit: Permit, interval: Range<i64>) -> Self {
        let (signer, id) = (&services.signer, Uuid::new_v4());
        signer.ready().await;
        let subject = TokenSubject { id, user: permit.user.clone(), sealed_grant: signer.seal(id, permit.grant()) };
        let token = signer.token(&subject, &scope(action, &permit.path, &interval), SystemTime::now());
        Self::new(services, id, permit, interval, &token)
    }

    /// Verifies the token in a query, and that its permission still holds. Once its JWT has expired, `log_in`
    /// checks the request's credentials, which may be a fresh one.
    pub(super) async fn resume(
        services: &'a Services,
        permits: &RecheckedPermits,
        request: &PlaybackRequest,
        log_in: impl Future<Output = Result<Permit, PlaybackError>>,
    ) -> Result<Self, PlaybackError> {
        let query = request.query();
        let path = query_value(query, "path").and_then(|path| PathName::new(&path).ok()).ok_or(SESSION_OVER)?;
        let number = |name| parameter(query, name).map(|text| text.parse().map_err(|_| SESSION_OVER)).transpose();
        let interval = number("from")?.ok_or(SESSION_OVER)?..number("to")?.unwrap_or(i64::MAX);
        let (signer, token) = (&services.signer, parameter(query, "session").ok_or(SESSION_OVER)?);
        signer.ready().await;
        let claims = signer.check(token, &scope(request.action, &path, &interval), SystemTime::now());
        let subject = claims.filter(|claims| !claims.is_expired).ok_or(SESSION_OVER)?.subject;
        let grant = signer.unseal(&subject).ok_or(SESSION_OVER)?;
        let is_rechecked = matches!(grant, Grant::Endpoint(Some(_)));
        let permit = services.resume_permit(
            request.action,
            services.unchecked_permit(path, "", &subject.user),
            grant.clone(),
            request.client().ip(),
            request.needs_login,
        );
        let permit = match permit {
            Ok(permit) => permit,
            Err(_) if matches!(grant, Grant::Jwt { .. }) => match log_in.await {
                Ok(fresh) if fresh.user == subject.user && fresh.grant().outlasts(&grant) => fresh,
                Err(PlaybackError::Auth(error)) if error.is_temporary() => return Err(PlaybackError::Auth(error)),
                _ => return Err(SESSION_OVER),
            },
            Err(error) => return Err(PlaybackError::Auth(error)),
        };
        let permit = if is_rechecked { rechecked(permits, subject.id, permit)? } else { permit };
        Ok(Self::new(services, subject.id, permit, interval, token))
    }

    fn new(services: &'a Services, id: Uuid, permit: Permit, interval: Range<i64>, token: &str) -> Self {
        let path: String = form_urlencoded::byte_serialize(permit.path.as_str().as_bytes()).collect();
        let to = if interval.end == i64::MAX { String::new() } else { format!("&to={}", interval.end) };
        let query = format!("path={path}&from={}{to}&session={token}", interval.start);
        Self { services, id, permit, interval, query }
    }

    /// The relative URL under which `route` serves a chunk to this session.
    pub(super) fn chunk_uri(&self, route: &str, chunk: &Chunk) -> String {
        let chunk = chunk.to_string();
        format!("{route}?{}&chunk={chunk}&sig={}", self.query, self.services.signer.sign(self.id, &chunk))
    }

    /// The chunk in a query from [`Self::chunk_uri`].
    pub(super) fn chunk(&self, query: &str) -> Result<Chunk, PlaybackError> {
        let (chunk, signature) = parameter(query, "chunk").zip(parameter(query, "sig")).ok_or(SESSION_OVER)?;
        Chunk::parse(chunk).filter(|_| self.services.signer.is_signed(self.id, chunk, signature)).ok_or(SESSION_OVER)
    }
}

/// What a token is signed for. No path name contains `~`, so it is never valid for the live stream, or the reverse.
/// Nor is a reader's token valid for playback, which some grants would not notice.
fn scope(action: Action, path: &PathName, interval: &Range<i64>) -> String {
    let mark = if action == Action::Playback { "" } else { "~rewind" };
    format!("{path}~{}~{}{mark}", interval.start, interval.end)
}

/// Returns the session's permit that is being rechecked, and starts that with `fresh` if there is none.
fn rechecked(shared: &RecheckedPermits, id: Uuid, fresh: Permit) -> Result<Permit, PlaybackError> {
    let mut permits = shared.lock();
    if let Some(known) = permits.get(&id) {
        return if known.is_revoked() { Err(SESSION_OVER) } else { Ok(known.clone()) };
    }
    if permits.len() >= PLAYBACK_RECHECKED_SESSIONS_MAX {
        return Err(PlaybackError::Busy);
    }
    permits.insert(id, fresh.clone());
    let revoked = fresh.clone().revoked();
    let shared = shared.clone();
    spawn_local(async move {
        if timeout(RECHECK_FOR, revoked).await.is_ok() {
            sleep(TOKEN_LIFETIME).await;
        }
        shared.lock().remove(&id);
    });
    Ok(fresh)
}
