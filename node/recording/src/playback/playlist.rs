//! The HLS playlists of an interval. `/get` answers with a multivariant playlist, which opens a session and names the
//! media playlist. Players reload only that one, so credentials are checked once.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures_util::stream;
use hyper::header::{CACHE_CONTROL, CONTENT_LENGTH, CONTENT_TYPE};
use weft_base::clock::from_unix_micros;
use weft_config::record::RecordConfig;
use weft_proto::media::message::names;
use weft_proto::mp4::{self, Mp4Demuxer, TrackEntry};
use weft_proto::recording::{
    Chunk, RecordedPlaylist, RecordingFormat, RewindWindow, Run, SegmentSummary, offer_captions, runs,
};

use super::aac::OutputTracks;
use super::body::DownloadSlot;
use super::error::PlaybackError;
use super::query::PlaybackAudio;
use super::session::PlaylistSession;
use super::state::PlaybackState;
use super::timeline::{interval_headers, name_missing, read_movie};
use super::tracks::{KeptTracks, StoredTrackFilter, WantedTracks, language_header, rendition_names};
use super::{replay_messages, scan};
use crate::archive::{Gathered, LocatedSegment};
use crate::holder::OverlapQuery;
use crate::limits::PLAYBACK_PLAYLIST_BYTES_MAX;

/// A file whose last frame is older than this and one part has been closed, or its node has died.
const FINISHED_AFTER: Duration = Duration::from_secs(15);

/// The size of a playlist's entry without the session's query.
const ENTRY_BYTES: usize = 128;

/// Which of a session's playlists is requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PlaylistKind {
    Multivariant,
    Media,
    /// That of the WebVTT rendition.
    Captions,
}

/// The limits of a playlist for a reader who rewinds.
#[derive(Clone, Copy)]
pub(super) struct RewindPlaylist<'a> {
    pub(super) window: &'a RewindWindow<LocatedSegment>,
    /// Precedes the URLs in a multivariant playlist.
    pub(super) folder: &'static str,
}

/// Returns a playlist of the session's interval as it is recorded now.
pub(super) async fn respond(
    state: &PlaybackState,
    session: &PlaylistSession<'_>,
    config: &RecordConfig,
    kind: PlaylistKind,
    choice: WantedTracks,
    rewind: Option<RewindPlaylist<'_>>,
) -> Result<Response, PlaybackError> {
    let slot = DownloadSlot::take(state)?;
    // Taken before the search, so that a slow one does not make a growing file look finished.
    let past = SystemTime::now() - FINISHED_AFTER - config.options.part_duration;
    let mut playlist = RecordedPlaylist::new(session.interval.clone());
    let Gathered { found, missing } = if let Some(RewindPlaylist { window, .. }) = rewind {
        playlist.slide_to(window.listed_from_micros);
        Gathered { found: window.segments.clone(), missing: BTreeSet::new() }
    } else {
        let is_poll = kind != PlaylistKind::Multivariant;
        let query = OverlapQuery { is_poll, ..OverlapQuery::new(&session.permit.path, session.interval.clone()) };
        state.archive.segments(&query).await?
    };
    let runs = runs(&found, &session.interval, |_, _| true);
    let first = &runs.first().ok_or_else(|| PlaybackError::not_found(&missing))?.segments[0];
    let newest_start = found.iter().map(|segment| segment.summary.start_micros).max();
    let is_show_over = rewind.is_some_and(|rewind| !rewind.window.is_live);
    let is_finished = |file: &SegmentSummary| {
        is_show_over || Some(file.start_micros) != newest_start || from_unix_micros(file.end_micros()) < past
    };
    // A playlist has one format, so it ends where `recordFormat` has changed.
    let format = first.format();
    let playable = runs.iter().take_while(|run| run.segments[0].format() == format).count();
    let is_growing = add_runs(state, session, &mut playlist, &runs[..playable], is_finished).await?;
    let is_past = session.interval.end != i64::MAX && from_unix_micros(session.interval.end) < past;
    let has_ended = is_show_over || playlist.is_complete() || playable < runs.len() || is_past && !is_growing;
    // Without the tracks, which MPEG-TS files do not list, players inspect the media.
    let is_described = kind == PlaylistKind::Multivariant && format == RecordingFormat::Fmp4;
    let mut tracks =
        if is_described { read_movie(first).await.map(|it| it.tracks).unwrap_or_default() } else { Vec::new() };
    tracks.retain(|track| track.is_video || choice.filter != StoredTrackFilter::Video);
    let path = &session.permit.path;
    let carries = |name| format == RecordingFormat::Fmp4 && replay_messages::carries(state, path, name);
    let text = match kind {
        PlaylistKind::Media => {
            if let Some(dates) = playlist.dates()
                && carries(names::SCTE35)
            {
                playlist.add_cues(&replay_messages::cues(state, path, dates).await?);
            }
            media(&playlist, session, format, has_ended)
        }
        PlaylistKind::Captions => playlist.write(has_ended, |chunk| session.chunk_uri("captions.vtt", chunk), |_| None),
        PlaylistKind::Multivariant => {
            let folder = rewind.map_or("", |rewind| rewind.folder);
            let uri = |route: &str| format!("{folder}{route}?{}", session.query);
            multivariant(&tracks, choice, playlist.peak_bits_per_second(), uri, carries(names::CAPTIONS))
        }
    };
    let headers = [(CONTENT_TYPE, "application/vnd.apple.mpegurl"), (CACHE_CONTROL, "no-store")];
    let covered = if rewind.is_some() { None } else { playlist.dates() };
    let dates = covered.map(|dates| interval_headers(&dates, playlist.gaps()));
    let length = [(CONTENT_LENGTH, text.len())];
    let body = slot.stream(session.permit.clone(), stream::iter([Ok(Bytes::from(text))]));
    Ok(name_missing(&missing, (headers, length, dates, language_header(&tracks), body).into_response()))
}

/// Returns whether one of their files still grows.
async fn add_runs(
    state: &PlaybackState,
    session: &PlaylistSession<'_>,
    playlist: &mut RecordedPlaylist,
    runs: &[Run<'_, LocatedSegment>],
    is_finished: impl Fn(&SegmentSummary) -> bool,
) -> Result<bool, PlaybackError> {
    let mut is_growing = false;
    for run in runs {
        playlist.begin_run();
        for segment in run.segments {
            let file = &segment.summary;
            if !playlist.needs(file) {
                continue;
            }
            let is_finished = is_finished(file);
            let index = scan::chunks(&state.scans, segment, session.interval.end, is_finished).await?;
            playlist.add(file, &index, is_finished);
            is_growing |= !is_finished;
            if playlist.chunk_count() * (ENTRY_BYTES + session.query.len()) > PLAYBACK_PLAYLIST_BYTES_MAX {
                return Err(PlaybackError::PlaylistTooLong);
            }
        }
    }
    Ok(is_growing)
}

fn media(
    playlist: &RecordedPlaylist,
    session: &PlaylistSession<'_>,
    format: RecordingFormat,
    has_ended: bool,
) -> String {
    let is_mp4 = format == RecordingFormat::Fmp4;
    let uri = |chunk: &Chunk| session.chunk_uri(if is_mp4 { "chunk.mp4" } else { "chunk.ts" }, chunk);
    playlist.write(has_ended, uri, |chunk| is_mp4.then(|| session.chunk_uri("init.mp4", chunk)))
}

/// Offers each of several audio tracks as a rendition, unless the client has chosen one.
fn multivariant(
    stored: &[TrackEntry],
    choice: WantedTracks,
    bits_per_second: u64,
    session_uri: impl Fn(&str) -> String,
    has_captions: bool,
) -> String {
    let uri = |filter| session_uri("playlist.m3u8") + &WantedTracks { filter, ..choice }.parameters();
    let kept = KeptTracks::new(stored, choice.filter).entries(stored);
    let mut attributes = format!("BANDWIDTH={}", bits_per_second.max(1));
    attributes.extend(codecs(&kept, choice.audio).map(|codecs| format!(",CODECS=\"{codecs}\"")));
    let mut text = "#EXTM3U\n".to_owned();
    let mut variant = choice.filter;
    let audio: Vec<&TrackEntry> = kept.iter().filter(|track| !track.is_video).collect();
    if audio.len() > 1 {
        for index in 0..audio.len() {
            let names = rendition_names(&audio, index);
            let default = if index == 0 { "YES" } else { "NO" };
            text += &format!(
                "#EXT-X-MEDIA:TYPE=AUDIO,GROUP-ID=\"audio\",{names},DEFAULT={default},AUTOSELECT=YES,URI=\"{}\"\n",
                uri(StoredTrackFilter::Audio(index))
            );
        }
        attributes += ",AUDIO=\"audio\"";
        variant = if audio.len() < kept.len() { StoredTrackFilter::Video } else { StoredTrackFilter::Audio(0) };
    }
    if has_captions {
        offer_captions(&session_uri("captions.m3u8"), &mut text, &mut attributes);
    }
    format!("{text}#EXT-X-STREAM-INF:{attributes}\n{}\n", uri(variant))
}

/// The `CODECS` of these tracks, if there are some and all have a name.
fn codecs(stored: &[TrackEntry], audio: PlaybackAudio) -> Option<String> {
    let tracks = OutputTracks::new(stored, audio).entries;
    let mut demuxer = Mp4Demuxer::new();
    demuxer.push(&mp4::init_of(&tracks, None)).ok()?;
    let mut names: Vec<String> = demuxer.tracks().filter_map(|track| mp4::rfc6381(&track?.codec)).collect();
    let is_complete = !names.is_empty() && names.len() == tracks.len();
    names.dedup();
    is_complete.then(|| names.join(","))
}
