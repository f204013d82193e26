//! Lowers a sender's rate to that of a link that is too slow for the stream.
//!
//! Such a link damages every frame. At the link's own rate the sender's queue fills instead, and the reader's cursor
//! skips whole frames. Loss alone is no sign of a slow link, because radio links lose packets at any rate; the round
//! trip must also show a standing queue.

use core::time::Duration;

use crate::time::Now;

/// The interval between decisions.
const PERIOD: Duration = Duration::from_secs(1);

/// A round trip that exceeds the shortest by this much shows a queue in the link.
const QUEUE_DELAY_MIN: Duration = Duration::from_millis(20);

/// The percentage of retransmissions that starts a limit, and the one that lowers an existing limit.
const ENTER_PERCENT: u64 = 15;
const LOWER_PERCENT: u64 = 3;

/// The limit as a percentage of the receiver's rate.
const BACK_OFF_PERCENT: u64 = 90;

/// The limit's first increase. It doubles while the link has no queue, so that a recovered link is soon used.
const GROWTH_PERCENT: u64 = 2;

/// The rate never falls below the wanted one divided by this.
const REDUCTION_MAX: u64 = 4;

#[derive(Default)]
pub(super) struct Congestion {
    /// In bytes per second.
    limit: Option<u64>,
    /// The last period was congested. One alone sets no limit, because it may have been a brief disturbance.
    was_congested: bool,
    /// The limit's last increase.
    growth_percent: u64,
    round_trip_min: Option<Duration>,
    period_start: Option<Now>,
    sent_bytes: u64,
    retransmitted_bytes: u64,
}

impl Congestion {
    /// The rate to use in place of `wanted`.
    pub(super) fn limit(&self, wanted: u64) -> u64 {
        self.limit.map_or(wanted, |limit| limit.clamp(wanted / REDUCTION_MAX, wanted))
    }

    pub(super) const fn count_sent(&mut self, bytes: u64, is_retransmission: bool) {
        self.sent_bytes += bytes;
        if is_retransmission {
            self.retransmitted_bytes += bytes;
        }
    }

    /// Records the time from a packet to its acknowledgement. The receiver's smoothed figure is no baseline: it starts
    /// as a guess, and a slow link has a queue before it settles.
    pub(super) fn note_round_trip(&mut self, sample: Duration) {
        self.round_trip_min = Some(self.round_trip_min.map_or(sample, |shortest| shortest.min(sample)));
    }

    /// Handles the receiver's round trip and rate. A rate of 0 is unknown.
    pub(super) fn handle_report(&mut self, round_trip: Duration, received: u64, wanted: u64, now: Now) {
        let elapsed = now.since(*self.period_start.get_or_insert(now));
        if elapsed < PERIOD || received == 0 {
            return;
        }
        let percent = if self.limit.is_some() { LOWER_PERCENT } else { ENTER_PERCENT };
        let is_lossy = self.retransmitted_bytes * 100 > self.sent_bytes * percent;
        let has_queue = self.round_trip_min.is_some_and(|shortest| round_trip >= shortest + QUEUE_DELAY_MIN);
        let is_congested = is_lossy && has_queue;
        if is_congested && (self.was_congested || self.limit.is_some()) {
            // libsrt measures only the last 16 packets, so its figure can be far off.
            let sent = self.sent_bytes * 1_000 / elapsed.as_millis() as u64;
            self.limit = Some(received.max(sent / 2).min(self.limit(wanted)) * BACK_OFF_PERCENT / 100);
            self.growth_percent = 0;
        } else if self.limit.is_some() {
            self.growth_percent =
                if has_queue { GROWTH_PERCENT } else { (self.growth_percent * 2).clamp(GROWTH_PERCENT, 100) };
            let grown = self.limit(wanted) * (100 + self.growth_percent) / 100;
            self.limit = Some(grown).filter(|grown| *grown < wanted);
        }
        self.was_congested = is_congested;
        (self.period_start, self.sent_bytes, self.retransmitted_bytes) = (Some(now), 0, 0);
    }
}
