//! Records packet arrival times and generates transport-wide congestion control feedback for the sender
//! (draft-holmer-rmcat-transport-wide-cc-extensions-01). Sans-IO.
//!
//! Call [`TwccRecorder::on_packet`] for every packet on the transport, regardless of its SSRC. When
//! [`TwccRecorder::next_timeout`] is due, send the packets that [`TwccRecorder::feedback`] returns.

use core::time::Duration;

use crate::rtp::rtcp::{FeedbackHeader, PacketArrival, write_transport_feedback};
use crate::time::Now;

/// The delay from the first unreported packet to its feedback. A shorter delay lets senders adapt faster. Feedback for
/// 100 packets in 50 ms takes 130 bytes, an overhead of at most 2%.
const INTERVAL: Duration = Duration::from_millis(50);

/// Size of the arrival history: 50 ms at 400 Mbit/s, or 32 KB.
const HISTORY: usize = 2048;

/// Feedback is sent immediately once this many packets are pending, so that none drops out of the history.
const PENDING_MAX: i64 = 1024;

/// A packet up to this far behind the last feedback is reported along with all later ones. Older packets are ignored.
const LATE_MAX: i64 = 512;

/// Records arrival times and builds feedback packets.
#[derive(Clone, Debug)]
pub struct TwccRecorder {
    /// The delay from the first unreported packet to its feedback.
    interval: Duration,
    /// Arrival times, indexed by sequence number modulo the length. Empty before the first packet.
    times: Vec<Option<Now>>,
    /// The highest sequence number received, unwrapped.
    newest: i64,
    /// The base sequence number of the next feedback.
    begin: i64,
    due: Option<Now>,
    /// The feedback packet count for the next feedback.
    number: u8,
}

impl Default for TwccRecorder {
    fn default() -> Self {
        Self::new()
    }
}

impl TwccRecorder {
    /// Creates a recorder with the default feedback interval.
    pub const fn new() -> Self {
        Self::every(INTERVAL)
    }

    /// Creates a recorder that reports each packet within `interval`.
    pub const fn every(interval: Duration) -> Self {
        Self { interval, times: Vec::new(), newest: 0, begin: 0, due: None, number: 0 }
    }

    /// Records the arrival of a packet.
    pub fn on_packet(&mut self, transport_sequence: u16, now: Now) {
        if self.times.is_empty() {
            self.times = vec![None; HISTORY];
            self.restart(i64::from(transport_sequence));
        }
        let ahead = i64::from(transport_sequence.wrapping_sub(self.newest as u16).cast_signed());
        let number = self.newest + ahead;
        if ahead >= HISTORY as i64 {
            self.restart(number);
        } else if ahead > 0 {
            (self.newest + 1..number).for_each(|passed| self.times[slot(passed)] = None);
            self.begin = self.begin.max(number - HISTORY as i64 + 1);
        } else if self.is_known_or_late(number) {
            return;
        }
        self.times[slot(number)] = Some(now);
        self.newest = self.newest.max(number);
        self.begin = self.begin.min(number);
        let due = if self.newest - self.begin >= PENDING_MAX { now } else { now.after(self.interval) };
        self.due = Some(self.due.map_or(due, |before| before.min(due)));
    }

    /// Returns the time at which to call [`Self::feedback`], or `None` if there is nothing to report.
    pub const fn next_timeout(&self) -> Option<Now> {
        self.due
    }

    /// Returns RTCP packets that report all arrivals since the last feedback, or nothing if feedback is not due yet.
    /// `media` is the SSRC of any received stream, and `sender` is the local SSRC.
    pub fn feedback(&mut self, now: Now, media: u32, sender: u32) -> Vec<Vec<u8>> {
        let mut packets = Vec::new();
        if self.due.is_none_or(|due| due > now) {
            return packets;
        }
        self.due = None;
        let arrivals: Vec<PacketArrival> = (self.begin..=self.newest)
            .filter_map(|number| Some((number, self.times[slot(number)]?)))
            .map(|(number, at)| PacketArrival { sequence: number as u16, at: i64::try_from(at.micros()).ok() })
            .collect();
        let (mut rest, mut base) = (&arrivals[..], self.begin as u16);
        while !rest.is_empty() {
            let mut packet = Vec::new();
            let head = FeedbackHeader { sender, media, base, number: self.number };
            let taken = write_transport_feedback(&mut packet, &head, rest).max(1);
            base = rest[taken - 1].sequence.wrapping_add(1);
            rest = &rest[taken..];
            self.number = self.number.wrapping_add(1);
            packets.push(packet);
        }
        self.begin = self.newest + 1;
        packets
    }

    /// Whether a packet that does not advance the sequence is a duplicate or too late to report.
    fn is_known_or_late(&self, number: i64) -> bool {
        let is_late = self.begin - number > LATE_MAX || self.newest - number >= HISTORY as i64;
        is_late || self.times[slot(number)].is_some()
    }

    /// Clears the history and restarts at `number`.
    fn restart(&mut self, number: i64) {
        self.times.fill(None);
        (self.newest, self.begin) = (number, number);
    }
}

const fn slot(number: i64) -> usize {
    number.rem_euclid(HISTORY as i64) as usize
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::rtp::rtcp::{RtcpItem, parse};

    fn at(millis: u64) -> Now {
        Now::from_micros(millis * 1000)
    }

    /// Returns the base sequence number, the total status count, and the arrivals with times in milliseconds.
    fn reported(packets: &[Vec<u8>]) -> (u16, usize, Vec<(u16, i64)>) {
        let mut all = (0, 0, Vec::new());
        for (n, packet) in packets.iter().enumerate() {
            let Some(RtcpItem::TransportFeedback(feedback)) = parse(packet).next() else { panic!() };
            assert_eq!((feedback.sender, feedback.media), (2, 1));
            if n == 0 {
                all.0 = feedback.base;
            }
            all.1 += usize::from(feedback.count);
            all.2.extend(feedback.arrivals().map(|arrival| (arrival.sequence, arrival.at.unwrap() / 1000)));
        }
        all
    }

    #[test]
    fn feedback_is_due_after_50_ms() {
        let mut arrivals = TwccRecorder::new();
        assert_eq!((arrivals.next_timeout(), arrivals.feedback(at(0), 1, 2).len()), (None, 0));
        [(65_535, 100), (0, 101), (3, 120)]
            .iter()
            .for_each(|(number, millis)| arrivals.on_packet(*number, at(*millis)));
        assert_eq!(arrivals.next_timeout(), Some(at(150)));
        assert!(arrivals.feedback(at(149), 1, 2).is_empty(), "not due");
        let expected = (65_535, 5, vec![(65_535, 100), (0, 101), (3, 120)]);
        assert_eq!(reported(&arrivals.feedback(at(150), 1, 2)), expected);
        assert_eq!((arrivals.next_timeout(), arrivals.feedback(at(500), 1, 2).len()), (None, 0), "nothing new");
    }

    #[test]
    fn reports_loss_between_feedback_packets() {
        let mut arrivals = TwccRecorder::new();
        arrivals.on_packet(10, at(0));
        assert_eq!(reported(&arrivals.feedback(at(50), 1, 2)).0, 10);
        arrivals.on_packet(14, at(60));
        assert_eq!(reported(&arrivals.feedback(at(110), 1, 2)), (11, 4, vec![(14, 60)]));
    }

    #[test]
    fn late_packet_is_reported_with_successors() {
        let mut arrivals = TwccRecorder::new();
        [(10, 0), (12, 1), (12, 2)].iter().for_each(|(number, millis)| arrivals.on_packet(*number, at(*millis)));
        assert_eq!(reported(&arrivals.feedback(at(50), 1, 2)), (10, 3, vec![(10, 0), (12, 1)]), "duplicate ignored");
        arrivals.on_packet(11, at(70));
        arrivals.on_packet(13, at(71));
        assert_eq!(reported(&arrivals.feedback(at(120), 1, 2)), (11, 3, vec![(11, 70), (12, 1), (13, 71)]));
    }

    #[test]
    fn reports_packet_preceding_the_first() {
        let mut arrivals = TwccRecorder::new();
        [(1, 0), (65_535, 1)].iter().for_each(|(number, millis)| arrivals.on_packet(*number, at(*millis)));
        assert_eq!(reported(&arrivals.feedback(at(60), 1, 2)), (65_535, 3, vec![(65_535, 1), (1, 0)]));
    }

    #[test]
    fn large_backlog_is_reported_immediately() {
        let mut arrivals = TwccRecorder::new();
        (0..=1024).for_each(|number| arrivals.on_packet(number, at(1)));
        assert_eq!(arrivals.next_timeout(), Some(at(1)));
        let packets = arrivals.feedback(at(1), 1, 2);
        assert_eq!(reported(&packets).2.len(), 1025);
        assert!(packets.iter().all(|packet| packet.len() < 1200));
    }

    #[test]
    fn sequence_jump_resets_history() {
        let mut arrivals = TwccRecorder::new();
        [(0, 0), (1, 0), (20_000, 1)].iter().for_each(|(number, millis)| arrivals.on_packet(*number, at(*millis)));
        assert_eq!(reported(&arrivals.feedback(at(60), 1, 2)), (20_000, 1, vec![(20_000, 1)]));
        arrivals.on_packet(19_000, at(70));
        assert_eq!(arrivals.next_timeout(), None, "too late");
    }

    proptest! {
        #[test]
        fn reports_all_packets_in_any_order(
            first: u16,
            order in Just((0..200u16).collect::<Vec<_>>()).prop_shuffle(),
            every in 1usize..60,
        ) {
            let mut arrivals = TwccRecorder::new();
            let mut known = std::collections::BTreeMap::new();
            for (n, ahead) in order.iter().enumerate() {
                arrivals.on_packet(first.wrapping_add(*ahead), at(n as u64));
                if n % every == 0 {
                    known.extend(reported(&arrivals.feedback(at(n as u64), 1, 2)).2);
                }
            }
            known.extend(reported(&arrivals.feedback(at(1000), 1, 2)).2);
            let expected = order.iter().enumerate().map(|(n, ahead)| (first.wrapping_add(*ahead), n as i64));
            prop_assert_eq!(known, expected.collect());
        }

        #[test]
        fn arbitrary_sequences_do_not_panic(numbers: Vec<u16>) {
            let mut arrivals = TwccRecorder::new();
            for (n, number) in numbers.iter().enumerate() {
                let now = at(n as u64 * 9);
                arrivals.on_packet(*number, now);
                let _ = arrivals.feedback(now, 1, 2);
                prop_assert!(arrivals.newest - arrivals.begin < HISTORY as i64);
            }
        }
    }
}
