//! Walks through the fragments of a span, and finds the samples of an interval in them.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use tracing::warn;
use weft_proto::mp4::{Movie, TrackEntry};
use weft_proto::recording::{Clip, ClipSample, Span};
use weft_proto::wire::recording::StoredFragment;

use super::query::DownloadFormat;
use crate::recording::record::{Archive, ArchiveError, LocatedSegment};

/// The samples of one download.
pub(super) struct ClipReader {
    archive: Archive,
    segments: Vec<LocatedSegment>,
    /// The start of the first segment relative to the clip's start: zero or negative.
    shift_micros: i64,
    clip: Clip,
    cursor: SegmentCursor,
}

/// The read position in one segment.
struct SegmentCursor {
    index: usize,
    movie: Movie,
    fragments: VecDeque<StoredFragment>,
    /// The offset of the next fragments, or `None` at the end.
    offset: Option<u64>,
}

impl ClipReader {
    /// Reads `span` from its start. `end_micros` may be after its end, because an open segment keeps growing.
    pub(super) async fn open(
        archive: Archive,
        span: &Span<'_, LocatedSegment>,
        end_micros: i64,
        format: DownloadFormat,
    ) -> Result<Self, ArchiveError> {
        let segments = [span.lead_in, span.segments].concat();
        let cursor = SegmentCursor::open(&archive, &segments, 0).await?;
        let duration_micros = end_micros.saturating_sub(span.start_micros);
        let clip = match format {
            DownloadFormat::Fmp4 => Clip::fragmented(&cursor.movie.tracks, duration_micros),
            DownloadFormat::Mp4 => Clip::plain(&cursor.movie.tracks, duration_micros),
        };
        // Dates drift, so the clip is positioned by the date of the segment that contains its start.
        let anchor = &span.segments[0].summary;
        let shift_micros =
            (anchor.start_micros - span.start_micros).saturating_sub(anchor.micros_after(&segments[0].summary));
        Ok(Self { archive, segments, shift_micros, clip, cursor })
    }

    /// The tracks, which are the same in all segments of a span.
    pub(super) fn tracks(&self) -> &[TrackEntry] {
        &self.cursor.movie.tracks
    }

    /// The samples of the next fragment that has any; `None` at the end. A damaged fragment ends its segment.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<ClipSample>>, ArchiveError> {
        while !self.clip.is_complete() {
            let Some(StoredFragment { offset, moof, data }) = self.next_fragment().await? else { break };
            let summary = &self.segments[self.cursor.index].summary;
            let samples = self.cursor.movie.samples(&moof, offset, &data).unwrap_or_else(|error| {
                warn!(file = summary.file, offset, "a recording is damaged, and its rest is left out: {error}");
                (self.cursor.fragments, self.cursor.offset) = (VecDeque::new(), None);
                Vec::new()
            });
            let shift_micros = self.shift_micros.saturating_add(summary.micros_after(&self.segments[0].summary));
            let selected = self.clip.select(self.cursor.index, shift_micros, samples);
            if !selected.is_empty() {
                return Ok(Some(selected));
            }
        }
        Ok(None)
    }

    /// Bytes of the segment that a [`ClipSample`] names.
    pub(super) async fn read(&self, segment: usize, range: Range<u64>) -> Result<Bytes, ArchiveError> {
        Ok(self.archive.read(&self.segments[segment], range).await?.into())
    }

    async fn next_fragment(&mut self) -> Result<Option<StoredFragment>, ArchiveError> {
        loop {
            let cursor = &mut self.cursor;
            if let Some(fragment) = cursor.fragments.pop_front() {
                return Ok(Some(fragment));
            }
            match cursor.offset {
                Some(offset) => {
                    cursor.fragments = self.archive.fragments(&self.segments[cursor.index], offset).await?.into();
                    cursor.offset = cursor.fragments.back().map(|last| last.data.end);
                }
                None if cursor.index + 1 == self.segments.len() => return Ok(None),
                None => *cursor = SegmentCursor::open(&self.archive, &self.segments, cursor.index + 1).await?,
            }
        }
    }
}

impl SegmentCursor {
    async fn open(archive: &Archive, segments: &[LocatedSegment], index: usize) -> Result<Self, ArchiveError> {
        let summary = &segments[index].summary;
        let movie = Movie::parse(&archive.header(&segments[index]).await?).ok();
        let movie = movie.filter(|movie| movie.tracks_checksum() == summary.tracks_checksum);
        let movie = movie.ok_or_else(|| ArchiveError::Failed(format!("{} has been replaced", summary.file)))?;
        Ok(Self { index, movie, fragments: VecDeque::new(), offset: Some(0) })
    }
}
