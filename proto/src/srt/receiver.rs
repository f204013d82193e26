//! The receiving half: reordering, loss reports, acknowledgements and timed delivery (sections 4.5 to 4.8).

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::SrtStats;
use super::arrivals::ArrivalMeter;
use super::connection::Agreement;
use super::packet::{Envelope, HEADER_BYTES, IP_UDP_BYTES, Numbering, control, leading_words};
use crate::limits::SRT_WINDOW_PACKETS_MAX;
use crate::time::Now;

/// The interval of acknowledgements and of checks for overdue retransmissions.
const TICK: Duration = Duration::from_millis(10);

/// Minimum time between two requests for one packet.
const NAK_INTERVAL_MIN: Duration = Duration::from_millis(20);

/// Acknowledgements that wait for their confirmation: enough for a round trip of 2.5 s.
const UNCONFIRMED_MAX: usize = 256;

/// The period over which the fastest packet is found, to follow the sender's clock.
const DRIFT_WINDOW: Duration = Duration::from_secs(1);

/// The largest delay added per [`DRIFT_WINDOW`], in microseconds. Congestion thus barely moves the delivery times.
const DRIFT_STEP_MICROS: i32 = 2_000;

/// The capacity in packets per second that is reported until one is measured, as by libsrt. At 0, encoders that adapt
/// would drop to their lowest bitrate.
const CAPACITY_ASSUMED: u64 = 1_000;

pub(super) struct SrtReceiver {
    numbering: Numbering,
    clock: PeerClock,
    arrivals: ArrivalMeter,
    mtu: u64,
    /// The next index to deliver.
    next: i64,
    /// One past the highest index seen.
    end: i64,
    held: BTreeMap<i64, HeldPayload>,
    /// The missing ranges, by their start.
    gaps: BTreeMap<i64, SequenceGap>,
    has_new_gap: bool,
    nak_words_max: usize,
    nak_at: Now,
    ack_at: Now,
    ack_number: u32,
    /// The last acknowledgement's index and free space, and when it was sent.
    acked: (i64, usize, Now),
    unconfirmed: VecDeque<(u32, Now)>,
    variance: Duration,
    has_round_trip: bool,
    pub(super) stats: SrtStats,
}

struct HeldPayload {
    due: Now,
    payload: Bytes,
}

#[derive(Clone, Copy)]
struct SequenceGap {
    end: i64,
    found_at: Now,
    requested_at: Option<Now>,
}

/// Maps the peer's timestamps to local time. All arithmetic wraps, as timestamps do every 71 minutes.
struct PeerClock {
    /// Arrival time minus timestamp of a packet that was not delayed.
    offset: u32,
    window_start: Now,
    least_delay: i32,
}

impl SrtReceiver {
    pub(super) fn new(agreement: &Agreement) -> Self {
        let (timestamp, arrived) = agreement.peer_clock;
        let offset = (arrived.micros() as u32).wrapping_sub(timestamp);
        let (latency, round_trip) = (agreement.latencies.receiving, Duration::from_millis(100));
        Self {
            numbering: agreement.numbering(),
            clock: PeerClock { offset, window_start: arrived, least_delay: i32::MAX },
            arrivals: ArrivalMeter::default(),
            mtu: agreement.mtu.into(),
            next: 0,
            end: 0,
            held: BTreeMap::new(),
            gaps: BTreeMap::new(),
            has_new_gap: false,
            nak_words_max: (agreement.mtu as usize - IP_UDP_BYTES - HEADER_BYTES) / 4,
            nak_at: arrived,
            ack_at: arrived,
            ack_number: 0,
            acked: (0, SRT_WINDOW_PACKETS_MAX, arrived),
            unconfirmed: VecDeque::new(),
            variance: round_trip / 2,
            has_round_trip: false,
            stats: SrtStats { latency, round_trip, ..SrtStats::default() },
        }
    }

    pub(super) fn handle_data(&mut self, sequence: u32, timestamp: u32, is_repeat: bool, payload: Bytes, now: Now) {
        let (index, bytes) = (self.numbering.index(sequence, self.end), payload.len());
        self.stats.total.add(bytes);
        self.arrivals.add(sequence, timestamp, is_repeat, bytes, now);
        if is_repeat {
            self.stats.retransmitted.add(bytes);
        }
        if index < self.next {
            self.stats.belated_by += self.clock.delay(timestamp, now).saturating_sub(self.stats.latency);
            return self.stats.belated.add(bytes);
        }
        if index - self.next >= SRT_WINDOW_PACKETS_MAX as i64 {
            if !self.held.is_empty() {
                return;
            }
            // The outage was longer than the window, so continue from here.
            self.stats.lost.add_many((index - self.end) as u64, bytes);
            self.stats.dropped.add_many((index - self.next) as u64, bytes);
            (self.next, self.end) = (index, index);
        }
        if self.held.contains_key(&index) {
            return;
        }
        if index > self.end {
            self.gaps.insert(self.end, SequenceGap { end: index, found_at: now, requested_at: None });
            self.stats.lost.add_many((index - self.end) as u64, bytes);
            self.has_new_gap = true;
        } else if index < self.end {
            self.forget_gaps(index, index + 1);
        }
        self.end = self.end.max(index + 1);
        if !is_repeat {
            self.clock.observe(timestamp, self.stats.latency, now);
        }
        let due = now.after(self.stats.latency.saturating_sub(self.clock.delay(timestamp, now)));
        self.held.insert(index, HeldPayload { due, payload });
        self.stats.unique.add(bytes);
    }

    /// The sender no longer has these packets, so stop asking for them.
    pub(super) fn handle_drop_request(&mut self, body: &[u8]) {
        let Some([first, last]) = leading_words(body) else { return };
        self.forget_gaps(self.numbering.index(first, self.end), self.numbering.index(last, self.end) + 1);
    }

    /// Removes `from..to` from the gaps.
    fn forget_gaps(&mut self, from: i64, to: i64) {
        while let Some((&start, &gap)) = self.gaps.range(..to).next_back().filter(|(_, gap)| from < gap.end.min(to)) {
            self.gaps.remove(&start);
            if to < gap.end {
                self.gaps.insert(to, gap);
            }
            if start < from {
                self.gaps.insert(start, SequenceGap { end: from, ..gap });
            }
        }
    }

    pub(super) fn handle_ackack(&mut self, number: u32, now: Now) {
        let Some(at) = self.unconfirmed.iter().position(|(sent, _)| *sent == number) else { return };
        let sample = now.since(self.unconfirmed[at].1);
        self.unconfirmed.drain(..=at);
        let smoothed = self.stats.round_trip;
        (self.stats.round_trip, self.variance) = if core::mem::replace(&mut self.has_round_trip, true) {
            ((smoothed * 7 + sample) / 8, (self.variance * 3 + smoothed.abs_diff(sample)) / 4)
        } else {
            (sample, sample / 2)
        };
    }

    /// The next payload that is due at `now`, or any without it. Packets missing before it are given up.
    pub(super) fn poll_payload(&mut self, now: Option<Now>) -> Option<Bytes> {
        let first = self.held.first_entry().filter(|first| now.is_none_or(|now| first.get().due <= now))?;
        let (index, HeldPayload { payload, .. }) = first.remove_entry();
        if index > self.next {
            self.stats.dropped.add_many((index - self.next) as u64, payload.len());
            self.forget_gaps(self.next, index);
        }
        self.next = index + 1;
        Some(payload)
    }

    pub(super) fn poll_transmit(&mut self, envelope: Envelope, now: Now, out: &mut Vec<u8>) {
        if self.has_new_gap || self.nak_at <= now {
            let list = self.due_losses(now);
            if !list.is_empty() {
                self.stats.naks += 1;
                return envelope.control(control::NAK, 0, &list, out);
            }
            (self.has_new_gap, self.nak_at) = (false, now.after(TICK));
        }
        if self.ack_due().is_some_and(|at| at <= now) {
            self.write_ack(envelope, now, out);
        }
    }

    /// Lists the gaps that are due for a request, as many as fit into a packet.
    fn due_losses(&mut self, now: Now) -> Vec<u32> {
        let (round_trip, mut list) = (self.stats.round_trip, Vec::new());
        for (start, gap) in &mut self.gaps {
            // Once the first retransmission is overdue, time is short and requests become more frequent.
            let is_overdue = now.since(gap.found_at) > round_trip;
            let interval = (round_trip / if is_overdue { 4 } else { 2 }).max(NAK_INTERVAL_MIN);
            if list.len() + 2 > self.nak_words_max {
                break;
            }
            if gap.requested_at.is_none_or(|at| now.since(at) >= interval) {
                gap.requested_at = Some(now);
                self.numbering.put_loss(&(*start..gap.end), &mut list);
            }
        }
        list
    }

    /// The first index that is still wanted, and the free space from there.
    fn progress(&self) -> (i64, usize) {
        let index = self.gaps.first_key_value().map_or(self.end, |(start, _)| *start);
        (index, SRT_WINDOW_PACKETS_MAX - (index - self.next) as usize)
    }

    fn ack_due(&self) -> Option<Now> {
        let (index, space, sent_at) = self.acked;
        if self.progress() != (index, space) {
            return Some(self.ack_at);
        }
        let timeout = self.stats.round_trip + self.variance * 4 + TICK;
        (!self.unconfirmed.is_empty()).then(|| sent_at.after(timeout))
    }

    fn write_ack(&mut self, envelope: Envelope, now: Now, out: &mut Vec<u8>) {
        let (index, space) = self.progress();
        self.ack_number = self.ack_number % i32::MAX as u32 + 1;
        (self.acked, self.ack_at) = ((index, space, now), now.after(TICK));
        if self.unconfirmed.len() == UNCONFIRMED_MAX {
            self.unconfirmed.pop_front();
        }
        self.unconfirmed.push_back((self.ack_number, now));
        self.stats.acks += 1;
        let [round_trip, variance] = [self.stats.round_trip, self.variance].map(|time| time.as_micros() as u32);
        let capacity = Some(self.arrivals.capacity().div_ceil(self.mtu)).filter(|packets| *packets > 0);
        let [packets, capacity, bytes] =
            [self.arrivals.packet_rate, capacity.unwrap_or(CAPACITY_ASSUMED), self.arrivals.byte_rate]
                .map(|rate| rate.min(i32::MAX as u64) as u32);
        let body = [self.numbering.sequence(index), round_trip, variance, space as u32, packets, capacity, bytes];
        envelope.control(control::ACK, self.ack_number, &body, out);
    }

    pub(super) fn next_timeout(&self) -> Option<Now> {
        let delivery = self.held.first_key_value().map(|(_, held)| held.due);
        let nak = (!self.gaps.is_empty()).then_some(self.nak_at);
        [delivery, nak, self.ack_due()].into_iter().flatten().min()
    }

    pub(super) fn stats(&self) -> SrtStats {
        let mut stats = SrtStats { window: self.progress().1 as u64, capacity: self.arrivals.capacity(), ..self.stats };
        self.held.values().for_each(|held| stats.buffered.add(held.payload.len()));
        if let Some(((_, first), (_, last))) = self.held.first_key_value().zip(self.held.last_key_value()) {
            stats.buffered_span = last.due.since(first.due);
        }
        stats
    }
}

impl PeerClock {
    /// How much longer than the fastest packets this one took.
    fn delay(&self, timestamp: u32, now: Now) -> Duration {
        Duration::from_micros(self.signed_delay(timestamp, now).max(0) as u64)
    }

    const fn signed_delay(&self, timestamp: u32, now: Now) -> i32 {
        (now.micros() as u32).wrapping_sub(self.offset).wrapping_sub(timestamp) as i32
    }

    fn observe(&mut self, timestamp: u32, latency: Duration, now: Now) {
        let delay = self.signed_delay(timestamp, now);
        if now.since(self.window_start) >= DRIFT_WINDOW {
            let least = core::mem::replace(&mut self.least_delay, i32::MAX);
            // If every packet of the window was too late for a repair, the route or the clock has changed.
            let step = if least as i64 > latency.as_micros() as i64 { least } else { least.min(DRIFT_STEP_MICROS) };
            if least != i32::MAX {
                self.offset = self.offset.wrapping_add(step as u32);
            }
            self.window_start = now;
        } else {
            self.least_delay = self.least_delay.min(delay);
        }
    }
}
