//! What the dates of a stream are made of: the wall clock at zero of path time. Pure.
//!
//! Path time follows the clock of the publisher, which runs by some millionths too fast or too slow: two minutes a month are usual.
//! And the machine's wall clock may be set while a path lives, by years where there is no battery. So the owner measures zero anew
//! from the units that come, and stamps it on each segment: what was stamped stays, and is the same on every node.
//!
//! Players place pictures by dates, and want those of two segments to be as far apart as their times. So zero moves slowly, but at
//! once where the wall clock was set.

use std::collections::VecDeque;

use weft_proto::time::{Now, WallClock};

use super::time_origin::signed;

/// A wall clock that moves by more than this beside the monotonic one was set; what keeps it right moves it by less.
pub(super) const SET_MICROS: i64 = 500_000;

/// Zero moves by one part in so many of path time: 1 ms in a segment of a second, which no player sees, and ten times as much as
/// the worst clock drifts.
const SLOWLY: i64 = 1_000;

/// Nor does it move by more in a segment, however long that is: dates have milliseconds.
const STEP_MICROS_MAX: i64 = 900;

/// So much is left as it is: while all is well the dates of segments are exactly as far apart as their times.
const TOLERANCE_MICROS: i64 = 50_000;

/// Where path time is off by more than this for as long as is looked back, it is not followed slowly. What comes in a burst, or
/// waited for its turn, is ahead or behind by some seconds.
const FAR_MICROS: i64 = 10_000_000;

/// Segments that are looked back at: a unit may be late by what the link did to it, never early. So the earliest of
/// some counts.
const LOOK_BACK: usize = 8;

/// Measures zero of path time on the wall clock.
#[derive(Clone, Debug)]
pub(super) struct WallClockEstimator {
    /// As it was last stamped, with the path time of that.
    last: Option<(i64, i64)>,
    /// The wall clock less the monotonic one, microseconds.
    skew_micros: i64,
    /// The same when it was last stamped.
    skew_then: i64,
    /// Of each of the last segments of this publisher the earliest arrival, as zero of path time on the monotonic clock.
    earliest: VecDeque<i64>,
    /// The same of the segment that is open.
    open: Option<i64>,
}

impl WallClockEstimator {
    /// Nothing is measured yet.
    pub(super) const fn new(skew_micros: i64) -> Self {
        Self { last: None, skew_micros, skew_then: skew_micros, earliest: VecDeque::new(), open: None }
    }

    /// The wall clock less the monotonic one, as it is now.
    pub(super) const fn set_skew(&mut self, micros: i64) {
        self.skew_micros = micros;
    }

    /// The wall clock at an instant.
    pub(super) fn wall(&self, now: Now) -> WallClock {
        WallClock::from_unix_micros(self.skew_micros.saturating_add(signed(now)))
    }

    /// Another publisher begins: its units may be ahead or behind by something else.
    pub(super) fn begin(&mut self) {
        self.earliest.clear();
        self.open = None;
    }

    /// Another node has stamped this one.
    pub(super) const fn follow(&mut self, zero: WallClock, dts_micros: i64) {
        self.last = Some((zero.unix_micros(), dts_micros));
        self.skew_then = self.skew_micros;
    }

    /// A unit has come.
    pub(super) fn saw(&mut self, dts_micros: i64, arrived: Now) {
        let zero = signed(arrived).saturating_sub(dts_micros);
        self.open = Some(self.open.map_or(zero, |open| open.min(zero)));
    }

    /// What a segment is stamped with that begins with the unit that was seen last.
    pub(super) fn stamp(&mut self, dts_micros: i64) -> WallClock {
        self.earliest.extend(self.open.take());
        if self.earliest.len() > LOOK_BACK {
            self.earliest.pop_front();
        }
        let measured = self.earliest.iter().min().map(|zero| zero.saturating_add(self.skew_micros));
        let zero = match (self.last, measured) {
            (None, measured) => measured.unwrap_or_default(),
            (Some((zero, _)), None) => zero,
            (Some((zero, at)), Some(measured)) => {
                let moved = self.skew_micros.saturating_sub(self.skew_then);
                let zero = if moved.saturating_abs() > SET_MICROS { zero.saturating_add(moved) } else { zero };
                let off = measured.saturating_sub(zero);
                let beyond = off - off.clamp(-TOLERANCE_MICROS, TOLERANCE_MICROS);
                let slowly = (dts_micros.saturating_sub(at).max(0) / SLOWLY).min(STEP_MICROS_MAX);
                let is_far = off.saturating_abs() > FAR_MICROS && self.earliest.len() == LOOK_BACK;
                zero.saturating_add(if is_far { off } else { beyond.clamp(-slowly, slowly) })
            }
        };
        self.last = Some((zero, dts_micros));
        self.skew_then = self.skew_micros;
        WallClock::from_unix_micros(zero)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORIGIN: i64 = 1_800_000_000_000_000;
    const SECOND: i64 = 1_000_000;

    /// The date of each segment of a second, less its time, in microseconds after the path's birth. `unit`: of segment `n` the path
    /// time and the arrival; `skew`: what the wall clock shows beside the monotonic one.
    fn zeros(count: i64, unit: impl Fn(i64) -> (i64, i64), skew: impl Fn(i64) -> i64) -> Vec<i64> {
        let mut wall_estimator = WallClockEstimator::new(ORIGIN + skew(0));
        let stamp = |n| {
            let (dts, arrived) = unit(n);
            wall_estimator.set_skew(ORIGIN + skew(n));
            wall_estimator.saw(dts, Now::from_micros(arrived as u64));
            wall_estimator.stamp(dts).unix_micros() - ORIGIN
        };
        (0..count).map(stamp).collect()
    }

    #[test]
    fn dates_follow_the_wall_and_not_the_publishers_clock() {
        // The publisher's clock is slow by 50 ppm, and the link takes up to 80 ms longer than it must.
        let month = 30 * 86_400;
        let unit = |n: i64| (n * SECOND - n * 50, n * SECOND + n * 7_919 % 80_000);
        let zeros = zeros(month, unit, |_| 0);
        for (n, zero) in (0..).zip(&zeros) {
            let off = zero - n * 50;
            assert!(off.abs() < 75_000, "segment {n} is off by {off} µs");
        }
        assert!(zeros[..300].iter().all(|zero| *zero == zeros[0]), "in five minutes nothing moves");
        assert!(
            zeros.windows(2).all(|pair| (pair[1] - pair[0]).abs() < 1_000),
            "two segments are as far apart as their times"
        );
    }

    #[test]
    fn a_wall_clock_that_is_set_counts_from_the_next_segment_on() {
        let set = 26 * 365 * 86_400 * SECOND;
        let zeros = zeros(20, |n| (n * SECOND, n * SECOND), |n| if n < 10 { 0 } else { set });
        assert_eq!(zeros[..10], [0; 10]);
        assert_eq!(zeros[10..], [set; 10]);
    }

    #[test]
    fn a_link_that_stands_still_for_seconds_moves_no_date() {
        // What was sent between 20 s and 26 s comes at once.
        let unit = |n: i64| (n * SECOND, if (20..26).contains(&n) { 26 * SECOND } else { n * SECOND });
        assert!(zeros(60, unit, |_| 0).iter().all(|zero| *zero == 0));
    }

    #[test]
    fn a_publisher_that_paused_its_clock_is_dated_anew() {
        let unit = |n: i64| (n * SECOND, if n < 10 { n * SECOND } else { (n + 60) * SECOND });
        let zeros = zeros(40, unit, |_| 0);
        assert_eq!((zeros[9], zeros[39]), (0, 60 * SECOND));
    }
}
