//! What a request comes to.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::SystemTime;

use axum::http::header::{HeaderName, HeaderValue, SET_COOKIE};
use axum::http::{Method, Request};
use futures_util::future::LocalBoxFuture;
use uuid::Uuid;
use weft_cluster::SubscribeError;
use weft_proto::hls::{BlockingReload, FileKind, MediaFile, PlaylistTemplate, Rendition};
use weft_proto::id::PathName;
use weft_proto::query::parameter;

use super::head::RequestHead;
use super::page;
use super::respond::{
    HttpError, HttpResponse, KEPT_BRIEFLY, KEPT_BY_ALL, KEPT_BY_VIEWERS, NEVER_KEPT, done, moved, ok, preflight,
    redirect,
};
use super::server::{HlsServer, LocalServer};
use super::session::{Details, KIND, Session, SessionLookup};
use super::token::{TokenClaims, TokenSubject};
use crate::auth::same;
use crate::auth::web::AuthorizationHeader;
use crate::egress::segments::{Muxer, MuxerResponse, OpenError};
use crate::session::attending::Attending;
use crate::session::permit::{Permit, PermitRequest, Refusal, Role};
use crate::session::record::SessionRecord;
use crate::telemetry::refusals::RefusedClient;
use crate::web::{self, Body};

const PLAYLIST: &str = "application/vnd.apple.mpegurl";

/// What is asked for.
#[derive(Debug, PartialEq, Eq)]
enum Route {
    /// The path without a slash behind it.
    Bare(PathName),
    /// The page that plays it.
    Page(PathName),
    /// The page's script.
    Script(PathName),
    Multivariant(PathName),
    Playlist(PathName, Rendition),
    File(PathName, MediaFile),
}

/// Under what name a viewer is served.
struct Viewer {
    session: Arc<Session>,
    /// What is put behind each URI.
    words: String,
    /// The token, where it is shown as a cookie and this is another one.
    cookie: Option<String>,
    is_cdn: bool,
}

/// Answers a request. What waits for an answer holds nothing of the request's head, see [`RequestHead`].
pub(super) fn answer<B>(
    local_server: Rc<LocalServer>,
    request: Request<B>,
    peer: SocketAddr,
    secure: bool,
) -> impl Future<Output = HttpResponse> {
    let head = RequestHead::new(&local_server.server, &request, peer, secure);
    drop(request);
    async move {
        let mut response = match head.method {
            Method::GET | Method::HEAD => {
                head.serve(&local_server).await.unwrap_or_else(|failure| head.refuse(failure))
            }
            Method::DELETE => head.leave(&local_server.server).await.unwrap_or_else(|failure| head.refuse(failure)),
            Method::OPTIONS if head.preflight => preflight(),
            _ => HttpError::Method.into(),
        };
        web::finish(response.headers_mut(), &local_server.server.settings.load().allow_origins, head.origin.as_ref());
        response
    }
}

impl Route {
    fn of(path: &str) -> Result<Self, HttpError> {
        let path = path.strip_prefix('/').unwrap_or(path);
        if path.is_empty() || path == "favicon.ico" {
            return Err(HttpError::NotFound("not found"));
        }
        let name = |text: &str| PathName::new(text).map_err(|error| HttpError::Bad(error.to_string().into()));
        if let Some(bare) = path.strip_suffix('/') {
            return name(bare).map(Self::Page);
        }
        let Some((folder, file)) = path.rsplit_once('/') else { return name(path).map(Self::Bare) };
        let unknown = || HttpError::NotFound("not found");
        match file {
            "index.m3u8" => name(folder).map(Self::Multivariant),
            "player.js" => name(folder).map(Self::Script),
            _ => match file.rsplit_once('.') {
                Some((stem, "m3u8")) => {
                    let rendition = stem.strip_suffix("_stream").and_then(|stream| stream.parse().ok());
                    Ok(Self::Playlist(name(folder)?, rendition.ok_or_else(unknown)?))
                }
                Some((_, "mp4" | "mp" | "ts")) => {
                    Ok(Self::File(name(folder)?, MediaFile::parse(file).ok_or_else(unknown)?))
                }
                _ => name(path).map(Self::Bare),
            },
        }
    }
}

impl RequestHead {
    fn refuse(&self, failure: HttpError) -> HttpResponse {
        // Browsers ask for this of each host.
        if let Some(why) = failure.why().filter(|_| &*self.path != "/favicon.ico") {
            RefusedClient { who: "reader", protocol: "HLS", path: &self.path, peer: self.peer }.because(why);
        }
        failure.into()
    }

    async fn serve(&self, local_server: &Rc<LocalServer>) -> Result<HttpResponse, HttpError> {
        let server = &local_server.server;
        let target = Route::of(&self.path)?;
        if let Some(elsewhere) = self.elsewhere(server, &target) {
            return Ok(moved(&elsewhere));
        }
        match target {
            Route::Bare(_) => Ok(redirect(&web::folder(&self.path, &self.query))),
            Route::Page(path) => {
                Box::pin(self.permit(server, &path)).await?;
                Ok(page::page())
            }
            Route::Script(_) => Ok(page::script()),
            // Asked for once a viewer: what it takes is not to be room that each waiting request has.
            Route::Multivariant(path) => Box::pin(self.multivariant(local_server, path)).await,
            Route::Playlist(path, rendition) => {
                let reload =
                    BlockingReload::parse(&self.query).map_err(|error| HttpError::Bad(error.to_string().into()))?;
                let viewer = self.viewer(server, &path).await?;
                let muxer = open(local_server, &path).await?;
                // Apple's player knows the standard.
                let exact = self.user_agent.as_deref().is_some_and(|agent| agent.starts_with("AppleCoreMedia"));
                let playlist = made(muxer.playlist(rendition, reload, exact && !muxer.has_ended()).await)?;
                let cache = match (viewer.is_cdn, reload.segment) {
                    (true, Some(_)) => KEPT_BRIEFLY,
                    _ => NEVER_KEPT,
                };
                let mut response = viewer.playlist(&muxer, &playlist, cache);
                if muxer.has_ended() {
                    // Our own page says so; other players wait for more.
                    response.headers_mut().insert(PUBLISHER, HeaderValue::from_static("gone"));
                }
                Ok(response)
            }
            Route::File(path, file) => self.file(local_server, path, file).await,
        }
    }

    /// A viewer says that it goes: its place is free at once. Its token stays good, for a page that is loaded again has it still.
    async fn leave(&self, server: &HlsServer) -> Result<HttpResponse, HttpError> {
        let Route::Multivariant(path) = Route::of(&self.path)? else { return Err(HttpError::Method) };
        if let Some((token, _)) = self.token() {
            server.signer.ready().await;
            if let Some(claims) = server.signer.check(token, self.peer.ip(), path.as_str(), SystemTime::now()) {
                server.sessions.leave(&claims.subject.id);
            }
        }
        Ok(done())
    }

    /// While the node is drained, playlists and pages are at another one, under the same URI; a viewer's token is good there too.
    /// The files of its last playlist are still here.
    fn elsewhere(&self, server: &HlsServer, target: &Route) -> Option<String> {
        if !server.services.fabric.is_draining() || matches!(target, Route::File(..)) {
            return None;
        }
        let host = server.services.fabric.elsewhere()?;
        Some(web::at_node(&host, self.secure, self.port, &self.path, &self.query))
    }

    async fn file(
        &self,
        local_server: &Rc<LocalServer>,
        path: PathName,
        file: MediaFile,
    ) -> Result<HttpResponse, HttpError> {
        let viewer = self.viewer(&local_server.server, &path).await?;
        let muxer = open(local_server, &path).await?;
        let mut found = muxer.file(&file).await;
        if matches!(found, MuxerResponse::NotFound | MuxerResponse::Later)
            && let Some(rest) = local_server.server.muxers.rest(&path)
        {
            // It stood in a playlist of before the publisher went.
            found = rest.file(&file).await;
        }
        let body = Body::pieces(made(found)?);
        viewer.count(&muxer, body.len());
        viewer.session.watches();
        let cache = if viewer.is_cdn { KEPT_BY_ALL } else { KEPT_BY_VIEWERS };
        let content_type = if matches!(file.kind, FileKind::TsSegment(_)) { "video/mp2t" } else { "video/mp4" };
        Ok(ok(content_type, cache, body))
    }

    async fn multivariant(&self, local_server: &Rc<LocalServer>, path: PathName) -> Result<HttpResponse, HttpError> {
        let server = &local_server.server;
        let known = self.is_cdn(server) || self.token().is_some();
        if known {
            let viewer = self.viewer(server, &path).await?;
            let muxer = open(local_server, &path).await?;
            let playlist = made(muxer.multivariant().await)?;
            return Ok(viewer.playlist(&muxer, &playlist, NEVER_KEPT));
        }
        let permit = self.permit(server, &path).await?;
        if parameter(&self.query, "cookieCheck") != Some("1") {
            let more = if self.query.is_empty() { String::new() } else { format!("{}&", self.query) };
            let mut response = redirect(&format!("index.m3u8?{more}cookieCheck=1"));
            if self.secure {
                set_cookie(&mut response, "cookieCheck=1; Max-Age=60");
            }
            return Ok(response);
        }
        server.signer.ready().await;
        let (id, user) = (Uuid::new_v4(), permit.user.clone());
        let session = self.attend(server, id, permit).await?;
        let token = server.signer.token(&TokenSubject { id, user }, self.peer.ip(), path.as_str(), SystemTime::now());
        let viewer = Viewer::new(session, token, self.secure && self.keeps_cookies, true);
        let muxer = open(local_server, &path).await?;
        let playlist = made(muxer.multivariant().await)?;
        Ok(viewer.playlist(&muxer, &playlist, NEVER_KEPT))
    }

    /// Whoever asks must be known: by a token that it was given, or as a content delivery network.
    async fn viewer(&self, server: &HlsServer, path: &PathName) -> Result<Viewer, HttpError> {
        if self.is_cdn(server) {
            return Box::pin(self.network(server, path)).await;
        }
        let refused = || HttpError::Unauthorized { ask: false };
        let (token, by_cookie) = self.token().ok_or_else(refused)?;
        Box::pin(server.signer.ready()).await;
        let (address, now) = (self.peer.ip(), SystemTime::now());
        let TokenClaims { subject, is_over, is_old } =
            server.signer.check(token, address, path.as_str(), now).ok_or_else(refused)?;
        let session = match server.sessions.find(&subject.id) {
            SessionLookup::Here(session) => session,
            SessionLookup::Kicked => return Err(refused()),
            SessionLookup::Left(session) => {
                let back = self.attend_again(server, subject.id, path, &subject.user).await;
                self.or_rest(server, path, session, back)?
            }
            SessionLookup::No if is_over => return Err(refused()),
            // It was here before, or on a node with the same key.
            SessionLookup::No => self.attend_again(server, subject.id, path, &subject.user).await?,
        };
        let token = if is_old { server.signer.token(&subject, address, path.as_str(), now) } else { token.to_owned() };
        Ok(Viewer::new(session, token, by_cookie, is_old))
    }

    async fn network(&self, server: &HlsServer, path: &PathName) -> Result<Viewer, HttpError> {
        let known = server.sessions.network(self.peer.ip(), path).map(|id| server.sessions.find(&id));
        let session = match known {
            Some(SessionLookup::Here(session)) => session,
            Some(SessionLookup::Left(session)) => {
                let back = self.attend_again(server, session.record.id, path, "").await;
                self.or_rest(server, path, session, back)?
            }
            Some(SessionLookup::Kicked) | Some(SessionLookup::No) | None => {
                self.attend_again(server, Uuid::new_v4(), path, "").await?
            }
        };
        Ok(Viewer { session, words: String::new(), cookie: None, is_cdn: true })
    }

    /// While nobody publishes, a viewer goes on with what is left of the path.
    fn or_rest(
        &self,
        server: &HlsServer,
        path: &PathName,
        left: Arc<Session>,
        back: Result<Arc<Session>, HttpError>,
    ) -> Result<Arc<Session>, HttpError> {
        match back {
            Err(HttpError::NotFound(_)) if server.muxers.rest(path).is_some() => Ok(left),
            back => back,
        }
    }

    /// The same as [`Self::attend`] for a client that has proven its right by a token or a secret. Boxed, for few requests need it.
    fn attend_again<'a>(
        &'a self,
        server: &'a HlsServer,
        id: Uuid,
        path: &PathName,
        user: &str,
    ) -> LocalBoxFuture<'a, Result<Arc<Session>, HttpError>> {
        Box::pin(self.attend(server, id, server.services.renew_permit(path.clone(), &self.query, user)))
    }

    /// Takes a place among the path's readers.
    async fn attend(&self, server: &HlsServer, id: Uuid, mut permit: Permit) -> Result<Arc<Session>, HttpError> {
        if !server.sessions.has_room(self.peer.ip()) {
            return Err(HttpError::Later("too many HLS viewers on this node, in total or from one address".into()));
        }
        let mut record = SessionRecord::new(&KIND, self.peer, Details { is_cdn: self.is_cdn(server) });
        record.id = id;
        record.set_user_agent(self.user_agent.as_deref().unwrap_or_default());
        permit.query = shown_query(&permit.query);
        record.grant(&permit);
        let record = Arc::new(record);
        let attending =
            Attending::begin(&server.services.fabric, permit.path, record.clone()).await.map_err(refusal)?;
        Ok(server.sessions.add(record, attending))
    }

    async fn permit(&self, server: &HlsServer, path: &PathName) -> Result<Permit, HttpError> {
        let shown = self.authorization.as_deref().and_then(AuthorizationHeader::parse);
        let request = PermitRequest {
            role: Role::Reader,
            path: path.as_str(),
            query: &self.query,
            protocol: KIND.protocol,
            peer: self.peer,
            credentials: shown.as_ref().map(AuthorizationHeader::credentials),
        };
        server.services.permit(request).await.map_err(refusal)
    }

    fn is_cdn(&self, server: &HlsServer) -> bool {
        let secret = &server.settings.load().cdn_secret;
        let shown = self.authorization.as_deref().and_then(|value| value.strip_prefix("Bearer "));
        !secret.is_empty() && shown.is_some_and(|shown| same(shown.as_bytes(), secret.as_bytes()))
    }

    /// The token that is shown, and whether as a cookie.
    fn token(&self) -> Option<(&str, bool)> {
        let in_query = parameter(&self.query, "session").map(|token| (token, false));
        in_query.or_else(|| Some((self.cookie.as_deref().filter(|_| self.secure)?, true)))
    }
}

impl Viewer {
    /// One that shows this token, in each URI or as a cookie. `is_new`: it has not been told yet.
    fn new(session: Arc<Session>, token: String, by_cookie: bool, is_new: bool) -> Self {
        let words = if by_cookie { String::new() } else { format!("?session={token}") };
        Self { session, words, cookie: (by_cookie && is_new).then_some(token), is_cdn: false }
    }

    fn count(&self, muxer: &Muxer, bytes: u64) {
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        muxer.count_sent(bytes);
        self.session.count_sent(bytes);
    }

    fn playlist(&self, muxer: &Muxer, playlist: &PlaylistTemplate, cache: &'static str) -> HttpResponse {
        let body = Body::from(playlist.fill(&self.words));
        self.count(muxer, body.len());
        let mut response = ok(PLAYLIST, cache, body);
        if let Some(token) = &self.cookie {
            set_cookie(&mut response, &format!("hlsSession={token}"));
        }
        response
    }
}

/// Says in a playlist's head that its publisher has gone.
const PUBLISHER: HeaderName = HeaderName::from_static("weft-publisher");

async fn open(local_server: &Rc<LocalServer>, path: &PathName) -> Result<Arc<Muxer>, HttpError> {
    let muxer = match local_server.server.muxers.find(path) {
        Some(muxer) => muxer,
        None => match (Box::pin(start(local_server, path)).await, local_server.server.muxers.rest(path)) {
            (Err(HttpError::NotFound(_)), Some(rest)) => rest,
            (started, _) => started?,
        },
    };
    muxer.touch();
    Ok(muxer)
}

async fn start(local_server: &Rc<LocalServer>, path: &PathName) -> Result<Arc<Muxer>, HttpError> {
    let muxer = local_server.server.muxers.open(&local_server.server.services.fabric, &local_server.worker, path).await;
    muxer.map_err(|error| match error {
        OpenError::Subscribe(error) => refusal(error),
        unplayable @ OpenError::Unplayable(_) => HttpError::Bad(unplayable.to_string().into()),
    })
}

fn made<T>(made: MuxerResponse<T>) -> Result<T, HttpError> {
    match made {
        MuxerResponse::Here(made) => Ok(made),
        MuxerResponse::NotFound => Err(HttpError::NotFound("not found")),
        MuxerResponse::TooFar => {
            Err(HttpError::Bad("the requested segment or part is too far ahead of the live edge".into()))
        }
        MuxerResponse::Later => Err(HttpError::Later("not there yet".into())),
    }
}

/// A refusal in HTTP's words.
fn refusal(refusal: impl Into<Refusal>) -> HttpError {
    match refusal.into() {
        Refusal::Malformed(why) | Refusal::Unsupported(why) => HttpError::Bad(why.into()),
        Refusal::NoCredentials | Refusal::WrongCredentials => HttpError::Unauthorized { ask: true },
        Refusal::Forbidden => HttpError::Unauthorized { ask: false },
        Refusal::Subscribe(SubscribeError::NoStream) => HttpError::NotFound("no one is publishing to this path"),
        Refusal::Subscribe(SubscribeError::NotConfigured) => HttpError::NotFound("the path is not configured"),
        other => HttpError::Later(other.to_string().into()),
    }
}

/// The query as the API shows it: without our own words.
fn shown_query(query: &str) -> String {
    let own = ["cookieCheck=", "session=", "_HLS_"];
    let others = query.split('&').filter(|pair| !own.iter().any(|word| pair.starts_with(word)));
    others.collect::<Vec<_>>().join("&")
}

/// Only over TLS: browsers keep such a cookie for each site that embeds the player apart (CHIPS). It names no path: then it is good for
/// the folder that was asked, which may be below a proxy's own.
fn set_cookie(response: &mut HttpResponse, cookie: &str) {
    let value = format!("{cookie}; Secure; HttpOnly; SameSite=None; Partitioned");
    if let Ok(value) = HeaderValue::from_str(&value) {
        response.headers_mut().append(SET_COOKIE, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_name_what_they_ask_for() {
        let name = |text: &str| PathName::new(text).unwrap();
        for (url, target) in [
            ("/cam", Route::Bare(name("cam"))),
            ("/cam/front", Route::Bare(name("cam/front"))),
            ("/cam/front/", Route::Page(name("cam/front"))),
            ("/cam/front/index.m3u8", Route::Multivariant(name("cam/front"))),
            ("/cam/player.js", Route::Script(name("cam"))),
            ("/cam/main_stream.m3u8", Route::Playlist(name("cam"), Rendition::Main)),
            ("/a/b/audio2_stream.m3u8", Route::Playlist(name("a/b"), Rendition::Audio(1))),
        ] {
            assert_eq!(Route::of(url).unwrap(), target, "{url}");
        }
        assert!(matches!(Route::of("/cam/00000000000a_main_seg7.mp4").unwrap(), Route::File(..)));
    }

    #[test]
    fn urls_that_could_escape_or_mean_nothing_are_refused() {
        for url in ["/../etc/passwd", "/cam/../../x/index.m3u8", "/%2e%2e/x", "/cam//index.m3u8", "//host/", "/a b"] {
            assert!(matches!(Route::of(url), Err(HttpError::Bad(_))), "{url}");
        }
        for url in ["/", "", "/favicon.ico", "/cam/x_stream.m3u8", "/cam/other.m3u8", "/cam/1_main_seg7.mp4"] {
            assert!(matches!(Route::of(url), Err(HttpError::NotFound(_))), "{url}");
        }
    }

    #[test]
    fn a_query_is_shown_without_our_own_words() {
        assert_eq!(shown_query("token=a&cookieCheck=1&_HLS_msn=3&session=x&b=c"), "token=a&b=c");
        assert_eq!(parameter("asession=1&session=2", "session"), Some("2"));
    }
}
