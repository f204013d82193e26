//! Detects loss, duplication and reordering from sequence numbers.

/// How a sequence number relates to the ones seen before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SequenceStatus {
    /// The expected number, or the first one seen.
    InOrder,
    /// The number follows a gap of this size.
    After(u32),
    /// The number fills an earlier gap.
    Late,
    /// The number is a duplicate.
    Duplicate,
}

/// Tracks the sequence numbers of one track's units or packets.
#[derive(Clone, Copy, Debug, Default)]
pub struct SequenceTracker {
    started: bool,
    highest: u32,
    /// Bit n is set if `highest - n` was seen.
    seen: u64,
    /// Count of numbers that are still missing.
    pub missing: u64,
    /// Count of numbers that arrived out of order.
    pub reordered: u64,
    /// Count of duplicates.
    pub duplicates: u64,
}

impl SequenceTracker {
    /// Records sequence number `seq`.
    pub fn note(&mut self, seq: u32) -> SequenceStatus {
        if !self.started {
            *self = Self { started: true, highest: seq, seen: !0, ..*self };
            return SequenceStatus::InOrder;
        }
        let ahead = seq.wrapping_sub(self.highest) as i32;
        if ahead > 0 {
            self.seen = self.seen.checked_shl(ahead as u32).unwrap_or(0) | 1;
            self.highest = seq;
            self.missing += ahead as u64 - 1;
            return if ahead == 1 { SequenceStatus::InOrder } else { SequenceStatus::After(ahead as u32 - 1) };
        }
        let bit = 1u64.checked_shl(ahead.unsigned_abs()).unwrap_or(0);
        if bit == 0 || self.seen & bit != 0 {
            // Treat numbers older than the window as duplicates, so that the loss count is never wrongly reduced.
            self.duplicates += 1;
            return SequenceStatus::Duplicate;
        }
        self.seen |= bit;
        self.missing -= self.missing.min(1);
        self.reordered += 1;
        SequenceStatus::Late
    }

    /// Records a wrapping 16-bit sequence number, as used by RTP.
    pub fn note_u16(&mut self, seq: u16) -> SequenceStatus {
        let step = seq.wrapping_sub(self.highest as u16) as i16;
        let near = self.highest.wrapping_add_signed(i32::from(step));
        self.note(if self.started { near } else { u32::from(seq) })
    }

    /// Returns the highest number seen so far.
    pub const fn highest(&self) -> Option<u32> {
        if self.started { Some(self.highest) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use SequenceStatus::{After, Duplicate, InOrder, Late};

    #[test]
    fn late_arrivals_fill_gaps() {
        let mut order = SequenceTracker::default();
        let arrivals = [10, 11, 14, 12, 12, 15, 13].map(|seq| order.note(seq));
        assert_eq!(arrivals, [InOrder, InOrder, After(2), Late, Duplicate, InOrder, Late]);
        assert_eq!((order.missing, order.reordered, order.duplicates), (0, 2, 1));
        assert_eq!(order.note(200), After(184));
        assert_eq!(order.note(9), Duplicate);
        assert_eq!(order.missing, 184);
    }

    #[test]
    fn handles_16_bit_wraparound() {
        let mut order = SequenceTracker::default();
        let arrivals = [65_534, 65_535, 1, 0, 2].map(|seq| order.note_u16(seq));
        assert_eq!(arrivals, [InOrder, InOrder, After(1), Late, InOrder]);
        assert_eq!((order.missing, order.reordered, order.duplicates), (0, 1, 0));
    }

    #[test]
    fn no_loss_before_first_number() {
        let mut order = SequenceTracker::default();
        order.note(50);
        assert_eq!(order.note(49), Duplicate);
        assert_eq!(order.missing, 0);
    }
}
