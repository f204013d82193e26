//! Reorders the packets of one source, drops duplicates and reports gaps.
//!
//! Push each packet as it arrives, and call [`ReorderBuffer::handle_timeout`] when [`ReorderBuffer::next_timeout`] is
//! due. Call [`ReorderBuffer::restart`] when the SSRC changes. In-order packets pass straight through.

use core::time::Duration;

use super::Packet;
use crate::limits::{REORDER_PACKETS_MAX, REPAIR_PACKETS_MAX};
use crate::time::Now;

/// A packet delivered in sequence order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OrderedPacket {
    /// The received packet.
    pub packet: Packet,
    /// Number of packets missing immediately before this one. It is 1 after a restart, when the real number is unknown.
    pub lost_before: u32,
}

/// Orders packets by sequence number (RFC 3550 section 5.1; restarts as in appendix A.1).
///
/// An early packet is held until the gap before it is filled or the wait expires. The window is [`REORDER_PACKETS_MAX`]
/// sequence numbers unless changed with [`Self::holding`]. Late packets are dropped.
#[derive(Clone, Debug)]
pub struct ReorderBuffer {
    wait: Duration,
    /// Window size in sequence numbers. It must divide 2^16 so that slots stay consistent across wraparound.
    window: u16,
    /// The next sequence number to deliver, or `None` before the first packet.
    next: Option<u16>,
    /// Sequence numbers skipped since the last delivery.
    lost: u32,
    /// Early packets, indexed by sequence number modulo the window. Allocated on first use.
    held: Vec<Option<BufferedPacket>>,
    held_count: usize,
    /// The time at which the oldest held packet must be delivered.
    deadline: Option<Now>,
    /// The first packet after a sequence jump. It is accepted once its successor arrives.
    suspect: Option<Packet>,
    /// The numbers within the window that packets of another payload type have had.
    foreign: Vec<u16>,
    /// How many of those were missing among this source's packets.
    foreign_skipped: u32,
}

#[derive(Clone, Debug)]
struct BufferedPacket {
    packet: Packet,
    due: Now,
}

impl ReorderBuffer {
    /// Creates a buffer that holds early packets for at most `wait`. Use [`Duration::ZERO`] for ordered transports:
    /// packets are then delivered immediately, and the buffer only detects gaps and duplicates.
    pub const fn new(wait: Duration) -> Self {
        let held = Vec::new();
        Self {
            wait,
            window: REORDER_PACKETS_MAX as u16,
            next: None,
            lost: 0,
            held,
            held_count: 0,
            deadline: None,
            suspect: None,
            foreign: Vec::new(),
            foreign_skipped: 0,
        }
    }

    /// Sets the window size. `packets` must be a power of two, at most 2,048.
    #[must_use]
    pub const fn holding(mut self, packets: usize) -> Self {
        debug_assert!(packets.is_power_of_two() && packets <= REPAIR_PACKETS_MAX);
        self.window = packets as u16;
        self
    }

    /// Adds a packet and delivers all packets that are now in order.
    pub fn push(&mut self, packet: Packet, now: Now, out: &mut impl FnMut(OrderedPacket)) {
        self.skip_foreign(packet.sequence);
        let next = *self.next.get_or_insert(packet.sequence);
        let ahead = packet.sequence.wrapping_sub(next);
        if ahead == 0 {
            self.suspect = None;
            self.deliver(packet, out);
            self.deliver_run(out);
        } else if ahead < DROPOUT_MAX {
            self.push_early(packet, ahead, now, out);
        } else if ahead.wrapping_neg() > MISORDER_MAX.max(self.window) {
            self.push_jump(packet, out);
        }
        // Otherwise the packet is a duplicate or too late.
    }

    /// Notes a packet of another payload type, so that its number does not count as lost. It is not taken as received,
    /// because it may have a numbering of its own.
    pub fn note_foreign(&mut self, sequence: u16) {
        if self.is_in_window(sequence) && !self.foreign.contains(&sequence) {
            self.foreign.push(sequence);
        }
    }

    /// Returns how many numbers have turned out to be those of foreign packets, since the last call.
    pub const fn take_foreign(&mut self) -> u32 {
        core::mem::replace(&mut self.foreign_skipped, 0)
    }

    fn is_in_window(&self, sequence: u16) -> bool {
        self.next.is_some_and(|next| sequence.wrapping_sub(next) < self.window)
    }

    /// Stops waiting for the foreign numbers before a packet.
    fn skip_foreign(&mut self, sequence: u16) {
        while let Some(next) = self.next
            && self.foreign.contains(&next)
            && next != sequence
            && self.is_in_window(sequence)
        {
            self.skip(1);
        }
    }

    /// Whether `sequence` is the next expected sequence number.
    pub fn awaits(&self, sequence: u16) -> bool {
        self.next == Some(sequence)
    }

    /// Returns the time at which to call [`Self::handle_timeout`].
    pub const fn next_timeout(&self) -> Option<Now> {
        self.deadline
    }

    /// Delivers the packets whose wait has expired, and any that directly follow them.
    pub fn handle_timeout(&mut self, now: Now, out: &mut impl FnMut(OrderedPacket)) {
        while self.deadline.is_some_and(|deadline| deadline <= now) && self.skip_gap() {
            self.deliver_run(out);
        }
    }

    /// Flushes the held packets and treats the next packet as the first of a new source.
    pub fn restart(&mut self, out: &mut impl FnMut(OrderedPacket)) {
        self.flush(out);
        self.suspect = None;
        self.foreign.clear();
        self.lost = u32::from(self.next.take().is_some());
    }

    /// Handles a packet that is `ahead` sequence numbers early.
    fn push_early(&mut self, packet: Packet, ahead: u16, now: Now, out: &mut impl FnMut(OrderedPacket)) {
        self.suspect = None;
        if self.wait.is_zero() {
            self.skip(ahead);
            return self.deliver(packet, out);
        }
        self.advance_window(packet.sequence, out);
        if Some(packet.sequence) == self.next {
            self.deliver(packet, out);
            return self.deliver_run(out);
        }
        if self.held.is_empty() {
            self.held = vec![None; usize::from(self.window)];
        }
        let due = now.after(self.wait);
        let place = self.slot_of(packet.sequence);
        let slot = &mut self.held[place];
        if slot.is_none() {
            *slot = Some(BufferedPacket { packet, due });
            self.held_count += 1;
            self.deadline.get_or_insert(due);
        }
    }

    /// Handles a large sequence jump, which is either a restart or a stray packet (RFC 3550 appendix A.1).
    fn push_jump(&mut self, packet: Packet, out: &mut impl FnMut(OrderedPacket)) {
        // Ordered transports have no stray packets.
        if self.wait.is_zero() {
            self.resync(packet.sequence, out);
            return self.deliver(packet, out);
        }
        match self.suspect.take() {
            Some(first) if first.sequence.wrapping_add(1) == packet.sequence => {
                self.resync(first.sequence, out);
                self.deliver(first, out);
                self.deliver(packet, out);
            }
            _ => self.suspect = Some(packet),
        }
    }

    fn resync(&mut self, sequence: u16, out: &mut impl FnMut(OrderedPacket)) {
        self.restart(out);
        self.next = Some(sequence);
    }

    fn flush(&mut self, out: &mut impl FnMut(OrderedPacket)) {
        while self.held_count > 0 && self.skip_gap() {
            self.deliver_run(out);
        }
    }

    /// Advances the window until it contains `sequence`.
    fn advance_window(&mut self, sequence: u16, out: &mut impl FnMut(OrderedPacket)) {
        loop {
            let ahead = sequence.wrapping_sub(self.next.unwrap_or(sequence));
            let excess = ahead.saturating_sub(self.window - 1);
            if excess == 0 {
                return;
            }
            match self.gap() {
                Some(gap) if gap <= excess => self.skip(gap),
                _ => return self.skip(excess),
            }
            self.deliver_run(out);
        }
    }

    fn skip(&mut self, count: u16) {
        let Some(next) = self.next else { return };
        let foreign = self.foreign.extract_if(.., |sequence| sequence.wrapping_sub(next) < count).count() as u32;
        self.next = Some(next.wrapping_add(count));
        self.lost = self.lost.saturating_add(u32::from(count) - foreign);
        self.foreign_skipped = self.foreign_skipped.saturating_add(foreign);
    }

    /// Skips to the first held packet. Returns `false` if there is none.
    fn skip_gap(&mut self) -> bool {
        let gap = self.gap();
        self.skip(gap.unwrap_or(0));
        gap.is_some()
    }

    /// Returns the number of packets missing before the first held one.
    fn gap(&self) -> Option<u16> {
        let next = self.next?;
        (0..self.window).find(|ahead| matches!(self.held.get(self.slot_of(next.wrapping_add(*ahead))), Some(Some(_))))
    }

    fn deliver(&mut self, packet: Packet, out: &mut impl FnMut(OrderedPacket)) {
        self.next = Some(packet.sequence.wrapping_add(1));
        self.foreign.retain(|sequence| *sequence != packet.sequence);
        out(OrderedPacket { packet, lost_before: core::mem::take(&mut self.lost) });
    }

    /// Delivers held packets up to the next gap.
    fn deliver_run(&mut self, out: &mut impl FnMut(OrderedPacket)) {
        if self.held_count == 0 {
            return;
        }
        while let Some(next) = self.next
            && let Some(held) = {
                let place = self.slot_of(next);
                self.held[place].take()
            }
        {
            self.held_count -= 1;
            self.deliver(held.packet, out);
        }
        self.deadline = self.held.iter().flatten().map(|held| held.due).min();
    }

    const fn slot_of(&self, sequence: u16) -> usize {
        (sequence % self.window) as usize
    }
}

const _: () = assert!(REORDER_PACKETS_MAX.is_power_of_two() && REPAIR_PACKETS_MAX.is_power_of_two());
const _: () = assert!(REPAIR_PACKETS_MAX < DROPOUT_MAX as usize);

/// A jump ahead of this many packets or more is a restart (RFC 3550 appendix A.1, MAX_DROPOUT).
const DROPOUT_MAX: u16 = 3000;

/// Packets up to this far behind (or a full window, if larger) are late or duplicates. Anything further behind
/// indicates a restart (RFC 3550 appendix A.1, MAX_MISORDER).
const MISORDER_MAX: u16 = 100;

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::prelude::*;

    use super::*;

    const WAIT: Duration = Duration::from_millis(100);

    struct ReorderFixture(ReorderBuffer, Vec<(u16, u32)>);

    impl ReorderFixture {
        fn new(wait: Duration) -> Self {
            Self(ReorderBuffer::new(wait), Vec::new())
        }

        fn push(&mut self, sequence: u16, millis: u64) {
            let packet =
                Packet { marker: false, payload_type: 96, sequence, timestamp: 0, ssrc: 1, payload: Bytes::new() };
            let Self(reorder, out) = self;
            reorder.push(packet, at(millis), &mut |o| out.push((o.packet.sequence, o.lost_before)));
        }

        fn timeout(&mut self, millis: u64) {
            let Self(reorder, out) = self;
            reorder.handle_timeout(at(millis), &mut |o| out.push((o.packet.sequence, o.lost_before)));
        }

        fn take(&mut self) -> Vec<(u16, u32)> {
            core::mem::take(&mut self.1)
        }
    }

    fn at(millis: u64) -> Now {
        Now::from_micros(millis * 1000)
    }

    fn delivered(wait: Duration, sequences: &[u16]) -> Vec<(u16, u32)> {
        let mut feed = ReorderFixture::new(wait);
        sequences.iter().for_each(|sequence| feed.push(*sequence, 0));
        feed.take()
    }

    #[test]
    fn in_order_packets_pass_across_wraparound() {
        for wait in [Duration::ZERO, WAIT] {
            assert_eq!(delivered(wait, &[65534, 65535, 0, 1]), [(65534, 0), (65535, 0), (0, 0), (1, 0)]);
        }
    }

    #[test]
    fn duplicates_and_late_packets_are_dropped() {
        assert_eq!(delivered(WAIT, &[5, 5, 6, 4, 8, 8, 7]), [(5, 0), (6, 0), (7, 0), (8, 0)]);
        assert_eq!(delivered(Duration::ZERO, &[5, 5, 6, 4, 7]), [(5, 0), (6, 0), (7, 0)]);
    }

    #[test]
    fn large_window_waits_for_retransmission() {
        let mut feed = ReorderFixture(ReorderBuffer::new(WAIT).holding(1024), Vec::new());
        feed.push(65_000, 0);
        (65_002..66_000u32).for_each(|sequence| feed.push(sequence as u16, 10));
        assert_eq!(feed.take(), [(65_000, 0)]);
        feed.push(65_001, 20);
        let received = feed.take();
        assert_eq!((received.len(), received[0], received[998]), (999, (65_001, 0), (463, 0)));
        // Very late retransmissions must not look like a restart.
        feed.push(65_001, 300);
        feed.push(65_002, 301);
        feed.push(464, 302);
        assert_eq!(feed.take(), [(464, 0)]);
    }

    #[test]
    fn zero_wait_reports_gap_immediately() {
        assert_eq!(delivered(Duration::ZERO, &[65535, 2, 3]), [(65535, 0), (2, 2), (3, 0)]);
    }

    #[test]
    fn timeout_releases_early_packets() {
        let mut feed = ReorderFixture::new(WAIT);
        feed.push(1, 0);
        feed.push(3, 10);
        feed.push(6, 50);
        assert_eq!((feed.take(), feed.0.next_timeout()), (vec![(1, 0)], Some(at(110))));
        feed.timeout(109);
        assert_eq!(feed.take(), []);
        feed.timeout(110);
        assert_eq!((feed.take(), feed.0.next_timeout()), (vec![(3, 1)], Some(at(150))));
        feed.push(5, 120);
        feed.timeout(150);
        assert_eq!((feed.take(), feed.0.next_timeout()), (vec![(5, 1), (6, 0)], None));
    }

    #[test]
    fn full_window_advances_without_waiting() {
        let mut feed = ReorderFixture::new(WAIT);
        feed.push(0, 0);
        (2..=64).for_each(|sequence| feed.push(sequence, 0));
        assert_eq!(feed.take(), [(0, 0)]);
        feed.push(65, 0);
        assert_eq!(feed.take().first(), Some(&(2, 1)));
        feed.push(65 + 200, 0);
        assert_eq!(feed.take(), []);
        feed.timeout(100);
        assert_eq!(feed.take(), [(265, 199)]);
    }

    #[test]
    fn sequence_jump_needs_two_packets() {
        assert_eq!(delivered(WAIT, &[10, 40_000, 11, 12]), [(10, 0), (11, 0), (12, 0)]);
        assert_eq!(delivered(WAIT, &[10, 40_000, 40_001, 40_002]), [(10, 0), (40_000, 1), (40_001, 0), (40_002, 0)]);
        assert_eq!(delivered(Duration::ZERO, &[10, 40_000, 40_001]), [(10, 0), (40_000, 1), (40_001, 0)]);
    }

    #[test]
    fn restart_flushes_held_packets() {
        let mut feed = ReorderFixture::new(WAIT);
        [1, 3, 5].into_iter().for_each(|sequence| feed.push(sequence, 0));
        let ReorderFixture(reorder, out) = &mut feed;
        reorder.restart(&mut |o| out.push((o.packet.sequence, o.lost_before)));
        feed.push(3, 1);
        assert_eq!((feed.take(), feed.0.next_timeout()), (vec![(1, 0), (3, 1), (5, 1), (3, 1)], None));
    }

    proptest! {
        #[test]
        fn any_permutation_within_window_is_sorted(
            first: u16,
            order in Just((1..64u16).collect::<Vec<_>>()).prop_shuffle(),
        ) {
            let mut sequences = vec![first];
            sequences.extend(order.iter().map(|n| first.wrapping_add(*n)));
            let expected: Vec<_> = (0..64).map(|n| (first.wrapping_add(n), 0)).collect();
            prop_assert_eq!(delivered(WAIT, &sequences), expected);
        }

        #[test]
        fn every_sequence_number_is_accounted_for(sequences in prop::collection::vec(0u16..400, 1..200)) {
            let mut feed = ReorderFixture::new(WAIT);
            sequences.iter().enumerate().for_each(|(n, sequence)| {
                feed.push(*sequence, n as u64 * 7);
                feed.timeout(n as u64 * 7);
            });
            feed.timeout(1_000_000);
            prop_assert_eq!(feed.0.next_timeout(), None);
            prop_assert_eq!(feed.0.held_count, 0);
            for pair in feed.take().windows(2) {
                // A confirmed backward jump is a restart. Otherwise each step equals the reported loss plus one.
                let restart = pair[1].0 < pair[0].0 && pair[1].1 == 1;
                prop_assert!(restart || u32::from(pair[1].0 - pair[0].0) == pair[1].1 + 1);
            }
        }
    }
}
