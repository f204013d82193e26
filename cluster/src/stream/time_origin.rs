//! When a path was born: zero of its path time.
//!
//! A path may be older than the process that publishes it, and older than the machine's monotonic clock, which begins anew
//! with each start. So its birth is a signed instant on that clock, and its age is never cut short.

use std::time::Duration;

use weft_proto::time::{Now, WallClock};

/// No clock that somebody has set says that a path was born before this program was: 2026-01-01. One without a battery may.
pub(super) const EARLIEST: WallClock = WallClock::from_unix_micros(1_767_225_600_000_000);

/// When a path was born.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeOrigin {
    /// Microseconds of the node's monotonic clock; below zero where the path is older than that.
    micros: i64,
    wall: WallClock,
}

impl TimeOrigin {
    /// The path is born at this instant.
    pub fn new(now: Now, wall: WallClock) -> Self {
        Self { micros: signed(now), wall }
    }

    /// The cluster remembers the birth as `wall`; `today` is the wall clock `now`.
    pub fn remembered(wall: WallClock, now: Now, today: WallClock) -> Self {
        // Where nobody has set today's clock either, both have at least the same idea.
        let from = if today > EARLIEST { wall.max(EARLIEST) } else { wall };
        let age = today.unix_micros().saturating_sub(from.unix_micros()).max(0);
        Self { micros: signed(now).saturating_sub(age), wall }
    }

    /// How old the path is.
    pub fn age(self, now: Now) -> Duration {
        Duration::from_micros(u64::try_from(signed(now).saturating_sub(self.micros)).unwrap_or(0))
    }

    /// The instant on the monotonic clock, or that clock's start where the path is older.
    pub fn at(self) -> Now {
        Now::from_micros(u64::try_from(self.micros).unwrap_or(0))
    }

    /// The birth, for people.
    pub const fn wall(self) -> WallClock {
        self.wall
    }

    /// The wall clock less the monotonic one, microseconds, as both were when this was made.
    pub(super) const fn skew_micros(self) -> i64 {
        self.wall.unix_micros().saturating_sub(self.micros)
    }

    /// The wall clock has shown something else by so much since it was set.
    pub(super) fn correct(&mut self, by_micros: i64) {
        self.wall = WallClock::from_unix_micros(self.wall.unix_micros().saturating_add(by_micros));
    }
}

/// An instant of the monotonic clock beside those that may be before its start, microseconds.
pub(super) fn signed(now: Now) -> i64 {
    i64::try_from(now.micros()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);
    const TODAY: WallClock = WallClock::from_unix_micros(1_800_000_000_000_000);

    fn before(age: Duration) -> WallClock {
        WallClock::from_unix_micros(TODAY.unix_micros() - age.as_micros() as i64)
    }

    #[test]
    fn a_path_may_be_older_than_the_clock_of_its_node() {
        let now = Now::from_micros(3_600_000_000);
        let origin = TimeOrigin::remembered(before(HOUR * 30), now, TODAY);
        assert_eq!((origin.age(now), origin.age(now.after(HOUR))), (HOUR * 30, HOUR * 31));
        assert_eq!((origin.at(), origin.wall()), (Now::from_micros(0), before(HOUR * 30)));
    }

    #[test]
    fn a_birth_that_no_set_clock_can_have_told_makes_no_path_old() {
        let now = Now::from_micros(3_600_000_000);
        let origin = TimeOrigin::remembered(WallClock::from_unix_micros(12_000_000), now, TODAY);
        let longest = Duration::from_micros((TODAY.unix_micros() - EARLIEST.unix_micros()) as u64);
        assert_eq!(origin.age(now), longest);
        let unset = WallClock::from_unix_micros(72_000_000);
        assert_eq!(
            TimeOrigin::remembered(WallClock::from_unix_micros(12_000_000), now, unset).age(now),
            Duration::from_secs(60)
        );
        let tomorrow = WallClock::from_unix_micros(TODAY.unix_micros() + 86_400_000_000);
        assert_eq!(TimeOrigin::remembered(tomorrow, now, TODAY).age(now), Duration::ZERO);
    }
}
