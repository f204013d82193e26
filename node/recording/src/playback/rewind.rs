//! Serves the present show to readers, on a path with `readerRewind`. The ports for viewers pass these requests on.
//!
//! They need the permission `read`, and have routes and tokens of their own, so nothing else of the playback server is
//! within their reach. A token alone grants no footage: each request finds the [window](RewindWindow) again.
//!
//! | Route | Response |
//! |---|---|
//! | `index.m3u8` | Opens a session, with the multivariant playlist of the whole window |
//! | `window` | Opens one for `<weft-player>`, with its dates in Unix milliseconds |
//! | `get` | The multivariant playlist of a session, from `start` for `duration` |
//! | The URLs in playlists | As on the playback port |

use axum::Json;
use axum::response::{IntoResponse as _, Response};
use hyper::header::CACHE_CONTROL;
use serde_json::json;
use weft_proto::id::PathName;
use weft_proto::media::message::names;
use weft_proto::query::parameter;
use weft_proto::recording::{RewindRule, RewindWindow};
use weft_serve::audit::AuditResult;
use weft_serve::auth::{Action, AuthError};
use weft_serve::session::permit::Permit;

use super::chunk::{self, ChunkContent};
use super::error::PlaybackError;
use super::playlist::{self, PlaylistKind, RewindPlaylist};
use super::query::PlaybackAudio;
use super::request::{PlaybackRequest, around_damage};
use super::session::PlaylistSession;
use super::tracks::{StoredTrackFilter, WantedTracks};
use super::{PlaybackHandler, audit, query, replay_messages};
use crate::archive::{Gathered, LocatedSegment};
use crate::holder::OverlapQuery;

/// The folder of the other routes, as seen from a path's `index.m3u8`.
const FOLDER: &str = "~rewind/";

/// A request for a path whose readers may rewind.
pub(super) struct RewindRequest<'a> {
    pub(super) handler: &'a PlaybackHandler,
    pub(super) request: &'a PlaybackRequest,
    pub(super) rule: RewindRule,
}

impl RewindRequest<'_> {
    pub(super) async fn answer(&self, route: &str) -> Result<Response, PlaybackError> {
        let outcome = match route {
            "/index.m3u8" => self.whole_playlist().await,
            "/window" => self.describe().await,
            "/get" => self.playlist(PlaylistKind::Multivariant).await,
            "/playlist.m3u8" => self.playlist(PlaylistKind::Media).await,
            "/captions.m3u8" => self.playlist(PlaylistKind::Captions).await,
            "/captions.vtt" => self.chunk(ChunkContent::Captions).await,
            "/init.mp4" => self.chunk(ChunkContent::Init).await,
            "/chunk.mp4" => self.chunk(ChunkContent::Fragments).await,
            _ => Err(PlaybackError::NoRewindRoute),
        };
        // Readers do not learn the names of nodes.
        if matches!(outcome, Err(PlaybackError::NodesMissing(_))) {
            Err(PlaybackError::ShowUnreachable)
        } else {
            outcome
        }
    }

    async fn whole_playlist(&self) -> Result<Response, PlaybackError> {
        let permit = self.handler.permit(self.request).await?;
        let session = self.open(permit).await?.ok_or(PlaybackError::NoShow)?;
        self.write_playlist(&session, session.interval.start, PlaylistKind::Multivariant, FOLDER).await
    }

    async fn describe(&self) -> Result<Response, PlaybackError> {
        let session = self.open(self.handler.permit(self.request).await?).await?;
        let show = session.map(|session| json!({"start": session.interval.start / 1000, "query": session.query}));
        let body = json!({"now": self.now_micros() / 1000, "length": self.rule.length_micros / 1000, "show": show});
        Ok(([(CACHE_CONTROL, "no-store")], Json(body)).into_response())
    }

    /// Returns `None` if no show is on.
    async fn open(&self, permit: Permit) -> Result<Option<PlaylistSession<'_>>, PlaybackError> {
        let footage = self.footage(&permit.path, self.now_micros() - self.rule.length_micros).await?;
        let Some(start) = self.rule.session_start(&footage.found, self.now_micros()) else { return Ok(None) };
        Ok(Some(PlaylistSession::open(&self.handler.services, Action::Read, permit, start..i64::MAX).await))
    }

    async fn playlist(&self, kind: PlaylistKind) -> Result<Response, PlaybackError> {
        let mut session = self.handler.session(self.request).await?;
        let session_start = session.interval.start;
        if parameter(self.request.query(), "duration").is_some() {
            let wanted = query::download_interval(self.request.query())?;
            session.interval = wanted.start.max(session_start)..wanted.end.max(session_start);
            if kind == PlaylistKind::Multivariant {
                session.query = query::with_interval(&session.query, &session.interval);
            }
        }
        if kind == PlaylistKind::Media {
            session.query.push_str(&self.tracks(&session.permit.path)?.parameters());
        }
        self.write_playlist(&session, session_start, kind, "").await
    }

    async fn write_playlist(
        &self,
        session: &PlaylistSession<'_>,
        session_start: i64,
        kind: PlaylistKind,
        folder: &'static str,
    ) -> Result<Response, PlaybackError> {
        let path = &session.permit.path;
        let config = self.request.config.record(path);
        let choice = self.tracks(path)?;
        around_damage(async || {
            let window = self.window(path, session_start).await?;
            let rewind = RewindPlaylist { window: &window, folder };
            playlist::respond(&self.handler.state, session, config, kind, choice, Some(rewind)).await
        })
        .await
    }

    async fn chunk(&self, content: ChunkContent) -> Result<Response, PlaybackError> {
        let state = &self.handler.state;
        let session = self.handler.session(self.request).await?;
        let chunk = session.chunk(self.request.query())?;
        let path = &session.permit.path;
        let window = self.window(path, session.interval.start).await?;

        let is_of_show = window.segments.iter().any(|segment| segment.summary.start_micros == chunk.file_micros);
        // An initialisation segment has no media, and keeps the URL of the first chunk that needed it.
        let has_expired = content != ChunkContent::Init
            && chunk.file_micros.saturating_add(chunk.micros.start) < window.earliest_micros;
        let is_withheld = content == ChunkContent::Captions && !replay_messages::carries(state, path, names::CAPTIONS);
        if !is_of_show || has_expired || is_withheld {
            return Err(PlaybackError::OutsideWindow);
        }

        let choice = self.tracks(path)?.for_chunks();
        let mut event = audit::chunk_event(self.request, &session.permit);
        let outcome =
            chunk::respond(state, &chunk, content, choice, session.permit, Some(window.earliest_micros)).await;
        event.result = AuditResult::of(outcome.is_ok());
        event.detail = "rewind".to_owned();
        self.handler.services.audit.record(&event);
        outcome
    }

    async fn window(&self, path: &PathName, session_start: i64) -> Result<RewindWindow<LocatedSegment>, PlaybackError> {
        let Gathered { found, missing } = self.footage(path, session_start).await?;
        match self.rule.window(found, session_start, self.now_micros()) {
            Some(window) => Ok(window),
            None if missing.is_empty() => Err(PlaybackError::Auth(AuthError::SessionOver)),
            // The missing footage may be on a node that is restarting.
            None => Err(PlaybackError::ShowUnreachable),
        }
    }

    async fn footage(&self, path: &PathName, start: i64) -> Result<Gathered<Vec<LocatedSegment>>, PlaybackError> {
        let query = OverlapQuery { is_poll: true, ..OverlapQuery::new(path, start..i64::MAX) };
        let mut footage = self.handler.state.archive.segments(&query).await?;
        // Under an earlier name, the camera may have had other readers.
        footage.found.retain(|segment| segment.path() == path);
        Ok(footage)
    }

    /// The tracks that the reader gets now over live HLS, whatever the URL was made for.
    fn tracks(&self, path: &PathName) -> Result<WantedTracks, PlaybackError> {
        let config = &self.request.config;
        let query = self.request.query();
        let filter = if config.withholds_audio(path) || parameter(query, "audio") == Some("none") {
            StoredTrackFilter::Video
        } else {
            query::rendition(query)?.unwrap_or_else(|| query::language(query))
        };
        let converts = config.path(path).is_some_and(|(_, path)| path.audio.converts);
        Ok(WantedTracks { filter, audio: if converts { PlaybackAudio::Aac } else { PlaybackAudio::Original } })
    }

    fn now_micros(&self) -> i64 {
        self.handler.services.fabric.clock().wall().unix_micros()
    }
}
