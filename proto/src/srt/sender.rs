//! The sending half: retransmission, dropping of late packets and key refresh (sections 4.6, 4.8 and 6.1.6).
//!
//! It keeps references to the payloads. Headers and encryption are produced at each transmission.

use core::ops::Range;
use core::time::Duration;
use std::collections::VecDeque;

use bytes::Bytes;

use super::SrtStats;
use super::connection::Agreement;
use super::handshake::KMREQ;
use super::keys::{REFRESH_PACKETS, SrtKeys};
use super::pacer::{CAPACITY_KEPT, Pacer};
use super::packet::{Envelope, Numbering, SrtPacketKind, control, leading_words};
use crate::limits::SRT_WINDOW_PACKETS_MAX;
use crate::time::Now;

/// Minimum time between two retransmissions of one packet.
const RESEND_INTERVAL_MIN: Duration = Duration::from_millis(10);

/// Added to the round trip before an unacknowledged last packet is sent again. It covers the receiver's ACK timer.
const PROBE_MARGIN: Duration = Duration::from_millis(30);

/// libsrt does not repeat a request this early in a connection, which is when a reader receives the cached group.
const EARLY_PERIOD: Duration = Duration::from_millis(300);

/// Packets are kept for at least this long, as in libsrt.
const KEEP_MIN: Duration = Duration::from_secs(1);

/// The largest round trip that a receiver is believed.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(10);

/// The part of the latency that is always left for repairs, unless [`REPAIR_ROUND_TRIPS`] need more.
const REPAIR_TIME_MIN: Duration = Duration::from_secs(1);
const REPAIR_ROUND_TRIPS: u32 = 4;

pub(super) struct SrtSender {
    numbering: Numbering,
    pub(super) pacer: Pacer,
    /// Sent and not acknowledged, starting at the index `first`.
    flight: VecDeque<FlightPacket>,
    first: i64,
    /// Indexes to retransmit.
    requested: VecDeque<i64>,
    /// One past the last index that was dropped without an acknowledgement.
    dropped_to: i64,
    /// Requested packets that are gone.
    gone: Option<Range<i64>>,
    ackack: Option<u32>,
    window: usize,
    /// The time in the newest packet's timestamp.
    stamped_at: Now,
    /// The last poll, if packets were in flight then.
    busy_since: Option<Now>,
    /// When to repeat the last packet, whose loss no later packet would reveal.
    probe_at: Option<Now>,
    /// The end of [`EARLY_PERIOD`].
    early_until: Now,
    /// When to repeat the early packets that are still unacknowledged. Only set on a link that has lost some.
    repeat_early_at: Option<Now>,
    variance: Duration,
    refresh: KeyRefresh,
    stats: SrtStats,
}

struct FlightPacket {
    payload: Bytes,
    timestamp: u32,
    first_sent: Now,
    last_sent: Now,
    resends: u8,
    is_requested: bool,
    key_slot: u8,
}

/// A new key is announced until the receiver echoes it, and used from then on.
struct KeyRefresh {
    slot: usize,
    lifetime: i64,
    /// The index of the first packet with the current key.
    since: i64,
    /// The announcement, and when to send it next.
    pending: Option<(Vec<u8>, Now)>,
}

impl SrtSender {
    pub(super) fn new(agreement: &Agreement, key_slot: usize) -> Self {
        let (latency, round_trip) = (agreement.latencies.sending, Duration::from_millis(100));
        Self {
            numbering: agreement.numbering(),
            pacer: Pacer::new(),
            flight: VecDeque::new(),
            first: 0,
            requested: VecDeque::new(),
            dropped_to: 0,
            gone: None,
            ackack: None,
            window: (agreement.peer_window as usize).min(SRT_WINDOW_PACKETS_MAX),
            stamped_at: Now::default(),
            busy_since: None,
            probe_at: None,
            early_until: agreement.peer_clock.1.after(EARLY_PERIOD),
            repeat_early_at: None,
            variance: round_trip / 2,
            refresh: KeyRefresh { slot: key_slot, lifetime: REFRESH_PACKETS, since: 0, pending: None },
            stats: SrtStats { latency, round_trip, mtu: agreement.mtu, ..SrtStats::default() },
        }
    }

    pub(super) fn is_backlogged(&self) -> bool {
        self.pacer.is_full(self.stats.latency)
    }

    pub(super) const fn set_key_lifetime(&mut self, packets: i64) {
        self.refresh.lifetime = packets;
    }

    /// One past the last index sent.
    fn end(&self) -> i64 {
        self.first + self.flight.len() as i64
    }

    pub(super) fn handle_ack(&mut self, number: u32, body: &[u8], now: Now) {
        let Some([sequence]) = leading_words(body) else { return };
        let index = self.numbering.index(sequence, self.first);
        if index > self.end() {
            return;
        }
        self.stats.acks += 1;
        for packet in self.flight.drain(..(index - self.first).max(0) as usize) {
            let age = now.since(packet.first_sent);
            self.pacer.congestion.note_round_trip(age);
            // The receiver has passed over a packet that it still asked for.
            if packet.is_requested && age >= self.stats.latency {
                self.stats.dropped.add(packet.payload.len());
            }
        }
        self.first = self.first.max(index);
        self.pacer.handle_ack(self.flight.len());
        if self.flight.is_empty() && !self.pacer.has_queued() {
            self.flight.shrink_to(CAPACITY_KEPT);
        }
        // A light acknowledgement has only the sequence number, and is not confirmed.
        let Some([_, round_trip, variance, space]) = leading_words(body) else { return };
        [self.stats.round_trip, self.variance] =
            [round_trip, variance].map(|micros| Duration::from_micros(micros.into()).min(ROUND_TRIP_MAX));
        // One packet may always be in flight, so that a lost window update cannot stall the connection.
        self.window = (space as usize).clamp(1, SRT_WINDOW_PACKETS_MAX);
        self.ackack = Some(number);
        let Some([.., capacity, received]) = leading_words::<7>(body) else { return };
        self.stats.capacity = u64::from(capacity) * u64::from(self.stats.mtu);
        let wanted = self.pacer.wanted_rate();
        self.pacer.congestion.handle_report(self.stats.round_trip, received.into(), wanted, now);
    }

    pub(super) fn handle_nak(&mut self, body: &[u8], now: Now) {
        self.stats.naks += 1;
        let (SrtStats { round_trip, latency, .. }, end) = (self.stats, self.end());
        if self.repeat_early_at.is_none() {
            self.schedule_early_repeat(now);
        }
        // An honest list names no packet twice, which bounds the work for any list.
        let mut budget = self.flight.len();
        for lost in self.numbering.losses(body, self.first) {
            // libsrt also discards the packets of a drop request that it has, so never name acknowledged ones.
            let dropped_to = lost.end.min(self.dropped_to);
            if lost.start.max(0) < dropped_to {
                let start = self.gone.as_ref().map_or(lost.start, |gone| gone.start.min(lost.start));
                self.gone = Some(start..dropped_to);
            }
            for index in (lost.start.max(self.first)..lost.end.min(end)).take(budget) {
                budget -= 1;
                let packet = &mut self.flight[(index - self.first) as usize];
                // Requests sent before the first retransmission could arrive are ignored. If that one is lost too,
                // time is short, so the second is sent twice and a few more follow quickly.
                let wait = match packet.resends {
                    0 => Duration::ZERO,
                    2..=5 => (round_trip / 4).max(RESEND_INTERVAL_MIN),
                    _ => (round_trip * 7 / 8).min(latency / 3).max(RESEND_INTERVAL_MIN),
                };
                if !packet.is_requested && now.since(packet.last_sent) >= wait {
                    if packet.resends == 0 {
                        self.stats.lost.add(packet.payload.len());
                    }
                    packet.is_requested = true;
                    self.requested.extend(core::iter::repeat_n(index, if packet.resends == 1 { 2 } else { 1 }));
                }
            }
        }
    }

    /// Waits for the acknowledgement of a retransmission sent now, unless another one would then come too late.
    fn schedule_early_repeat(&mut self, now: Now) {
        let at = now.after(self.stats.round_trip + PROBE_MARGIN);
        let oldest = self.flight.front().map(|packet| packet.first_sent).filter(|sent| *sent < self.early_until);
        self.repeat_early_at = oldest.filter(|sent| at < sent.after(self.stats.latency)).map(|_| at);
    }

    /// Acknowledgements stop at the first missing packet, so any packet after it may be missing too.
    fn repeat_early_packets(&mut self, now: Now) {
        let early = self.flight.iter_mut().take_while(|packet| packet.first_sent < self.early_until);
        for (index, packet) in (self.first..).zip(early) {
            if !packet.is_requested && now.since(packet.last_sent) >= self.stats.round_trip {
                packet.is_requested = true;
                self.requested.push_back(index);
            }
        }
        self.schedule_early_repeat(now);
    }

    pub(super) fn handle_key_response(&mut self, body: &[u8]) {
        self.stats.keys_received += 1;
        if self.refresh.pending.take_if(|(message, _)| message == body).is_some() {
            self.refresh.slot ^= 1;
            self.refresh.since = self.end();
        }
    }

    pub(super) fn poll_transmit(
        &mut self,
        envelope: Envelope,
        mut keys: Option<&mut SrtKeys>,
        now: Now,
        out: &mut Vec<u8>,
    ) {
        self.stats.busy += self.busy_since.map_or(Duration::ZERO, |since| now.since(since));
        self.busy_since = (!self.flight.is_empty()).then_some(now);
        if let Some(number) = self.ackack.take() {
            return envelope.control(control::ACKACK, number, &[], out);
        }
        if let Some(gone) = self.gone.take() {
            let range = [gone.start, gone.end - 1].map(|index| self.numbering.sequence(index));
            return envelope.control(control::DROP_REQUEST, 0, &range, out);
        }
        if keys.as_deref_mut().is_some_and(|keys| self.announce_key(envelope, keys, now, out)) {
            return;
        }
        self.drop_late(now);
        let Some(at) = self.next_packet(envelope.timestamp, now) else { return };
        let (packet, index) = (&self.flight[at], self.first + at as i64);
        let (sequence, message) = (self.numbering.sequence(index), Numbering::message(index));
        let key = if keys.is_some() { packet.key_slot + 1 } else { 0 };
        let kind = SrtPacketKind::Data { sequence, message, key, is_retransmitted: packet.resends > 0 };
        Envelope { timestamp: packet.timestamp, ..envelope }.header(kind, out);
        let start = out.len();
        out.extend_from_slice(&packet.payload);
        if let Some(keys) = keys {
            keys.apply(packet.key_slot.into(), sequence, &mut out[start..]);
        }
        self.stats.total.add(packet.payload.len());
    }

    /// Returns whether it wrote an announcement.
    fn announce_key(&mut self, envelope: Envelope, keys: &mut SrtKeys, now: Now, out: &mut Vec<u8>) -> bool {
        let KeyRefresh { slot, lifetime, since, .. } = self.refresh;
        // The other slot is free once no packet in flight uses it.
        if self.refresh.pending.is_none() && self.end() - since >= lifetime && self.first >= since {
            keys.renew(slot ^ 1);
            self.refresh.pending = Some((keys.message(), now));
        }
        let Some((message, at)) = self.refresh.pending.as_mut().filter(|(_, at)| *at <= now) else { return false };
        *at = now.after(self.stats.round_trip * 2 + PROBE_MARGIN);
        envelope.header(SrtPacketKind::Control { kind: control::EXTENSION, subtype: KMREQ, info: 0 }, out);
        out.extend_from_slice(message);
        self.stats.keys_sent += 1;
        true
    }

    /// When the oldest packet in flight is of no more use to the receiver.
    fn drop_at(&self) -> Option<Now> {
        let keep = (self.stats.latency * 5 / 4 + self.stats.round_trip).max(KEEP_MIN);
        Some(self.flight.front()?.first_sent.after(keep))
    }

    fn drop_late(&mut self, now: Now) {
        while self.drop_at().is_some_and(|at| at <= now) {
            self.stats.dropped.add(self.flight.pop_front().map_or(0, |packet| packet.payload.len()));
            self.first += 1;
            self.dropped_to = self.first;
        }
    }

    /// Chooses the packet to send now, and returns its place in `flight`. Retransmissions go first.
    fn next_packet(&mut self, timestamp: u32, now: Now) -> Option<usize> {
        if self.probe_at.take_if(|at| *at <= now).is_some() && !self.flight.is_empty() {
            self.requested.push_back(self.end() - 1);
        }
        if self.repeat_early_at.is_some_and(|at| at <= now) {
            self.repeat_early_packets(now);
        }
        while let Some(index) = self.requested.front() {
            let Ok(at) = usize::try_from(index - self.first) else {
                self.requested.pop_front();
                continue;
            };
            let packet = &mut self.flight[at];
            if !self.pacer.admit_retransmission(packet.payload.len(), now) {
                return None;
            }
            self.requested.pop_front();
            (packet.is_requested, packet.last_sent, packet.resends) = (false, now, packet.resends.saturating_add(1));
            self.stats.retransmitted.add(packet.payload.len());
            return Some(at);
        }
        if self.flight.len() >= self.window {
            return None;
        }
        let (payload, queued_at) = self.pacer.pop(now)?;
        let timestamp = timestamp.wrapping_sub(self.backdate(queued_at, now).as_micros() as u32);
        self.stats.unique.add(payload.len());
        self.probe_at = Some(now.after(self.stats.round_trip + self.variance * 4 + PROBE_MARGIN));
        let (first_sent, last_sent, key_slot) = (now, now, self.refresh.slot as u8);
        let packet =
            FlightPacket { payload, timestamp, first_sent, last_sent, resends: 0, is_requested: false, key_slot };
        self.flight.push_back(packet);
        Some(self.flight.len() - 1)
    }

    /// How much earlier than `now` a new packet is stamped.
    ///
    /// A packet is stamped as it leaves, or its time in the queue would be missing for repairs. Only latency that
    /// repairs do not need hides that time. The receiver then plays on while an outage is being repaired.
    fn backdate(&mut self, queued_at: Now, now: Now) -> Duration {
        let spare = self.stats.latency.saturating_sub(REPAIR_TIME_MIN.max(self.stats.round_trip * REPAIR_ROUND_TRIPS));
        let by = now.since(queued_at.max(self.stamped_at)).min(spare);
        self.stamped_at = Now::from_micros(now.micros() - by.as_micros() as u64);
        by
    }

    pub(super) fn next_timeout(&self) -> Option<Now> {
        let data = if self.requested.is_empty() {
            self.pacer.next_payload_at().filter(|_| self.flight.len() < self.window)
        } else {
            Some(self.pacer.next_retransmission_at())
        };
        let probe = self.probe_at.filter(|_| !self.flight.is_empty());
        let key = self.refresh.pending.as_ref().map(|(_, at)| *at);
        [data, probe, self.repeat_early_at, key, self.drop_at()].into_iter().flatten().min()
    }

    pub(super) fn stats(&self) -> SrtStats {
        let mut stats = SrtStats { in_flight: self.flight.len() as u64, window: self.window as u64, ..self.stats };
        self.flight.iter().for_each(|packet| stats.buffered.add(packet.payload.len()));
        self.pacer.report(&mut stats);
        let in_flight = self.flight.front().zip(self.flight.back());
        let flight_span = in_flight.map_or(Duration::ZERO, |(first, last)| last.first_sent.since(first.first_sent));
        stats.buffered_span = flight_span + stats.queued_span;
        stats
    }
}
