//! The response to `GET /snapshot.jpg`: an image of the recorded keyframe at or before a time.

use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures_util::TryStreamExt as _;
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE};
use weft_media::snapshot::{SnapshotError, SnapshotFormat, Snapshots};
use weft_proto::id::PathName;
use weft_proto::limits::MP4_FRAGMENT_BYTES_MAX;
use weft_proto::mp4::{self, Sample};
use weft_proto::query::parameter;
use weft_proto::recording::{Clip, Span};

use super::body::{DownloadSlot, MediaPart, Piece};
use super::clip_reader::ClipReader;
use super::error::PlaybackError;
use super::query::PlaybackAudio;
use super::state::PlaybackState;
use super::timeline::date;
use super::tracks::{TrackChoice, TrackFilter};
use crate::archive::LocatedSegment;

/// A sample of M-JPEG begins with this.
const JPEG_START: [u8; 3] = [0xff, 0xd8, 0xff];

/// Reads only the span's first keyframe, because the footage may be behind a slow link.
pub(super) async fn respond(
    (state, snapshots): (&PlaybackState, &Snapshots),
    span: &Span<'_, LocatedSegment>,
    path: &PathName,
    query: &str,
) -> Result<Response, PlaybackError> {
    let format = SnapshotFormat::jpeg(parameter(query, "width"), parameter(query, "height"))?;
    let SnapshotFormat::Jpeg { width, height } = format else { return Err(SnapshotError::NotBuilt.into()) };
    let slot = DownloadSlot::take(state)?;
    let choice = TrackChoice { filter: TrackFilter::All, audio: PlaybackAudio::Original };
    let mut reader = ClipReader::open(state, span, Clip::fragmented, choice).await?;
    let track = reader.tracks.entries.iter().position(|track| track.is_video).ok_or(SnapshotError::NoVideo)?;
    let (sample, piece) = loop {
        if let Some(found) = first_sample(&reader.next().await?.ok_or(PlaybackError::NoSegments)?, track) {
            break found;
        }
    };
    let frame = reader.files().read([piece]).try_collect::<Vec<Bytes>>().await?.concat();
    drop(slot);
    let image = if frame.starts_with(&JPEG_START) {
        frame.into()
    } else {
        let tracks = &reader.tracks.entries[track..=track];
        let head = mp4::fragment_head(1, tracks, &[Sample { track: 0, dts: 0, pts: 0, ..sample }]);
        snapshots.of_recorded(path, [&mp4::init_of(tracks, None)[..], &head, &frame].concat(), [width, height]).await?
    };
    let date = reader.keyframe_date.map(|micros| [("weft-date", date(micros))]);
    Ok(([(CONTENT_TYPE, format.media_type()), (CACHE_CONTROL, "no-store")], date, image).into_response())
}

/// Finds a track's first sample, and its bytes. A piece holds whole samples.
fn first_sample(part: &MediaPart, track: usize) -> Option<(Sample, Piece)> {
    let is_wanted = |sample: &Sample| sample.track == track && sample.size as usize <= MP4_FRAGMENT_BYTES_MAX;
    let index = part.samples.iter().position(is_wanted)?;
    let sample = part.samples[index];
    let mut offset: u64 = part.samples[..index].iter().map(|earlier| u64::from(earlier.size)).sum();
    for piece in &part.pieces {
        if offset < piece.length() {
            return Some((sample, piece.slice(offset..piece.length().min(offset + u64::from(sample.size)))));
        }
        offset -= piece.length();
    }
    None
}
