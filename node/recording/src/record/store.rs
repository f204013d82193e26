//! Serves local and remote requests for this node's recordings.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Instant;

use arc_swap::ArcSwap;
use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use tokio::sync::Semaphore;
use weft_cluster::relay::RequestHandler;
use weft_config::Config;
use weft_proto::id::PathName;
use weft_proto::recording::is_copy;
use weft_proto::wire::WireFrame;
use weft_proto::wire::recording::{
    BLOCK_BYTES, EventCommand, EventStatus, ListedStart, RecordingRequest, RecordingResponse, SegmentFile,
    StartsCursor, VerifyProgress,
};

use super::cleaner::remove_segment;
use super::index::SegmentSelection;
use super::lists::{self, PAGE_TIME, PageBounds};
use super::protection::is_protected;
use super::recorders::Recorders;
use super::search::{self, FoundSegment};
use super::segment_file::SegmentReader;
use super::storage::LEDGER;
use super::verify;
use crate::limits::{RECORDING_READ_BYTES_MAX, RECORDING_READS_MAX};

/// The size limit of a request, which holds a path and a file name, or a batch of leases.
const REQUEST_BYTES_MAX: usize = 16 << 10;

/// The recordings on this node's disks. Cheap to clone.
#[derive(Clone)]
pub(super) struct Store {
    pub(super) config: Arc<ArcSwap<Config>>,
    recorders: Arc<Recorders>,
    readers: Arc<Semaphore>,
}

impl Store {
    pub(super) fn new(config: Arc<ArcSwap<Config>>, recorders: Arc<Recorders>) -> Self {
        Self { config, recorders, readers: Arc::new(Semaphore::new(RECORDING_READS_MAX)) }
    }

    /// Handles a request.
    pub(super) async fn ask(&self, request: RecordingRequest) -> RecordingResponse {
        let answered = match request {
            RecordingRequest::Event((path, command)) => self.event(path, command).await,
            RecordingRequest::Copies(leases) => {
                let refused = leases.into_iter().filter(|lease| !self.recorders.lease_copy(lease));
                Ok(RecordingResponse::Copies(refused.map(|lease| lease.path).collect()))
            }
            request => self.on_disk(move |config| respond(config, request)).await,
        };
        answered.unwrap_or_else(|error| RecordingResponse::Failed(error.to_string()))
    }

    /// The event takes effect without waiting for the disk. The recorder protects the segments that it writes later.
    async fn event(&self, path: PathName, command: EventCommand) -> io::Result<RecordingResponse> {
        let status = self.recorders.change_event(&path, command)?;
        if let Some(EventStatus { dates, is_protected: true, .. }) = status.clone() {
            self.on_disk(move |config| lists::protect(config, &path, (&dates, None), true, PageBounds::NONE)).await?;
        }
        Ok(RecordingResponse::Event(status))
    }

    /// Runs a job on the blocking pool.
    async fn on_disk<T: Send + 'static>(
        &self,
        job: impl FnOnce(&Config) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let (slot, config) = (self.readers.clone().acquire_owned().await, self.config.load_full());
        let job = tokio::task::spawn_blocking(move || {
            let _slot = slot;
            job(&config)
        });
        job.await.unwrap_or_else(|panic| Err(io::Error::other(panic)))
    }
}

impl RequestHandler for Store {
    fn permits_edge(&self, question: &Bytes) -> bool {
        let frame = WireFrame::read(question.clone(), REQUEST_BYTES_MAX);
        frame.is_ok_and(|frame| !matches!(RecordingRequest::decode(&frame), Ok(Some(request)) if request.is_change()))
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
        // Older nodes ask in this form, and would take copies for further footage.
        Request::Starts((first, last)) => {
            let (paths, _) = lists::starts(config, &StartsCursor::at(first), &last, PageBounds::NONE)?;
            let originals =
                |starts: Vec<ListedStart>| starts.iter().filter(|it| !it.is_copy).map(|it| it.micros).collect();
            Response::Starts(paths.into_iter().map(|(path, starts)| (path, originals(starts))).collect())
        }
        Request::PagedStarts((cursor, last)) => {
            Response::PagedStarts(lists::starts(config, &cursor, &last, PageBounds::of_starts())?)
        }
        Request::Segments((path, starts, limit)) => {
            Response::Segments(lists::segments(config, &path, starts, PageBounds::of_segments(limit as usize))?)
        }
        Request::Delete((path, start_micros)) => delete(config, &path, start_micros)?,
        Request::Protect((path, interval, cursor, is_protected)) => {
            let bounds = PageBounds::of_segments(usize::MAX);
            Response::Protect(lists::protect(config, &path, (&interval, cursor), is_protected, bounds)?)
        }
        Request::Verify((path, start_micros, offset)) => {
            let found = starting_at(config, &path, start_micros)?.zip(config.path(&path));
            Response::Verify(found.map_or(VerifyProgress::NotFound, |(segment, (_, path))| {
                verify::check(&segment.file, path.record.options.format, offset, Instant::now() + PAGE_TIME)
            }))
        }
        Request::Event(_) | Request::Copies(_) => {
            return Err(io::Error::new(ErrorKind::InvalidInput, "not a request about files"));
        }
        Request::Summaries((path, interval)) => {
            let (summaries, _) = lists::summaries(config, &path, &interval, None, PageBounds::NONE)?;
            Response::Summaries(summaries.into_iter().filter(|summary| !is_copy(&summary.file)).collect())
        }
        Request::PagedSummaries((path, interval, cursor)) => {
            let bounds = PageBounds::of_segments(usize::MAX);
            Response::PagedSummaries(lists::summaries(config, &path, &interval, cursor, bounds)?)
        }
        Request::Block((file, offset)) => Response::Block(block(config, &file, offset)?),
        Request::Header(file) => Response::Bytes(open(config, &file)?.header()?),
        Request::Fragments((file, offset)) => Response::Fragments(open(config, &file)?.fragments(offset)?),
        Request::Bytes((_, range)) if range.end.saturating_sub(range.start) > RECORDING_READ_BYTES_MAX => {
            return Err(io::Error::new(ErrorKind::InvalidInput, "too many bytes at once"));
        }
        Request::Bytes((file, range)) => Response::Bytes(open(config, &file)?.read(&range)?),
    })
}

/// Returns the block at `offset`, and the file's length.
fn block(config: &Config, file: &SegmentFile, offset: u64) -> io::Result<(Vec<u8>, u64)> {
    let mut reader = open(config, file)?;
    let length = reader.length();
    Ok((reader.read(&(offset.min(length)..offset.saturating_add(BLOCK_BYTES).min(length)))?, length))
}

fn starting_at(config: &Config, path: &PathName, start_micros: i64) -> io::Result<Option<FoundSegment>> {
    let selection = SegmentSelection::all(start_micros..start_micros.saturating_add(1));
    Ok(search::page(config, path, &selection)?.segments.into_iter().next())
}

fn delete(config: &Config, path: &PathName, start_micros: i64) -> io::Result<RecordingResponse> {
    let found = starting_at(config, path, start_micros)?;
    let Some((found, template)) = found.zip(search::template_of(config, path)) else {
        return Ok(RecordingResponse::Deleted(false));
    };
    if is_protected(&found.file) {
        return Ok(RecordingResponse::Undeletable(()));
    }
    LEDGER.cancel(&found.file);
    match remove_segment(template, &found.file) {
        // Another node that shares the folder was faster.
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(RecordingResponse::Deleted(false)),
        removed => removed.map(|()| RecordingResponse::Deleted(true)),
    }
}

fn open(config: &Config, SegmentFile { path, name }: &SegmentFile) -> io::Result<SegmentReader> {
    let named = search::template_of(config, path).and_then(|template| template.parse(name, Some(path), |_| 0));
    named.ok_or_else(|| io::Error::new(ErrorKind::NotFound, "not a recording of this path"))?;
    SegmentReader::open_held(name)
}
