//! A read cursor over the slices of a frame.

use bytes::Bytes;

use super::PacketSink;
use crate::media::Frame;

/// Reads a frame incrementally without joining its slices.
#[derive(Clone, Copy)]
pub(super) struct SliceCursor<'a> {
    slices: &'a [Bytes],
    /// Number of bytes already consumed from the first slice.
    offset: usize,
    left: usize,
}

impl<'a> SliceCursor<'a> {
    /// Creates a cursor at the start of `frame`.
    pub(super) fn new(frame: Frame<'a>) -> Self {
        Self { slices: frame.slices(), offset: 0, left: frame.len() }
    }

    /// Returns the number of bytes remaining.
    pub(super) const fn left(&self) -> usize {
        self.left
    }

    /// Skips `count` bytes.
    pub(super) fn skip(&mut self, count: usize) {
        self.advance(count, |_| {});
    }

    /// Writes up to `count` bytes to `sink`.
    pub(super) fn put(&mut self, count: usize, sink: &mut impl PacketSink) {
        self.advance(count, |piece| sink.put(piece));
    }

    fn advance(&mut self, mut count: usize, mut each: impl FnMut(&[u8])) {
        while let ([slice, behind @ ..], 1..) = (self.slices, count) {
            let piece = &slice[self.offset..];
            let piece = &piece[..piece.len().min(count)];
            each(piece);
            count -= piece.len();
            self.left -= piece.len();
            self.offset += piece.len();
            if self.offset == slice.len() {
                (self.slices, self.offset) = (behind, 0);
            }
        }
    }
}
