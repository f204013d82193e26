//! Reassembles a fragmented audio frame, whose size is known from the first fragment.

use bytes::Bytes;

use super::UnpackReason;
use crate::limits::{UNIT_BYTES_MAX, UNIT_SLICES_MAX};
use crate::media::{Payload, PayloadBuilder};

#[derive(Debug, Default)]
pub(super) struct FragmentAssembler {
    open: Option<PartialFrame>,
    /// Timestamp of the last dropped frame. Its remaining fragments are discarded.
    broken: Option<i64>,
    dropped: u32,
}

#[derive(Debug)]
struct PartialFrame {
    builder: PayloadBuilder,
    ticks: i64,
    size: usize,
}

impl FragmentAssembler {
    /// Drops the open frame, if any, and counts it.
    pub(super) fn abandon(&mut self) {
        if let Some(open) = self.open.take() {
            self.drop_frame(open.ticks);
        }
    }

    /// Whether the open frame has this timestamp and, if `bytes` is given, this length so far.
    pub(super) fn continues(&self, ticks: i64, bytes: Option<usize>) -> bool {
        self.open
            .as_ref()
            .is_some_and(|open| open.ticks == ticks && bytes.is_none_or(|bytes| bytes == open.builder.bytes()))
    }

    /// Returns the expected size of the open frame.
    pub(super) fn size(&self) -> Option<usize> {
        self.open.as_ref().map(|open| open.size)
    }

    /// Starts a frame of `size` bytes, unless the fragment belongs to a frame that was already dropped.
    pub(super) fn start(&mut self, ticks: i64, size: usize, first: Bytes) -> Result<(), UnpackReason> {
        self.abandon();
        if self.broken == Some(ticks) {
            return Ok(());
        }
        if size > UNIT_BYTES_MAX {
            self.drop_frame(ticks);
            return Err(UnpackReason::TooLarge);
        }
        let mut builder = PayloadBuilder::default();
        builder.push_slice(first);
        self.open = Some(PartialFrame { builder, ticks, size });
        Ok(())
    }

    /// Adds a fragment to the open frame and returns the frame once it is complete.
    pub(super) fn push(&mut self, fragment: Bytes) -> Result<Option<Payload>, UnpackReason> {
        let Some(mut open) = self.open.take() else { return Ok(None) };
        let bytes = open.builder.bytes() + fragment.len();
        let reason = match () {
            () if bytes > open.size => UnpackReason::FragmentMismatch,
            () if open.builder.open_slices() == UNIT_SLICES_MAX => UnpackReason::TooLarge,
            () => {
                open.builder.push_slice(fragment);
                if bytes == open.size {
                    return Ok(Some(open.builder.finish()));
                }
                self.open = Some(open);
                return Ok(None);
            }
        };
        self.drop_frame(open.ticks);
        Err(reason)
    }

    /// Discards a fragment without a start and counts its frame once. This is an error unless packets were lost.
    pub(super) fn refuse_headless(&mut self, ticks: i64, lost: bool) -> Result<(), UnpackReason> {
        self.abandon();
        if self.broken == Some(ticks) {
            return Ok(());
        }
        self.drop_frame(ticks);
        if lost { Ok(()) } else { Err(UnpackReason::FragmentWithoutStart) }
    }

    /// Counts a packet that contains no valid frame.
    pub(super) fn refuse(&mut self, reason: UnpackReason) -> Result<(), UnpackReason> {
        self.abandon();
        self.dropped = self.dropped.saturating_add(1);
        Err(reason)
    }

    pub(super) const fn dropped(&mut self) -> &mut u32 {
        &mut self.dropped
    }

    fn drop_frame(&mut self, ticks: i64) {
        self.broken = Some(ticks);
        self.dropped = self.dropped.saturating_add(1);
    }
}
