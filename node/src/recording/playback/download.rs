//! The response to `GET /get`: one MP4 file, generated while the client downloads it.
//!
//! A task reads one chunk ahead. If it fails, the body ends with an error, so that no client mistakes a truncated file
//! for a complete one.

use std::io;

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use hyper::header::{ACCEPT_RANGES, CONTENT_LENGTH, CONTENT_TYPE};
use tokio::sync::{Semaphore, mpsc};
use tracing::warn;
use weft_proto::mp4;
use weft_proto::recording::{ClipSample, FileRange, file_ranges};

use super::clip_reader::ClipReader;
use super::error::PlaybackError;
use super::query::DownloadFormat;
use crate::base::limits::{
    PLAYBACK_DOWNLOADS_MAX, PLAYBACK_MP4_HEADERS_MAX, PLAYBACK_MP4_SAMPLES_MAX, RECORDING_READ_BYTES_MAX,
};
use crate::recording::record::ArchiveError;
use crate::serve::session::permit::Permit;

static DOWNLOADS: Semaphore = Semaphore::const_new(PLAYBACK_DOWNLOADS_MAX);
static MP4_HEADERS: Semaphore = Semaphore::const_new(PLAYBACK_MP4_HEADERS_MAX);

/// Boxes, and the media that follows them: a fragment, or a whole plain file.
struct Section {
    head: Bytes,
    media: Vec<FileRange>,
}

/// Writes a body.
struct Download {
    reader: ClipReader,
    body: mpsc::Sender<io::Result<Bytes>>,
}

/// Finds the first samples and returns a response that streams until the file is complete or `permit` is revoked.
pub(super) async fn start(
    mut reader: ClipReader,
    format: DownloadFormat,
    permit: Permit,
) -> Result<Response, PlaybackError> {
    let place = DOWNLOADS.try_acquire().map_err(|_| PlaybackError::Busy)?;
    let samples = reader.next().await?.ok_or(PlaybackError::NoSegments)?;
    let first = match format {
        DownloadFormat::Fmp4 => {
            let Section { head, media } = Section::fragment(1, &reader, &samples);
            Section { head: [mp4::init_of(reader.tracks()), head].concat().into(), media }
        }
        DownloadFormat::Mp4 => Section::plain_file(&mut reader, samples).await?,
    };
    let length = (format == DownloadFormat::Mp4).then(|| [(CONTENT_LENGTH, first.length())]);

    let (body, mut pieces) = mpsc::channel(1);
    actix_rt::spawn(async move {
        let (path, failure) = (permit.path.clone(), body.clone());
        let why = tokio::select! {
            biased;
            () = failure.closed() => return,
            () = permit.revoked() => "the permission was revoked".to_owned(),
            sent = (Download { reader, body }).run(first, format) => match sent {
                Ok(()) => return,
                Err(error) => error.to_string(),
            },
        };
        warn!(%path, "a download of recordings was cut off: {why}");
        drop(place);
        // Fails if the client has gone.
        let _ = failure.send(Err(io::Error::other(why))).await;
    });
    let body = Body::from_stream(futures_util::stream::poll_fn(move |cx| pieces.poll_recv(cx)));
    Ok(([(CONTENT_TYPE, "video/mp4"), (ACCEPT_RANGES, "none")], length, body).into_response())
}

impl Section {
    fn fragment(sequence: u32, reader: &ClipReader, samples: &[ClipSample]) -> Self {
        Self { head: mp4::fragment_head(sequence, reader.tracks(), samples), media: file_ranges(samples) }
    }

    /// The sample tables precede the media, so all samples are looked up first.
    async fn plain_file(reader: &mut ClipReader, mut samples: Vec<ClipSample>) -> Result<Self, PlaybackError> {
        let _turn = MP4_HEADERS.acquire().await;
        while let Some(more) = reader.next().await? {
            if samples.len() + more.len() > PLAYBACK_MP4_SAMPLES_MAX {
                return Err(PlaybackError::TooLong);
            }
            samples.extend(more);
        }
        Ok(Self { head: mp4::file_head(reader.tracks(), &samples), media: file_ranges(&samples) })
    }

    fn length(&self) -> u64 {
        self.head.len() as u64 + self.media.iter().map(|range| range.length).sum::<u64>()
    }
}

impl Download {
    async fn run(mut self, first: Section, format: DownloadFormat) -> Result<(), ArchiveError> {
        self.send(first).await?;
        let mut sequence = 1u32;
        while format == DownloadFormat::Fmp4
            && let Some(samples) = self.reader.next().await?
        {
            sequence = sequence.wrapping_add(1);
            self.send(Section::fragment(sequence, &self.reader, &samples)).await?;
        }
        Ok(())
    }

    /// Sending fails only if the client has gone, and that ends the task.
    async fn send(&self, Section { head, media }: Section) -> Result<(), ArchiveError> {
        let _ = self.body.send(Ok(head)).await;
        for FileRange { segment, offset, length } in media {
            let end = offset + length;
            for start in (offset..end).step_by(RECORDING_READ_BYTES_MAX as usize) {
                let piece = self.reader.read(segment, start..end.min(start + RECORDING_READ_BYTES_MAX)).await?;
                let _ = self.body.send(Ok(piece)).await;
            }
        }
        Ok(())
    }
}
