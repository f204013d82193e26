//! Delivery rate estimation (draft-cheng-iccrg-delivery-rate-estimation). Pure.
//!
//! Each acknowledgement shows how much was delivered since its packet was sent. The rate is that amount divided by the
//! longer of the ACK interval and the send interval, so that neither ACK compression nor send bursts inflate it.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Packets sent within this interval share one `SendState`.
const COALESCE_WINDOW: Duration = Duration::from_micros(500);

/// Maximum number of send states: two seconds' worth.
const SEND_STATES_MAX: usize = 4096;

/// The delivery state at the time a packet was sent.
#[derive(Clone, Copy, Debug)]
struct SendState {
    at: Instant,
    /// Total bytes delivered, and the time of the last delivery.
    delivered: u64,
    delivered_at: Instant,
    /// Send time of the most recently acknowledged packet.
    first_at: Instant,
    limited: bool,
}

/// A rate sample from one batch of acknowledgements.
#[derive(Clone, Copy, Debug)]
pub(super) struct RateSample {
    /// Bytes acknowledged by this batch.
    pub(super) bytes: u64,
    delivered: u64,
    /// The interval over which the rate was measured.
    pub(super) interval: Duration,
    /// Whether the sender was application-limited.
    pub(super) limited: bool,
    /// The round-trip count.
    pub(super) round: u64,
    /// Whether this sample ends a round trip.
    pub(super) ends_round: bool,
}

impl RateSample {
    /// Returns the rate in bytes per second.
    pub(super) fn rate(&self) -> f64 {
        self.delivered as f64 / self.interval.as_secs_f64().max(1e-6)
    }
}

/// Tracks sent and acknowledged packets to produce rate samples.
#[derive(Clone, Debug)]
pub(super) struct DeliveryRateEstimator {
    sent: VecDeque<SendState>,
    delivered: u64,
    delivered_at: Instant,
    first_at: Instant,
    limited: bool,
    /// Whether nothing was in flight after the last batch of acknowledgements.
    idle: bool,
    /// Bytes acknowledged so far in the current batch.
    bytes: u64,
    latest: Option<(SendState, Instant)>,
    round: u64,
    /// The round trip ends when a packet sent at or after this delivered count is acknowledged.
    round_ends: u64,
}

impl DeliveryRateEstimator {
    pub(super) const fn new(now: Instant) -> Self {
        Self {
            sent: VecDeque::new(),
            delivered: 0,
            delivered_at: now,
            first_at: now,
            limited: true,
            idle: true,
            bytes: 0,
            latest: None,
            round: 0,
            round_ends: 0,
        }
    }

    pub(super) fn sent(&mut self, now: Instant) {
        if core::mem::take(&mut self.idle) {
            (self.delivered_at, self.first_at) = (now, now);
        } else if let Some(last) = self.sent.back()
            && last.delivered == self.delivered
            && now.saturating_duration_since(last.at) < COALESCE_WINDOW
        {
            return;
        }
        if self.sent.len() >= SEND_STATES_MAX {
            self.sent.pop_front();
        }
        let Self { delivered, delivered_at, first_at, limited, .. } = *self;
        self.sent.push_back(SendState { at: now, delivered, delivered_at, first_at, limited });
    }

    pub(super) fn acknowledged(&mut self, now: Instant, sent: Instant, bytes: u64) {
        self.delivered += bytes;
        self.delivered_at = now;
        self.bytes += bytes;
        let after = self.sent.partition_point(|noted| noted.at <= sent);
        let Some(noted) = after.checked_sub(1).and_then(|index| self.sent.get(index)) else { return };
        if self.latest.is_none_or(|(_, latest)| latest <= sent) {
            self.latest = Some((*noted, sent));
        }
    }

    /// Bytes that were acknowledged since the last sample.
    pub(super) const fn newly(&self) -> u64 {
        self.bytes
    }

    /// Takes a sample from the acknowledgements since the last call. `limited` means application-limited.
    pub(super) fn sample(&mut self, now: Instant, in_flight: u64, limited: bool) -> Option<RateSample> {
        self.idle = in_flight == 0;
        self.limited = limited;
        let bytes = core::mem::take(&mut self.bytes);
        let (noted, sent) = self.latest.take()?;
        while self.sent.get(1).is_some_and(|next| next.at <= noted.at) {
            self.sent.pop_front();
        }
        self.first_at = sent;
        let ends_round = noted.delivered >= self.round_ends;
        if ends_round {
            self.round += 1;
            self.round_ends = self.delivered;
        }
        let arriving = now.saturating_duration_since(noted.delivered_at);
        let leaving = sent.saturating_duration_since(noted.first_at);
        Some(RateSample {
            bytes,
            delivered: self.delivered - noted.delivered,
            interval: arriving.max(leaving),
            limited: noted.limited || limited,
            round: self.round,
            ends_round,
        })
    }
}
