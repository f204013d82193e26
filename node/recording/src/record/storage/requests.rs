//! Answers the archive's requests from the second storage, as a node does from its disk.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use weft_config::Config;
use weft_config::upload::UploadTarget;
use weft_proto::id::PathName;
use weft_proto::recording::{RecordingFormat, is_copy};
use weft_proto::wire::recording::{
    BLOCK_BYTES, ListedSegment, ListedStart, RecordingRequest, RecordingResponse, SegmentFile, StartsCursor,
    VerifyProgress,
};

use super::bucket::Bucket;
use super::catalog::CatalogEntry;
use crate::limits::{RECORDING_PAGE_SEGMENTS_MAX, RECORDING_PAGE_STARTS_MAX, RECORDING_READ_BYTES_MAX};
use crate::record::lists::{NAME_ERROR_MICROS, PAGE_TIME, Paged, PathStarts, SEGMENT_MARGIN_MICROS};
use crate::record::verify;

/// A query looks back at least this far for a segment that reaches into it. `recordSegmentDuration` may have been longer.
const LOOK_BACK_MICROS_MIN: i64 = 2 * 3_600_000_000;

/// Whether a request must also be sent to a second storage.
pub(in crate::record) fn is_concerned(config: &Config, request: &RecordingRequest) -> bool {
    use RecordingRequest as Request;
    match request {
        Request::PagedStarts((cursor, last)) if cursor.path == *last => target_of(config, last).is_some(),
        Request::Paths(()) | Request::PagedStarts(_) => !targets(config).is_empty(),
        Request::PagedSummaries((path, ..))
        | Request::Segments((path, ..))
        | Request::Delete((path, _))
        | Request::Protect((path, ..))
        | Request::Verify((path, ..)) => target_of(config, path).is_some(),
        _ => false,
    }
}

/// Handles a request.
pub(in crate::record) async fn ask(config: Arc<Config>, request: RecordingRequest) -> RecordingResponse {
    respond(&config, request).await.unwrap_or_else(|error| RecordingResponse::Failed(error.to_string()))
}

/// All second storages in the configuration.
pub(super) fn targets(config: &Config) -> BTreeSet<&UploadTarget> {
    config.paths.records().filter_map(|(_, record)| record.upload()).collect()
}

/// The configured paths that have segments in their second storage.
pub(super) async fn paths(config: &Config) -> io::Result<BTreeSet<PathName>> {
    let mut paths = BTreeSet::new();
    for target in targets(config) {
        let stored = Bucket::of(target).paths().await?;
        paths.extend(stored.into_iter().filter(|path| target_of(config, path) == Some(target)));
    }
    Ok(paths)
}

async fn respond(config: &Config, request: RecordingRequest) -> io::Result<RecordingResponse> {
    use {RecordingRequest as Request, RecordingResponse as Response};
    Ok(match request {
        Request::Paths(()) => Response::Paths(paths(config).await?.into_iter().collect()),
        Request::PagedStarts((cursor, last)) => Response::PagedStarts(starts(config, cursor, last).await?),
        Request::Segments((path, starts, limit)) => {
            let limit = (limit as usize).clamp(1, RECORDING_PAGE_SEGMENTS_MAX);
            let (entries, next) = bucket(config, &path)?.page(&path, starts, limit).await?;
            Response::Segments((entries.iter().map(listed).collect(), next))
        }
        Request::PagedSummaries((path, interval, cursor)) => {
            let around =
                interval.start.saturating_sub(SEGMENT_MARGIN_MICROS)..interval.end.saturating_add(NAME_ERROR_MICROS);
            let (entries, next) = overlapping(config, &path, &around, cursor).await?;
            let summaries = entries.into_iter().map(|entry| entry.segment.summary);
            Response::PagedSummaries((summaries.filter(|summary| summary.duration_micros > 0).collect(), next))
        }
        Request::Protect((path, interval, cursor, is_protected)) => {
            let bucket = bucket(config, &path)?;
            bucket.listings.clear();
            let (entries, next) = overlapping(config, &path, &interval, cursor).await?;
            for entry in entries.iter().filter(|entry| entry.is_protected != is_protected) {
                bucket.set_protected(entry.key(), is_protected).await?;
            }
            Response::Protect((entries.iter().map(|entry| entry.segment.listed_micros).collect(), next))
        }
        Request::Delete((path, start_micros)) => delete(&bucket(config, &path)?, &path, start_micros).await?,
        Request::Verify((path, start_micros, offset)) => {
            Response::Verify(check(bucket(config, &path)?, &path, start_micros, offset).await?)
        }
        Request::Header(SegmentFile { path, name }) => {
            Response::Bytes(bucket(config, &path)?.outline(&name).await?.header.clone())
        }
        Request::Fragments((SegmentFile { path, name }, offset)) => {
            let outline = bucket(config, &path)?.outline(&name).await?;
            Response::Fragments(outline.fragments_from(offset, RECORDING_READ_BYTES_MAX as usize))
        }
        Request::Block((SegmentFile { path, name }, offset)) => {
            let (bytes, length) = bucket(config, &path)?.read(&name, offset..offset + BLOCK_BYTES).await?;
            Response::Block((bytes.into(), length))
        }
        Request::Bytes((_, range)) if range.is_empty() => Response::Bytes(Vec::new()),
        Request::Bytes((SegmentFile { path, name }, range)) => {
            Response::Bytes(bucket(config, &path)?.read(&name, range).await?.0.into())
        }
        Request::Starts(_) | Request::Summaries(_) | Request::Event(_) | Request::Copies(_) => {
            return Err(io::Error::new(ErrorKind::InvalidInput, "not a request for the second storage"));
        }
    })
}

/// Lists the starts of the paths from the cursor to `last`, until the time for a page is up.
async fn starts(
    config: &Config,
    cursor: StartsCursor,
    last: PathName,
) -> io::Result<(PathStarts, Option<StartsCursor>)> {
    let stored = if cursor.path == last { [last.clone()].into() } else { paths(config).await? };
    let (begun, mut all) = (Instant::now(), Vec::new());
    for path in stored.into_iter().filter(|path| (&cursor.path..=&last).contains(&path)) {
        let from_micros = if path == cursor.path { cursor.from_micros } else { i64::MIN };
        if begun.elapsed() > PAGE_TIME {
            return Ok((all, Some(StartsCursor { path, from_micros })));
        }
        let (entries, next) =
            bucket(config, &path)?.page(&path, from_micros..i64::MAX, RECORDING_PAGE_STARTS_MAX).await?;
        let start = |it: &CatalogEntry| ListedStart { micros: it.segment.listed_micros, is_copy: is_copy(it.key()) };
        all.push((path.clone(), entries.iter().map(start).collect()));
        if let Some(from_micros) = next {
            return Ok((all, Some(StartsCursor { path, from_micros })));
        }
    }
    Ok((all, None))
}

async fn overlapping(
    config: &Config,
    path: &PathName,
    interval: &Range<i64>,
    cursor: Option<i64>,
) -> io::Result<Paged<CatalogEntry>> {
    let duration = config.path(path).map_or(0, |(_, path)| path.record.options.segment_duration.as_micros() as i64);
    let first = interval.start.saturating_sub(LOOK_BACK_MICROS_MIN.max(2 * duration + SEGMENT_MARGIN_MICROS));
    let starts = cursor.unwrap_or(first)..interval.end;
    let (mut entries, next) = bucket(config, path)?.page(path, starts, RECORDING_PAGE_SEGMENTS_MAX).await?;
    entries.retain(|entry| entry.segment.summary.end_micros() > interval.start);
    Ok((entries, next))
}

async fn delete(bucket: &Arc<Bucket>, path: &PathName, start_micros: i64) -> io::Result<RecordingResponse> {
    // A recent listing may lack another node's upload or mark.
    bucket.listings.clear();
    let entries = bucket.starting_at(path, start_micros).await?;
    if entries.iter().any(|entry| entry.is_protected) {
        return Ok(RecordingResponse::Undeletable(()));
    }
    for entry in &entries {
        bucket.delete_segment(entry.key()).await?;
    }
    Ok(RecordingResponse::Deleted(!entries.is_empty()))
}

async fn check(bucket: Arc<Bucket>, path: &PathName, start_micros: i64, offset: u64) -> io::Result<VerifyProgress> {
    let Some(entry) = bucket.starting_at(path, start_micros).await?.pop() else { return Ok(VerifyProgress::NotFound) };
    let format = if entry.key().ends_with(".ts") { RecordingFormat::Mpegts } else { RecordingFormat::Fmp4 };
    let check = move || verify::check_with(&|| bucket.open(entry.key()), format, offset, Instant::now() + PAGE_TIME);
    Ok(tokio::task::spawn_blocking(check).await?)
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

fn target_of<'a>(config: &'a Config, path: &PathName) -> Option<&'a UploadTarget> {
    config.path(path)?.1.record.upload()
}

fn bucket(config: &Config, path: &PathName) -> io::Result<Arc<Bucket>> {
    target_of(config, path).map(Bucket::of).ok_or_else(|| io::Error::other("the path has no `recordUploadPath`"))
}
