//! Estimates the wall clock at path time zero, from which a stream's dates follow. Pure.
//!
//! Path time follows the publisher's clock, which typically drifts by two minutes a month. The machine's wall clock may
//! also be stepped, by years if it has no battery. The owner therefore keeps measuring zero from arriving units, and
//! stamps it on each segment. A stamp never changes and is identical on every node.
//!
//! Players position frames by date, and expect the dates of two segments to be as far apart as their timestamps. The
//! estimate therefore slews slowly, except after a step of the wall clock.

use std::collections::VecDeque;

use weft_proto::time::{Now, WallClock};

use super::time_origin::signed;

/// A larger change relative to the monotonic clock is a step. NTP slewing stays below this.
pub(super) const SET_MICROS: i64 = 500_000;

/// The estimate slews by at most 1/1,000 of path time. Players do not notice 1 ms per one-second segment, and it is ten
/// times the worst clock drift.
const SLEW_DIVISOR: i64 = 1_000;

/// The largest slew per segment of any length. Dates have millisecond resolution.
const STEP_MICROS_MAX: i64 = 900;

/// Smaller errors are ignored, so that segment dates are normally exactly as far apart as their timestamps.
const TOLERANCE_MICROS: i64 = 50_000;

/// An error that exceeds this throughout the look-back window is corrected at once. Bursts and standby takeovers cause
/// errors of only a few seconds.
const FAR_MICROS: i64 = 10_000_000;

/// The number of segments in the look-back window. The link can delay a unit but never advance it, so the earliest
/// arrival in the window is used.
const LOOK_BACK: usize = 8;

/// Measures zero of path time on the wall clock.
#[derive(Clone, Debug)]
pub(super) struct WallClockEstimator {
    /// The last stamp and its path time.
    last: Option<(i64, i64)>,
    /// The wall clock minus the monotonic clock.
    skew_micros: i64,
    /// The skew at the last stamp.
    stamped_skew: i64,
    /// For each recent segment of this publisher, the lowest estimate of path time zero on the monotonic clock.
    earliest: VecDeque<i64>,
    /// The lowest estimate in the open segment.
    open: Option<i64>,
}

impl WallClockEstimator {
    /// Creates an estimator without measurements.
    pub(super) const fn new(skew_micros: i64) -> Self {
        Self { last: None, skew_micros, stamped_skew: skew_micros, earliest: VecDeque::new(), open: None }
    }

    /// Updates the difference between the wall clock and the monotonic clock.
    pub(super) const fn set_skew(&mut self, micros: i64) {
        self.skew_micros = micros;
    }

    /// The wall clock at an instant.
    pub(super) fn wall(&self, now: Now) -> WallClock {
        WallClock::from_unix_micros(self.skew_micros.saturating_add(signed(now)))
    }

    /// Discards the measurements, because a new publisher has a different delay.
    pub(super) fn begin(&mut self) {
        self.earliest.clear();
        self.open = None;
    }

    /// Continues from another node's stamp.
    pub(super) const fn follow(&mut self, zero: WallClock, dts_micros: i64) {
        self.last = Some((zero.unix_micros(), dts_micros));
        self.stamped_skew = self.skew_micros;
    }

    /// Records a unit's arrival.
    pub(super) fn saw(&mut self, dts_micros: i64, arrived: Now) {
        let zero = signed(arrived).saturating_sub(dts_micros);
        self.open = Some(self.open.map_or(zero, |open| open.min(zero)));
    }

    /// Returns the stamp for a segment that starts with the last recorded unit.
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
                let moved = self.skew_micros.saturating_sub(self.stamped_skew);
                let zero = if moved.saturating_abs() > SET_MICROS { zero.saturating_add(moved) } else { zero };
                let off = measured.saturating_sub(zero);
                let beyond = off - off.clamp(-TOLERANCE_MICROS, TOLERANCE_MICROS);
                let slowly = (dts_micros.saturating_sub(at).max(0) / SLEW_DIVISOR).min(STEP_MICROS_MAX);
                let is_far = off.saturating_abs() > FAR_MICROS && self.earliest.len() == LOOK_BACK;
                zero.saturating_add(if is_far { off } else { beyond.clamp(-slowly, slowly) })
            }
        };
        self.last = Some((zero, dts_micros));
        self.stamped_skew = self.skew_micros;
        WallClock::from_unix_micros(zero)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORIGIN: i64 = 1_800_000_000_000_000;
    const SECOND: i64 = 1_000_000;

    /// Returns the stamp of each one-second segment, relative to the path's origin. `unit` gives the path time and
    /// arrival of segment `n`, and `skew` gives the wall clock's offset.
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
    fn dates_follow_the_wall_clock() {
        // The publisher's clock is 50 ppm slow, and the link adds up to 80 ms of jitter.
        let month = 30 * 86_400;
        let unit = |n: i64| (n * SECOND - n * 50, n * SECOND + n * 7_919 % 80_000);
        let zeros = zeros(month, unit, |_| 0);
        for (n, zero) in (0..).zip(&zeros) {
            let off = zero - n * 50;
            assert!(off.abs() < 75_000, "segment {n} is off by {off} µs");
        }
        assert!(zeros[..300].iter().all(|zero| *zero == zeros[0]), "no slew in the first five minutes");
        assert!(
            zeros.windows(2).all(|pair| (pair[1] - pair[0]).abs() < 1_000),
            "two segments are as far apart as their timestamps"
        );
    }

    #[test]
    fn clock_step_applies_at_next_segment() {
        let set = 26 * 365 * 86_400 * SECOND;
        let zeros = zeros(20, |n| (n * SECOND, n * SECOND), |n| if n < 10 { 0 } else { set });
        assert_eq!(zeros[..10], [0; 10]);
        assert_eq!(zeros[10..], [set; 10]);
    }

    #[test]
    fn stalled_link_moves_no_date() {
        // The units sent between 20 s and 26 s arrive together.
        let unit = |n: i64| (n * SECOND, if (20..26).contains(&n) { 26 * SECOND } else { n * SECOND });
        assert!(zeros(60, unit, |_| 0).iter().all(|zero| *zero == 0));
    }

    #[test]
    fn paused_publisher_is_redated() {
        let unit = |n: i64| (n * SECOND, if n < 10 { n * SECOND } else { (n + 60) * SECOND });
        let zeros = zeros(40, unit, |_| 0);
        assert_eq!((zeros[9], zeros[39]), (0, 60 * SECOND));
    }
}
