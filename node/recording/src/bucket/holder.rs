//! One second storage as a holder.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use tokio::time::timeout;
use weft_cluster::task::{spawn, spawn_blocking};
use weft_config::Config;
use weft_proto::id::PathName;
use weft_proto::recording::{RecordingFormat, SegmentSummary, is_copy};
use weft_proto::wire::recording::{
    BLOCK_BYTES, ListedSegment, ListedStart, SegmentFile, StartsCursor, StoredFragment, VerifyProgress,
};

use super::catalog::LAYOUT_FRESHNESS;
use super::{Bucket, CatalogEntry, Claim, Freshness};
use crate::files::{NAME_ERROR_MICROS, verify};
use crate::holder::{
    Deletion, Holder, HolderResult, OverlapQuery, PAGE_TIME, Paged, PathStarts, SEGMENT_MARGIN_MICROS,
};
use crate::limits::{
    RECORDING_LISTING_LIFETIME, RECORDING_PAGE_SEGMENTS_MAX, RECORDING_PAGE_STARTS_MAX, RECORDING_READ_BYTES_MAX,
};

/// A query looks back at least this far for a segment that reaches into it. `recordSegmentDuration` may have been longer.
const LOOK_BACK_MICROS_MIN: i64 = 2 * 3_600_000_000;

/// The longest that a listing serves a client that polls.
const POLL_LIFETIME_MAX: Duration = Duration::from_secs(300);

/// How long a query waits for a storage that its path does not use.
const STRAY_TIMEOUT: Duration = Duration::from_secs(1);

/// A storage, and the configuration at the start of a request.
#[derive(Clone)]
pub(crate) struct StorageHolder {
    pub(crate) bucket: Arc<Bucket>,
    pub(crate) config: Arc<Config>,
}

impl StorageHolder {
    /// Whether the storage is searched for a path. The path may have used it under an earlier configuration, but the
    /// storage of other paths must not delay it or fail it.
    async fn covers(&self, path: &PathName) -> io::Result<bool> {
        let bucket = self.bucket.clone();
        let path = path.clone();
        match self.config.paths.record(&path) {
            Some((_, record)) if record.upload() == Some(&bucket.target) => Ok(!bucket.is_taken(&path).await?),
            Some((entry, _)) => {
                // A backlog may have just brought the path's first object.
                let registry = bucket.shared.registry.load_full();
                let has_used_it = registry
                    .get(&bucket.target.identity())
                    .is_some_and(|known| known.former_entries.contains_key(entry));
                let freshness = if has_used_it { Freshness::RECENT } else { LAYOUT_FRESHNESS };
                let search = spawn(async move { has_stray(&bucket, &path, freshness).await });
                Ok(matches!(timeout(STRAY_TIMEOUT, search).await, Ok(Ok(Ok(true)))))
            }
            None => has_stray(&bucket, &path, Freshness::RECENT).await,
        }
    }

    async fn page(
        &self,
        path: &PathName,
        starts: Range<i64>,
        limit: usize,
        freshness: Freshness,
    ) -> io::Result<Paged<CatalogEntry>> {
        if self.covers(path).await? {
            self.bucket.page(path, starts, limit, freshness).await
        } else {
            Ok(Paged::default())
        }
    }

    async fn starting_at(&self, path: &PathName, micros: i64) -> io::Result<Vec<CatalogEntry>> {
        if self.covers(path).await? { self.bucket.starting_at(path, micros).await } else { Ok(Vec::new()) }
    }

    async fn overlapping(&self, query: &OverlapQuery, freshness: Freshness) -> io::Result<Paged<CatalogEntry>> {
        let OverlapQuery { path, interval, cursor, .. } = query;
        let longest = 2 * self.config.record(path).options.segment_duration.as_micros() as i64 + SEGMENT_MARGIN_MICROS;
        let first = interval.start.saturating_sub(LOOK_BACK_MICROS_MIN.max(longest));
        let starts = cursor.unwrap_or(first)..interval.end;
        let (mut entries, next) = self.page(path, starts, RECORDING_PAGE_SEGMENTS_MAX, freshness).await?;
        entries.retain(|entry| entry.segment.summary.end_micros() > interval.start);
        Ok((entries, next))
    }

    /// Segments stay on the uploader's disk for a while, so an older listing misses none.
    fn poll_freshness(&self, path: &PathName) -> Freshness {
        let on_disk = self.config.record(path).delete_after.unwrap_or(Duration::MAX);
        Freshness::Within((on_disk / 4).clamp(RECORDING_LISTING_LIFETIME, POLL_LIFETIME_MAX))
    }
}

#[async_trait]
impl Holder for StorageHolder {
    async fn paths(&self) -> HolderResult<Vec<PathName>> {
        let is_foreign = self.bucket.claim().await? == Claim::Foreign;
        let target = Some(&self.bucket.target);
        let is_assigned = |path: &PathName| self.config.paths.record(path).and_then(|(_, it)| it.upload()) == target;
        Ok(self.bucket.paths().await?.into_iter().filter(|path| !is_foreign || is_assigned(path)).collect())
    }

    async fn starts(&self, cursor: StartsCursor, last: PathName) -> HolderResult<Paged<PathStarts, StartsCursor>> {
        let stored = if cursor.path == last { vec![last.clone()] } else { self.paths().await? };
        let begun = Instant::now();
        let mut all = Vec::new();
        for path in stored.into_iter().filter(|path| (&cursor.path..=&last).contains(&path)) {
            let from_micros = if path == cursor.path { cursor.from_micros } else { i64::MIN };
            if begun.elapsed() > PAGE_TIME {
                return Ok((all, Some(StartsCursor { path, from_micros })));
            }
            let (entries, next) =
                match self.page(&path, from_micros..i64::MAX, RECORDING_PAGE_STARTS_MAX, Freshness::RECENT).await {
                    // An unreadable folder does not affect the other paths.
                    Err(_) if cursor.path != last && self.bucket.check_up().is_ok() => continue,
                    page => page?,
                };
            let start =
                |it: &CatalogEntry| ListedStart { micros: it.segment.listed_micros, is_copy: is_copy(it.key()) };
            all.push((path.clone(), entries.iter().map(start).collect()));
            if let Some(from_micros) = next {
                return Ok((all, Some(StartsCursor { path, from_micros })));
            }
        }
        Ok((all, None))
    }

    async fn segments(&self, path: PathName, starts: Range<i64>, limit: u32) -> HolderResult<Paged<ListedSegment>> {
        let limit = (limit as usize).clamp(1, RECORDING_PAGE_SEGMENTS_MAX);
        let (entries, next) = self.page(&path, starts, limit, Freshness::RECENT).await?;
        Ok((entries.iter().map(listed).collect(), next))
    }

    async fn summaries(&self, mut query: OverlapQuery) -> HolderResult<Paged<SegmentSummary>> {
        query.interval.start = query.interval.start.saturating_sub(SEGMENT_MARGIN_MICROS);
        query.interval.end = query.interval.end.saturating_add(NAME_ERROR_MICROS);
        let freshness = if query.is_poll { self.poll_freshness(&query.path) } else { Freshness::RECENT };
        let (entries, next) = self.overlapping(&query, freshness).await?;
        let summaries = entries.into_iter().map(|entry| entry.segment.summary);
        Ok((summaries.filter(|summary| summary.duration_micros > 0).collect(), next))
    }

    async fn protect(&self, query: OverlapQuery, is_protected: bool) -> HolderResult<Paged<i64>> {
        let (entries, next) = self.overlapping(&query, Freshness::Exact).await?;
        if !is_protected && entries.iter().any(|entry| entry.is_protected) {
            self.bucket.check_own().await?;
        }
        for entry in entries.iter().filter(|entry| entry.is_protected != is_protected) {
            self.bucket.set_protected(entry.key(), is_protected).await?;
        }
        Ok((entries.iter().map(|entry| entry.segment.listed_micros).collect(), next))
    }

    async fn delete(&self, path: PathName, start_micros: i64) -> HolderResult<Deletion> {
        let entries = self.starting_at(&path, start_micros).await?;
        if entries.iter().any(|entry| entry.is_protected) {
            return Ok(Deletion::Protected);
        }
        for entry in &entries {
            self.bucket.check_own().await?;
            self.bucket.delete_segment(entry.key(), entry.is_misdated).await?;
        }
        Ok(if entries.is_empty() { Deletion::NotFound } else { Deletion::Deleted })
    }

    async fn verify(&self, path: PathName, start_micros: i64, offset: u64) -> HolderResult<VerifyProgress> {
        let Some(entry) = self.starting_at(&path, start_micros).await?.pop() else {
            return Ok(VerifyProgress::NotFound);
        };
        let format = RecordingFormat::of_name(entry.key());
        let bucket = self.bucket.clone();
        let check =
            move || verify::check_with(&|| bucket.open(entry.key()), format, offset, Instant::now() + PAGE_TIME);
        Ok(spawn_blocking(check).await.map_err(io::Error::other)?)
    }

    async fn header(&self, file: SegmentFile) -> HolderResult<Vec<u8>> {
        Ok(self.bucket.outline(&file.name).await?.header.clone())
    }

    async fn fragments(&self, file: SegmentFile, offset: u64) -> HolderResult<Vec<StoredFragment>> {
        Ok(self.bucket.outline(&file.name).await?.fragments_from(offset, RECORDING_READ_BYTES_MAX as usize))
    }

    async fn read(&self, file: SegmentFile, range: Range<u64>) -> HolderResult<Vec<u8>> {
        if range.is_empty() {
            return Ok(Vec::new());
        }
        Ok(self.bucket.read(&file.name, range).await?.0.into())
    }

    async fn block(&self, file: SegmentFile, offset: u64) -> HolderResult<(Vec<u8>, u64)> {
        let (bytes, length) = self.bucket.read(&file.name, offset..offset + BLOCK_BYTES).await?;
        Ok((bytes.into(), length))
    }
}

/// Whether a storage may have a path that does not use it. In that of another installation, the path is theirs.
async fn has_stray(bucket: &Arc<Bucket>, path: &PathName, freshness: Freshness) -> io::Result<bool> {
    Ok(bucket.claim().await? != Claim::Foreign
        && bucket.may_have(path, freshness).await?
        && !bucket.is_taken(path).await?)
}

fn listed(entry: &CatalogEntry) -> ListedSegment {
    ListedSegment {
        start_micros: entry.segment.listed_micros,
        duration_micros: Some(entry.segment.summary.duration_micros).filter(|micros| *micros > 0),
        bytes: entry.bytes,
        is_protected: entry.is_protected,
        is_copy: is_copy(entry.key()),
    }
}
