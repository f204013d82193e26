//! Tracks the missing packets of one source and schedules NACKs for them (RFC 4585 section 6.2.1). Sans-IO.
//!
//! Call [`NackGenerator::on_packet`] for each media packet and [`NackGenerator::restored`] for each RTX packet. When
//! [`NackGenerator::next_timeout`] is due, send a NACK for the packets that [`NackGenerator::due`] returns.
//! [`NackGenerator::take_given_up`] reports permanent losses, after which a keyframe is needed.

use core::time::Duration;
use std::collections::VecDeque;

use crate::time::Now;

/// How long to wait for a retransmission. This allows two transcontinental round trips and is not noticeable to viewers
/// of a non-interactive stream.
pub const WAIT: Duration = Duration::from_millis(300);

/// How long a packet may be reordered before it counts as lost. Reordering stays within a frame's burst, which is over
/// by then. An immediate NACK would cause a needless retransmission for every swapped pair.
const TOLERANCE: Duration = Duration::from_millis(5);

/// A packet also counts as lost after this many newer ones, as in TCP (RFC 5681 section 3.2). Bursts hit this first.
const TOLERANCE_PACKETS: u16 = 3;

/// Minimum interval between NACKs for a packet, which allows for the sender's timers and pacing.
const RETRY_MIN: Duration = Duration::from_millis(20);

/// The round-trip time assumed before the first measurement.
const ROUND_TRIP: Duration = Duration::from_millis(100);

/// Maximum number of NACKs per packet. Even if nine in ten attempts fail, this recovers two in three packets. On a
/// worse link, the video is unusable anyway.
const REQUESTS_MAX: u8 = 10;

/// Maximum number of missing packets: 100 ms at 50 Mbit/s with 1,200-byte packets. Beyond that, a keyframe is cheaper.
const MISSING_MAX: usize = 512;

/// A packet further behind the newest one belongs to a different sequence.
const BEHIND_MAX: u16 = 2048;

/// Decides when to send NACKs for one source.
#[derive(Clone, Debug)]
pub struct NackGenerator {
    wait: Duration,
    /// The highest sequence number received.
    newest: Option<u16>,
    /// Missing packets, in sequence order.
    holes: VecDeque<MissingPacket>,
    /// The first packet after a backward jump. The jump is accepted once its successor arrives.
    suspect: Option<u16>,
    round_trip: Option<Duration>,
    /// The sender uses RTX, so late packets on the media stream are reordered rather than retransmitted.
    uses_rtx: bool,
    given_up: u32,
}

#[derive(Clone, Copy, Debug)]
struct MissingPacket {
    sequence: u16,
    since: Now,
    /// When to send the next NACK.
    due: Now,
    requested: u8,
    first_requested: Now,
}

impl NackGenerator {
    /// Creates a generator that requests each packet for up to `wait` after detecting its loss; see [`WAIT`].
    pub const fn new(wait: Duration) -> Self {
        Self {
            wait,
            newest: None,
            holes: VecDeque::new(),
            suspect: None,
            round_trip: None,
            uses_rtx: false,
            given_up: 0,
        }
    }

    /// Records a packet received on the media stream.
    pub fn on_packet(&mut self, sequence: u16, now: Now) {
        let newest = *self.newest.get_or_insert(sequence);
        let ahead = sequence.wrapping_sub(newest);
        let behind = ahead.wrapping_neg();
        let suspect = self.suspect.take();
        if ahead == 0 {
            return;
        }
        if ahead <= u16::MAX / 2 {
            self.advance(newest, ahead, now);
        } else if behind <= BEHIND_MAX {
            let is_repair = !self.uses_rtx;
            self.fill(sequence, is_repair, now);
        } else if suspect == Some(sequence.wrapping_sub(1)) {
            self.forget(1);
            self.newest = Some(sequence);
        } else {
            self.suspect = Some(sequence);
        }
    }

    /// Records a packet recovered from the RTX stream.
    pub fn restored(&mut self, sequence: u16, now: Now) {
        self.uses_rtx = true;
        self.fill(sequence, true, now);
    }

    /// Returns the sequence numbers to request now, oldest first, and marks them as requested.
    pub fn due(&mut self, now: Now) -> Vec<u16> {
        let retry_at = now.after(RETRY_MIN.max(self.round_trip() * 5 / 4));
        let (wait, newest) = (self.wait, self.newest.unwrap_or_default());
        let before = self.holes.len();
        let mut requested = Vec::new();
        self.holes.retain_mut(|hole| {
            let is_due = hole.due_at(newest) <= now;
            if now >= hole.since.after(wait) || is_due && hole.requested >= REQUESTS_MAX {
                return false;
            }
            if is_due {
                if hole.requested == 0 {
                    hole.first_requested = now;
                }
                hole.requested += 1;
                hole.due = retry_at;
                requested.push(hole.sequence);
            }
            true
        });
        self.give_up((before - self.holes.len()) as u32);
        requested
    }

    /// Returns the time at which to call [`Self::due`].
    pub fn next_timeout(&self) -> Option<Now> {
        let newest = self.newest?;
        self.holes.iter().map(|hole| hole.due_at(newest).min(hole.since.after(self.wait))).min()
    }

    /// Returns the number of packets abandoned since the last call. After such a loss, the stream may be undecodable
    /// until the next keyframe.
    pub const fn take_given_up(&mut self) -> u32 {
        core::mem::replace(&mut self.given_up, 0)
    }

    /// Returns the number of packets currently missing.
    pub fn len(&self) -> usize {
        self.holes.len()
    }

    /// Whether no packets are missing.
    pub fn is_empty(&self) -> bool {
        self.holes.is_empty()
    }

    /// Returns the smoothed time from NACK to retransmission, or 100 ms before the first sample.
    pub fn round_trip(&self) -> Duration {
        self.round_trip.unwrap_or(ROUND_TRIP)
    }

    /// Handles a packet that is `ahead` sequence numbers past the newest one.
    fn advance(&mut self, newest: u16, ahead: u16, now: Now) {
        let gap = ahead - 1;
        self.newest = Some(newest.wrapping_add(ahead));
        if self.holes.len() + usize::from(gap) > MISSING_MAX {
            return self.forget(u32::from(gap));
        }
        let due = now.after(TOLERANCE);
        let hole =
            |n| MissingPacket { sequence: newest.wrapping_add(n), since: now, due, requested: 0, first_requested: now };
        self.holes.extend((1..ahead).map(hole));
    }

    fn fill(&mut self, sequence: u16, is_repair: bool, now: Now) {
        let Some(place) = self.holes.iter().position(|hole| hole.sequence == sequence) else { return };
        let Some(hole) = self.holes.remove(place) else { return };
        if is_repair && hole.requested > 0 {
            self.measure(now.since(hole.first_requested), hole.requested);
        }
    }

    /// Updates the smoothed round-trip time (RFC 6298 section 2). A retransmission cannot be matched to a particular
    /// NACK, so samples start at the first one and get less weight if there were several. An underestimate would cause
    /// every packet to be requested twice.
    fn measure(&mut self, sample: Duration, requested: u8) {
        let weight = if requested == 1 { 8 } else { 32 };
        self.round_trip = Some(match self.round_trip {
            None => sample,
            Some(before) => before - before / weight + sample / weight,
        });
    }

    /// Abandons all missing packets and counts `more` additional losses.
    fn forget(&mut self, more: u32) {
        self.give_up(self.holes.len() as u32 + more);
        self.holes.clear();
    }

    const fn give_up(&mut self, count: u32) {
        self.given_up = self.given_up.saturating_add(count);
    }
}

impl MissingPacket {
    /// Returns when the next NACK is due, given the newest sequence number.
    fn due_at(&self, newest: u16) -> Now {
        let is_overtaken = newest.wrapping_sub(self.sequence) >= TOLERANCE_PACKETS;
        if self.requested == 0 && is_overtaken { self.since } else { self.due }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn at(millis: u64) -> Now {
        Now::from_micros(millis * 1000)
    }

    fn seen(sequences: &[u16]) -> NackGenerator {
        let mut nacks = NackGenerator::new(WAIT);
        sequences.iter().for_each(|sequence| nacks.on_packet(*sequence, at(0)));
        nacks
    }

    #[test]
    fn no_nack_for_in_order_packets() {
        let mut nacks = seen(&[65_534, 65_535, 0, 1, 1, 2]);
        assert_eq!((nacks.next_timeout(), nacks.due(at(1000)), nacks.take_given_up()), (None, vec![], 0));
    }

    #[test]
    fn no_nack_for_reordered_packets() {
        let mut nacks = seen(&[1, 3]);
        assert_eq!(nacks.due(at(4)), []);
        nacks.on_packet(2, at(4));
        assert!(nacks.is_empty());
        assert_eq!((nacks.due(at(1000)), nacks.next_timeout(), nacks.take_given_up()), (vec![], None, 0));
    }

    #[test]
    fn nack_after_three_packets_or_5_ms() {
        let mut nacks = seen(&[65_534, 0, 1]);
        assert_eq!((nacks.due(at(0)), nacks.next_timeout()), (vec![], Some(at(5))));
        nacks.on_packet(2, at(1));
        assert!(nacks.next_timeout() <= Some(at(1)));
        assert_eq!(nacks.due(at(1)), [65_535]);
        let mut nacks = seen(&[1, 3]);
        assert_eq!(nacks.due(at(5)), [2]);
        assert_eq!(nacks.due(at(5)), [], "once");
    }

    #[test]
    fn retries_each_round_trip_until_timeout() {
        let mut nacks = seen(&[1, 3, 4, 5]);
        let mut requested = vec![];
        while let Some(now) = nacks.next_timeout() {
            requested.extend(nacks.due(now).iter().map(|sequence| (*sequence, now)));
        }
        assert_eq!(requested, [(2, at(0)), (2, at(125)), (2, at(250))]);
        assert_eq!((nacks.take_given_up(), nacks.take_given_up()), (1, 0));
    }

    #[test]
    fn rtx_measures_round_trip() {
        let mut nacks = seen(&[1, 3, 4, 5]);
        assert_eq!(nacks.due(at(0)), [2]);
        nacks.restored(2, at(40));
        assert_eq!((nacks.round_trip(), nacks.is_empty()), (Duration::from_millis(40), true));
        // Once RTX has been seen, a late packet on the media stream is not a retransmission.
        nacks.on_packet(7, at(50));
        assert_eq!(nacks.due(at(55)), [6]);
        nacks.on_packet(6, at(56));
        assert_eq!(nacks.round_trip(), Duration::from_millis(40));
        nacks.on_packet(9, at(60));
        assert_eq!((nacks.due(at(65)), nacks.next_timeout()), (vec![8], Some(at(115))), "a round trip and a quarter");
    }

    #[test]
    fn in_band_retransmission_measures_round_trip() {
        let mut nacks = seen(&[1, 3, 4, 5]);
        assert_eq!(nacks.due(at(0)), [2]);
        nacks.on_packet(2, at(30));
        assert_eq!(nacks.round_trip(), Duration::from_millis(30));
    }

    #[test]
    fn lost_nacks_barely_affect_round_trip() {
        let mut nacks = seen(&[0]);
        let mut now = 0;
        for n in 1..200 {
            nacks.on_packet(2 * n, at(now));
            let Some(first) = nacks.next_timeout() else { panic!() };
            nacks.due(first);
            let requested = first.after(if n % 5 == 0 { nacks.round_trip() * 5 / 4 } else { Duration::ZERO });
            nacks.due(requested);
            nacks.restored(2 * n - 1, requested.after(Duration::from_millis(50)));
            now += 500;
        }
        let round_trip = nacks.round_trip().as_millis();
        assert!((50..60).contains(&round_trip), "{round_trip} ms");
    }

    #[test]
    fn at_most_ten_nacks_per_packet() {
        let mut nacks = NackGenerator::new(Duration::from_secs(10));
        [1, 3].iter().for_each(|sequence| nacks.on_packet(*sequence, at(0)));
        let mut requested = 0;
        while let Some(now) = nacks.next_timeout() {
            requested += nacks.due(now).len();
        }
        assert_eq!((requested, nacks.take_given_up()), (10, 1));
    }

    #[test]
    fn large_gap_is_reported_as_loss() {
        let mut nacks = seen(&[1, 3]);
        nacks.on_packet(5000, at(0));
        assert_eq!((nacks.len(), nacks.next_timeout(), nacks.take_given_up()), (0, None, 4997));
        nacks.on_packet(5002, at(0));
        assert_eq!(nacks.due(at(5)), [5001], "tracking continues after the gap");
    }

    #[test]
    fn sequence_restart_needs_two_packets() {
        let mut nacks = seen(&[40_000, 20_000]);
        assert_eq!(nacks.take_given_up(), 0, "it may be a stray");
        nacks.on_packet(20_001, at(0));
        assert_eq!(nacks.take_given_up(), 1);
        nacks.on_packet(20_003, at(0));
        assert_eq!(nacks.due(at(5)), [20_002]);
    }

    proptest! {
        #[test]
        fn arbitrary_sequences_stay_bounded(
            sequences in prop::collection::vec(prop_oneof![8 => 0u16..600, 1 => any::<u16>()], 1..300),
        ) {
            let mut nacks = NackGenerator::new(WAIT);
            for (n, sequence) in sequences.iter().enumerate() {
                let now = at(n as u64 * 3);
                nacks.on_packet(*sequence, now);
                prop_assert!(nacks.len() <= MISSING_MAX);
                prop_assert!(nacks.due(now).len() <= MISSING_MAX);
                prop_assert!(nacks.next_timeout().is_none_or(|due| due > now));
            }
            let mut rounds = 0;
            while let Some(now) = nacks.next_timeout() {
                nacks.due(now);
                rounds += 1;
            }
            prop_assert!(rounds < 10_000 && nacks.is_empty());
        }
    }
}
