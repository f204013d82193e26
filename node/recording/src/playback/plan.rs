//! The layout of a plain MP4 download: its header, and where each of its other bytes is stored.
//!
//! A plan depends only on the recorded files, so every request and every node arrives at the same one. Players request
//! many ranges, and the newest plans are kept for them.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::digest::{Context, SHA256};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyper::HeaderMap;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use weft_cluster::task::spawn_local;
use weft_proto::mp4;
use weft_proto::recording::{Clip, Span};

use super::body::Piece;
use super::clip_reader::ClipReader;
use super::error::PlaybackError;
use super::state::PlaybackState;
use super::tracks::WantedTracks;
use crate::archive::LocatedSegment;
use crate::limits::{PLAYBACK_MP4_HEADERS_MAX, PLAYBACK_MP4_SAMPLES_MAX, PLAYBACK_PLANS_BYTES_MAX};

/// How long a plan is kept.
const KEEP: Duration = Duration::from_secs(60);

/// Builds plans, and keeps some.
pub(super) struct PlanCache {
    planners: Semaphore,
    /// Oldest first.
    kept: Mutex<VecDeque<Arc<FilePlan>>>,
}

/// The pieces of one file.
pub(super) struct FilePlan {
    /// A digest of the span's layout and the choice of tracks.
    key: String,
    pieces: Vec<Piece>,
    /// Small plans count as 64 KB, which limits their number.
    memory_bytes: usize,
    pub(super) length: u64,
    /// A strong validator, with its quotes.
    pub(super) etag: String,
    pub(super) language_header: HeaderMap,
    /// See [`ClipReader::settled_date`].
    pub(super) settled_date: Option<i64>,
}

impl PlanCache {
    pub(super) const fn new() -> Self {
        Self { planners: Semaphore::const_new(PLAYBACK_MP4_HEADERS_MAX), kept: Mutex::new(VecDeque::new()) }
    }

    /// Returns the kept plan of a span, or looks up all its samples.
    pub(super) async fn plan(
        &self,
        state: &PlaybackState,
        span: &Span<'_, LocatedSegment>,
        choice: WantedTracks,
    ) -> Result<Arc<FilePlan>, PlaybackError> {
        let (segments, duration_micros) = span.layout();
        let placements = segments.iter().map(|placed| {
            let summary = &placed.segment.summary;
            format!("{} {} {}\n", summary.file, summary.start_micros, placed.shift_micros)
        });
        let key = digest(placements.chain([format!("{duration_micros} {choice:?}")]));
        if let Some(kept) = self.kept.lock().iter().find(|kept| kept.key == key) {
            return Ok(kept.clone());
        }
        let _turn = self.planners.acquire().await;
        let mut reader = ClipReader::open(state, span, Clip::plain, choice).await?;
        let mut media = reader.next().await?.ok_or(PlaybackError::NoSegments)?;
        while let Some(more) = reader.next().await? {
            if media.samples.len() + more.samples.len() > PLAYBACK_MP4_SAMPLES_MAX {
                return Err(PlaybackError::TooLong);
            }
            media.append(more);
        }
        let head = mp4::file_head(&reader.tracks.entries, &media.samples);
        // The header has the time and size of every sample. File names are left out, because nodes may differ in them.
        let etag = format!("\"{}\"", digest([&span.interval().start.to_be_bytes()[..], &head[..]]));
        let mut pieces = vec![Piece::Generated(head)];
        pieces.extend(media.pieces);
        let length = pieces.iter().map(Piece::length).sum();
        let memory_bytes = pieces.iter().map(Piece::memory_bytes).sum::<usize>().max(64 << 10);
        let settled_date = reader.settled_date();
        let language_header = reader.language_header;
        Ok(Arc::new(FilePlan { key, pieces, memory_bytes, length, etag, language_header, settled_date }))
    }

    /// Keeps a plan for later requests. Its files must not grow inside its interval any more.
    pub(super) fn keep(self: &Arc<Self>, plan: &Arc<FilePlan>) {
        let mut plans = self.kept.lock();
        if plans.iter().any(|kept| kept.key == plan.key) {
            return;
        }
        plans.push_back(plan.clone());
        while plans.iter().map(|kept| kept.memory_bytes).sum::<usize>() > PLAYBACK_PLANS_BYTES_MAX {
            plans.pop_front();
        }
        let key = plan.key.clone();
        let cache = self.clone();
        spawn_local(async move {
            tokio::time::sleep(KEEP).await;
            cache.kept.lock().retain(|kept| kept.key != key);
        });
    }
}

impl FilePlan {
    /// The pieces of a byte range of the file.
    pub(super) fn slice(self: Arc<Self>, range: Range<u64>) -> impl Iterator<Item = Piece> {
        let mut end = 0;
        (0..self.pieces.len()).filter_map(move |index| {
            let (piece, start) = (&self.pieces[index], end);
            end += piece.length();
            let shared = start.max(range.start)..end.min(range.end);
            (!shared.is_empty()).then(|| piece.slice(shared.start - start..shared.end - start))
        })
    }
}

fn digest(parts: impl IntoIterator<Item = impl AsRef<[u8]>>) -> String {
    let mut context = Context::new(&SHA256);
    parts.into_iter().for_each(|part| context.update(part.as_ref()));
    URL_SAFE_NO_PAD.encode(&context.finish().as_ref()[..18])
}
