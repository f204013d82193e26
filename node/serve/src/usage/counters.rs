//! Per-session traffic counters.

use std::sync::atomic::{AtomicU64, Ordering};

/// Traffic counters. Each protocol updates the ones that apply to it.
#[derive(Debug, Default)]
pub struct SessionCounters<T = AtomicU64> {
    /// Bytes read from the connection and from UDP.
    pub inbound_bytes: T,
    /// Bytes written to the connection and by UDP.
    pub outbound_bytes: T,
    /// RTP packets received.
    pub inbound_packets: T,
    /// RTP packets lost.
    pub inbound_lost: T,
    /// Packets that were not valid RTP.
    pub inbound_in_error: T,
    /// Interarrival jitter in ticks, the mean of the tracks, as the bits of an `f64`.
    pub inbound_jitter: T,
    /// RTCP packets received.
    pub inbound_rtcp: T,
    /// Packets on an RTCP channel that were not valid RTCP.
    pub inbound_rtcp_in_error: T,
    /// RTP packets sent.
    pub outbound_packets: T,
    /// Of these, retransmissions.
    pub outbound_repeated: T,
    /// Packets that the reader reports as lost.
    pub outbound_reported_lost: T,
    /// Units skipped because the reader was too slow.
    pub outbound_discarded: T,
    /// RTCP packets sent.
    pub outbound_rtcp: T,
}

impl SessionCounters {
    /// Adds to a counter.
    pub fn add(counter: &AtomicU64, count: usize) {
        counter.fetch_add(count as u64, Ordering::Relaxed);
    }

    /// The current values.
    pub fn snapshot(&self) -> SessionCounters<u64> {
        let get = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        SessionCounters {
            inbound_bytes: get(&self.inbound_bytes),
            outbound_bytes: get(&self.outbound_bytes),
            inbound_packets: get(&self.inbound_packets),
            inbound_lost: get(&self.inbound_lost),
            inbound_in_error: get(&self.inbound_in_error),
            inbound_jitter: get(&self.inbound_jitter),
            inbound_rtcp: get(&self.inbound_rtcp),
            inbound_rtcp_in_error: get(&self.inbound_rtcp_in_error),
            outbound_packets: get(&self.outbound_packets),
            outbound_repeated: get(&self.outbound_repeated),
            outbound_reported_lost: get(&self.outbound_reported_lost),
            outbound_discarded: get(&self.outbound_discarded),
            outbound_rtcp: get(&self.outbound_rtcp),
        }
    }

    /// Counts a received RTCP packet. One with no `items` counts as an error.
    pub fn saw_rtcp(&self, items: usize) {
        let counter = if items == 0 { &self.inbound_rtcp_in_error } else { &self.inbound_rtcp };
        Self::add(counter, 1);
    }
}

impl SessionCounters<u64> {
    /// Interarrival jitter in ticks.
    pub const fn jitter(&self) -> f64 {
        f64::from_bits(self.inbound_jitter)
    }
}
