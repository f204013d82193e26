//! A receiver's estimates of its rate and of the link's capacity, which acknowledgements carry (section 3.2.4).
//!
//! Encoders adapt their bitrate to the capacity. A sender transmits every 16th packet and its successor back to back
//! if it has both, so the slowest hop sets the time between their arrivals.

use core::time::Duration;

use super::packet::wire_bytes;
use crate::time::Now;

/// The period over which the rate is measured.
const RATE_PERIOD: Duration = Duration::from_millis(500);

/// The capacity is the median of this many pairs.
const PAIRS: usize = 16;

/// The first packet of a pair has a sequence number that is a multiple of this.
const PAIR_INTERVAL: u32 = 16;

/// Packets whose timestamps are no further apart than this were sent together.
const TOGETHER_MICROS: u64 = 200;

/// Packets that are read together show no gap. This caps the estimate at about 1 Gbit/s.
const GAP_MICROS_MIN: u64 = 10;

/// All sizes include the headers, and all rates are per second.
#[derive(Default)]
pub(super) struct ArrivalMeter {
    pub(super) packet_rate: u64,
    pub(super) byte_rate: u64,
    period_start: Option<Now>,
    packets: u64,
    bytes: u64,
    /// The sequence number, timestamp and arrival of the previous packet, if it starts a pair.
    pair_start: Option<(u32, u32, Now)>,
    /// The byte rates of the latest pairs.
    pair_rates: [u32; PAIRS],
    pairs: usize,
    median: u64,
}

impl ArrivalMeter {
    pub(super) fn add(&mut self, sequence: u32, timestamp: u32, is_repeat: bool, payload_bytes: usize, now: Now) {
        let bytes = wire_bytes(payload_bytes);
        self.measure_rate(bytes, now);
        let start = self.pair_start.take().filter(|(first, ..)| !is_repeat && first + 1 == sequence);
        if let Some((_, first_timestamp, first_arrived)) = start {
            let gap = (now.since(first_arrived).as_micros() as u64).max(GAP_MICROS_MIN);
            // Otherwise the gap is the sender's own.
            if u64::from(timestamp.wrapping_sub(first_timestamp)) <= TOGETHER_MICROS.max(gap / 2) {
                self.add_pair((bytes * 1_000_000 / gap) as u32);
            }
        }
        if !is_repeat && sequence.is_multiple_of(PAIR_INTERVAL) {
            self.pair_start = Some((sequence, timestamp, now));
        }
    }

    /// In bytes, or 0 if unknown. A sender that spaces all its packets shows only that the link carries its rate.
    pub(super) fn capacity(&self) -> u64 {
        self.median.max(self.byte_rate)
    }

    fn measure_rate(&mut self, bytes: u64, now: Now) {
        let elapsed = now.since(*self.period_start.get_or_insert(now));
        if elapsed >= RATE_PERIOD {
            let per_second = |count: u64| count * 1_000_000 / elapsed.as_micros() as u64;
            self.packet_rate = per_second(core::mem::take(&mut self.packets));
            self.byte_rate = per_second(core::mem::take(&mut self.bytes));
            self.period_start = Some(now);
        }
        self.packets += 1;
        self.bytes += bytes;
    }

    fn add_pair(&mut self, rate: u32) {
        self.pair_rates[self.pairs % PAIRS] = rate;
        self.pairs += 1;
        let mut rates = self.pair_rates;
        let known = &mut rates[..self.pairs.min(PAIRS)];
        self.median = (*known.select_nth_unstable((known.len() - 1) / 2).1).into();
    }
}
