//! Routes and handles HLS requests.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::SystemTime;

use axum::http::header::{ACCESS_CONTROL_EXPOSE_HEADERS, HeaderName, HeaderValue, VARY};
use axum::http::{Method, Request};
use weft_cluster::trace::ViewerStep;
use weft_media::egress::reader_start::ClientLibrary;
use weft_proto::hls::{
    BlockingReload, FileKind, MediaFile, PlaylistTemplate, Rendition, Variant, with_caption_channel,
    with_discontinuity_sequence, with_subtitles, with_whole_parts,
};
use weft_proto::id::PathName;
use weft_proto::mp4;
use weft_proto::query::parameter;
use weft_serve::http::{self, Body, ErrorCode};
use weft_serve::io::telemetry::refusals::RefusedClient;
use weft_serve::view::asks_for_keyframes;
use weft_web::files::FileRequest;
use weft_web::shown_query;

use super::head::RequestHead;
use super::respond::{
    CACHE_BRIEFLY, CACHE_PRIVATE, CACHE_PUBLIC, HttpError, HttpResponse, NO_CACHE, done, moved, ok, preflight,
    redirect, refusal,
};
use super::segments::{AudioOffer, Muxer, MuxerKey, MuxerResponse, OpenError};
use super::server::{HlsServer, LocalServer};
use super::{keyframes, page};

/// The requested resource.
#[derive(Debug, PartialEq, Eq)]
enum Route {
    /// The path without a trailing slash.
    Bare(PathName),
    /// The player page.
    Page(PathName),
    /// The page's script.
    Script(PathName),
    Multivariant(PathName),
    Playlist(PathName, Rendition),
    File(PathName, MediaFile),
}

/// Handles a request. The returned future does not hold the original request; see [`RequestHead`].
pub(super) fn answer<B>(
    local_server: Rc<LocalServer>,
    request: Request<B>,
    peer: SocketAddr,
    secure: bool,
) -> impl Future<Output = HttpResponse> {
    let head = RequestHead::new(&local_server.server, &request, peer, secure);
    drop(request);
    async move {
        if let Some(probe) = http::HealthProbe::at(&head.path) {
            return Box::pin(local_server.server.services.probes.answer(probe)).await;
        }
        let mut response = match head.method {
            Method::OPTIONS if head.preflight => preflight(),
            Method::GET | Method::HEAD => {
                head.serve(&local_server).await.unwrap_or_else(|failure| head.refuse(failure))
            }
            Method::DELETE => head.leave(&local_server.server).await.unwrap_or_else(|failure| head.refuse(failure)),
            _ => HttpError::Method.into(),
        };
        head.login_prompt.apply(&mut response);
        let settings = local_server.server.settings.load();
        let is_allowed = http::finish(response.headers_mut(), &settings.rules.allow_origins, head.origin.as_ref());
        if head.path.ends_with(".m3u8") {
            if is_allowed {
                // An error exposes other headers.
                response.headers_mut().entry(ACCESS_CONTROL_EXPOSE_HEADERS).or_insert(PLAYER_HEADERS);
            }
            // One line for both, because nginx 1.22 obeys only the last.
            let vary =
                if response.headers().contains_key(VARY) { "Origin, Accept-Encoding" } else { "Accept-Encoding" };
            response.headers_mut().insert(VARY, HeaderValue::from_static(vary));
        }
        response
    }
}

/// Whether a request is for a playlist or a segment.
pub(super) fn is_for_media(path: &str) -> bool {
    matches!(Route::of(path), Ok(Route::Multivariant(_) | Route::Playlist(..) | Route::File(..)))
}

impl Route {
    fn of(path: &str) -> Result<Self, HttpError> {
        let path = path.strip_prefix('/').unwrap_or(path);
        if path.is_empty() || path == "favicon.ico" {
            return Err(HttpError::NotFound(ErrorCode::NotFound, "not found"));
        }
        let name = |text: &str| PathName::new(text).map_err(|error| HttpError::InvalidPath(error.to_string().into()));
        if let Some(bare) = path.strip_suffix('/') {
            return name(bare).map(Self::Page);
        }
        let Some((folder, file)) = path.rsplit_once('/') else { return name(path).map(Self::Bare) };
        let unknown = || HttpError::NotFound(ErrorCode::NotFound, "not found");
        match file {
            "index.m3u8" => name(folder).map(Self::Multivariant),
            "player.js" => name(folder).map(Self::Script),
            _ => match file.rsplit_once('.') {
                Some((stem, "m3u8")) => {
                    let rendition = stem.strip_suffix("_stream").and_then(|stream| stream.parse().ok());
                    Ok(Self::Playlist(name(folder)?, rendition.ok_or_else(unknown)?))
                }
                Some((_, "mp4" | "mp" | "ts" | "vtt")) => {
                    Ok(Self::File(name(folder)?, MediaFile::parse(file).ok_or_else(unknown)?))
                }
                _ => name(path).map(Self::Bare),
            },
        }
    }
}

impl RequestHead {
    fn refuse(&self, failure: HttpError) -> HttpResponse {
        // Browsers request the favicon from every host, so it is not worth logging.
        if let Some(why) = failure.why().filter(|_| &*self.path != "/favicon.ico") {
            RefusedClient { who: "reader", protocol: "HLS", path: &self.path, peer: self.peer }.log(why);
        }
        failure.into()
    }

    async fn serve(&self, local_server: &Rc<LocalServer>) -> Result<HttpResponse, HttpError> {
        let server = &local_server.server;
        let target = Route::of(&self.path)?;
        // The last playlist still refers to this node's media files.
        if let Some(elsewhere) = self.elsewhere(&server.services).filter(|_| !matches!(target, Route::File(..))) {
            return Ok(moved(&elsewhere));
        }
        match target {
            Route::Bare(_) => Ok(redirect(&http::folder(&self.path, &self.query))),
            // The page moves too, because a browser would not send a login to another host.
            Route::Page(path) if let Some(response) = self.redirect_if_full(server, &path) => Ok(response),
            Route::Page(path) => match Box::pin(self.permit(server, &path, None)).await {
                Err(HttpError::Auth(error)) => {
                    // A refusal has its own status, so it needs its body.
                    let page = page::page(&FileRequest::default(), server.has_timeline());
                    self.login_prompt.refused_page(error, page).map_err(HttpError::Auth)
                }
                permit => permit.map(|_| page::page(&self.file, server.has_timeline())),
            },
            Route::Script(_) => Ok(page::script(&self.file, server.has_timeline())),
            // Boxed because it runs once per viewer and should not enlarge the future of every pending request.
            Route::Multivariant(path) => {
                let mut response = Box::pin(self.multivariant(local_server, path.clone())).await;
                if let Err(HttpError::NotFound(..)) = response {
                    response = Box::pin(self.redirect_to_rendition(server, &path)).await.map_or(response, Ok);
                }
                if let Ok(response) = &mut response
                    && server.services.config.load().has_filler(&path)
                {
                    http::mark_filler(response.headers_mut());
                }
                response.or_else(|failure| self.fall_back(server, &path, failure))
            }
            Route::Playlist(path, rendition) => self.media_playlist(local_server, path, rendition).await,
            Route::File(path, file) => self.file(local_server, path, file).await,
        }
    }

    async fn media_playlist(
        &self,
        local_server: &Rc<LocalServer>,
        path: PathName,
        rendition: Rendition,
    ) -> Result<HttpResponse, HttpError> {
        let server = &local_server.server;
        let requested = BlockingReload::parse(&self.query).map_err(|error| HttpError::Bad(error.to_string().into()))?;
        let viewer = self.viewer(server, &path).await?;
        let step = ViewerStep::begin(viewer.session.record.id, "first playlist").map(Box::new);
        let muxer = open(local_server, &viewer.muxer_key(server, rendition)?).await?;
        viewer.session.requests_playlist(&server.services, &viewer.target, rendition);

        // Only video.js orders its directives so, which also gives it its own entries in a cache.
        let is_video_js = self.query.contains("_HLS_skip=YES&_HLS_msn=");
        let reload = if is_video_js { muxer.reload_for_two_parts(requested) } else { requested };

        // A player that blocks has had a playlist with parts, perhaps from another node, and must keep that kind.
        let blocks = reload.segment.is_some();
        let joined = parameter(&self.query, "joined").and_then(|number| number.parse().ok());
        let mut playlist = made(match joined {
            None if !blocks && self.is_apple_player && !viewer.is_cdn => {
                Box::pin(muxer.apple_playlist(rendition)).await
            }
            _ if !blocks && parameter(&self.query, "parts") == Some("no") => {
                Box::pin(muxer.playlist_without_parts(rendition, joined.is_some())).await
            }
            Some(joined) => {
                let next_part = || if is_video_js { None } else { viewer.session.next_part() };
                Box::pin(muxer.browser_playlist(rendition, reload, joined, next_part)).await
            }
            None => muxer.playlist(rendition, reload).await,
        })?;
        if let Some(step) = step {
            step.served();
        }
        if muxer.has_ended() && server.muxers.has_expired(&muxer.key()) {
            playlist = Arc::new(playlist.ended());
        }

        let cache = match blocks {
            false => viewer.playlist_cache(),
            // video.js repeats its URL if the open segment has no part yet.
            true if is_video_js && ends_with_segment(&playlist, requested.segment) => NO_CACHE,
            true if viewer.is_cdn && playlist.satisfies(requested) => CACHE_BRIEFLY,
            // After a stall, the player repeats this URL until the part is there.
            true => NO_CACHE,
        };
        if rendition == Rendition::Captions && joined.is_some() && server.muxers.variant() == Variant::LowLatency {
            playlist = Arc::new(with_whole_parts(&playlist));
        }
        let counted = server.muxers.has_captions(&path).then(|| with_discontinuity_sequence(&playlist)).flatten();
        let mut response = viewer.playlist(&muxer, counted.as_ref().unwrap_or(&playlist), cache);
        if muxer.has_ended() {
            // Our own page reports this to the viewer; other players keep waiting.
            response.headers_mut().insert(PUBLISHER, HeaderValue::from_static("gone"));
        }
        Ok(response)
    }

    /// Redirects a viewer that found no stream, if the path has a redirect target.
    fn fall_back(&self, server: &HlsServer, path: &PathName, failure: HttpError) -> Result<HttpResponse, HttpError> {
        let to =
            http::redirect::location(&server.services.config.load(), path, "index.m3u8", &shown_query(&self.query));
        to.filter(|_| matches!(failure, HttpError::NotFound(..))).map(|to| redirect(&to)).ok_or(failure)
    }

    /// Ends a viewer's session and frees its slot immediately. The token stays valid because a reloaded page reuses it.
    async fn leave(&self, server: &HlsServer) -> Result<HttpResponse, HttpError> {
        let Route::Multivariant(path) = Route::of(&self.path)? else { return Err(HttpError::Method) };
        if let Some((token, _)) = self.token() {
            server.services.signer.ready().await;
            if let Some(claims) = server.services.signer.check(token, path.as_str(), SystemTime::now()) {
                server.sessions.leave(&claims.subject.id);
            }
        }
        Ok(done())
    }

    fn redirect_if_full(&self, server: &HlsServer, path: &PathName) -> Option<HttpResponse> {
        self.url_with_capacity(&server.services, path).map(|url| moved(&url))
    }

    async fn file(
        &self,
        local_server: &Rc<LocalServer>,
        path: PathName,
        file: MediaFile,
    ) -> Result<HttpResponse, HttpError> {
        let viewer = self.viewer(&local_server.server, &path).await?;
        let key = viewer.muxer_key(&local_server.server, file.rendition)?;
        let muxer = open(local_server, &key).await?;
        if let FileKind::Part(number) = file.kind {
            viewer.session.requests_part(number);
        }
        let mut found = muxer.file(&file).await;
        if matches!(found, MuxerResponse::NotFound | MuxerResponse::RetryLater)
            && let Some(rest) = local_server.server.muxers.rest(&key)
        {
            // It may have been listed before the publisher left.
            found = rest.file(&file).await;
        }
        let mut pieces = made(found)
            .or_else(|error| local_server.server.muxers.file_of_idle_member(&key.path, &file).ok_or(error))?;
        if self.is_vlc()
            && !viewer.is_cdn
            && let Some(first) = mp4::with_all_start_times(&pieces)
        {
            pieces[0] = first;
        }
        let body = Body::pieces(pieces);
        viewer.count(&muxer, body.len());
        viewer.session.watches();
        let cache = if viewer.is_cdn { CACHE_PUBLIC } else { CACHE_PRIVATE };
        Ok(ok(file.content_type(), cache, body))
    }

    async fn multivariant(&self, local_server: &Rc<LocalServer>, path: PathName) -> Result<HttpResponse, HttpError> {
        let server = &local_server.server;
        let returning = self.returning_viewer(server, &path).await?;
        if returning.is_none() {
            if let Some(response) = self.redirect_if_full(server, &path) {
                return Ok(response);
            }
            server.services.check_capacity(self.peer).map_err(refusal)?;
        }
        // A CDN asks on behalf of new viewers, and the redirect of a login can carry a token.
        let is_new = self.is_cookie_check() || returning.as_ref().is_none_or(|viewer| viewer.is_cdn);
        let booking = returning.is_none().then(|| server.services.capacity.book());
        let mut viewer = match returning {
            Some(viewer) => viewer,
            None if self.is_cookie_check() => self.new_viewer(server, &path).await?,
            None => return self.check_cookies(server, &path).await,
        };
        drop(booking);
        let _step = ViewerStep::begin(viewer.session.record.id, "multivariant playlist");
        let path = viewer.target.path().clone();
        if is_new && let Err(error) = server.services.fabric.await_publisher(&path).await {
            if !viewer.is_cdn {
                server.sessions.leave(&viewer.session.record.id);
            }
            return Err(refusal(error));
        }
        if asks_for_keyframes(&self.query).map_err(refusal)? {
            return keyframes::multivariant(local_server, &viewer).await;
        }
        let omits_audio = server.services.omits_audio(&viewer.target, &self.query);
        let offer = if omits_audio { AudioOffer::None } else { server.muxers.offer(&path, &self.query) };
        // libavformat would download all variants, and show each track twice.
        let agent = self.user_agent.as_deref().unwrap_or_default();
        let library = ClientLibrary::from_user_agent(agent);
        let chooses = viewer.is_cdn || library == ClientLibrary::Other;
        // VLC 3 often never starts if the variants' playlists begin at different segments, and freezes at a switch.
        let switches = chooses && (viewer.is_cdn || !self.is_vlc());
        if let Some(response) = self.group_playlist(server, &mut viewer, offer, switches).await? {
            return Ok(response);
        }
        let key = MuxerKey::for_offer(&path, offer);
        let muxer = match open(local_server, &key).await {
            // The owner does not convert, or only the other muxer's window outlasts the publisher.
            Err(HttpError::NotFound(..)) if key.is_converted() || server.muxers.rest(&key.other()).is_some() => {
                open(local_server, &key.other()).await?
            }
            muxer => muxer?,
        };
        let mut playlist =
            made(muxer.multivariant(offer == AudioOffer::Both && chooses && !muxer.is_converted()).await)?;
        if server.muxers.has_captions(&path) {
            playlist = Arc::new(with_subtitles(&playlist));
        }
        // A CDN's viewers share their playlists.
        if self.by_script && !viewer.is_cdn {
            viewer.set_joined(muxer.join().await);
        }
        let may_be_shaka = (self.by_script || viewer.is_cdn) && muxer.variant() == Variant::LowLatency;
        let declared = may_be_shaka.then(|| with_caption_channel(&playlist)).flatten();
        Ok(viewer.playlist(&muxer, declared.as_ref().unwrap_or(&playlist), viewer.playlist_cache()))
    }
}

/// Whether a playlist lists all of this segment, and nothing of the next.
fn ends_with_segment(playlist: &PlaylistTemplate, segment: Option<u64>) -> bool {
    let whole = BlockingReload { segment, part: None, skip: false };
    playlist.satisfies(whole) && !playlist.satisfies(BlockingReload { part: Some(u32::MAX), ..whole })
}

/// The headers of playlists that Weft's player reads, also in a page of another origin.
const PLAYER_HEADERS: HeaderValue = HeaderValue::from_static("Weft-Filler, Weft-Publisher, Weft-Renditions");

/// Response header that marks a playlist whose publisher has left.
const PUBLISHER: HeaderName = HeaderName::from_static("weft-publisher");

pub(super) async fn open(local_server: &Rc<LocalServer>, key: &MuxerKey) -> Result<Arc<Muxer>, HttpError> {
    let muxer = match local_server.server.muxers.find(key) {
        Some(muxer) => muxer,
        None => match Box::pin(start(local_server, key)).await {
            Err(error @ HttpError::NotFound(..)) => {
                Box::pin(local_server.server.muxers.rest_of_any_node(key)).await.ok_or(error)?
            }
            started => started?,
        },
    };
    muxer.touch();
    Ok(muxer)
}

async fn start(local_server: &Rc<LocalServer>, key: &MuxerKey) -> Result<Arc<Muxer>, HttpError> {
    let muxer = local_server.server.muxers.open(&local_server.worker, key).await;
    muxer.map_err(|error| match error {
        OpenError::Subscribe(error) => refusal(error),
        OpenError::NotConverted => HttpError::NotFound(ErrorCode::NotFound, "the stream has no converted audio"),
        OpenError::NoMember => HttpError::NotFound(ErrorCode::NotFound, "the path has no such rendition"),
        OpenError::Unplayable { message, codecs } => {
            HttpError::NoCodec { message: message.into(), codecs: codecs.into() }
        }
    })
}

pub(super) fn made<T>(made: MuxerResponse<T>) -> Result<T, HttpError> {
    match made {
        MuxerResponse::Here(made) => Ok(made),
        MuxerResponse::NotFound => Err(HttpError::NotFound(ErrorCode::NotFound, "not found")),
        MuxerResponse::TooFar => {
            Err(HttpError::Bad("the requested segment or part is too far ahead of the live edge".into()))
        }
        MuxerResponse::RetryLater => Err(HttpError::RetryLater(ErrorCode::Starting, "not there yet".into())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_map_to_routes() {
        let name = |text: &str| PathName::new(text).unwrap();
        for (url, target) in [
            ("/cam", Route::Bare(name("cam"))),
            ("/cam/front", Route::Bare(name("cam/front"))),
            ("/cam/front/", Route::Page(name("cam/front"))),
            ("/cam/front/index.m3u8", Route::Multivariant(name("cam/front"))),
            ("/cam/player.js", Route::Script(name("cam"))),
            ("/cam/snapshot.jpg/", Route::Page(name("cam/snapshot.jpg"))),
            ("/cam/main_stream.m3u8", Route::Playlist(name("cam"), Rendition::Main)),
            ("/a/b/audio2_stream.m3u8", Route::Playlist(name("a/b"), Rendition::Audio(1))),
        ] {
            assert_eq!(Route::of(url).unwrap(), target, "{url}");
        }
        assert!(matches!(Route::of("/cam/00000000000a_main_seg7.mp4").unwrap(), Route::File(..)));
    }

    #[test]
    fn rejects_traversal_and_unknown_urls() {
        for url in ["/../etc/passwd", "/cam/../../x/index.m3u8", "/%2e%2e/x", "/cam//index.m3u8", "//host/", "/a b"] {
            assert!(matches!(Route::of(url), Err(HttpError::InvalidPath(_))), "{url}");
        }
        for url in ["/", "", "/favicon.ico", "/cam/x_stream.m3u8", "/cam/other.m3u8", "/cam/1_main_seg7.mp4"] {
            assert!(matches!(Route::of(url), Err(HttpError::NotFound(..))), "{url}");
        }
    }
}
