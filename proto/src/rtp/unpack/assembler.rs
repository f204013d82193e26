//! Assembles the packets of a video unit and decides when it is complete.

use bytes::Bytes;

use super::{UnpackReason, UnpackedUnit};
use crate::limits::{UNIT_BYTES_MAX, UNIT_FRAMES_MAX, UNIT_SLICES_MAX};
use crate::media::PayloadBuilder;
use crate::rtp::OrderedPacket;

/// The unit being assembled.
#[derive(Debug)]
pub(super) struct FrameAssembler {
    builder: PayloadBuilder,
    state: State,
    ticks: i64,
    slices: usize,
    head: FrameStart,
    dropped: u32,
}

/// Describes what preceded the first received packet of the unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FrameStart {
    /// The previous unit, with no gap.
    Contiguous,
    /// Nothing. The stream was joined here, possibly in the middle of a unit.
    Joined,
    /// Lost packets, which may have belonged to this unit.
    Lost,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Between units.
    Idle,
    Open,
    /// Part of the unit is missing, so the rest is discarded.
    Broken,
}

impl Default for FrameAssembler {
    fn default() -> Self {
        let builder = PayloadBuilder::default();
        Self { builder, state: State::Idle, ticks: 0, slices: 0, head: FrameStart::Joined, dropped: 0 }
    }
}

impl FrameAssembler {
    /// Updates the state for a packet before its payload is added. Returns `true` if the packet starts a unit.
    ///
    /// Packet loss moves Open to Broken, and a new timestamp moves Open to Idle. Idle then moves to Open.
    pub(super) fn begin(&mut self, ordered: &OrderedPacket, ticks: i64, out: &mut impl FnMut(UnpackedUnit)) -> bool {
        if ordered.lost_before > 0 {
            self.on_loss(ticks);
        } else if self.state != State::Idle && self.ticks != ticks {
            self.end(false, out);
        }
        let begins = self.state == State::Idle;
        if begins {
            self.state = State::Open;
            self.ticks = ticks;
        }
        begins
    }

    fn on_loss(&mut self, ticks: i64) {
        if self.state == State::Open && self.slices > 0 {
            self.break_unit();
        }
        if self.state != State::Broken || self.ticks != ticks {
            self.state = State::Idle;
            self.head = FrameStart::Lost;
        }
    }

    /// Ends the unit and emits it if it is complete.
    pub(super) fn end(&mut self, marker: bool, out: &mut impl FnMut(UnpackedUnit)) {
        if self.state == State::Open && self.slices > 0 {
            let payload = core::mem::take(&mut self.builder).finish();
            out(UnpackedUnit { ticks: self.ticks, payload, marker });
        }
        self.slices = 0;
        self.state = State::Idle;
        self.head = FrameStart::Contiguous;
    }

    /// Counts the unit as dropped and discards its remaining packets.
    pub(super) fn break_unit(&mut self) {
        if self.state != State::Broken {
            self.dropped = self.dropped.saturating_add(1);
            self.builder = PayloadBuilder::default();
            self.slices = 0;
            self.state = State::Broken;
        }
    }

    /// Drops the unit because a packet violates the payload format.
    pub(super) fn refuse(&mut self, reason: UnpackReason) -> Result<(), UnpackReason> {
        self.break_unit();
        Err(reason)
    }

    /// Drops the unit because of a fragment without a start. This is an error only if packet loss cannot explain it.
    pub(super) fn refuse_headless(&mut self) -> Result<(), UnpackReason> {
        let known = self.state == State::Broken || self.may_lack_start();
        self.break_unit();
        if known { Ok(()) } else { Err(UnpackReason::FragmentWithoutStart) }
    }

    /// Adds a complete frame. This also ends an open fragmented frame: no packet was lost, so only its end flag is
    /// missing.
    pub(super) fn push_frame(&mut self, frame: Bytes) -> Result<(), UnpackReason> {
        self.end_fragments();
        self.push_fragment(frame)?;
        self.end_fragments();
        Ok(())
    }

    /// Appends a fragment to the open frame, or starts a new frame.
    pub(super) fn push_fragment(&mut self, slice: Bytes) -> Result<(), UnpackReason> {
        if self.state == State::Broken || slice.is_empty() {
            return Ok(());
        }
        let full = self.slices == UNIT_SLICES_MAX
            || self.builder.frames() == UNIT_FRAMES_MAX
            || self.builder.bytes() + slice.len() > UNIT_BYTES_MAX;
        if full {
            return self.refuse(UnpackReason::TooLarge);
        }
        self.slices += 1;
        self.builder.push_slice(slice);
        Ok(())
    }

    /// Ends the open frame, if any.
    pub(super) fn end_fragments(&mut self) {
        self.builder.end_frame();
    }

    /// Whether a fragmented frame is open.
    pub(super) fn in_fragments(&self) -> bool {
        self.builder.open_slices() > 0
    }

    pub(super) const fn is_broken(&self) -> bool {
        matches!(self.state, State::Broken)
    }

    /// Whether the unit has no data yet.
    pub(super) const fn is_empty(&self) -> bool {
        self.slices == 0
    }

    /// Whether the start of the unit may be missing, because of loss or because the stream was joined mid-unit.
    pub(super) const fn may_lack_start(&self) -> bool {
        !matches!(self.head, FrameStart::Contiguous)
    }

    /// Whether lost packets may have contained the start of this unit.
    pub(super) const fn lost_before(&self) -> bool {
        matches!(self.head, FrameStart::Lost)
    }

    pub(super) const fn ticks(&self) -> i64 {
        self.ticks
    }

    pub(super) const fn dropped(&mut self) -> &mut u32 {
        &mut self.dropped
    }
}

/// Returns a one-byte slice without allocating.
pub(super) fn byte(value: u8) -> Bytes {
    let at = usize::from(value);
    Bytes::from_static(&BYTES[at..=at])
}

static BYTES: [u8; 256] = {
    let mut bytes = [0; 256];
    let mut at = 0;
    while at < 256 {
        bytes[at] = at as u8;
        at += 1;
    }
    bytes
};

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rtp::Packet;

    fn ordered(lost_before: u32) -> OrderedPacket {
        let packet =
            Packet { marker: false, payload_type: 96, sequence: 0, timestamp: 0, ssrc: 0, payload: Bytes::new() };
        OrderedPacket { packet, lost_before }
    }

    #[test]
    fn unit_size_limits_are_enforced() {
        let piece = |len| Bytes::from(vec![1; len]);
        let mut unit = FrameAssembler::default();
        unit.begin(&ordered(0), 0, &mut |_| {});
        assert_eq!((0..=UNIT_SLICES_MAX).filter(|_| unit.push_fragment(piece(1)).is_err()).count(), 1);
        unit.begin(&ordered(0), 1, &mut |_| panic!("the unit is too large"));
        assert_eq!((0..=UNIT_FRAMES_MAX).filter(|_| unit.push_frame(piece(1)).is_err()).count(), 1);
        unit.begin(&ordered(0), 2, &mut |_| panic!("the unit is too large"));
        let large = piece(1 << 20);
        assert_eq!((0..17).filter(|_| unit.push_fragment(large.clone()).is_err()).count(), 1);
        assert_eq!(core::mem::take(unit.dropped()), 3);
    }

    #[test]
    fn loss_drops_only_the_open_unit() {
        let mut units = 0;
        let mut unit = FrameAssembler::default();
        unit.begin(&ordered(0), 0, &mut |_| {});
        unit.push_frame(Bytes::from_static(b"x")).unwrap();
        unit.end(true, &mut |_| units += 1);
        assert!(unit.begin(&ordered(3), 1, &mut |_| {}));
        assert!(unit.lost_before());
        unit.push_frame(Bytes::from_static(b"x")).unwrap();
        assert!(!unit.begin(&ordered(1), 1, &mut |_| {}));
        assert!(!unit.begin(&ordered(1), 1, &mut |_| {}));
        unit.end(true, &mut |_| units += 1);
        assert_eq!((units, *unit.dropped(), unit.lost_before()), (1, 1, false));
    }
}
