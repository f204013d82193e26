//! Reads many blocks of messages in one request, and none of the media between them.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde::{Deserialize, Serialize};
use weft_base::query::{self, Caller, Callers, PeerQuery, QueryResponse, QueryRouter};
use weft_cluster::ownership::State;
use weft_proto::id::PathName;
use weft_proto::wire::recording::SegmentFile;

use super::{Archive, HolderKind, LocatedSegment};
use crate::files::joined_bytes;
use crate::holder::HolderResult;

/// Allows for a megabyte on a slow link.
const QUERY_TIMEOUT: Duration = Duration::from_secs(20);

/// Hides the round trip where each block takes a request.
const READS_AT_ONCE: usize = 16;

/// Reads several ranges of a segment.
#[derive(Serialize, Deserialize)]
struct SegmentRanges {
    path: String,
    file: String,
    /// The start and end of each, which is shorter in JSON than a `Range`.
    ranges: Vec<[u64; 2]>,
}

struct JoinedBytes(Vec<u8>);

impl PeerQuery for SegmentRanges {
    const NAME: &str = "segmentRanges";
    const CALLERS: Callers = Callers::Any;
    type Response = JoinedBytes;

    fn permits(&self, caller: &Caller, _: &State) -> bool {
        caller.scope.contains(&self.path)
    }
}

impl QueryResponse for JoinedBytes {
    fn into_bytes(self) -> Option<Vec<u8>> {
        Some(self.0)
    }

    fn from_bytes(bytes: Bytes) -> Option<Self> {
        Some(Self(bytes.into()))
    }
}

impl Archive {
    /// Returns the joined bytes of consecutive blocks. `bytes_before` is the size of the segment's earlier blocks.
    pub(crate) async fn message_blocks(
        &self,
        segment: &LocatedSegment,
        blocks: &[Range<u64>],
        bytes_before: u64,
    ) -> HolderResult<Vec<u8>> {
        let length = joined_bytes(blocks);
        let (holder, file) = segment.active_source();
        let joined = match (&holder.kind, holder.node) {
            (HolderKind::Storage(storage), _) => {
                storage.bucket.read_messages(&file.name, bytes_before..bytes_before + length).await.ok()
            }
            (HolderKind::Node(_), Some(node)) => {
                let ranges = blocks.iter().map(|block| [block.start, block.end]).collect();
                let query = SegmentRanges { path: file.path.to_string(), file: file.name.clone(), ranges };
                query::ask_slowly(&self.cluster, node, &query, QUERY_TIMEOUT).await.ok().map(|joined| joined.0)
            }
            _ => self.local.read_joined(file.clone(), blocks.to_vec()).await.ok(),
        };
        if let Some(bytes) = joined.filter(|bytes| bytes.len() as u64 == length) {
            return Ok(bytes);
        }
        // The holder has failed, or the blocks were too large to be joined. Ordinary reads try the other holders too.
        let reads = stream::iter(blocks).map(|block| segment.read_sparingly(block.clone()));
        reads.buffered(READS_AT_ONCE).try_concat().await
    }

    pub(crate) fn add_message_queries(&self, router: &mut QueryRouter) {
        router.add(self, async |archive, _, SegmentRanges { path, file, ranges }| {
            if archive.hides_footage() {
                return None;
            }
            let file = SegmentFile { path: PathName::new(&path).ok()?, name: file };
            let ranges = ranges.into_iter().map(|[start, end]| start..end).collect();
            archive.local.read_joined(file, ranges).await.ok().map(JoinedBytes)
        });
    }
}
