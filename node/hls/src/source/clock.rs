//! Paces units by their timestamps, because segments arrive in bursts. Performs no I/O.

use std::time::Duration;

use weft_proto::time::Now;

/// If a unit is later than this, the clock is re-anchored instead of catching up.
const MAX_LATENESS: Duration = Duration::from_millis(500);

/// The speed-up while catching up with the live edge.
const CATCH_UP_PERCENT: i64 = 5;

/// Maps timestamps to the local clock.
#[derive(Debug, Default)]
pub(super) struct PlayoutClock {
    /// An instant and the timestamp that was due at that instant.
    anchor: Option<(Now, i64)>,
    is_catching_up: bool,
    /// Earlier timestamps are due immediately.
    passed: Option<i64>,
}

impl PlayoutClock {
    /// Returns when this timestamp is due. The first one is due immediately.
    pub(super) fn due(&mut self, micros: i64, now: Now) -> Now {
        let (at, from) = *self.anchor.get_or_insert((now, micros));
        if self.passed.is_some_and(|passed| micros < passed) {
            return now;
        }
        let due = moved(at, self.elapsed(micros.saturating_sub(from)));
        if now.since(due) <= MAX_LATENESS {
            return due;
        }
        self.anchor = Some((now, micros));
        now
    }

    /// Makes the next unit due immediately.
    pub(super) const fn reset(&mut self) {
        self.anchor = None;
        self.passed = None;
    }

    /// Makes this timestamp and all earlier ones due now.
    pub(super) const fn skip_to(&mut self, micros: i64, now: Now) {
        self.anchor = Some((now, micros));
        self.passed = Some(micros);
    }

    /// Turns catch-up on or off.
    pub(super) fn set_catching_up(&mut self, is_catching_up: bool, now: Now) {
        if let Some((at, from)) = self.anchor.filter(|_| self.is_catching_up != is_catching_up) {
            let passed = now.micros() as i64 - at.micros() as i64;
            let passed = if self.is_catching_up { passed * (100 + CATCH_UP_PERCENT) / 100 } else { passed };
            self.anchor = Some((now, from + passed));
        }
        self.is_catching_up = is_catching_up;
    }

    /// Converts a media duration to real time.
    const fn elapsed(&self, micros: i64) -> i64 {
        if self.is_catching_up { (micros as i128 * 100 / (100 + CATCH_UP_PERCENT) as i128) as i64 } else { micros }
    }
}

const fn moved(at: Now, by: i64) -> Now {
    Now::from_micros(at.micros().saturating_add_signed(by))
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(millis: u64) -> Now {
        Now::from_micros(10_000_000 + millis * 1_000)
    }

    #[test]
    fn burst_is_paced() {
        let mut playout_clock = PlayoutClock::default();
        assert_eq!(playout_clock.due(7_000_000, at(0)), at(0));
        assert_eq!(playout_clock.due(7_040_000, at(0)), at(40));
        assert_eq!(playout_clock.due(6_980_000, at(0)), Now::from_micros(9_980_000), "slightly early");
    }

    #[test]
    fn late_unit_reanchors_clock() {
        let mut playout_clock = PlayoutClock::default();
        playout_clock.due(0, at(0));
        assert_eq!(playout_clock.due(1_000_000, at(1_400)), at(1_000), "a little late");
        assert_eq!(playout_clock.due(1_040_000, at(5_000)), at(5_000));
        assert_eq!(playout_clock.due(1_080_000, at(5_000)), at(5_040));
    }

    #[test]
    fn skipped_units_are_due_immediately() {
        let mut playout_clock = PlayoutClock::default();
        playout_clock.due(0, at(0));
        playout_clock.skip_to(800_000, at(10));
        assert_eq!(
            [40_000, 760_000, 800_000, 840_000].map(|micros| playout_clock.due(micros, at(10))),
            [at(10), at(10), at(10), at(50)]
        );
        assert_eq!(playout_clock.due(1_000_000, at(1_000)), at(1_000), "a late unit still re-anchors the clock");
        assert_eq!(playout_clock.due(1_200_000, at(1_000)), at(1_200));
    }

    #[test]
    fn catches_up_gradually() {
        let mut playout_clock = PlayoutClock::default();
        playout_clock.due(0, at(0));
        playout_clock.set_catching_up(true, at(1_000));
        assert_eq!(playout_clock.due(1_000_000, at(1_000)), at(1_000));
        assert_eq!(playout_clock.due(22_000_000, at(1_000)), at(21_000));
        playout_clock.set_catching_up(false, at(21_000));
        assert_eq!(playout_clock.due(23_000_000, at(21_000)), at(22_000));
    }
}
