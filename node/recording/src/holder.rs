//! The interface of a place that has segments: this node's disks, another node, or a second storage.
//!
//! Times are in microseconds since 1970. Lists come in pages, any of which may be empty.

use std::io;
use std::ops::Range;
use std::time::Duration;

use async_trait::async_trait;
use weft_proto::id::PathName;
use weft_proto::recording::SegmentSummary;
use weft_proto::wire::recording::{
    ListedSegment, ListedStart, SegmentFile, StartsCursor, StoredFragment, VerifyProgress,
};

/// A page ends after this time, well within the requester's timeout.
pub(crate) const PAGE_TIME: Duration = Duration::from_secs(1);

/// A segment may exceed `recordSegmentDuration` by a group of frames, and its successor may need its last audio.
pub(crate) const SEGMENT_MARGIN_MICROS: i64 = 30_000_000;

/// Some items, and the cursor from which the list continues if it is not complete.
pub(crate) type Paged<T, C = i64> = (Vec<T>, Option<C>);

/// The starts of a path's segments.
pub(crate) type PathStarts = (PathName, Vec<ListedStart>);

pub(crate) type HolderResult<T> = Result<T, ArchiveError>;

/// A place that has segments.
#[async_trait]
pub(crate) trait Holder: Send + Sync {
    /// The paths that have segments.
    async fn paths(&self) -> HolderResult<Vec<PathName>>;

    /// Lists the starts of all paths from the cursor to `last` inclusive.
    async fn starts(&self, cursor: StartsCursor, last: PathName) -> HolderResult<Paged<PathStarts, StartsCursor>>;

    /// Lists about `limit` of the segments that start in an interval, whether or not they can be played.
    async fn segments(&self, path: PathName, starts: Range<i64>, limit: u32) -> HolderResult<Paged<ListedSegment>>;

    /// Describes the playable segments that may overlap an interval.
    async fn summaries(&self, query: OverlapQuery) -> HolderResult<Paged<SegmentSummary>>;

    /// Protects the segments that overlap an interval, or ends their protection. Returns their starts.
    async fn protect(&self, query: OverlapQuery, is_protected: bool) -> HolderResult<Paged<i64>>;

    /// Deletes a segment on a user's request.
    async fn delete(&self, path: PathName, start_micros: i64) -> HolderResult<Deletion>;

    /// Checks a stretch of a segment from `offset`, which is zero or the result of the previous call.
    async fn verify(&self, path: PathName, start_micros: i64, offset: u64) -> HolderResult<VerifyProgress>;

    /// The content of a segment's `moov`, or the tables of a transport stream.
    async fn header(&self, file: SegmentFile) -> HolderResult<Vec<u8>>;

    /// Returns a segment's next fragments from `offset`, or none at its end.
    async fn fragments(&self, file: SegmentFile, offset: u64) -> HolderResult<Vec<StoredFragment>>;

    /// Reads exactly this range, of at most [`RECORDING_READ_BYTES_MAX`](crate::limits::RECORDING_READ_BYTES_MAX).
    async fn read(&self, file: SegmentFile, range: Range<u64>) -> HolderResult<Vec<u8>>;

    /// Returns the [block](weft_proto::wire::recording::BLOCK_BYTES) at `offset`, and the file's length.
    async fn block(&self, file: SegmentFile, offset: u64) -> HolderResult<(Vec<u8>, u64)>;
}

/// Selects a page of the segments of a path that may overlap an interval.
#[derive(Clone, Debug)]
pub(crate) struct OverlapQuery {
    pub(crate) path: PathName,
    pub(crate) interval: Range<i64>,
    /// `None` for the first page.
    pub(crate) cursor: Option<i64>,
    /// The client repeats this query, and accepts an older listing of a second storage, which charges for each.
    pub(crate) is_poll: bool,
}

/// The outcome of deleting a segment. If holders differ, the greatest counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Deletion {
    /// No holder that answered has it.
    #[default]
    NotFound,
    /// It is gone.
    Deleted,
    /// It is kept.
    Protected,
}

/// A failed request to a holder.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// The holder reported an error.
    #[error("cannot access the recordings: {0}")]
    Failed(String),
    /// The node sent no response, or an invalid one.
    #[error("the node that has the recording does not answer")]
    NoAnswer,
    /// A file holds less than it claimed, and no holder has the same one intact. The next query takes that into account.
    #[error("{0} is damaged")]
    Damaged(String),
    /// An edge was asked to give up footage that others have.
    #[error("this node is an edge, and changes only its own files: send the request to the API of a core node")]
    NotFromEdge,
    /// A segment was to be deleted by a name that its camera has given up.
    #[error("this segment belongs to the camera that is now called {0}: delete it by that name")]
    OfRenamedCamera(PathName),
}

impl OverlapQuery {
    /// Selects the first page.
    pub(crate) fn new(path: &PathName, interval: Range<i64>) -> Self {
        Self { path: path.clone(), interval, cursor: None, is_poll: false }
    }

    pub(crate) fn at(&self, cursor: Option<i64>) -> Self {
        Self { cursor, ..self.clone() }
    }
}

impl From<io::Error> for ArchiveError {
    fn from(error: io::Error) -> Self {
        Self::Failed(error.to_string())
    }
}
