//! Another node as a holder. Requests travel over relay connections.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use weft_cluster::Fabric;
use weft_cluster::ownership::NodeId;
use weft_proto::id::PathName;
use weft_proto::recording::SegmentSummary;
use weft_proto::wire::WireFrame;
use weft_proto::wire::recording::{
    CopyLease, EventCommand, EventStatus, ListedSegment, RecordingRequest as Request, RecordingResponse as Response,
    RepairTarget, SegmentFile, StartsCursor, StoredFragment, VerifyProgress,
};
use weft_proto::wire::storage::{StorageRequest, StorageResponse};

use crate::holder::{ArchiveError, Deletion, Holder, HolderResult, OverlapQuery, Paged, PathStarts};
use crate::limits::RECORDING_ANSWER_BYTES_MAX;

/// A request fails after this long without progress. It is longer than for other API lists because the node searches its disk.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// A node that does not renew a lease within this time is replaced.
const LEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// A repair transfers a whole segment before it responds, and fails by itself if that stalls. This is 2.7 GB at 0.5 Mbit/s.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(12 * 3600);

/// Sends a request, and returns the response if one arrives within the timeout.
type Transport = dyn Fn(Request, Duration) -> BoxFuture<'static, Option<Response>> + Send + Sync;

/// Sends requests to one node. Cheap to clone.
#[derive(Clone)]
pub(crate) struct RemoteNode(Arc<Transport>);

/// Takes the content of the expected response. Any other one counts as no answer.
macro_rules! expect {
    ($response:expr, $variant:ident) => {
        match $response {
            Response::$variant(content) => Ok(content),
            _ => Err(ArchiveError::NoAnswer),
        }
    };
}

impl RemoteNode {
    pub(crate) fn new(fabric: &Fabric, node: NodeId) -> Self {
        let fabric = fabric.clone();
        Self::over(move |request, within| {
            let fabric = fabric.clone();
            async move {
                let answer = fabric.transfer(node, request.encode(), within, RECORDING_ANSWER_BYTES_MAX).await?;
                Response::decode(&WireFrame::read(answer, RECORDING_ANSWER_BYTES_MAX).ok()?).ok()?
            }
            .boxed()
        })
    }

    pub(crate) fn over(
        transport: impl Fn(Request, Duration) -> BoxFuture<'static, Option<Response>> + Send + Sync + 'static,
    ) -> Self {
        Self(Arc::new(transport))
    }

    /// Starts, extends or ends a path's event. Returns `None` if there is none to end.
    pub(crate) async fn event(&self, path: PathName, command: EventCommand) -> HolderResult<Option<EventStatus>> {
        expect!(self.ask(Request::Event((path, command))).await?, Event)
    }

    /// Makes the node record copies for a few seconds. Returns the paths that it refuses.
    pub(crate) async fn lease_copies(&self, leases: Vec<CopyLease>) -> HolderResult<Vec<PathName>> {
        expect!(self.ask_within(Request::Copies(leases), LEASE_TIMEOUT).await?, Copies)
    }

    /// Makes the node repair a segment. Returns whether it has replaced a file.
    pub(crate) async fn repair(&self, path: PathName, start_micros: i64, target: RepairTarget) -> HolderResult<bool> {
        expect!(self.ask_within(Request::Repair((path, start_micros, target)), REPAIR_TIMEOUT).await?, Confirmed)
    }

    /// Whether the node has uploaded files to the second storage of this name.
    pub(crate) async fn has_uploaded(&self, storage: String) -> HolderResult<bool> {
        expect!(self.ask(Request::HasUploaded(storage)).await?, Confirmed)
    }

    /// The state of the node's recordings, as JSON.
    pub(crate) async fn status(&self) -> HolderResult<String> {
        expect!(self.ask(Request::Status(())).await?, Status)
    }

    /// Makes the node delete the held footage of one path, or of all.
    pub(crate) async fn release(&self, path: Option<PathName>) -> HolderResult<()> {
        expect!(self.ask(Request::Release(path)).await?, Confirmed).map(drop)
    }

    /// Makes a core node use the second storage of this name for this edge.
    pub(crate) async fn storage(
        &self,
        storage: String,
        request: StorageRequest,
        within: Duration,
    ) -> HolderResult<StorageResponse> {
        expect!(self.ask_within(Request::Storage((storage, request)), within).await?, Storage)
    }

    async fn ask(&self, request: Request) -> HolderResult<Response> {
        self.ask_within(request, RESPONSE_TIMEOUT).await
    }

    async fn ask_within(&self, request: Request, within: Duration) -> HolderResult<Response> {
        match (self.0)(request, within).await.ok_or(ArchiveError::NoAnswer)? {
            Response::Failed(why) => Err(ArchiveError::Failed(why)),
            response => Ok(response),
        }
    }
}

#[async_trait]
impl Holder for RemoteNode {
    async fn paths(&self) -> HolderResult<Vec<PathName>> {
        expect!(self.ask(Request::Paths(())).await?, Paths)
    }

    async fn starts(&self, cursor: StartsCursor, last: PathName) -> HolderResult<Paged<PathStarts, StartsCursor>> {
        expect!(self.ask(Request::PagedStarts((cursor, last))).await?, PagedStarts)
    }

    async fn segments(&self, path: PathName, starts: Range<i64>, limit: u32) -> HolderResult<Paged<ListedSegment>> {
        expect!(self.ask(Request::Segments((path, starts, limit))).await?, Segments)
    }

    async fn summaries(&self, query: OverlapQuery) -> HolderResult<Paged<SegmentSummary>> {
        let OverlapQuery { path, interval, cursor, .. } = query;
        expect!(self.ask(Request::PagedSummaries((path, interval, cursor))).await?, PagedSummaries)
    }

    async fn protect(&self, query: OverlapQuery, is_protected: bool) -> HolderResult<Paged<i64>> {
        expect!(self.ask(Request::Protect((query.path, query.interval, query.cursor, is_protected))).await?, Protect)
    }

    async fn delete(&self, path: PathName, start_micros: i64) -> HolderResult<Deletion> {
        match self.ask(Request::Delete((path, start_micros))).await? {
            Response::Deleted(true) => Ok(Deletion::Deleted),
            Response::Deleted(false) => Ok(Deletion::NotFound),
            Response::Undeletable(()) => Ok(Deletion::Protected),
            _ => Err(ArchiveError::NoAnswer),
        }
    }

    async fn verify(&self, path: PathName, start_micros: i64, offset: u64) -> HolderResult<VerifyProgress> {
        expect!(self.ask(Request::Verify((path, start_micros, offset))).await?, Verify)
    }

    async fn header(&self, file: SegmentFile) -> HolderResult<Vec<u8>> {
        expect!(self.ask(Request::Header(file)).await?, Bytes)
    }

    async fn fragments(&self, file: SegmentFile, offset: u64) -> HolderResult<Vec<StoredFragment>> {
        expect!(self.ask(Request::Fragments((file, offset))).await?, Fragments)
    }

    async fn read(&self, file: SegmentFile, range: Range<u64>) -> HolderResult<Vec<u8>> {
        expect!(self.ask(Request::Bytes((file, range))).await?, Bytes)
    }

    async fn block(&self, file: SegmentFile, offset: u64) -> HolderResult<(Vec<u8>, u64)> {
        expect!(self.ask(Request::Block((file, offset))).await?, Block)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;
    use weft_media::testing::cam;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn silent_node_costs_one_timeout() {
        let begun = Instant::now();
        let silent = RemoteNode::over(|_, within| tokio::time::sleep(within).map(|()| None).boxed());
        assert!(silent.summaries(OverlapQuery::new(&cam(), 0..10)).await.is_err());
        assert_eq!(begun.elapsed().as_secs(), RESPONSE_TIMEOUT.as_secs());
    }
}
