//! Routes a request, checks its permission, and adds the common response headers.

use std::net::SocketAddr;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use hyper::body::Incoming;
use hyper::header::{self, AsHeaderName, HeaderValue};
use hyper::http::request::Parts;
use hyper::http::uri::Authority;
use hyper::{Method, Request, StatusCode};
use tracing::warn;
use weft_config::Config;
use weft_config::section::Declaration;
use weft_proto::credentials::ClientCredentials;
use weft_proto::id::PathName;
use weft_proto::query::query_value;
use weft_proto::recording::{GapPolicy, RecordingFormat, Span};
use weft_serve::audit::AuditResult;
use weft_serve::auth::{Action, AuthManager, Credentials, proxy_token};
use weft_serve::http::{self, Arrival, HttpHandler};
use weft_serve::io::telemetry::refusals::RefusedClient;
use weft_serve::io::worker::admission::Admission;
use weft_serve::server::ThreadedHandler;
use weft_serve::session::Services;
use weft_serve::session::permit::{Permit, PermitRequest, Refusal, Role};

use super::chunk::{self, ChunkContent};
use super::error::PlaybackError;
use super::exact_frame::DATE_TOLERANCE_MICROS;
use super::playlist::{self, PlaylistKind};
use super::query::{DownloadFormat, PlaybackAudio};
use super::session::PlaylistSession;
use super::state::PlaybackState;
use super::timeline::{EXPOSED_HEADERS, PathTimeline, date, interval_headers, name_missing};
use super::tracks::WantedTracks;
use super::usage::counted;
use super::{audit, data, fragmented, list, plain, query, snapshot};
use crate::archive::{Archive, ArchiveError, LocatedSegment};
use crate::holder::OverlapQuery;

/// The most damaged files that one request works around before it fails. A repeated request continues from there.
const DAMAGED_FILES_MAX: usize = 8;

/// Answers the requests of all connections.
#[derive(Clone)]
pub struct PlaybackHandler {
    pub(super) services: Arc<Services>,
    pub(super) auth: Arc<AuthManager>,
    pub(super) state: Arc<PlaybackState>,
}

/// A request and the configuration at its arrival.
pub(super) struct PlaybackRequest {
    pub(super) head: Parts,
    pub(super) arrival: Arrival,
    /// The permission that it needs: `playback`, or `read` if it rewinds.
    pub(super) action: Action,
    /// Another port passed the request on, from an address where this server does not listen.
    pub(super) needs_login: bool,
    pub(super) secure: bool,
    pub(super) config: Arc<Config>,
}

impl ThreadedHandler for PlaybackHandler {
    const ADDRESS_KEY: &'static str = "playbackAddress";

    fn declaration(config: &Config) -> Declaration {
        config.playback.declaration()
    }

    fn admission(&self) -> Arc<Admission> {
        self.services.admission.clone()
    }
}

impl HttpHandler for PlaybackHandler {
    const NAME: &'static str = "playback";

    type Body = Body;

    fn adopt_proxy_token(&self, request: &mut Request<Incoming>) -> bool {
        let config = self.services.config.load();
        proxy_token::adopt(&config.auth, &config.playback.allow_origins, request)
    }

    async fn answer(self: Rc<Self>, request: Request<Incoming>, peer: SocketAddr, secure: bool) -> Response {
        if let Some(probe) = http::HealthProbe::at(request.uri().path()) {
            return self.services.probes.answer(probe).await.map(Body::new);
        }
        let config = self.services.config.load_full();
        let trusted_proxies =
            config.playback.declaration().trusted_proxies.and_then(|it| it.ranges).unwrap_or_default();
        let trust = http::ProxyTrust::new(&trusted_proxies, &config);
        let arrival = Arrival::at_media_port(trust, peer, &request);
        let head = request.into_parts().0;
        let request = PlaybackRequest { head, arrival, action: Action::Playback, needs_login: false, secure, config };
        let response = request.finish(self.route(&request, request.head.uri.path()).await);
        counted(response, &self.services.hooks.usage, &request)
    }
}

impl PlaybackHandler {
    /// Creates a handler that serves the recordings in `archive`.
    pub fn new(services: Arc<Services>, auth: Arc<AuthManager>, archive: Archive) -> Self {
        Self { services, auth, state: Arc::new(PlaybackState::new(archive)) }
    }

    pub(super) async fn route(&self, request: &PlaybackRequest, route: &str) -> Result<Response, PlaybackError> {
        match (&request.head.method, route) {
            // A connection may outlive its listener.
            _ if !request.config.playback.enabled => Err(PlaybackError::Off),
            (&Method::OPTIONS, _) => {
                let allowed = [
                    (header::ACCESS_CONTROL_ALLOW_METHODS, "OPTIONS, GET, HEAD"),
                    (header::ACCESS_CONTROL_ALLOW_HEADERS, "Authorization, Range, If-Range"),
                ];
                Ok((StatusCode::NO_CONTENT, allowed).into_response())
            }
            (&Method::GET | &Method::HEAD, route) => match route {
                "/list" => self.list(request, false).await,
                "/get" => self.get(request, self.permit(request).await?).await,
                "/data" => self.data(request).await,
                "/events/search" => self.search(request, &request.base_url()).await,
                "/snapshot.jpg" => self.snapshot(request).await,
                "/playlist.m3u8" => self.playlist(request, self.session(request).await?, PlaylistKind::Media).await,
                "/captions.m3u8" => self.playlist(request, self.session(request).await?, PlaylistKind::Captions).await,
                "/captions.vtt" => self.chunk(request, ChunkContent::Captions).await,
                "/init.mp4" => self.chunk(request, ChunkContent::Init).await,
                "/chunk.mp4" => self.chunk(request, ChunkContent::Fragments).await,
                "/keyframes.mp4" => self.chunk(request, ChunkContent::Keyframes).await,
                "/chunk.ts" => self.chunk(request, ChunkContent::Packets).await,
                _ => Err(PlaybackError::NoRoute),
            },
            (_, "/list" | "/get" | "/data" | "/events/search") => Err(PlaybackError::WrongMethod),
            _ => Err(PlaybackError::NoRoute),
        }
    }

    /// With `is_poll`, the client is a page that repeats the request.
    pub(super) async fn list(&self, request: &PlaybackRequest, is_poll: bool) -> Result<Response, PlaybackError> {
        let Permit { path, .. } = self.permit(request).await?;
        let (interval, policy) = (query::list_interval(request.query())?, query::gap_policy(request.query())?);
        self.check_known(&path).await?;
        let query = OverlapQuery { is_poll, ..OverlapQuery::new(&path, interval) };
        let timeline = PathTimeline::load(&self.state.archive, query).await?;
        let spans = timeline.spans(policy);
        if spans.is_empty() {
            return Err(PlaybackError::not_found(&timeline.missing));
        }
        let entries = list::entries(&spans, &request.base_url(), &path, policy);
        Ok(name_missing(&timeline.missing, Json(entries).into_response()))
    }

    pub(super) async fn get(&self, request: &PlaybackRequest, permit: Permit) -> Result<Response, PlaybackError> {
        let Some(mut event) = audit::event(request, &permit) else { return self.footage(request, permit).await };
        // A client that leaves before the response has seen nothing.
        let outcome = self.footage(request, permit).await;
        event.result = AuditResult::of(outcome.is_ok());
        self.services.audit.record(&event);
        outcome
    }

    async fn footage(&self, request: &PlaybackRequest, permit: Permit) -> Result<Response, PlaybackError> {
        let (format, policy) = (query::download_format(request.query())?, query::gap_policy(request.query())?);
        query::audio(request.query())?;
        if format == DownloadFormat::Playlist {
            let interval = query::playlist_interval(request.query())?;
            self.check_known(&permit.path).await?;
            let session = PlaylistSession::open(&self.services, request.action, permit, interval).await;
            return self.playlist(request, session, PlaylistKind::Multivariant).await;
        }
        let interval = query::download_interval(request.query())?;
        self.with_first_span(&permit.path, interval, policy, async |span| {
            let mut response = if format == DownloadFormat::Mp4 {
                plain::respond(&self.state, span, request, permit.clone()).await?
            } else {
                fragmented::respond(&self.state, span, request, permit.clone()).await?
            };
            response.headers_mut().extend(interval_headers(&span.interval(), span.gaps()));
            Ok(response)
        })
        .await
    }

    async fn data(&self, request: &PlaybackRequest) -> Result<Response, PlaybackError> {
        let permit = self.permit(request).await?;
        self.check_known(&permit.path).await?;
        let mut event = audit::chunk_event(request, &permit);
        let outcome = data::respond(&self.state, request.query(), permit).await;
        event.result = AuditResult::of(outcome.is_ok());
        event.detail = "data".to_owned();
        self.services.audit.record(&event);
        outcome
    }

    async fn snapshot(&self, request: &PlaybackRequest) -> Result<Response, PlaybackError> {
        let permit = self.permit(request).await?;
        let interval = query::snapshot_interval(request.query())?;
        let exact_date =
            query::is_exact(request.query())?.then_some(interval.start.saturating_add(DATE_TOLERANCE_MICROS));
        let sources = (&*self.state, &*self.services.snapshots);
        let respond = async |span: &Span<'_, LocatedSegment>| {
            snapshot::respond(sources, span, &permit.path, request.query(), exact_date).await
        };
        let response = self.with_first_span(&permit.path, interval, GapPolicy::Stop, respond).await?;
        let mut event = audit::chunk_event(request, &permit);
        event.result = AuditResult::Done;
        event.detail = "snapshot".to_owned();
        self.services.audit.record(&event);
        Ok(response)
    }

    /// Responds with the first MP4 footage in an interval.
    async fn with_first_span(
        &self,
        path: &PathName,
        interval: Range<i64>,
        policy: GapPolicy,
        respond: impl AsyncFn(&Span<'_, LocatedSegment>) -> Result<Response, PlaybackError>,
    ) -> Result<Response, PlaybackError> {
        self.check_known(path).await?;
        around_damage(async || {
            let timeline = PathTimeline::load(&self.state.archive, OverlapQuery::new(path, interval.clone())).await?;
            let spans = timeline.spans(policy);
            // Spans may overlap, and the URL of each names its start.
            let named = spans.iter().find(|span| span.first().summary.start_micros == interval.start);
            let span = named.or(spans.first()).ok_or_else(|| PlaybackError::not_found(&timeline.missing))?;
            if span.first().format() == RecordingFormat::Mpegts {
                return Err(not_mp4(&spans));
            }
            Ok(name_missing(&timeline.missing, respond(span).await?))
        })
        .await
    }

    async fn playlist(
        &self,
        request: &PlaybackRequest,
        mut session: PlaylistSession<'_>,
        kind: PlaylistKind,
    ) -> Result<Response, PlaybackError> {
        let config = request.config.record(&session.permit.path);
        let choice = match kind {
            PlaylistKind::Multivariant => request.tracks(&session.permit.path)?,
            PlaylistKind::Media | PlaylistKind::Captions => request.session_tracks(&session.permit.path)?,
        };
        if kind == PlaylistKind::Media {
            session.query.push_str(&choice.parameters());
        }
        around_damage(async || playlist::respond(&self.state, &session, config, kind, choice, None).await).await
    }

    pub(super) async fn check_known(&self, path: &PathName) -> Result<(), PlaybackError> {
        let is_known = self.state.archive.is_known(path).await;
        is_known.then_some(()).ok_or_else(|| PlaybackError::NotConfigured(path.to_string()))
    }

    async fn chunk(&self, request: &PlaybackRequest, content: ChunkContent) -> Result<Response, PlaybackError> {
        let session = self.session(request).await?;
        let chunk = session.chunk(request.query())?;
        let choice = request.session_tracks(&session.permit.path)?.for_chunks();
        let mut event = audit::chunk_event(request, &session.permit);
        let outcome = chunk::respond(&self.state, &chunk, content, choice, session.permit, None).await;
        event.result = AuditResult::of(outcome.is_ok());
        self.services.audit.record(&event);
        outcome
    }

    pub(super) async fn session(&self, request: &PlaybackRequest) -> Result<PlaylistSession<'_>, PlaybackError> {
        PlaylistSession::resume(&self.services, &self.state.rechecked, request, self.permit(request)).await
    }

    pub(super) async fn permit(&self, request: &PlaybackRequest) -> Result<Permit, PlaybackError> {
        let (path, peer) = (query_value(request.query(), "path").unwrap_or_default(), request.client());
        let shown = ClientCredentials::from_header(request.header(header::AUTHORIZATION));
        let question = PermitRequest {
            role: Role::Reader,
            path: &path,
            query: request.query(),
            // MediaMTX sends no protocol to the authentication endpoint for playback.
            protocol: if request.action == Action::Playback { "" } else { "HLS" },
            peer,
            credentials: shown.as_ref().map(Credentials::from),
            id: None,
            user_agent: request.header(header::USER_AGENT),
            needs_login: request.needs_login,
        };
        self.services.permit_action(request.action, question).await.map_err(|refusal| match refusal {
            Refusal::Auth(error) => {
                RefusedClient { who: "playback client", protocol: "HTTP", path: &path, peer }.log(error);
                PlaybackError::Auth(error)
            }
            other => PlaybackError::InvalidPath(other.to_string()),
        })
    }
}

impl PlaybackRequest {
    /// Turns the outcome of this request into a response with the common headers.
    pub(super) fn finish(&self, outcome: Result<Response, PlaybackError>) -> Response {
        let mut response = self.response_of(outcome);
        let origin = self.head.headers.get(header::ORIGIN);
        if http::finish(response.headers_mut(), &self.config.playback.allow_origins, origin) {
            response
                .headers_mut()
                .insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static(EXPOSED_HEADERS));
        }
        response
    }

    /// The same without those headers.
    pub(super) fn response_of(&self, outcome: Result<Response, PlaybackError>) -> Response {
        outcome.unwrap_or_else(|error| {
            if let PlaybackError::Archive(cause) = &error {
                warn!(peer = %self.client(), "playback failed: {cause}");
            }
            error.into_response()
        })
    }

    /// The tracks that the client has asked for. The path may rule conversion out.
    pub(super) fn tracks(&self, path: &PathName) -> Result<WantedTracks, PlaybackError> {
        let wanted = query::audio(self.query())?;
        let converts = self.config.path(path).is_none_or(|(_, path)| path.audio.converts);
        let audio = if converts { wanted } else { PlaybackAudio::Original };
        Ok(WantedTracks { filter: query::language(self.query()), audio })
    }

    /// The same for a media playlist or its chunks, which may be those of a rendition.
    fn session_tracks(&self, path: &PathName) -> Result<WantedTracks, PlaybackError> {
        let choice = self.tracks(path)?;
        Ok(WantedTracks { filter: query::rendition(self.query())?.unwrap_or(choice.filter), ..choice })
    }

    pub(super) fn is_head(&self) -> bool {
        self.head.method == Method::HEAD
    }

    pub(super) fn query(&self) -> &str {
        self.head.uri.query().unwrap_or_default()
    }

    pub(super) fn header(&self, name: impl AsHeaderName) -> &str {
        self.head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }

    pub(super) const fn client(&self) -> SocketAddr {
        self.arrival.client
    }

    /// This server as the client reaches it, without a slash at the end.
    fn base_url(&self) -> String {
        let scheme = match self.header("x-forwarded-proto") {
            scheme @ ("http" | "https") if self.arrival.is_proxied => scheme,
            _ if self.secure => "https",
            _ => "http",
        };
        // HTTP/2 has the host in the target, HTTP/1 in a field.
        let host = self.head.uri.authority().map_or_else(|| self.header(header::HOST), Authority::as_str);
        format!("{scheme}://{host}{}", http::prefix(&self.head.headers))
    }
}

/// Repeats an attempt that has found a damaged file, because the next one plays a copy or reports a gap.
pub(super) async fn around_damage(
    attempt: impl AsyncFn() -> Result<Response, PlaybackError>,
) -> Result<Response, PlaybackError> {
    for _ in 0..DAMAGED_FILES_MAX {
        match attempt().await {
            Err(PlaybackError::Archive(ArchiveError::Damaged(_))) => {}
            outcome => return outcome,
        }
    }
    attempt().await
}

/// The error for a download that begins in MPEG-TS files.
fn not_mp4(spans: &[Span<'_, LocatedSegment>]) -> PlaybackError {
    let advice = match spans.iter().find(|span| span.first().format() == RecordingFormat::Fmp4) {
        Some(span) => format!("start at {}, where MP4 recordings begin", date(span.interval().start)),
        None => "set `recordFormat: fmp4`".to_owned(),
    };
    PlaybackError::BadRequest(format!("MPEG-TS recordings are not served as MP4: use `format=hls`, or {advice}"))
}
