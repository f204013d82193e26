//! A path's creation time, which is zero in path time.
//!
//! A path can be older than its process, and older than the monotonic clock, which resets at each start. The origin is
//! therefore a signed instant on that clock, so that the age is never truncated.

use std::time::Duration;

use weft_proto::time::{Now, WallClock};

/// 2026-01-01, which predates this program. Only a clock that was never set gives an earlier creation time.
pub(super) const EARLIEST: WallClock = WallClock::from_unix_micros(1_767_225_600_000_000);

/// A path's creation time on the monotonic and wall clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeOrigin {
    /// Microseconds on the node's monotonic clock. Negative if the path is older than that clock.
    micros: i64,
    wall: WallClock,
}

impl TimeOrigin {
    /// Creates the origin of a path that starts now.
    pub fn new(now: Now, wall: WallClock) -> Self {
        Self { micros: signed(now), wall }
    }

    /// Restores the origin `wall` that the cluster has stored. `today` is the wall clock at `now`.
    pub fn remembered(wall: WallClock, now: Now, today: WallClock) -> Self {
        // If the current clock is unset too, both values at least share a timeline.
        let from = if today > EARLIEST { wall.max(EARLIEST) } else { wall };
        let age = today.unix_micros().saturating_sub(from.unix_micros()).max(0);
        Self { micros: signed(now).saturating_sub(age), wall }
    }

    /// The path's age.
    pub fn age(self, now: Now) -> Duration {
        Duration::from_micros(u64::try_from(signed(now).saturating_sub(self.micros)).unwrap_or(0))
    }

    /// The origin on the monotonic clock, clamped to that clock's start.
    pub fn at(self) -> Now {
        Now::from_micros(u64::try_from(self.micros).unwrap_or(0))
    }

    /// The creation time on the wall clock.
    pub const fn wall(self) -> WallClock {
        self.wall
    }

    /// The wall clock minus the monotonic clock at creation, in microseconds.
    pub(super) const fn skew_micros(self) -> i64 {
        self.wall.unix_micros().saturating_sub(self.micros)
    }

    /// Shifts the creation time after a step of the wall clock.
    pub(super) fn correct(&mut self, by_micros: i64) {
        self.wall = WallClock::from_unix_micros(self.wall.unix_micros().saturating_add(by_micros));
    }
}

/// Converts a monotonic instant to signed microseconds.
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
    fn path_may_predate_monotonic_clock() {
        let now = Now::from_micros(3_600_000_000);
        let origin = TimeOrigin::remembered(before(HOUR * 30), now, TODAY);
        assert_eq!((origin.age(now), origin.age(now.after(HOUR))), (HOUR * 30, HOUR * 31));
        assert_eq!((origin.at(), origin.wall()), (Now::from_micros(0), before(HOUR * 30)));
    }

    #[test]
    fn implausible_origin_is_clamped() {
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
