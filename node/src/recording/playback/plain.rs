//! The response to `GET /get` with `format=mp4`: a file whose sample tables precede its media.

use axum::response::{IntoResponse as _, Response};
use hyper::header::{ACCEPT_RANGES, CONTENT_LENGTH, CONTENT_TYPE};
use tokio::sync::Semaphore;
use weft_proto::mp4;
use weft_proto::recording::{Clip, Span, file_ranges};

use super::body::{DownloadSlot, Piece};
use super::clip_reader::ClipReader;
use super::error::PlaybackError;
use crate::base::limits::{PLAYBACK_MP4_HEADERS_MAX, PLAYBACK_MP4_SAMPLES_MAX};
use crate::recording::record::{Archive, LocatedSegment};
use crate::serve::session::permit::Permit;

static MP4_HEADERS: Semaphore = Semaphore::const_new(PLAYBACK_MP4_HEADERS_MAX);

/// Looks up all samples, and returns a response that streams the span.
pub(super) async fn respond(
    archive: &Archive,
    span: &Span<'_, LocatedSegment>,
    permit: Permit,
) -> Result<Response, PlaybackError> {
    let slot = DownloadSlot::take()?;
    let _turn = MP4_HEADERS.acquire().await;
    let mut reader = ClipReader::open(archive, span, Clip::plain).await?;
    let mut samples = reader.next().await?.ok_or(PlaybackError::NoSegments)?;
    while let Some(more) = reader.next().await? {
        if samples.len() + more.len() > PLAYBACK_MP4_SAMPLES_MAX {
            return Err(PlaybackError::TooLong);
        }
        samples.extend(more);
    }
    let mut pieces = vec![Piece::Generated(mp4::file_head(&reader.tracks, &samples))];
    pieces.extend(file_ranges(&samples).into_iter().map(Piece::Stored));
    let length = [(CONTENT_LENGTH, pieces.iter().map(Piece::length).sum::<u64>())];
    let body = slot.stream(permit, reader.files().read(pieces));
    Ok(([(CONTENT_TYPE, "video/mp4"), (ACCEPT_RANGES, "none")], length, body).into_response())
}
