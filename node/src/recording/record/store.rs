//! Serves local and remote requests for this node's recordings.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;

use arc_swap::ArcSwap;
use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use tokio::sync::Semaphore;
use tracing::debug;
use weft_cluster::relay::RequestHandler;
use weft_proto::id::PathName;
use weft_proto::recording::SegmentSummary;
use weft_proto::wire::WireFrame;
use weft_proto::wire::recording::{RecordingRequest, RecordingResponse, SegmentFile};

use super::cleaner::remove_segment;
use super::search::{self, FoundSegment};
use super::segment_file::SegmentReader;
use super::zone::{self, ZONE_ERROR_MICROS_MAX};
use crate::base::limits::{RECORDING_READ_BYTES_MAX, RECORDING_READS_MAX};
use crate::config::Config;

/// The size limit of a request, which holds a path and a file name.
const REQUEST_BYTES_MAX: usize = 16 << 10;

/// A segment may exceed `recordSegmentDuration` by a group of frames, and its successor may need its last audio.
const SEGMENT_MARGIN_MICROS: i64 = 30_000_000;

/// The recordings on this node's disks. Cheap to clone.
#[derive(Clone)]
pub(super) struct Store {
    pub(super) config: Arc<ArcSwap<Config>>,
    readers: Arc<Semaphore>,
}

impl Store {
    pub(super) fn new(config: Arc<ArcSwap<Config>>) -> Self {
        Self { config, readers: Arc::new(Semaphore::new(RECORDING_READS_MAX)) }
    }

    /// Handles a request on the blocking pool.
    pub(super) async fn ask(&self, request: RecordingRequest) -> RecordingResponse {
        let (slot, config) = (self.readers.clone().acquire_owned().await, self.config.load_full());
        let job = tokio::task::spawn_blocking(move || {
            let _slot = slot;
            respond(&config, request)
        });
        let answered = job.await.unwrap_or_else(|panic| Err(io::Error::other(panic)));
        answered.unwrap_or_else(|error| RecordingResponse::Failed(error.to_string()))
    }
}

impl RequestHandler for Store {
    fn permits_edge(&self, question: &Bytes) -> bool {
        let frame = WireFrame::read(question.clone(), REQUEST_BYTES_MAX);
        frame.is_ok_and(|frame| !matches!(RecordingRequest::decode(&frame), Ok(Some(RecordingRequest::Delete(_)))))
    }

    fn answer(&self, question: Bytes) -> LocalBoxFuture<'static, Option<Vec<Bytes>>> {
        let store = self.clone();
        async move {
            let request = RecordingRequest::decode(&WireFrame::read(question, REQUEST_BYTES_MAX).ok()?).ok()??;
            Some(vec![store.ask(request).await.encode().into()])
        }
        .boxed_local()
    }
}

/// Blocks.
pub(super) fn respond(config: &Config, request: RecordingRequest) -> io::Result<RecordingResponse> {
    use {RecordingRequest as Request, RecordingResponse as Response};
    Ok(match request {
        Request::Paths(()) => Response::Paths(search::paths(config).into_iter().collect()),
        Request::Starts((first, last)) => Response::Starts(starts(config, &first, &last)?),
        Request::Delete((path, start_micros)) => Response::Deleted(delete(config, &path, start_micros)?),
        Request::Summaries((path, interval)) => Response::Summaries(summaries(config, &path, &interval)?),
        Request::Header(file) => Response::Bytes(open(config, &file)?.header()?),
        Request::Fragments((file, offset)) => Response::Fragments(open(config, &file)?.fragments(offset)?),
        Request::Bytes((_, range)) if range.end.saturating_sub(range.start) > RECORDING_READ_BYTES_MAX => {
            return Err(io::Error::new(ErrorKind::InvalidInput, "too many bytes at once"));
        }
        Request::Bytes((file, range)) => Response::Bytes(open(config, &file)?.read(&range)?),
    })
}

fn starts(config: &Config, first: &PathName, last: &PathName) -> io::Result<Vec<(PathName, Vec<i64>)>> {
    let mut starts: BTreeMap<PathName, Vec<i64>> = BTreeMap::new();
    let mut add = |path: PathName, mut segment: FoundSegment| {
        if let Some(template) = search::template_of(config, &path).filter(|_| (first..=last).contains(&&path)) {
            zone::correct(template, &mut segment);
            starts.entry(path).or_default().push(segment.start.unix_micros());
        }
    };
    if first == last {
        search::segments_of(config, first)?.into_iter().for_each(|segment| add(first.clone(), segment));
    } else {
        search::visit_all(config, add);
    }
    Ok(starts.into_iter().collect())
}

fn delete(config: &Config, path: &PathName, start_micros: i64) -> io::Result<bool> {
    let near = segments_near(config, path, &(start_micros..start_micros))?;
    let found = near.into_iter().find(|found| found.start.unix_micros() == start_micros);
    let Some((found, template)) = found.zip(search::template_of(config, path)) else { return Ok(false) };
    match remove_segment(template, &found.file) {
        // Another node that shares the folder was faster.
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        removed => removed.map(|()| true),
    }
}

/// Returns all segments of a path, oldest first. Those that may start within `interval` have their true start.
fn segments_near(config: &Config, path: &PathName, interval: &Range<i64>) -> io::Result<Vec<FoundSegment>> {
    let mut found = search::segments_of(config, path)?;
    let Some(template) = search::template_of(config, path) else { return Ok(found) };
    let near =
        interval.start.saturating_sub(ZONE_ERROR_MICROS_MAX)..=interval.end.saturating_add(ZONE_ERROR_MICROS_MAX);
    for segment in found.iter_mut().filter(|segment| near.contains(&segment.start.unix_micros())) {
        zone::correct(template, segment);
    }
    found.sort_unstable();
    Ok(found)
}

/// Files that cannot be read are left out, and become gaps.
fn summaries(config: &Config, path: &PathName, interval: &Range<i64>) -> io::Result<Vec<SegmentSummary>> {
    // Segments overlap after a date jump, so the last one before the interval need not be the one that covers it.
    let duration = config.path(path).map_or(0, |(_, path)| path.record.options.segment_duration.as_micros() as i64);
    let interval = interval.start.saturating_sub(duration + SEGMENT_MARGIN_MICROS)..interval.end;
    let found = segments_near(config, path, &interval)?;
    let before = |micros| found.partition_point(|segment| segment.start.unix_micros() <= micros);
    // One more on each side, because names may be rounded to seconds.
    let (first, end) = (before(interval.start).saturating_sub(2), before(interval.end) + 1);
    let summarize = |segment: FoundSegment| {
        let file = segment.file.clone();
        SegmentReader::summarize(segment).inspect_err(|error| debug!(%path, file, "segment left out: {error}")).ok()
    };
    Ok(found.into_iter().take(end).skip(first).filter_map(summarize).filter(|it| it.duration_micros > 0).collect())
}

fn open(config: &Config, SegmentFile { path, name }: &SegmentFile) -> io::Result<SegmentReader> {
    let named = search::template_of(config, path).and_then(|template| template.parse(name, Some(path), |_| 0));
    named.ok_or_else(|| io::Error::new(ErrorKind::NotFound, "not a recording of this path"))?;
    SegmentReader::open_held(name)
}
