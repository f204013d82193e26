//! Streams a response body that consists of generated boxes and of bytes from recorded files.
//!
//! A task reads ahead of the client. If it fails, the body ends with an error, so that no client mistakes a truncated
//! file for a complete one.

use std::io;
use std::iter::{self, Peekable};
use std::ops::Range;
use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tracing::warn;
use weft_cluster::task::spawn_local;
use weft_proto::mp4::Sample;
use weft_proto::recording::{ClipSample, FileRange, file_ranges};
use weft_serve::session::permit::Permit;

use super::aac::{AacBlock, BlockReader};
use super::error::PlaybackError;
use super::state::PlaybackState;
use crate::archive::{ArchiveError, LocatedSegment};
use crate::limits::RECORDING_READ_BYTES_MAX;

/// Reads in flight for one download, which hide the round trip to another node.
const READS_AT_ONCE: usize = 3;

/// A part of a body.
#[derive(Clone, Debug)]
pub(super) enum Piece {
    Generated(Bytes),
    Stored(FileRange),
    /// A range of the bytes that a block is encoded to.
    Converted(Arc<AacBlock>, Range<u64>),
}

/// Samples of a response, and their media in the same order.
#[derive(Default)]
pub(super) struct MediaPart {
    pub(super) samples: Vec<Sample>,
    pub(super) pieces: Vec<Piece>,
}

/// The segments that [`FileRange::segment`] refers to. Cheap to clone.
#[derive(Clone)]
pub(super) struct MediaFiles {
    segments: Arc<[LocatedSegment]>,
}

/// One of the node's concurrent downloads.
pub(super) struct DownloadSlot {
    _permit: OwnedSemaphorePermit,
}

/// Consecutive pieces that one read serves.
struct Batch {
    pieces: Vec<Piece>,
    /// The segment, and the range that contains all stored pieces.
    window: Option<(usize, Range<u64>)>,
}

/// A batch and the bytes of its window.
struct LoadedBatch {
    batch: Batch,
    stored: Bytes,
    files: MediaFiles,
}

impl DownloadSlot {
    pub(super) fn take(state: &PlaybackState) -> Result<Self, PlaybackError> {
        state.downloads.clone().try_acquire_owned().map(|_permit| Self { _permit }).map_err(|_| PlaybackError::Busy)
    }

    /// Returns a body that streams until `content` ends or `permit` is revoked.
    pub(super) fn stream(
        self,
        permit: Permit,
        content: impl Stream<Item = Result<Bytes, ArchiveError>> + 'static,
    ) -> Body {
        let (body, mut received) = mpsc::channel(1);
        spawn_local(async move {
            let path = permit.path.clone();
            // Sending fails only if the client has gone, and that ends the task.
            let sender = &body;
            let send = |bytes| async move {
                let _ = sender.send(Ok(bytes)).await;
                Ok(())
            };
            let why = tokio::select! {
                biased;
                () = body.closed() => return,
                () = permit.revoked() => "the permission was revoked".to_owned(),
                sent = content.try_for_each(send) => match sent {
                    Ok(()) => return,
                    Err(error) => error.to_string(),
                },
            };
            warn!(%path, "a download of recordings was cut off: {why}");
            drop(self);
            let _ = body.send(Err(io::Error::other(why))).await;
        });
        Body::from_stream(stream::poll_fn(move |cx| received.poll_recv(cx)))
    }
}

impl MediaFiles {
    pub(super) fn new(segments: impl IntoIterator<Item = LocatedSegment>) -> Self {
        Self { segments: segments.into_iter().collect() }
    }

    /// Returns the bytes of the pieces in order. Neighbouring pieces share a read.
    pub(super) fn read<I: IntoIterator<Item = Piece>>(
        self,
        pieces: I,
    ) -> impl Stream<Item = Result<Bytes, ArchiveError>> {
        let mut pieces = pieces.into_iter().flat_map(Piece::split).peekable();
        let batches = iter::from_fn(move || Batch::next(&mut pieces));
        let loaded = stream::iter(batches).map(move |batch| batch.load(self.clone())).buffered(READS_AT_ONCE);
        stream::try_unfold((loaded, BlockReader::default()), |(mut loaded, mut blocks)| async move {
            let Some(batch) = loaded.try_next().await? else { return Ok(None) };
            Ok(Some((batch.assemble(&mut blocks).await?, (loaded, blocks))))
        })
    }
}

impl MediaPart {
    pub(super) fn add_stored(&mut self, samples: &[ClipSample]) {
        self.samples.extend(samples.iter().map(|stored| stored.sample));
        self.pieces.extend(file_ranges(samples).into_iter().map(Piece::Stored));
    }

    pub(super) fn append(&mut self, next: Self) {
        self.samples.extend(next.samples);
        self.pieces.extend(next.pieces);
    }
}

impl Piece {
    pub(super) fn length(&self) -> u64 {
        match self {
            Self::Generated(bytes) => bytes.len() as u64,
            Self::Stored(range) => range.length,
            Self::Converted(_, range) => range.end - range.start,
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let owned = match self {
            Self::Generated(bytes) => bytes.len(),
            Self::Stored(_) => 0,
            Self::Converted(block, _) => block.memory_bytes(),
        };
        size_of::<Self>() + owned
    }

    /// Returns a part of the piece. `range` must be inside it.
    pub(super) fn slice(&self, range: Range<u64>) -> Self {
        match self {
            Self::Generated(bytes) => Self::Generated(bytes.slice(range.start as usize..range.end as usize)),
            Self::Stored(whole) => Self::Stored(FileRange {
                offset: whole.offset + range.start,
                length: range.end - range.start,
                ..*whole
            }),
            Self::Converted(block, whole) => {
                Self::Converted(block.clone(), whole.start + range.start..whole.start + range.end)
            }
        }
    }

    /// Splits the piece into parts that fit one read.
    fn split(self) -> impl Iterator<Item = Self> {
        let length = self.length();
        let starts = (0..length).step_by(RECORDING_READ_BYTES_MAX as usize);
        starts.map(move |start| self.slice(start..length.min(start + RECORDING_READ_BYTES_MAX)))
    }
}

impl Batch {
    fn next(pieces: &mut Peekable<impl Iterator<Item = Piece>>) -> Option<Self> {
        let (mut batch, mut bytes) = (Self { pieces: Vec::new(), window: None }, 0);
        while let Some(piece) = pieces.next_if(|it| bytes + it.length() <= RECORDING_READ_BYTES_MAX && batch.cover(it))
        {
            bytes += piece.length();
            batch.pieces.push(piece);
        }
        (bytes > 0).then_some(batch)
    }

    /// Widens the window to a piece, unless one read could not serve it.
    fn cover(&mut self, piece: &Piece) -> bool {
        let stored = match piece {
            Piece::Generated(_) => None,
            Piece::Stored(range) => Some(*range),
            Piece::Converted(block, _) => block.newest_input(),
        };
        let Some(FileRange { segment, offset, length }) = stored else { return true };
        let window = match &self.window {
            None => offset..offset + length,
            Some((own, window)) if *own == segment => window.start.min(offset)..window.end.max(offset + length),
            Some(_) => return false,
        };
        let fits = window.end - window.start <= RECORDING_READ_BYTES_MAX;
        if fits {
            self.window = Some((segment, window));
        }
        fits
    }

    async fn load(self, files: MediaFiles) -> Result<LoadedBatch, ArchiveError> {
        let stored = match self.window.clone() {
            Some((segment, window)) => files.segments[segment].read(window).await?,
            None => Vec::new(),
        };
        Ok(LoadedBatch { batch: self, stored: stored.into(), files })
    }
}

impl LoadedBatch {
    async fn assemble(&self, blocks: &mut BlockReader) -> Result<Bytes, ArchiveError> {
        let mut slices = Vec::new();
        for piece in &self.batch.pieces {
            slices.push(match piece {
                Piece::Generated(bytes) => bytes.clone(),
                Piece::Stored(range) => self.read(*range).await?,
                Piece::Converted(block, range) => {
                    // The input is kept, and a slice would keep the whole window with it.
                    let copy = async |input| Ok(Bytes::copy_from_slice(&self.read(input).await?));
                    blocks.encode(block, copy).await?.slice(range.start as usize..range.end as usize)
                }
            });
        }
        Ok(slices.concat().into())
    }

    /// Only the earlier input of converted audio can lie outside the window.
    async fn read(&self, FileRange { segment, offset, length }: FileRange) -> Result<Bytes, ArchiveError> {
        match &self.batch.window {
            Some((own, window)) if *own == segment && window.start <= offset && offset + length <= window.end => {
                let start = (offset - window.start) as usize;
                Ok(self.stored.slice(start..start + length as usize))
            }
            _ => Ok(self.files.segments[segment].read(offset..offset + length).await?.into()),
        }
    }
}
