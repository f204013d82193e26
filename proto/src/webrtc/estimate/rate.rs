//! Bits per second from what goes on on the link: more each second while nothing waits, less at once where a queue
//! grows (draft-ietf-rmcat-gcc-02 section 5.5).

use core::time::Duration;

use super::delay::BandwidthUsage;
use super::{LEAST, NEAR, is_near};
use crate::time::Now;

/// Where a queue grows, that part of what the link carries is sent: the rest empties the queue.
const LESS: f64 = 0.85;

/// Growth a second, as the draft has it.
const MORE: f64 = 1.08;

/// The same where it is not known what the link carries, and nothing has waited for so long: what was narrow is wide
/// again. The draft leaves that to probes of padding, which this end does not send.
const MORE_UNKNOWN: f64 = 1.5;
const UNKNOWN_AFTER: Duration = Duration::from_secs(8);

/// The estimate is not raised beyond so much of what was delivered: nothing is known about more.
const PROVEN: f64 = 1.5;

/// Bits of a packet by which it grows in each time of response near to what the link has carried, if that is less, and
/// how long the other end takes to respond beside the round trip.
const PACKET_BITS: f64 = 9600.0;
const RESPONSE: Duration = Duration::from_millis(100);

/// What a new measurement of what the link carries counts beside those before: few are of the same queue.
const FRESH: f64 = 0.3;

/// What is known when feedback has come; rates are in bits per second.
#[derive(Clone, Copy, Debug)]
pub(super) struct RateControlInput {
    pub(super) usage: BandwidthUsage,
    /// What was delivered lately.
    pub(super) delivered: Option<f64>,
    /// What the link carries, if something waits.
    pub(super) carried: Option<f64>,
    pub(super) round_trip: Duration,
}

/// See the module.
#[derive(Clone, Debug)]
pub(super) struct AimdRateControl {
    bits: f64,
    updated: Option<Now>,
    lessened: Option<Now>,
    /// What the link has carried when something waited.
    capacity: Option<f64>,
    /// Both as they were before it was lessened the last time.
    before: Option<(f64, Option<f64>)>,
}

impl AimdRateControl {
    pub(super) const fn new(start: f64) -> Self {
        Self { bits: start, updated: None, lessened: None, capacity: None, before: None }
    }

    pub(super) const fn bits(&self) -> f64 {
        self.bits
    }

    /// Says whether less is sent from now on.
    pub(super) fn update(&mut self, input: &RateControlInput, now: Now) -> bool {
        let passed = self.updated.replace(now).map_or(Duration::ZERO, |before| now.since(before));
        match input.usage {
            BandwidthUsage::Over => return self.lessen(input, now),
            // The queue shrinks: let it.
            BandwidthUsage::Under => {}
            BandwidthUsage::Normal => self.grow(input, passed.min(Duration::from_secs(1)), now),
            BandwidthUsage::Mistaken => self.take_back(),
        }
        false
    }

    fn lessen(&mut self, input: &RateControlInput, now: Now) -> bool {
        // What was sent since the last time is not to be seen before.
        let is_early = self.lessened.is_some_and(|last| now.since(last) < input.round_trip);
        let Some(carried) = input.carried.filter(|_| !is_early) else { return false };
        self.before = Some((self.bits, self.capacity));
        self.bits = self.bits.min(LESS * carried).max(LEAST as f64);
        self.lessened = Some(now);
        self.capacity = Some(match self.capacity {
            Some(before) if (carried - before).abs() < 2.0 * NEAR * before => before + FRESH * (carried - before),
            _ => carried,
        });
        true
    }

    /// The last time that it was lessened was a mistake.
    fn take_back(&mut self) {
        if let Some((bits, capacity)) = self.before.take() {
            (self.bits, self.capacity) = (self.bits.max(bits), capacity);
        }
    }

    fn grow(&mut self, input: &RateControlInput, passed: Duration, now: Now) {
        let Some(delivered) = input.delivered else { return };
        let most = PROVEN * delivered;
        if self.bits >= most {
            return;
        }
        let is_near = is_near(&mut self.capacity, delivered);
        let passed = passed.as_secs_f64();
        let is_long_ago = self.lessened.is_none_or(|last| now.since(last) > UNKNOWN_AFTER);
        let more = if self.capacity.is_none() && is_long_ago { MORE_UNKNOWN } else { MORE };
        let mut grown = self.bits * more.powf(passed);
        if is_near {
            let response = (input.round_trip + RESPONSE).as_secs_f64();
            grown = grown.min(self.bits + PACKET_BITS / response * passed);
        }
        self.bits = grown.min(most);
    }
}
