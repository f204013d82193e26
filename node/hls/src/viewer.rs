//! Identifies the client of a request: a new viewer with credentials, a known viewer with a token, or a CDN.

use std::sync::Arc;
use std::time::{Instant, SystemTime};

use axum::http::header::{CONTENT_ENCODING, HeaderValue, SET_COOKIE};
use futures_util::future::LocalBoxFuture;
use uuid::Uuid;
use weft_cluster::trace::viewer_authenticated;
use weft_proto::hls::{PlaylistTemplate, Rendition};
use weft_proto::id::PathName;
use weft_proto::query::parameter;
use weft_serve::auth::{Action, AuthError, Grant};
use weft_serve::http::{Body, ErrorCode};
use weft_serve::session::attending::Attending;
use weft_serve::session::permit::Permit;
use weft_serve::session::registry::SessionRecord;
use weft_serve::session::token::{TokenClaims, TokenSubject};
use weft_serve::view::ReadTarget;
use weft_web::files::gzip;
use weft_web::shown_query;

use super::head::RequestHead;
use super::respond::{CACHE_ONE_SECOND, HttpError, HttpResponse, NO_CACHE, ok, redirect, refusal};
use super::segments::{Muxer, MuxerKey};
use super::server::HlsServer;
use super::session::{Details, KIND, Session, SessionLookup};

const PLAYLIST: &str = "application/vnd.apple.mpegurl";

const SESSION_OVER: HttpError = HttpError::Auth(AuthError::SessionOver);

/// An identified viewer and the means by which it presents its token.
pub(super) struct HlsViewer {
    pub(super) session: Arc<Session>,
    pub(super) target: ReadTarget,
    /// The query string appended to each playlist URI.
    uri_query: String,
    /// A new token to set as a cookie.
    cookie: Option<String>,
    pub(super) is_cdn: bool,
    accepts_gzip: bool,
}

impl RequestHead {
    /// Checks the credentials, and opens a session.
    pub(super) async fn new_viewer(&self, server: &HlsServer, path: &PathName) -> Result<HlsViewer, HttpError> {
        let id = Uuid::new_v4();
        let permit = self.permit(server, path, Some(id)).await?;
        let token = self.new_token(server, id, &permit).await;
        server.services.check_capacity(self.peer).map_err(refusal)?;
        let session = self.attend(server, id, permit, false).await?;
        Ok(HlsViewer::new(self, session, self.target(server, path)?).with_token(token, self.takes_cookie(), true))
    }

    /// Resolves `?rendition=`. The error lists the renditions, so authenticate the client first.
    fn target(&self, server: &HlsServer, path: &PathName) -> Result<ReadTarget, HttpError> {
        server.services.read_target(path, &self.query).map_err(refusal)
    }

    /// Checks the credentials and redirects the client to test whether it accepts cookies.
    pub(super) async fn check_cookies(&self, server: &HlsServer, path: &PathName) -> Result<HttpResponse, HttpError> {
        let id = Uuid::new_v4();
        let permit = self.permit(server, path, Some(id)).await?;
        let separator = if self.query.is_empty() { "" } else { "&" };
        let mut location = format!("index.m3u8?{}{separator}cookieCheck=1", self.query);
        // The auth endpoint is called only once per session, so the redirect carries its decision to any node.
        if matches!(permit.grant(), Grant::Endpoint(_)) {
            location = format!("{location}&session={}", self.new_token(server, id, &permit).await);
        }
        let mut response = redirect(&location);
        if self.secure {
            set_cookie(&mut response, "cookieCheck=1; Max-Age=60");
        }
        Ok(response)
    }

    async fn new_token(&self, server: &HlsServer, id: Uuid, permit: &Permit) -> String {
        server.services.signer.ready().await;
        let subject = TokenSubject {
            id,
            user: permit.user.clone(),
            sealed_grant: server.services.signer.seal(id, permit.grant()),
        };
        server.services.signer.token(&subject, permit.path.as_str(), SystemTime::now())
    }

    /// Whether this request has followed the redirect of [`Self::check_cookies`].
    pub(super) fn is_cookie_check(&self) -> bool {
        parameter(&self.query, "cookieCheck") == Some("1")
    }

    fn takes_cookie(&self) -> bool {
        self.secure && self.keeps_cookies && self.is_cookie_check()
    }

    /// The viewer that a request for the multivariant playlist continues, if any.
    pub(super) async fn returning_viewer(
        &self,
        server: &HlsServer,
        path: &PathName,
    ) -> Result<Option<HlsViewer>, HttpError> {
        match self.known_viewer(server, path, true).await {
            // A browser cannot delete the cookie of an ended session, so it must be able to log in despite it.
            Err(HttpError::Auth(_)) if self.token().is_none_or(|(_, by_cookie)| by_cookie) => Ok(None),
            viewer => viewer.map(Some),
        }
    }

    /// Identifies the client by its token or as a CDN, and fails otherwise.
    pub(super) fn viewer(
        &self,
        server: &HlsServer,
        path: &PathName,
    ) -> impl Future<Output = Result<HlsViewer, HttpError>> {
        // A player reloads its media playlist under one URL, and the URIs in it must not change (RFC 8216 section
        // 6.2.1).
        self.known_viewer(server, path, false)
    }

    /// With `renews_uris`, an old token is replaced in the query too, not only in a cookie.
    async fn known_viewer(
        &self,
        server: &HlsServer,
        path: &PathName,
        renews_uris: bool,
    ) -> Result<HlsViewer, HttpError> {
        if self.is_cdn(server) {
            return Box::pin(self.network(server, path)).await;
        }
        let (token, by_cookie) = self.token().ok_or(SESSION_OVER)?;
        Box::pin(server.services.signer.ready()).await;
        let (address, now) = (self.peer.ip(), SystemTime::now());
        let TokenClaims { mut subject, is_expired, needs_renewal } =
            server.services.signer.check(token, path.as_str(), now).ok_or(SESSION_OVER)?;
        // An anonymous viewer has no grant, and is spared the allocation.
        let is_extended = !subject.sealed_grant.is_empty() && Box::pin(self.extend(server, path, &mut subject)).await?;
        let target = self.target(server, path)?;
        let session = match server.sessions.find(&subject.id) {
            // The viewer has chosen a rendition of another path.
            SessionLookup::Here(session) if session.path() != target.path() => {
                self.attend_again(server, subject.id, self.resume(server, path, &subject)?).await?
            }
            SessionLookup::Here(session) if session.record.peer.ip() == address && !self.needs_login => session,
            // The permission may be limited to certain networks, or the session may have begun without a login.
            SessionLookup::Here(session) => self.resume(server, path, &subject).map(|_| session)?,
            SessionLookup::Kicked => return Err(SESSION_OVER),
            SessionLookup::No if is_expired => return Err(SESSION_OVER),
            // The viewer was here earlier, or comes from a node with the same key.
            SessionLookup::Left(_) | SessionLookup::No => {
                self.attend_again(server, subject.id, self.resume(server, path, &subject)?).await?
            }
        };
        let renews = (needs_renewal || is_extended) && (by_cookie || renews_uris);
        let token = if renews { server.services.signer.token(&subject, path.as_str(), now) } else { token.to_owned() };
        let gets_cookie = !by_cookie && renews_uris && self.takes_cookie();
        Ok(HlsViewer::new(self, session, target).with_token(token, by_cookie || gets_cookie, renews || gets_cookie))
    }

    async fn network(&self, server: &HlsServer, path: &PathName) -> Result<HlsViewer, HttpError> {
        let permit = || server.services.unchecked_permit(path.clone(), &self.query, "");
        let target = self.target(server, path)?;
        let known = server.sessions.network(target.path()).map(|id| server.sessions.find(&id));
        let session = match known {
            Some(SessionLookup::Here(session)) => session,
            Some(SessionLookup::Left(session)) => self.attend_again(server, session.record.id, permit()).await?,
            Some(SessionLookup::Kicked) | Some(SessionLookup::No) | None => {
                self.attend_again(server, Uuid::new_v4(), permit()).await?
            }
        };
        Ok(HlsViewer { is_cdn: true, ..HlsViewer::new(self, session, target) })
    }

    /// Restores the permit for a token, if the permission is still valid.
    pub(super) fn resume(
        &self,
        server: &HlsServer,
        path: &PathName,
        subject: &TokenSubject,
    ) -> Result<Permit, HttpError> {
        let grant = server.services.signer.unseal(subject).ok_or(SESSION_OVER)?;
        self.resume_grant(server, server.services.unchecked_permit(path.clone(), &self.query, &subject.user), grant)
    }

    /// Attaches a permit to a grant, if that is still valid for this client.
    pub(super) fn resume_grant(&self, server: &HlsServer, permit: Permit, grant: Grant) -> Result<Permit, HttpError> {
        server
            .services
            .resume_permit(Action::Read, permit, grant, self.peer.ip(), self.needs_login)
            .map_err(HttpError::Auth)
    }

    /// [`Self::attend`] for a client authenticated by a token or the CDN secret, which may go on without a publisher for
    /// as long as any node serves the last playlist. Boxed because few requests need it.
    fn attend_again<'a>(
        &'a self,
        server: &'a HlsServer,
        id: Uuid,
        permit: Permit,
    ) -> LocalBoxFuture<'a, Result<Arc<Session>, HttpError>> {
        Box::pin(async move {
            let (target, is_cdn) = (self.target(server, &permit.path)?, self.is_cdn(server));
            match self.attend(server, id, permit, !is_cdn).await {
                Err(error @ HttpError::NotFound(..)) => {
                    let stream = server.services.fabric.empty_stream(target.path()).ok_or(error)?;
                    let mut record = SessionRecord::new(&KIND, self.peer, Details { is_cdn, is_resumed: !is_cdn });
                    record.id = id;
                    Ok(Session::after_the_end(Arc::new(record), stream, &server.services))
                }
                attended => attended,
            }
        })
    }

    /// Registers the viewer as a reader of the path.
    async fn attend(
        &self,
        server: &HlsServer,
        id: Uuid,
        mut permit: Permit,
        is_resumed: bool,
    ) -> Result<Arc<Session>, HttpError> {
        if !server.sessions.has_room(self.peer.ip()) {
            return Err(HttpError::RetryLater(
                ErrorCode::Unavailable,
                "too many HLS viewers on this node, in total or from one address".into(),
            ));
        }
        if is_resumed && self.is_cookie_check() {
            // Another node may have checked the login, and redirected the client.
            viewer_authenticated(id, Some(&permit.path), Instant::now());
        }
        let mut record = SessionRecord::new(&KIND, self.peer, Details { is_cdn: self.is_cdn(server), is_resumed });
        record.id = id;
        record.set_user_agent(self.user_agent.as_deref().unwrap_or_default());
        permit.query = shown_query(&permit.query);
        record.grant(&permit);
        let record = Arc::new(record);
        let target = self.target(server, &permit.path)?;
        let handle = server.services.viewer(&permit, record.info()).attend_shared(&target).await.map_err(refusal)?;
        let attending = Attending::at(handle, record.clone());
        record.attach_hooks(&server.services);
        record.note_request();
        Ok(server.sessions.add(record, attending, permit.grant()))
    }

    pub(super) async fn permit(
        &self,
        server: &HlsServer,
        path: &PathName,
        id: Option<Uuid>,
    ) -> Result<Permit, HttpError> {
        self.read_permit(&server.services, path.as_str(), id).await.map_err(refusal)
    }

    fn is_cdn(&self, server: &HlsServer) -> bool {
        server.settings.load().is_cdn(self.authorization.as_deref())
    }

    /// Returns the request's token and whether it came from a cookie.
    pub(super) fn token(&self) -> Option<(&str, bool)> {
        let in_query = parameter(&self.query, "session").map(|token| (token, false));
        in_query.or_else(|| Some((self.cookie.as_deref().filter(|_| self.secure)?, true)))
    }
}

impl HlsViewer {
    fn new(head: &RequestHead, session: Arc<Session>, target: ReadTarget) -> Self {
        // The URIs of the requested path's own tracks differ by name.
        let elsewhere = target.rendition.as_ref().filter(|rendition| rendition.path != target.requested);
        let uri_query = elsewhere.map(|rendition| format!("?rendition={}", rendition.name)).unwrap_or_default();
        Self { session, target, uri_query, cookie: None, is_cdn: false, accepts_gzip: head.file.accepts_gzip }
    }

    /// Makes the viewer send `token` in each URI or as a cookie. `is_new` means that it lacks the token so far.
    fn with_token(mut self, token: String, by_cookie: bool, is_new: bool) -> Self {
        if !by_cookie {
            self.add_parameter("session", &token);
        }
        Self { cookie: (by_cookie && is_new).then_some(token), ..self }
    }

    /// Adds the viewer's first segment to its URIs, so that any node can read it from a reload.
    pub(super) fn set_joined(&mut self, segment: u64) {
        self.add_parameter("joined", &segment.to_string());
    }

    /// Refers the viewer to the requested path's members, whichever rendition it has named.
    pub(super) fn refer_to_group(&mut self) {
        if self.uri_query.starts_with("?rendition=") {
            self.uri_query = self.uri_query.split_once('&').map(|(_, rest)| format!("?{rest}")).unwrap_or_default();
        }
    }

    /// Refers the viewer to media playlists without parts.
    pub(super) fn set_whole_segments(&mut self) {
        self.add_parameter("parts", "no");
    }

    fn add_parameter(&mut self, name: &str, value: &str) {
        let separator = if self.uri_query.is_empty() { "?" } else { "&" };
        self.uri_query.extend([separator, name, "=", value]);
    }

    /// The muxer that makes a rendition for this viewer. The permission for a path does not reach the renditions of its
    /// renditions.
    pub(super) fn muxer_key(&self, server: &HlsServer, rendition: Rendition) -> Result<MuxerKey, HttpError> {
        if !rendition.is_without_audio() && server.services.omits_audio(&self.target, "") {
            return Err(HttpError::NotFound(ErrorCode::NotFound, "the path has `readerAudio: none`"));
        }
        let key = MuxerKey::of(self.target.path(), rendition);
        let is_permitted = key.member().is_none() || key.path == self.target.requested;
        is_permitted.then_some(key).ok_or(HttpError::NotFound(ErrorCode::NotFound, "not found"))
    }

    pub(super) fn count(&self, muxer: &Muxer, bytes: u64) {
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        muxer.count_sent(bytes);
        self.session.count_sent(bytes);
    }

    /// The `Cache-Control` of a playlist that was requested without blocking.
    pub(super) const fn playlist_cache(&self) -> &'static str {
        if self.is_cdn { CACHE_ONE_SECOND } else { NO_CACHE }
    }

    pub(super) fn playlist(&self, muxer: &Muxer, playlist: &PlaylistTemplate, cache: &'static str) -> HttpResponse {
        let response = self.respond(playlist, cache, || muxer.compressor.compress(playlist, &self.uri_query).ok());
        self.count(muxer, response.body().len());
        response
    }

    /// Like [`Self::playlist`], for the multivariant playlist of a group, which belongs to no muxer.
    pub(super) fn group_playlist(&self, playlist: &PlaylistTemplate) -> HttpResponse {
        let response =
            self.respond(playlist, self.playlist_cache(), || gzip(playlist.fill(&self.uri_query).as_bytes()).ok());
        self.session.count_sent(response.body().len() as usize);
        response
    }

    fn respond(
        &self,
        playlist: &PlaylistTemplate,
        cache: &'static str,
        compress: impl FnOnce() -> Option<Vec<u8>>,
    ) -> HttpResponse {
        let mut response = ok(PLAYLIST, cache, Body::default());
        if self.accepts_gzip
            && let Some(compressed) = compress()
        {
            response.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
            *response.body_mut() = compressed.into();
        } else {
            *response.body_mut() = playlist.fill(&self.uri_query).into();
        }
        if let Some(token) = &self.cookie {
            set_cookie(&mut response, &format!("hlsSession={token}"));
        }
        response
    }
}

/// Sets a partitioned cookie (CHIPS), which requires TLS. Browsers store it separately for each embedding site. It has
/// no `Path`, so it applies to the requested directory, including any proxy prefix.
pub(super) fn set_cookie(response: &mut HttpResponse, cookie: &str) {
    let value = format!("{cookie}; Secure; HttpOnly; SameSite=None; Partitioned");
    if let Ok(value) = HeaderValue::from_str(&value) {
        response.headers_mut().append(SET_COOKIE, value);
    }
}
