//! This node's disks as a holder. Each request runs on the blocking pool.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use async_trait::async_trait;
use tokio::sync::Semaphore;
use weft_cluster::task::spawn_blocking;
use weft_proto::id::PathName;
use weft_proto::recording::SegmentSummary;
use weft_proto::wire::recording::{
    BLOCK_BYTES, ListedSegment, SegmentFile, StartsCursor, StoredFragment, VerifyProgress,
};

use super::index::SegmentSelection;
use super::lists::PageBounds;
use super::{LocalFiles, Places, is_protected};
use crate::files::{FoundSegment, SegmentReader, joined_bytes, verify};
use crate::holder::{ArchiveError, Deletion, Holder, HolderResult, OverlapQuery, PAGE_TIME, Paged, PathStarts};
use crate::limits::{RECORDING_READ_BYTES_MAX, RECORDING_READ_RANGES_MAX, RECORDING_READS_MAX};

/// Serves requests for this node's recordings. Cheap to clone.
#[derive(Clone)]
pub(crate) struct LocalHolder {
    pub(crate) files: Arc<LocalFiles>,
    readers: Arc<Semaphore>,
}

impl LocalHolder {
    pub(crate) fn new(files: Arc<LocalFiles>) -> Self {
        Self { files, readers: Arc::new(Semaphore::new(RECORDING_READS_MAX)) }
    }

    /// Runs a job on the blocking pool.
    pub(crate) async fn on_disk<T: Send + 'static>(
        &self,
        job: impl FnOnce(&LocalFiles, &Places) -> io::Result<T> + Send + 'static,
    ) -> HolderResult<T> {
        let slot = self.readers.clone().acquire_owned().await;
        let files = self.files.clone();
        let job = spawn_blocking(move || {
            let _slot = slot;
            job(&files, &files.places(&files.config.load_full()))
        });
        Ok(job.await.map_err(io::Error::other)??)
    }

    /// Like [`Holder::fragments`], but reads at most `count` of them.
    pub(crate) async fn some_fragments(
        &self,
        file: SegmentFile,
        offset: u64,
        count: usize,
    ) -> HolderResult<Vec<StoredFragment>> {
        self.with_reader(file, move |mut reader| reader.some_fragments(offset, count)).await
    }

    /// Joins the bytes of several ranges, which have at most [`RECORDING_READ_BYTES_MAX`] together.
    pub(crate) async fn read_joined(&self, file: SegmentFile, ranges: Vec<Range<u64>>) -> HolderResult<Vec<u8>> {
        if joined_bytes(&ranges) > RECORDING_READ_BYTES_MAX || ranges.len() > RECORDING_READ_RANGES_MAX {
            return Err(ArchiveError::Failed("too many bytes at once".into()));
        }
        self.with_reader(file, move |mut reader| reader.read_joined(&ranges)).await
    }

    /// Opens a file if it is a segment of its path, and reads from it.
    async fn with_reader<T: Send + 'static>(
        &self,
        SegmentFile { path, name }: SegmentFile,
        read: impl FnOnce(SegmentReader) -> io::Result<T> + Send + 'static,
    ) -> HolderResult<T> {
        let held = self.files.held.clone();
        self.on_disk(move |_, places| {
            let named = places.template_of_file(&path, &name);
            named.ok_or_else(|| io::Error::new(ErrorKind::NotFound, "not a recording of this path"))?;
            read(SegmentReader::open_held(&held, &name)?)
        })
        .await
    }
}

#[async_trait]
impl Holder for LocalHolder {
    async fn paths(&self) -> HolderResult<Vec<PathName>> {
        self.on_disk(|files, places| Ok(files.paths(places).into_iter().collect())).await
    }

    async fn starts(&self, cursor: StartsCursor, last: PathName) -> HolderResult<Paged<PathStarts, StartsCursor>> {
        self.on_disk(move |files, places| files.starts(places, &cursor, &last, PageBounds::of_starts())).await
    }

    async fn segments(&self, path: PathName, starts: Range<i64>, limit: u32) -> HolderResult<Paged<ListedSegment>> {
        let limit = limit as usize;
        self.on_disk(move |files, places| files.segments(places, &path, starts, PageBounds::of_segments(limit))).await
    }

    async fn summaries(&self, query: OverlapQuery) -> HolderResult<Paged<SegmentSummary>> {
        self.on_disk(move |files, places| files.summaries(places, &query, PageBounds::of_segments(usize::MAX))).await
    }

    async fn protect(&self, query: OverlapQuery, is_protected: bool) -> HolderResult<Paged<i64>> {
        self.on_disk(move |files, places| {
            files.protect(places, &query, is_protected, PageBounds::of_segments(usize::MAX))
        })
        .await
    }

    async fn delete(&self, path: PathName, start_micros: i64) -> HolderResult<Deletion> {
        self.on_disk(move |files, places| files.delete(places, &path, start_micros)).await
    }

    async fn verify(&self, path: PathName, start_micros: i64, offset: u64) -> HolderResult<VerifyProgress> {
        self.on_disk(move |files, places| {
            let check = |found: FoundSegment| verify::check(&found.file, offset, Instant::now() + PAGE_TIME);
            Ok(files.starting_at(places, &path, start_micros)?.map_or(VerifyProgress::NotFound, check))
        })
        .await
    }

    async fn header(&self, file: SegmentFile) -> HolderResult<Vec<u8>> {
        self.with_reader(file, |mut reader| reader.header()).await
    }

    async fn fragments(&self, file: SegmentFile, offset: u64) -> HolderResult<Vec<StoredFragment>> {
        self.some_fragments(file, offset, usize::MAX).await
    }

    async fn read(&self, file: SegmentFile, range: Range<u64>) -> HolderResult<Vec<u8>> {
        if range.end.saturating_sub(range.start) > RECORDING_READ_BYTES_MAX {
            return Err(ArchiveError::Failed("too many bytes at once".into()));
        }
        self.with_reader(file, move |mut reader| reader.read(&range)).await
    }

    async fn block(&self, file: SegmentFile, offset: u64) -> HolderResult<(Vec<u8>, u64)> {
        self.with_reader(file, move |mut reader| {
            let length = reader.length();
            Ok((reader.read(&(offset.min(length)..offset.saturating_add(BLOCK_BYTES).min(length)))?, length))
        })
        .await
    }
}

impl LocalFiles {
    pub(crate) fn starting_at(
        &self,
        places: &Places,
        path: &PathName,
        start_micros: i64,
    ) -> io::Result<Option<FoundSegment>> {
        Ok(self.all_starting_at(places, path, start_micros)?.into_iter().next())
    }

    pub(crate) fn all_starting_at(
        &self,
        places: &Places,
        path: &PathName,
        start_micros: i64,
    ) -> io::Result<Vec<FoundSegment>> {
        let selection = SegmentSelection::all(start_micros..start_micros.saturating_add(1));
        Ok(self.page(places, path, &selection)?.segments)
    }

    fn delete(&self, places: &Places, path: &PathName, start_micros: i64) -> io::Result<Deletion> {
        // The same segment may lie on an old disk and on a new one.
        let all = self.all_starting_at(places, path, start_micros)?;
        if all.iter().any(|found| is_protected(&found.file)) {
            return Ok(Deletion::Protected);
        }
        let mut outcome = Deletion::NotFound;
        for FoundSegment { file, .. } in &all {
            let Some(template) = places.template_of_file(path, file) else { continue };
            self.ledger.cancel(file);
            // The path's folder stays, because a link may lead to it.
            match self.remove(template, file, Some(path)) {
                Ok(()) => outcome = Deletion::Deleted,
                // Another node that shares the folder was faster.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        Ok(outcome)
    }
}
