//! Tracks how often a publisher sends and detects when it has stalled.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use weft_proto::time::Now;

use crate::limits::VIDEO_STALL;

/// The shortest silence that counts as a stall.
const STALL_MIN: Duration = Duration::from_millis(500);

/// A publisher has stalled after this many of its usual intervals.
const STALL_INTERVALS: u32 = 3;

/// The longest silence that is tolerated, however rarely the publisher sends.
const STALL_MAX: Duration = Duration::from_secs(30);

/// The time allowed for the first unit. Aligning the tracks on one timeline takes 3.5 s if there are no readers.
const FIRST_UNIT: Duration = Duration::from_secs(10);

/// The usual interval is a peak that decays by 1/64 with each shorter interval. For a stream of 50 units per second
/// that arrives in one burst each second, it stays at about half a second or more.
const DECAY: u64 = 64;

/// A publisher's last activity and usual interval. Written by its session, read by other threads.
#[derive(Debug)]
pub(crate) struct StallDetector {
    stall_min: Duration,
    last_micros: AtomicU64,
    /// Zero until the first unit arrives.
    usual_micros: AtomicU64,
    /// The start of the current period without a stall.
    healthy_since_micros: AtomicU64,
}

impl StallDetector {
    /// Creates a detector for a publisher that has sent nothing yet.
    pub(crate) const fn begin(now: Now) -> Self {
        let [last_micros, healthy_since_micros] = [AtomicU64::new(now.micros()), AtomicU64::new(now.micros())];
        Self { stall_min: STALL_MIN, last_micros, usual_micros: AtomicU64::new(0), healthy_since_micros }
    }

    /// Like [`Self::begin`], for the video alone. It has [failed](Self::has_failed) after [`VIDEO_STALL`].
    pub(crate) fn for_video(now: Now) -> Self {
        Self { stall_min: VIDEO_STALL / 2, ..Self::begin(now) }
    }

    /// Whether the silence is twice as long as a stall. Another publisher that has not stalled has sent meanwhile.
    pub(crate) fn has_failed(&self, now: Now) -> bool {
        self.silent_for(now) > self.stall_after() * 2
    }

    /// Records that the publisher has sent something.
    pub(crate) fn note_activity(&self, now: Now) {
        let gap = micros(self.silent_for(now).min(self.stall_after()));
        let usual = self.usual_micros.load(Ordering::Relaxed);
        if usual == 0 || self.has_stalled(now) {
            self.healthy_since_micros.store(now.micros(), Ordering::Relaxed);
        }
        let usual = if usual == 0 { 1 } else { gap.max(usual - usual / DECAY) };
        self.usual_micros.store(usual, Ordering::Relaxed);
        self.last_micros.store(now.micros(), Ordering::Relaxed);
    }

    /// The time since the last activity.
    pub(crate) fn silent_for(&self, now: Now) -> Duration {
        now.since(Now::from_micros(self.last_micros.load(Ordering::Relaxed)))
    }

    /// How long the publisher has been sending without a stall.
    pub(crate) fn healthy_for(&self, now: Now) -> Duration {
        now.since(Now::from_micros(self.healthy_since_micros.load(Ordering::Relaxed)))
    }

    /// Whether the publisher has stopped sending.
    pub(crate) fn has_stalled(&self, now: Now) -> bool {
        self.silent_for(now) > self.stall_after()
    }

    fn stall_after(&self) -> Duration {
        match self.usual_micros.load(Ordering::Relaxed) {
            0 => FIRST_UNIT,
            usual => (Duration::from_micros(usual) * STALL_INTERVALS).clamp(self.stall_min, STALL_MAX),
        }
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(ms: u64) -> Now {
        Now::from_micros(ms * 1000)
    }

    /// A detector with activity at these times in milliseconds, and the last of them.
    fn sent(at: impl IntoIterator<Item = u64>) -> (StallDetector, u64) {
        let stall_detector = StallDetector::begin(ms(0));
        let last = at.into_iter().inspect(|at| stall_detector.note_activity(ms(*at))).last().unwrap();
        (stall_detector, last)
    }

    fn stalls_after(stall_detector: &StallDetector, last: u64) -> u64 {
        (0..60_000).find(|more| stall_detector.has_stalled(ms(last + more))).unwrap()
    }

    #[test]
    fn frequent_sender_stalls_after_500_ms() {
        let (stall_detector, last) = sent((0..100).map(|n| n * 40));
        assert_eq!(stalls_after(&stall_detector, last), 501);
    }

    #[test]
    fn slow_sender_gets_three_intervals() {
        let (stall_detector, last) = sent((1..20).map(|n| n * 1000));
        assert_eq!(stalls_after(&stall_detector, last), 3001);
        let (stall_detector, last) = sent((1..20).map(|n| n * 20_000));
        assert_eq!(stalls_after(&stall_detector, last), 30_001, "capped at 30 s");
    }

    #[test]
    fn gap_between_bursts_is_tolerated() {
        let (stall_detector, last) = sent((1..20).flat_map(|piece| (0..50).map(move |n| piece * 1000 + n / 10)));
        assert!(stalls_after(&stall_detector, last) > 1200, "{}", stalls_after(&stall_detector, last));
    }

    #[test]
    fn first_unit_gets_extra_time() {
        assert_eq!(stalls_after(&StallDetector::begin(ms(0)), 0), 10_001);
    }

    #[test]
    fn past_stall_does_not_inflate_timeout() {
        let (stall_detector, _) = sent((0..100).map(|n| n * 40));
        stall_detector.note_activity(ms(60_000));
        assert_eq!(stall_detector.healthy_for(ms(60_500)).as_millis(), 500);
        (1..100).for_each(|n| stall_detector.note_activity(ms(60_000 + n * 40)));
        assert!(stalls_after(&stall_detector, 60_000 + 99 * 40) <= 520);
    }
}
