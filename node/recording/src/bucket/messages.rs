//! The object with all blocks of messages of a segment, one after the other. Like the outline, it is only a cache:
//! without it, each block takes a request.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use weft_proto::recording::StoredSegment;

use super::Bucket;
use crate::files::{SegmentReader, joined_bytes, may_have_messages};
use crate::limits::RECORDING_JOINED_MESSAGES_BYTES_MAX;

pub(super) fn messages_key(key: &str) -> String {
    format!("{key}.messages")
}

/// Whether the segment with this key may have such an object.
pub(super) fn is_expected(key: &str) -> bool {
    StoredSegment::parse(key).is_some_and(|segment| may_have_messages(&segment.summary))
}

/// Returns the object for a file, unless it would be empty or too large. Blocks.
pub(super) fn collect(file: &str) -> Option<Vec<u8>> {
    let mut reader = SegmentReader::open(file).ok()?;
    let blocks = reader.message_blocks().ok()?;
    if !(1..=RECORDING_JOINED_MESSAGES_BYTES_MAX).contains(&joined_bytes(&blocks)) {
        return None;
    }
    reader.read_joined(&blocks).ok()
}

impl Bucket {
    /// Reads a range of the object that belongs to a segment.
    pub(crate) async fn read_messages(self: &Arc<Self>, key: &str, range: Range<u64>) -> io::Result<Vec<u8>> {
        Ok(self.read(&messages_key(key), range).await?.0.into())
    }
}
