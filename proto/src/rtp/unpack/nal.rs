//! NAL unit assembly shared by H.264 and H.265, including workarounds for cameras that mark frame ends incorrectly.

use bytes::{Buf, Bytes};

use super::assembler::FrameAssembler;
use super::{UnpackReason, UnpackedUnit};
use crate::bitstream::nal::{contains_start_code, find_start_code};
use crate::limits::{UNIT_BYTES_MAX, UNIT_SLICES_MAX};
use crate::rtp::OrderedPacket;

/// The role of a NAL unit within its picture.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NalKind {
    /// A slice. `first` is set if it starts the picture, so no earlier slice can be missing.
    Slice { first: bool },
    /// A parameter set, delimiter or SEI message.
    Other,
}

/// Assembles NAL units into an access unit.
#[derive(Debug, Default)]
pub(super) struct NalAssembler {
    unit: FrameAssembler,
    /// The unit holds a slice.
    has_slice: bool,
    /// The sender sets the marker on every slice, so markers are ignored.
    marks_slices: bool,
    /// Timestamp of the last unit that a marker ended.
    ended: Option<i64>,
    /// The first unit that a marker ended. It waits for the next slice to show whether it was the whole frame.
    unconfirmed: Option<Box<UnpackedUnit>>,
}

impl NalAssembler {
    /// Updates the state for a packet before its payload is added.
    pub(super) fn begin(&mut self, ordered: &OrderedPacket, ticks: i64, out: &mut impl FnMut(UnpackedUnit)) {
        if let Some(unit) = self.unconfirmed.take_if(|unit| unit.ticks != ticks) {
            out(*unit);
        }
        if self.unit.in_fragments() && self.unit.ticks() != ticks {
            // There was no end flag or marker, so the sender abandoned the NAL unit.
            self.unit.break_unit();
        }
        if self.unit.begin(ordered, ticks, out) {
            self.has_slice = false;
        }
    }

    /// Adds a complete NAL unit.
    pub(super) fn push(&mut self, nal: NalKind, frame: Bytes) -> Result<(), UnpackReason> {
        self.inspect(nal);
        self.unit.push_frame(frame)
    }

    /// Begins a fragmented NAL unit with its rebuilt header.
    pub(super) fn start(&mut self, nal: NalKind, header: Bytes) -> Result<(), UnpackReason> {
        self.inspect(nal);
        self.unit.end_fragments();
        self.unit.push_fragment(header)
    }

    /// Appends a fragment to the open NAL unit.
    pub(super) fn push_fragment(&mut self, fragment: Bytes, last: bool) -> Result<(), UnpackReason> {
        if !self.unit.in_fragments() {
            return self.unit.refuse_headless();
        }
        self.unit.push_fragment(fragment)?;
        if last {
            self.unit.end_fragments();
        }
        Ok(())
    }

    /// Ends the unit if the marker is set and can be trusted.
    ///
    /// Some cameras mark every slice. Their first slice must not pass for a keyframe, which new readers and snapshots
    /// would start from, so the first marker of a stream delays its unit until the next one begins, or the
    /// receiver stops waiting.
    pub(super) fn finish(&mut self, marker: bool, out: &mut impl FnMut(UnpackedUnit)) {
        if let Some(unit) = self.unconfirmed.take_if(|_| self.has_slice) {
            out(*unit);
        }
        if marker && !self.marks_slices && (self.has_slice || self.unit.is_broken()) {
            let is_first = self.ended.replace(self.unit.ticks()).is_none();
            self.unit.end(true, &mut |unit| if is_first { self.unconfirmed = Some(Box::new(unit)) } else { out(unit) });
            self.has_slice = false;
        }
    }

    pub(super) const fn unconfirmed(&mut self) -> &mut Option<Box<UnpackedUnit>> {
        &mut self.unconfirmed
    }

    pub(super) fn refuse(&mut self, reason: UnpackReason) -> Result<(), UnpackReason> {
        self.unit.refuse(reason)
    }

    pub(super) fn refuse_headless(&mut self) -> Result<(), UnpackReason> {
        self.unit.refuse_headless()
    }

    pub(super) const fn dropped(&mut self) -> &mut u32 {
        self.unit.dropped()
    }

    fn inspect(&mut self, nal: NalKind) {
        let NalKind::Slice { first } = nal else { return };
        if !first && !self.has_slice {
            // Without packet loss, assume the picture is complete: some encoders do not number slices from zero.
            let begun = self.unconfirmed.take();
            if self.unit.lost_before() {
                self.unit.break_unit();
            } else if self.ended == Some(self.unit.ticks()) {
                self.marks_slices = true;
                match begun {
                    // A unit that exceeds a limit is broken and counted by the assembler.
                    Some(unit) => _ = unit.payload.frames().try_for_each(|nal| self.unit.push_frame(nal.to_bytes())),
                    None => self.unit.break_unit(),
                }
            }
        }
        self.has_slice = true;
    }
}

/// Collects a fragmented non-VCL NAL unit (a parameter set or SEI), because some cameras (Amatek) put several NAL units
/// in one, separated by start codes.
#[derive(Debug, Default)]
pub(super) struct NonVclFragments {
    slices: Vec<Bytes>,
    bytes: usize,
    ticks: i64,
}

impl NonVclFragments {
    /// Discards the buffered fragments after packet loss or a timestamp change.
    pub(super) fn discard_stale(&mut self, ordered: &OrderedPacket, ticks: i64) {
        if ordered.lost_before > 0 || self.ticks != ticks {
            self.slices.clear();
            self.ticks = ticks;
        }
    }

    /// Starts a NAL unit with its rebuilt header.
    pub(super) fn start(&mut self, header: Bytes) {
        self.bytes = header.len();
        self.slices.clear();
        self.slices.push(header);
    }

    /// Appends a fragment. Returns `false` if no NAL unit is open or a size limit would be exceeded.
    pub(super) fn push(&mut self, fragment: Bytes) -> bool {
        let fits = (1..UNIT_SLICES_MAX).contains(&self.slices.len()) && self.bytes + fragment.len() <= UNIT_BYTES_MAX;
        if fits {
            self.bytes += fragment.len();
            self.slices.push(fragment);
        }
        fits
    }

    /// Ends the open NAL unit, if any. An SEI without start codes is added to `unit` uncopied; `is_sei` is given the
    /// first header byte. Anything else is joined and returned.
    pub(super) fn end(
        &mut self,
        unit: &mut NalAssembler,
        is_sei: impl Fn(u8) -> bool,
    ) -> Result<Option<Bytes>, UnpackReason> {
        let Some(header) = self.slices.first() else { return Ok(None) };
        if !header.first().copied().is_some_and(is_sei) || contains_start_code(&self.slices) {
            return Ok(Some(core::mem::take(&mut self.slices).concat().into()));
        }
        unit.unit.end_fragments();
        self.slices.drain(..).try_for_each(|slice| unit.unit.push_fragment(slice))?;
        unit.unit.end_fragments();
        Ok(None)
    }
}

/// Iterates over the NAL units of an aggregation packet, each of which has a 16-bit size prefix.
///
/// Skips the trailing zeros that some cameras add as padding. A size that exceeds the packet yields one final error.
pub(super) struct AggregatedNals {
    rest: Bytes,
}

impl AggregatedNals {
    pub(super) const fn new(rest: Bytes) -> Self {
        Self { rest }
    }
}

impl Iterator for AggregatedNals {
    type Item = Result<Bytes, UnpackReason>;

    fn next(&mut self) -> Option<Self::Item> {
        while let Some(size) = self.rest.first_chunk() {
            let size = usize::from(u16::from_be_bytes(*size));
            self.rest.advance(2);
            if size > self.rest.len() {
                self.rest = Bytes::new();
                return Some(Err(UnpackReason::Truncated));
            }
            if size > 0 {
                return Some(Ok(self.rest.split_to(size)));
            }
        }
        None
    }
}

/// Whether a payload begins with a start code (ITU-T H.264 annex B) instead of a NAL header. Some cameras send these.
pub(super) const fn is_annex_b(payload: &[u8]) -> bool {
    matches!(payload, [0, 0, 1, ..] | [0, 0, 0, 1, ..])
}

/// Whether a payload contains a start code, which never occurs inside a NAL unit (ITU-T H.264 section 7.4.1).
pub(super) fn has_start_code(payload: &[u8]) -> bool {
    find_start_code(payload).is_some()
}

/// Splits a payload at its start codes.
pub(super) fn split_annex_b(mut payload: Bytes) -> impl Iterator<Item = Bytes> {
    core::iter::from_fn(move || {
        while !payload.is_empty() {
            let end = find_start_code(&payload).unwrap_or(payload.len());
            let mut nal = payload.split_to(end);
            payload.advance(payload.len().min(3));
            nal.truncate(nal.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1));
            if !nal.is_empty() {
                return Some(nal);
            }
        }
        None
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_plain_sei_is_left_unjoined() {
        let end = |fragments: [&'static [u8]; 3]| {
            let (mut open, mut unit) = (NonVclFragments::default(), NalAssembler::default());
            open.start(Bytes::from_static(fragments[0]));
            assert!(fragments[1..].iter().all(|fragment| open.push(Bytes::from_static(fragment))));
            let joined = open.end(&mut unit, |header| header == 6).unwrap();
            assert_eq!((unit.unit.is_empty(), unit.unit.in_fragments()), (joined.is_some(), false));
            joined
        };
        assert_eq!(end([&[6], &[5, 0], &[0, 2]]), None);
        assert_eq!(end([&[6], &[5, 0], &[0, 1]]).unwrap(), &[6, 5, 0, 0, 1][..]);
        assert_eq!(end([&[7], &[5, 0], &[0, 2]]).unwrap(), &[7, 5, 0, 0, 2][..]);
    }

    #[test]
    fn start_codes_split_a_payload() {
        let payload = Bytes::from_static(&[0, 0, 0, 1, 0x67, 9, 0, 0, 1, 0x68, 8, 0, 0, 0, 1, 0x65, 7]);
        assert!(is_annex_b(&payload));
        let nals: Vec<Bytes> = split_annex_b(payload).collect();
        assert_eq!(nals, [&[0x67, 9][..], &[0x68, 8], &[0x65, 7]]);
    }
}
