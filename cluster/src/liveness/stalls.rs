//! Decides whether a process keeps stalling: whether it loses over a tenth of its time in many pauses.

use std::time::Duration;

use weft_proto::time::Now;

/// The lost time from which it is stalling. That lasts until all of it is forgotten.
const LOST_MAX: Duration = Duration::from_secs(2);

/// A pause counts for at most this much, so that a few long ones are not enough.
const PAUSE_MAX: Duration = Duration::from_millis(300);

/// Lost time is forgotten this many times slower than time passes.
const FORGET_DIVISOR: u32 = 10;

#[derive(Clone, Copy, Debug)]
pub(super) struct StallMeter {
    /// The lost time at the end of the last pause.
    lost: Duration,
    last_pause: Now,
    has_reached_max: bool,
}

impl StallMeter {
    pub(super) const fn new(now: Now) -> Self {
        Self { lost: Duration::ZERO, last_pause: now, has_reached_max: false }
    }

    /// Records a pause that has just ended.
    pub(super) fn paused(&mut self, pause: Duration, now: Now) {
        let lost = (self.lost(now) + pause.min(PAUSE_MAX)).min(LOST_MAX);
        *self = Self { lost, last_pause: now, has_reached_max: self.is_stalling(now) || lost == LOST_MAX };
    }

    pub(super) fn is_stalling(&self, now: Now) -> bool {
        self.has_reached_max && !self.lost(now).is_zero()
    }

    fn lost(&self, now: Now) -> Duration {
        self.lost.saturating_sub(now.since(self.last_pause) / FORGET_DIVISOR)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Now {
        Now::default().after(Duration::from_millis(millis))
    }

    /// Returns the meter after `count` pauses, one in each period.
    fn after(count: u64, pause: u64, period: u64) -> StallMeter {
        let mut meter = StallMeter::new(at(0));
        (1..=count).for_each(|number| meter.paused(Duration::from_millis(pause), at(number * period)));
        meter
    }

    #[test]
    fn rare_or_few_pauses_are_not_stalling() {
        assert!(!after(1000, 150, 2000).is_stalling(at(2_000_000)));
        assert!(!after(5, 60_000, 61_000).is_stalling(at(305_000)));
    }

    #[test]
    fn stalling_lasts_through_short_calms() {
        let mut meter = after(20, 200, 600);
        assert!(meter.is_stalling(at(12_000)));
        meter.paused(Duration::from_millis(200), at(27_000));
        assert_eq!([27_000, 33_000, 34_000].map(|millis| meter.is_stalling(at(millis))), [true, true, false]);
    }
}
