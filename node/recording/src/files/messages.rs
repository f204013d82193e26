//! Where a recorded file keeps timed data, and whether it may have any.
//!
//! A recorder that stores messages marks the id of its run. Every listing has that id, so footage without the mark is
//! never searched. Otherwise the id ends like a random UUID, as MediaMTX's does, and the mark is a variant that those
//! never have (RFC 9562 section 4.1).

use std::io;
use std::ops::Range;

use weft_proto::limits::MESSAGE_BLOCK_BYTES_MAX;
use weft_proto::mp4::{self, Movie, Sample};
use weft_proto::recording::SegmentSummary;

use super::SegmentReader;

const VARIANT_BYTE: usize = 8;
const MARKED_VARIANT: u8 = 0b1100_0000;

/// Marks the id of a run that stores messages.
pub(crate) const fn with_message_mark(mut stream: [u8; 16]) -> [u8; 16] {
    stream[VARIANT_BYTE] |= MARKED_VARIANT;
    stream
}

pub(crate) fn may_have_messages(segment: &SegmentSummary) -> bool {
    segment.link.is_some_and(|link| link.stream == with_message_mark(link.stream))
}

/// The block of messages in the fragment with these samples and this `mdat`, if it has one.
pub(crate) fn message_block(samples: &[Sample], data: &Range<u64>) -> Option<Range<u64>> {
    let block = mp4::message_block_range(samples, data);
    (1..=MESSAGE_BLOCK_BYTES_MAX as u64).contains(&(block.end - block.start)).then_some(block)
}

impl SegmentReader {
    /// Joins the bytes of several ranges. The caller limits their size.
    pub(crate) fn read_joined(&mut self, ranges: &[Range<u64>]) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        for range in ranges {
            bytes.extend(self.read(range)?);
        }
        Ok(bytes)
    }

    /// Finds all blocks of messages.
    pub(crate) fn message_blocks(&mut self) -> io::Result<Vec<Range<u64>>> {
        let mut movie = Movie::parse(&self.header()?).map_err(io::Error::other)?;
        let mut blocks = Vec::new();
        self.measure(&mut movie, |fragment, samples| blocks.extend(message_block(samples, &fragment.data)))?;
        Ok(blocks)
    }
}

/// The size of all these ranges.
pub(crate) fn joined_bytes(ranges: &[Range<u64>]) -> u64 {
    ranges.iter().map(|range| range.end.saturating_sub(range.start)).fold(0, u64::saturating_add)
}
