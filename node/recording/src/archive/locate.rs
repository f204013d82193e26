//! Finds the segments from which an interval is played, and reads them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use weft_proto::id::PathName;
use weft_proto::recording::{SegmentSummary, drop_redundant_copies};
use weft_proto::wire::recording::{SegmentFile, StoredFragment};

use super::holders::LabelledHolder;
use super::read_ahead::ReadAhead;
use super::{Archive, ArchiveError, ArchiveScope, Gathered};
use crate::holder::{HolderResult, OverlapQuery};

/// A recorder writes a frame within this time and one part.
const GROWING_FOR: Duration = Duration::from_secs(10);

/// The header of a closed segment rounds its duration to milliseconds.
const DURATION_SLACK_MICROS: i64 = 1000;

/// A segment and the places that hold it. Clones read from the same place.
#[derive(Clone, Debug)]
pub(crate) struct LocatedSegment {
    /// The metadata from its header.
    pub(crate) summary: SegmentSummary,
    /// The holders that have the same bytes, nearest first. Never empty.
    sources: Vec<SegmentSource>,
    /// The index of the source that is read.
    active: Arc<AtomicUsize>,
    /// If the first source is not this node: the reader of its segments in this result, and the index in it.
    read_ahead: Option<(Arc<ReadAhead>, usize)>,
}

/// A holder, and its name for a segment.
type SegmentSource = (Arc<LabelledHolder>, SegmentFile);

impl Archive {
    /// Returns the segments from which to play an interval of a path, in the order that `spans` expects. They include
    /// copies only where the originals are missing.
    pub(crate) async fn segments(
        &self,
        path: &PathName,
        interval: Range<i64>,
    ) -> Result<Gathered<Vec<LocatedSegment>>, ArchiveError> {
        let mut all = self.all_segments(path, interval.clone()).await?;
        drop_redundant_copies(&mut all.found, &interval, self.growing_after(path));
        add_read_ahead(&mut all.found);
        Ok(all)
    }

    /// Finds the original or the copy that begins exactly at this time.
    pub(crate) async fn segment_at(
        &self,
        path: &PathName,
        start_micros: i64,
    ) -> Result<Gathered<Option<LocatedSegment>>, ArchiveError> {
        let Gathered { mut found, missing } =
            self.all_segments(path, start_micros..start_micros.saturating_add(1)).await?;
        found.retain(|segment| segment.summary.start_micros == start_micros);
        add_read_ahead(&mut found);
        Ok(Gathered { found: found.into_iter().next(), missing })
    }

    /// Returns the originals and copies that may overlap an interval.
    pub(crate) async fn all_segments(
        &self,
        path: &PathName,
        interval: Range<i64>,
    ) -> Result<Gathered<Vec<LocatedSegment>>, ArchiveError> {
        let query = &OverlapQuery::new(path, interval);
        let holders = self.holders(ArchiveScope::Cluster, Some(path));
        let answers = holders.ask(|holder| async move { holder.all_summaries(query).await }).await?;
        Ok(answers.map(|answers| {
            let mut all = Vec::new();
            for (holder, summaries) in answers {
                all.extend(summaries.into_iter().map(|summary| LocatedSegment::new(&holder, path, summary)));
            }
            merge_equal(&mut all);
            all
        }))
    }

    /// A segment that ends after this time may still be growing.
    pub(crate) fn growing_after(&self, path: &PathName) -> i64 {
        let part = self.config().path(path).map_or(Duration::ZERO, |(_, path)| path.record.options.part_duration);
        self.fabric.clock().wall().unix_micros() - (GROWING_FOR + part).as_micros() as i64
    }
}

impl LocatedSegment {
    fn new(holder: &Arc<LabelledHolder>, path: &PathName, summary: SegmentSummary) -> Self {
        let file = SegmentFile { path: path.clone(), name: summary.file.clone() };
        Self { summary, sources: vec![(holder.clone(), file)], active: Arc::default(), read_ahead: None }
    }

    /// Whether a second storage has it.
    pub(crate) fn is_stored(&self) -> bool {
        self.sources.iter().any(|(holder, _)| holder.is_storage())
    }

    /// The content of its `moov`.
    pub(crate) async fn header(&self) -> HolderResult<Vec<u8>> {
        if let Some((read_ahead, index)) = self.read_ahead()
            && let Some(header) = read_ahead.header(*index).await
        {
            return Ok(header);
        }
        self.ask(|holder, file| holder.header(file)).await
    }

    /// Returns the next fragments from `offset`, or none at its end.
    pub(crate) async fn fragments(&self, offset: u64) -> HolderResult<Vec<StoredFragment>> {
        if let Some((read_ahead, index)) = self.read_ahead()
            && let Some(fragments) = read_ahead.fragments(*index, offset).await
        {
            return Ok(fragments);
        }
        self.ask(|holder, file| holder.fragments(file, offset)).await
    }

    /// Reads at most [`RECORDING_READ_BYTES_MAX`](crate::limits::RECORDING_READ_BYTES_MAX).
    pub(crate) async fn read(&self, range: Range<u64>) -> HolderResult<Vec<u8>> {
        if let Some((read_ahead, index)) = self.read_ahead()
            && let Some(bytes) = read_ahead.read(*index, &range).await
        {
            return Ok(bytes);
        }
        let range = &range;
        self.ask(|holder, file| async move {
            let bytes = holder.read(file, range.clone()).await?;
            if bytes.len() as u64 == range.end - range.start { Ok(bytes) } else { Err(ArchiveError::NoAnswer) }
        })
        .await
    }

    fn read_ahead(&self) -> Option<&(Arc<ReadAhead>, usize)> {
        self.read_ahead.as_ref().filter(|_| self.active.load(Ordering::Relaxed) == 0)
    }

    /// Sends a request to the active source. If that fails, the next one takes over.
    async fn ask<'a, T, F: Future<Output = HolderResult<T>>>(
        &'a self,
        request: impl Fn(&'a LabelledHolder, SegmentFile) -> F,
    ) -> HolderResult<T> {
        loop {
            let active = self.active.load(Ordering::Relaxed);
            let (holder, file) = &self.sources[active];
            match request(holder, file.clone()).await {
                Err(_) if active + 1 < self.sources.len() => self.active.fetch_max(active + 1, Ordering::Relaxed),
                answer => return answer,
            };
        }
    }
}

impl AsRef<SegmentSummary> for LocatedSegment {
    fn as_ref(&self) -> &SegmentSummary {
        &self.summary
    }
}

/// Sorts segments, and keeps the longest of those that several holders have.
fn merge_equal(segments: &mut Vec<LocatedSegment>) {
    // The sort is stable. This node's segments come first, and those of the second storage last.
    segments.sort_by_key(|segment| segment.summary.sort_key());
    segments.dedup_by(|next, kept| {
        let is_same = next.summary.sort_key() == kept.summary.sort_key();
        if is_same && next.summary.duration_micros > kept.summary.duration_micros + DURATION_SLACK_MICROS {
            std::mem::swap(next, kept);
        } else if is_same && next.summary.duration_micros == kept.summary.duration_micros {
            kept.sources.append(&mut next.sources);
        }
        is_same
    });
}

/// Gives the segments of each other holder one reader, which expects them to be read in this order.
fn add_read_ahead(segments: &mut [LocatedSegment]) {
    let mut by_holder = BTreeMap::<_, Vec<&mut LocatedSegment>>::new();
    for segment in segments.iter_mut().filter(|segment| !segment.sources[0].0.is_here()) {
        by_holder.entry(Arc::as_ptr(&segment.sources[0].0)).or_default().push(segment);
    }
    for segments in by_holder.into_values() {
        let files = segments.iter().map(|segment| segment.sources[0].1.clone()).collect();
        let read_ahead = Arc::new(ReadAhead::new(segments[0].sources[0].0.clone(), files));
        for (index, segment) in segments.into_iter().enumerate() {
            segment.read_ahead = Some((read_ahead.clone(), index));
        }
    }
}
