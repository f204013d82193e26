//! The response to `GET /get` with `format=fmp4`: fragments that are generated while the client downloads them.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures_util::{TryStreamExt as _, stream};
use hyper::header::{ACCEPT_RANGES, CONTENT_TYPE};
use weft_proto::media::TimedMessage;
use weft_proto::mp4::{self, TrackEntry};
use weft_proto::recording::{Clip, Span};
use weft_serve::data::MessageJson;
use weft_serve::session::permit::Permit;

use super::body::{DownloadSlot, MediaPart, Piece};
use super::clip_messages::ClipMessages;
use super::clip_reader::ClipReader;
use super::error::PlaybackError;
use super::request::PlaybackRequest;
use super::state::PlaybackState;
use crate::archive::{ArchiveError, LocatedSegment};

/// The samples that are looked up before their media is read: about a minute of video with audio.
const LOOKAHEAD_SAMPLES: usize = 4096;

/// The state of one download.
struct FragmentedExport {
    reader: ClipReader,
    messages: ClipMessages,
    /// The number of the last fragment.
    sequence: u32,
}

/// Finds the first samples, and returns a response that streams the span.
pub(super) async fn respond(
    state: &PlaybackState,
    span: &Span<'_, LocatedSegment>,
    request: &PlaybackRequest,
    permit: Permit,
) -> Result<Response, PlaybackError> {
    let slot = DownloadSlot::take(state)?;
    let mut reader = ClipReader::open(state, span, Clip::fragmented, request.tracks(&permit.path)?).await?;
    let part = reader.next().await?.ok_or(PlaybackError::NoSegments)?;
    let headers = [(CONTENT_TYPE, "video/mp4"), (ACCEPT_RANGES, "none")];
    let languages = reader.language_header.clone();
    if request.is_head() {
        // A stream has no length, whereas an empty body would be announced as one of zero bytes.
        return Ok(
            (headers, languages, Body::from_stream(stream::empty::<Result<Bytes, ArchiveError>>())).into_response()
        );
    }
    let messages = ClipMessages::open(state, &permit.path, span).await?;
    let mut first = vec![Piece::Generated(mp4::init_of(&reader.tracks.entries, Some(reader.duration_micros)))];
    let files = reader.files();
    let mut export = FragmentedExport { reader, messages, sequence: 0 };
    export.add(part, &mut first).await?;
    // Damage that is found before the headers are sent can still be reported as a gap.
    export.look_ahead(&mut first).await?;
    let content = stream::try_unfold((export, first), |(mut export, mut pieces)| async move {
        if pieces.is_empty() {
            export.look_ahead(&mut pieces).await?;
        }
        Ok::<_, ArchiveError>((!pieces.is_empty()).then(|| (pieces, (export, Vec::new()))))
    });
    let body = slot.stream(permit, content.map_ok(move |pieces| files.clone().read(pieces)).try_flatten());
    Ok((headers, languages, body).into_response())
}

/// Returns the boxes and the media of one fragment. The samples must be sorted by track.
pub(super) fn fragment(sequence: u32, tracks: &[TrackEntry], part: MediaPart) -> Vec<Piece> {
    let head = Piece::Generated(mp4::fragment_head(sequence, tracks, &part.samples));
    [head].into_iter().chain(part.pieces).collect()
}

/// Returns the `emsg` boxes of each message, which comes with its time in the response.
pub(super) fn event_boxes(messages: impl IntoIterator<Item = (TimedMessage, i64)>) -> impl Iterator<Item = Piece> {
    messages.into_iter().map(|(message, micros)| {
        // The same in every response that has the message, so that a player can tell repetitions.
        let id = BuildHasherDefault::<DefaultHasher>::new().hash_one(&message) as u32;
        Piece::Generated(mp4::event_boxes(&message.content, &MessageJson::line(&message), id, micros))
    })
}

impl FragmentedExport {
    async fn look_ahead(&mut self, pieces: &mut Vec<Piece>) -> Result<(), ArchiveError> {
        let mut count = 0;
        while count < LOOKAHEAD_SAMPLES {
            let Some(part) = self.reader.next().await? else {
                pieces.extend(event_boxes(self.messages.until(i64::MAX).await?));
                break;
            };
            count += part.samples.len();
            self.add(part, pieces).await?;
        }
        Ok(())
    }

    async fn add(&mut self, part: MediaPart, pieces: &mut Vec<Piece>) -> Result<(), ArchiveError> {
        let tracks = &self.reader.tracks.entries;
        self.sequence = self.sequence.wrapping_add(1);
        pieces.extend(event_boxes(self.messages.before(&part.samples, tracks).await?));
        pieces.extend(fragment(self.sequence, tracks, part));
        Ok(())
    }
}
