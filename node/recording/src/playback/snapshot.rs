//! The response to `GET /snapshot.jpg`: an image of the recorded keyframe at or before a time, or of the very frame.

use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures_util::TryStreamExt as _;
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE};
use weft_media::snapshot::{SnapshotError, SnapshotFormat, Snapshots};
use weft_proto::id::PathName;
use weft_proto::limits::MP4_FRAGMENT_BYTES_MAX;
use weft_proto::mp4::{self, Sample, TrackEntry};
use weft_proto::query::parameter;
use weft_proto::recording::{Clip, Span};

use super::body::{DownloadSlot, MediaFiles, MediaPart, Piece};
use super::clip_reader::ClipReader;
use super::error::PlaybackError;
use super::exact_frame;
use super::query::PlaybackAudio;
use super::state::PlaybackState;
use super::timeline::date;
use super::tracks::{StoredTrackFilter, WantedTracks};
use crate::archive::LocatedSegment;

/// A sample of M-JPEG begins with this.
const JPEG_START: [u8; 3] = [0xff, 0xd8, 0xff];

/// The frames that are decoded for an image, which shows the last.
pub(super) struct StillFrames {
    pub(super) track: TrackEntry,
    pub(super) samples: Vec<Sample>,
    pub(super) pieces: Vec<Piece>,
    pub(super) files: MediaFiles,
    /// The date of the last.
    pub(super) date: Option<i64>,
}

/// Shows the frame at `exact_date`, or else the span's first keyframe.
pub(super) async fn respond(
    (state, snapshots): (&PlaybackState, &Snapshots),
    span: &Span<'_, LocatedSegment>,
    path: &PathName,
    query: &str,
    exact_date: Option<i64>,
) -> Result<Response, PlaybackError> {
    let format = SnapshotFormat::jpeg(parameter(query, "width"), parameter(query, "height"))?;
    let SnapshotFormat::Jpeg { width, height } = format else { return Err(SnapshotError::NotBuilt.into()) };
    let slot = DownloadSlot::take(state)?;
    let exact = match exact_date {
        Some(date) => exact_frame::find(state, span, state.archive.growing_after(path), date).await?,
        None => None,
    };
    let StillFrames { track, samples, pieces, files, date: shown } = match exact {
        Some(frames) => frames,
        None => first_keyframe(state, span).await?,
    };
    let media = files.read(pieces).try_collect::<Vec<Bytes>>().await?.concat();
    // The slots bound the memory of the long groups that wait for a decoder.
    let _slot = (samples.len() > 1).then_some(slot);
    let image = if media.starts_with(&JPEG_START) {
        media.into()
    } else {
        let tracks = [track];
        let renumbered = |(dts, sample): (i64, Sample)| Sample { track: 0, dts, pts: dts, ..sample };
        let head = mp4::fragment_head(1, &tracks, &Vec::from_iter((0..).zip(samples).map(renumbered)));
        let file = [&mp4::init_of(&tracks, None)[..], &head, &media].concat();
        drop(media);
        snapshots.of_recorded(path, file, [width, height]).await?
    };
    let date = shown.map(|micros| [("weft-date", date(micros))]);
    Ok(([(CONTENT_TYPE, format.media_type()), (CACHE_CONTROL, "no-store")], date, image).into_response())
}

/// Only that frame is read, because the footage may be behind a slow link.
async fn first_keyframe(state: &PlaybackState, span: &Span<'_, LocatedSegment>) -> Result<StillFrames, PlaybackError> {
    let choice = WantedTracks { filter: StoredTrackFilter::All, audio: PlaybackAudio::Original };
    let mut reader = ClipReader::open(state, span, Clip::fragmented, choice).await?;
    let track = reader.tracks.entries.iter().position(|track| track.is_video).ok_or(SnapshotError::NoVideo)?;
    let (sample, piece) = loop {
        if let Some(found) = first_sample(&reader.next().await?.ok_or(PlaybackError::NoSegments)?, track) {
            break found;
        }
    };
    Ok(StillFrames {
        track: reader.tracks.entries[track].clone(),
        samples: vec![sample],
        pieces: vec![piece],
        files: reader.files(),
        date: reader.keyframe_date,
    })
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
