//! The sending half: pacing, retransmission, dropping of late packets and key refresh (sections 4.6, 4.8 and 6.1.6).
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
use super::packet::{Envelope, Numbering, SrtPacketKind, control, leading_words};
use crate::limits::SRT_WINDOW_PACKETS_MAX;
use crate::time::Now;

/// Packets of one burst, unless a long queue needs more. 42 KB fit into a default socket buffer.
const BURST_PACKETS: usize = 32;

const BURST_INTERVAL: Duration = Duration::from_millis(2);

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

/// Queue capacity that is kept after a burst.
const CAPACITY_KEPT: usize = 128;

pub(super) struct SrtSender {
    numbering: Numbering,
    queued: VecDeque<Bytes>,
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
    burst_left: usize,
    next_burst_at: Now,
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
            queued: VecDeque::new(),
            flight: VecDeque::new(),
            first: 0,
            requested: VecDeque::new(),
            dropped_to: 0,
            gone: None,
            ackack: None,
            window: (agreement.peer_window as usize).min(SRT_WINDOW_PACKETS_MAX),
            burst_left: 0,
            next_burst_at: Now::default(),
            probe_at: None,
            early_until: agreement.peer_clock.1.after(EARLY_PERIOD),
            repeat_early_at: None,
            variance: round_trip / 2,
            refresh: KeyRefresh { slot: key_slot, lifetime: REFRESH_PACKETS, since: 0, pending: None },
            stats: SrtStats { latency, round_trip, ..SrtStats::default() },
        }
    }

    pub(super) fn push(&mut self, payload: Bytes) {
        self.queued.push_back(payload);
    }

    pub(super) fn is_backlogged(&self) -> bool {
        !self.queued.is_empty()
    }

    pub(super) const fn set_key_lifetime(&mut self, packets: i64) {
        self.refresh.lifetime = packets;
    }

    /// One past the last index sent.
    fn end(&self) -> i64 {
        self.first + self.flight.len() as i64
    }

    pub(super) fn handle_ack(&mut self, number: u32, body: &[u8]) {
        let Some([sequence]) = leading_words(body) else { return };
        let index = self.numbering.index(sequence, self.first);
        if index > self.end() {
            return;
        }
        self.stats.acks += 1;
        self.flight.drain(..(index - self.first).max(0) as usize);
        self.first = self.first.max(index);
        if self.flight.is_empty() && self.queued.is_empty() {
            self.flight.shrink_to(CAPACITY_KEPT);
            self.queued.shrink_to(CAPACITY_KEPT);
        }
        // A light acknowledgement has only the sequence number, and is not confirmed.
        let Some([_, round_trip, variance, space]) = leading_words(body) else { return };
        [self.stats.round_trip, self.variance] =
            [round_trip, variance].map(|micros| Duration::from_micros(micros.into()).min(ROUND_TRIP_MAX));
        // One packet may always be in flight, so that a lost window update cannot stall the connection.
        self.window = (space as usize).clamp(1, SRT_WINDOW_PACKETS_MAX);
        self.ackack = Some(number);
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
        if !self.has_sendable() {
            return None;
        }
        if self.next_burst_at <= now {
            self.burst_left = BURST_PACKETS.max((self.queued.len() + self.requested.len()) / 8);
            self.next_burst_at = now.after(BURST_INTERVAL);
        }
        self.burst_left = self.burst_left.checked_sub(1)?;
        while let Some(index) = self.requested.pop_front() {
            let Ok(at) = usize::try_from(index - self.first) else { continue };
            let packet = &mut self.flight[at];
            (packet.is_requested, packet.last_sent, packet.resends) = (false, now, packet.resends.saturating_add(1));
            self.stats.retransmitted.add(packet.payload.len());
            return Some(at);
        }
        let payload = self.queued.pop_front_if(|_| self.flight.len() < self.window)?;
        self.stats.unique.add(payload.len());
        self.probe_at = Some(now.after(self.stats.round_trip + self.variance * 4 + PROBE_MARGIN));
        let (first_sent, last_sent, key_slot) = (now, now, self.refresh.slot as u8);
        let packet =
            FlightPacket { payload, timestamp, first_sent, last_sent, resends: 0, is_requested: false, key_slot };
        self.flight.push_back(packet);
        Some(self.flight.len() - 1)
    }

    fn has_sendable(&self) -> bool {
        !self.requested.is_empty() || !self.queued.is_empty() && self.flight.len() < self.window
    }

    pub(super) fn next_timeout(&self) -> Option<Now> {
        let burst = self.has_sendable().then_some(self.next_burst_at);
        let probe = self.probe_at.filter(|_| !self.flight.is_empty());
        let key = self.refresh.pending.as_ref().map(|(_, at)| *at);
        [burst, probe, self.repeat_early_at, key, self.drop_at()].into_iter().flatten().min()
    }

    pub(super) fn stats(&self) -> SrtStats {
        let mut stats = SrtStats { in_flight: self.flight.len() as u64, window: self.window as u64, ..self.stats };
        let payloads = self.flight.iter().map(|packet| &packet.payload).chain(&self.queued);
        payloads.for_each(|payload| stats.buffered.add(payload.len()));
        if let Some((first, last)) = self.flight.front().zip(self.flight.back()) {
            stats.buffered_span = last.first_sent.since(first.first_sent);
        }
        stats
    }
}
