//! A sender's queue of new payloads, and the token bucket that all its data packets pass.
//!
//! The rate is the stream's own plus an overhead, so retransmissions can add no more than that overhead to the link.
//! An acknowledgement that shows the link to be empty refills the bucket. A short link therefore carries a keyframe
//! several times faster, and never has more than one burst in its queue.

use core::time::Duration;
use std::collections::VecDeque;

use bytes::Bytes;

use super::BandwidthOptions;
use super::congestion::Congestion;
use super::packet::{FULL_PACKET_BYTES, wire_bytes};
use super::stats::SrtStats;
use super::url::{BANDWIDTH_MAX, DEFAULT_OVERHEAD_PERCENT};
use crate::limits::SRT_WINDOW_PACKETS_MAX;
use crate::time::Now;
use crate::ts::PACKET_BYTES;

/// The lowest automatic rate, in bytes per second: 500 kbit/s.
const RATE_MIN: u64 = 62_500;

/// The size of the bucket, in milliseconds at the sending rate. An average frame fits, and so takes one system call.
const BURST_MILLIS: u64 = 40;

/// The smallest bucket, and the largest that fits a default socket buffer.
const BURST_BYTES: (u64, u64) = (8 * FULL_PACKET_BYTES, 48 * FULL_PACKET_BYTES);

/// At high rates the bucket holds at least this many milliseconds, because timers are no finer.
const BURST_MILLIS_MIN: u64 = 4;

/// The queue is full once it takes this long to send, or the latency if that is longer. Any keyframe takes less.
const QUEUE_MAX: Duration = Duration::from_secs(2);

/// Data queued this early is the cached group. It does not count against [`QUEUE_MAX`] while it shrinks.
const JOIN_PERIOD: Duration = Duration::from_secs(1);

/// The stream's rate is measured over this many slots of [`SLOT_MICROS`]: two seconds, the typical group.
const SLOTS: usize = 8;
const SLOT_MICROS: u64 = 250_000;

/// The first keyframe is taken to be the media of this long.
const MEASURED_MICROS_MIN: u64 = 1_000_000;

/// How far media time and real time may be apart before the one that lags is moved up.
const CLOCK_LAG_MICROS_MAX: u64 = 1_000_000;

/// Tokens per byte. A rate in bytes per second is then one in tokens per microsecond.
const TOKENS_PER_BYTE: i64 = 1_000_000;

/// Queue capacity that is kept after a burst.
pub(super) const CAPACITY_KEPT: usize = 128;

pub(super) struct Pacer {
    pub(super) options: BandwidthOptions,
    pub(super) congestion: Congestion,
    meter: Box<StreamMeter>,
    queue: VecDeque<QueuedPayload>,
    /// Including headers, as all sizes and rates here.
    queued_bytes: u64,
    /// The part of the queue that is left of the cached group.
    join_bytes: u64,
    join_until: Option<Now>,
    tokens: i64,
    filled_at: Now,
    /// The bucket ran empty. New payloads wait for half a burst, so that the sender does not wake for each packet.
    is_paused: bool,
}

struct QueuedPayload {
    payload: Bytes,
    queued_at: Now,
    /// The stream's rate at that time. A keyframe keeps it, even if the frames behind it are tiny.
    stream_rate: u32,
}

/// Measures a stream's rate over media time or real time, whichever is ahead: a cached group arrives all at once, and
/// some encoders' timestamps barely advance.
#[derive(Default)]
struct StreamMeter {
    slots: [u64; SLOTS],
    media_micros: u64,
    real_micros: u64,
    /// The newest decoding time, and when the last unit was added.
    newest: Option<(i64, Now)>,
    bytes_per_second: u32,
}

impl Pacer {
    pub(super) fn new() -> Self {
        Self {
            options: BandwidthOptions::default(),
            congestion: Congestion::default(),
            meter: Box::default(),
            queue: VecDeque::new(),
            queued_bytes: 0,
            join_bytes: 0,
            join_until: None,
            tokens: i64::MAX,
            filled_at: Now::default(),
            is_paused: false,
        }
    }

    /// Queues one unit, in payloads of at most `payload_bytes`.
    pub(super) fn push(&mut self, packets: &Bytes, payload_bytes: usize, dts_micros: i64, now: Now) {
        let (first, taken) = (self.queue.len(), self.fill_last_payload(packets, payload_bytes));
        let payload = |start: usize| packets.slice(start..packets.len().min(start + payload_bytes));
        let payloads = (taken..packets.len()).step_by(payload_bytes).map(payload);
        self.queue.extend(payloads.map(|payload| QueuedPayload { payload, queued_at: now, stream_rate: 0 }));
        let added: u64 = self.queue.range(first..).map(|queued| wire_bytes(queued.payload.len())).sum();
        let bytes = added + taken as u64;
        self.meter.add(bytes, dts_micros, now);
        self.queue.range_mut(first..).for_each(|queued| queued.stream_rate = self.meter.bytes_per_second);
        self.queued_bytes += bytes;
        if now < *self.join_until.get_or_insert(now.after(JOIN_PERIOD)) {
            self.join_bytes = self.queued_bytes;
        }
    }

    /// Moves the start of `packets` into the last queued payload, and returns how many bytes it took. A short datagram
    /// would end a GSO send, so audio and the frame behind it would need two.
    fn fill_last_payload(&mut self, packets: &[u8], payload_bytes: usize) -> usize {
        let has_space = |payload: &Bytes| payload.len() < payload_bytes && payload.len().is_multiple_of(PACKET_BYTES);
        let Some(last) = self.queue.back_mut().filter(|last| has_space(&last.payload)) else { return 0 };
        let taken = packets.len().min(payload_bytes - last.payload.len());
        last.payload = [&last.payload, &packets[..taken]].concat().into();
        taken
    }

    /// Takes the next payload, with the time when it was queued, if the bucket allows it.
    pub(super) fn pop(&mut self, now: Now) -> Option<(Bytes, Now)> {
        self.refill(now);
        self.next_payload_at().filter(|at| *at <= now)?;
        let QueuedPayload { payload, queued_at, .. } = self.queue.pop_front()?;
        self.queued_bytes -= wire_bytes(payload.len());
        self.join_bytes = self.join_bytes.min(self.queued_bytes);
        self.is_paused = false;
        self.spend(payload.len(), false);
        if self.queue.is_empty() {
            self.queue.shrink_to(CAPACITY_KEPT);
        }
        Some((payload, queued_at))
    }

    /// Pays for a retransmission, if the bucket allows it.
    pub(super) fn admit_retransmission(&mut self, payload_bytes: usize, now: Now) -> bool {
        self.refill(now);
        let is_admitted = self.next_retransmission_at() <= now;
        if is_admitted {
            self.spend(payload_bytes, true);
        }
        is_admitted
    }

    /// When the next payload may leave; `None` if there is none.
    pub(super) fn next_payload_at(&self) -> Option<Now> {
        let wanted = if self.is_paused { self.queued_bytes.min(self.burst_bytes() / 2) } else { 1 };
        self.has_queued().then(|| self.time_of_level(wanted as i64))
    }

    /// A retransmission is urgent, so it may borrow half a burst.
    pub(super) fn next_retransmission_at(&self) -> Now {
        self.time_of_level(-(self.burst_bytes() as i64) / 2)
    }

    /// The link holds no more than the unacknowledged packets, so it has space for the rest of a burst.
    pub(super) fn handle_ack(&mut self, in_flight: usize) {
        let space = self.burst_bytes().saturating_sub(in_flight as u64 * FULL_PACKET_BYTES);
        if space > 0 && self.options.max.is_none() {
            self.tokens = self.tokens.max(space as i64 * TOKENS_PER_BYTE);
        }
    }

    pub(super) fn has_queued(&self) -> bool {
        !self.queue.is_empty()
    }

    pub(super) fn is_full(&self, latency: Duration) -> bool {
        self.queue.len() >= SRT_WINDOW_PACKETS_MAX
            || self.time_to_send(self.queued_bytes - self.join_bytes) > QUEUE_MAX.max(latency)
    }

    /// Adds the queue and the rate to a sender's statistics.
    pub(super) fn report(&self, stats: &mut SrtStats) {
        self.queue.iter().for_each(|queued| stats.buffered.add(queued.payload.len()));
        stats.queued_span = self.time_to_send(self.queued_bytes);
        stats.rate_limit = self.rate();
        stats.send_period = self.time_to_send(FULL_PACKET_BYTES);
    }

    /// The rate that the stream needs, with the overhead, in bytes per second.
    pub(super) fn wanted_rate(&self) -> u64 {
        let stream = self.queue.front().map_or(0, |next| next.stream_rate).max(self.meter.bytes_per_second);
        let percent = 100 + self.options.overhead_percent.unwrap_or(DEFAULT_OVERHEAD_PERCENT);
        (u64::from(stream) * u64::from(percent) / 100).clamp(RATE_MIN, BANDWIDTH_MAX.into())
    }

    fn rate(&self) -> u64 {
        self.options.max.map_or_else(|| self.congestion.limit(self.wanted_rate()), u64::from).max(1)
    }

    fn burst_bytes(&self) -> u64 {
        let per_milli = self.rate() / 1_000;
        (per_milli * BURST_MILLIS).clamp(BURST_BYTES.0, BURST_BYTES.1).max(per_milli * BURST_MILLIS_MIN)
    }

    fn time_to_send(&self, bytes: u64) -> Duration {
        Duration::from_micros(bytes * 1_000_000 / self.rate())
    }

    /// When the bucket will hold this many bytes.
    fn time_of_level(&self, bytes: i64) -> Now {
        let missing = (bytes * TOKENS_PER_BYTE).saturating_sub(self.tokens).max(0);
        self.filled_at.after(Duration::from_micros(missing.cast_unsigned().div_ceil(self.rate())))
    }

    fn refill(&mut self, now: Now) {
        let earned = now.micros().saturating_sub(self.filled_at.micros()).saturating_mul(self.rate());
        self.tokens = self.tokens.saturating_add_unsigned(earned).min(self.burst_bytes() as i64 * TOKENS_PER_BYTE);
        self.filled_at = now;
    }

    fn spend(&mut self, payload_bytes: usize, is_retransmission: bool) {
        let bytes = wire_bytes(payload_bytes);
        self.tokens -= bytes as i64 * TOKENS_PER_BYTE;
        self.is_paused |= self.tokens < TOKENS_PER_BYTE;
        self.congestion.count_sent(bytes, is_retransmission);
    }
}

impl StreamMeter {
    fn add(&mut self, bytes: u64, dts_micros: i64, now: Now) {
        let before = self.elapsed_micros() / SLOT_MICROS;
        self.advance(dts_micros, now);
        let elapsed = self.elapsed_micros();
        let slot = &mut self.slots[(elapsed / SLOT_MICROS) as usize % SLOTS];
        *slot = bytes + if elapsed / SLOT_MICROS == before { *slot } else { 0 };
        let window = (SLOTS as u64 - 1) * SLOT_MICROS + elapsed % SLOT_MICROS;
        let rate =
            self.slots.iter().sum::<u64>().saturating_mul(1_000_000) / elapsed.clamp(MEASURED_MICROS_MIN, window);
        self.bytes_per_second = u32::try_from(rate).unwrap_or(u32::MAX);
    }

    /// Advances by one slot at most. A gap, as after skipped frames, says nothing about the rate.
    fn advance(&mut self, dts_micros: i64, now: Now) {
        let (newest_dts, added_at) = self.newest.unwrap_or((dts_micros, now));
        let step = dts_micros.saturating_sub(newest_dts);
        // A track may lag the others by seconds. A larger step back is a new timeline.
        let is_lagging = (-10_000_000..0).contains(&step);
        self.newest = Some((if is_lagging { newest_dts } else { dts_micros }, now));
        let earliest = self.elapsed_micros().saturating_sub(CLOCK_LAG_MICROS_MAX);
        self.media_micros = self.media_micros.max(earliest) + step.clamp(0, SLOT_MICROS as i64).cast_unsigned();
        self.real_micros = self.real_micros.max(earliest) + (now.since(added_at).as_micros() as u64).min(SLOT_MICROS);
    }

    fn elapsed_micros(&self) -> u64 {
        self.media_micros.max(self.real_micros)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queued_units_share_payloads() {
        let (mut pacer, now) = (Pacer::new(), Now::default());
        let units = [(1, 2), (2, 1), (3, 13)].map(|(byte, packets)| Bytes::from(vec![byte; packets * PACKET_BYTES]));
        units.iter().for_each(|unit| pacer.push(unit, 7 * PACKET_BYTES, 0, now));
        let payloads: Vec<Bytes> = std::iter::from_fn(|| Some(pacer.pop(now)?.0)).collect();
        assert_eq!(payloads.iter().map(|payload| payload.len() / PACKET_BYTES).collect::<Vec<_>>(), [7, 7, 2]);
        assert_eq!(payloads.concat(), units.concat());
        assert_eq!(pacer.queued_bytes, 0);
    }
}
