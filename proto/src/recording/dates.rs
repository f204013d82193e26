//! Dates recorded units by their arrival, because a publisher's clock may pause, drift or start with a burst.
//!
//! The result is the *origin*: the time at which the publisher's timestamps were zero. A unit can be delayed but cannot
//! arrive early, so the lowest `arrival - timestamp` of a window is the best estimate. A paused clock and a stalled
//! link look alike at first, but only the link catches up. Units are therefore held back until the difference shows.
//!
//! HLS dates have their own estimator, which must move slowly and give the same result on every node.

use crate::time::WallClock;

/// Larger errors are corrected in one step. Smaller ones are slewed, so that they do not split a span.
const STEP_THRESHOLD_MICROS: i64 = 2_500_000;

/// Smaller errors are ignored, so that segment dates are normally exactly as far apart as their timestamps.
const DEAD_BAND_MICROS: i64 = 50_000;

/// The largest slew per window: 1,000 ppm, ten times the drift of a bad clock.
const MAX_SLEW_MICROS: i64 = 1_000;

/// The length of a measuring window, in arrival time.
const WINDOW_MICROS: i64 = 1_000_000;

/// A link is catching up if its delay falls by more than this from one window to the next.
const CATCH_UP_MICROS: i64 = 25_000;

/// The initial burst is over once the estimate has fallen by less than [`BURST_GAIN_MICROS`] for this long.
const BURST_SETTLE_MICROS: i64 = 500_000;
const BURST_GAIN_MICROS: i64 = 100_000;

/// Limits on held units. Beyond either, they are released with the current origin.
const HOLD_MICROS_MAX: i64 = 6_000_000;
const HOLD_BYTES_MAX: usize = 32 << 20;

/// The timing of one unit of the leading track.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    /// The decode time, in path time.
    pub dts_micros: i64,
    /// The arrival time, on the monotonic clock.
    pub at_micros: i64,
}

/// Queues the units of one publisher until their date is known.
#[derive(Debug)]
pub struct DateQueue<T> {
    held: Vec<T>,
    held_bytes: usize,
    /// The arrival time of the first held unit, while units must wait.
    held_since: Option<i64>,
    /// On the monotonic clock. `None` before the first unit of the leading track.
    origin: Option<i64>,
    /// `Some` until the initial burst is over.
    burst: Option<Burst>,
    previous: Option<ArrivalWindow>,
    current: Option<ArrivalWindow>,
    /// The wall clock minus the monotonic clock.
    skew_micros: i64,
}

#[derive(Clone, Copy, Debug)]
struct Burst {
    lowest: i64,
    /// The estimate at the last large gain, and the time of that gain.
    last_gain: ArrivalWindow,
}

#[derive(Clone, Copy, Debug)]
struct ArrivalWindow {
    since: i64,
    lowest: i64,
}

impl<T> Default for DateQueue<T> {
    fn default() -> Self {
        Self {
            held: Vec::new(),
            held_bytes: 0,
            held_since: None,
            origin: None,
            burst: None,
            previous: None,
            current: None,
            skew_micros: 0,
        }
    }
}

impl<T> DateQueue<T> {
    /// Queues a unit of `bytes` bytes. Only units that `lead` are measured, because other tracks may lag.
    pub fn push(&mut self, unit: T, bytes: usize, arrival: Arrival, leads: bool) {
        self.held.push(unit);
        self.held_bytes += bytes;
        let sample =
            ArrivalWindow { since: arrival.at_micros, lowest: arrival.at_micros.saturating_sub(arrival.dts_micros) };
        if self.origin.is_none() {
            self.origin = Some(sample.lowest);
            self.burst = Some(Burst { lowest: sample.lowest, last_gain: sample });
        }
        if self.burst.is_some() {
            self.measure_burst(sample, leads);
        } else if leads {
            self.measure(sample);
        }
        let is_overdue = self.held_since.is_some_and(|since| sample.since - since >= HOLD_MICROS_MAX);
        if is_overdue || self.held_bytes > HOLD_BYTES_MAX {
            self.release();
        }
    }

    /// Releases the held units because the publisher is silent, which also ends an initial burst.
    pub fn flush(&mut self) {
        self.origin = self.burst.map(|burst| burst.lowest).or(self.origin);
        self.release();
    }

    /// Releases the held units with the current origin. A burst that has not ended is taken for a file upload, which is
    /// dated from its first unit.
    pub const fn release(&mut self) {
        (self.burst, self.held_since) = (None, None);
    }

    /// Removes the units whose date is known, and returns them with the wall clock at timestamp zero. `skew_micros` is
    /// the wall clock minus the monotonic clock.
    pub fn take(&mut self, skew_micros: i64) -> Option<(Vec<T>, WallClock)> {
        let origin = self.origin.filter(|_| self.held_since.is_none() && !self.held.is_empty())?;
        if skew_micros.saturating_sub(self.skew_micros).saturating_abs() > DEAD_BAND_MICROS {
            self.skew_micros = skew_micros;
        }
        self.held_bytes = 0;
        Some((core::mem::take(&mut self.held), WallClock::from_unix_micros(origin.saturating_add(self.skew_micros))))
    }

    fn measure_burst(&mut self, sample: ArrivalWindow, leads: bool) {
        let Some(burst) = &mut self.burst else { return };
        self.held_since.get_or_insert(sample.since);
        if leads {
            burst.lowest = burst.lowest.min(sample.lowest);
            if burst.last_gain.lowest.saturating_sub(sample.lowest) > BURST_GAIN_MICROS {
                burst.last_gain = sample;
            }
        }
        if sample.since - burst.last_gain.since >= BURST_SETTLE_MICROS {
            self.flush();
        }
    }

    fn measure(&mut self, sample: ArrivalWindow) {
        let current = self.current.get_or_insert(sample);
        if sample.since - current.since < WINDOW_MICROS {
            current.lowest = current.lowest.min(sample.lowest);
        } else {
            let closed = core::mem::replace(current, sample);
            if let Some(previous) = self.previous.replace(closed) {
                self.origin = self.origin.map(|origin| corrected(origin, previous, closed));
            }
        }
        let is_off = self.origin.is_some_and(|origin| origin.abs_diff(sample.lowest) > STEP_THRESHOLD_MICROS as u64);
        self.held_since = self.held_since.or(Some(sample.since)).filter(|_| is_off);
    }
}

/// Returns the origin after two consecutive windows.
fn corrected(origin: i64, previous: ArrivalWindow, last: ArrivalWindow) -> i64 {
    let error = previous.lowest.min(last.lowest).saturating_sub(origin);
    let gain = previous.lowest.saturating_sub(last.lowest);
    let is_behind = error > STEP_THRESHOLD_MICROS && gain <= CATCH_UP_MICROS;
    // A publisher that is much faster than real time is uploading a file, which stays in one piece.
    let is_ahead = error < -STEP_THRESHOLD_MICROS && gain.saturating_abs() < WINDOW_MICROS / 2;
    let excess = error - error.clamp(-DEAD_BAND_MICROS, DEAD_BAND_MICROS);
    origin.saturating_add(if is_behind || is_ahead { error } else { excess.clamp(-MAX_SLEW_MICROS, MAX_SLEW_MICROS) })
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000;

    /// Returns the origin of each frame of a 25 fps stream. `arrival` maps a timestamp to its arrival time.
    fn origins(seconds: i64, arrival: impl Fn(i64) -> i64, skew: impl Fn(i64) -> i64) -> Vec<i64> {
        let (mut queue, mut origins) = (DateQueue::default(), Vec::new());
        for frame in 1..=seconds * 25 {
            let dts_micros = (frame - 1) * 40_000;
            queue.push((), 1000, Arrival { dts_micros, at_micros: arrival(dts_micros) }, true);
            if frame == seconds * 25 {
                queue.release();
            }
            if let Some((units, origin)) = queue.take(skew(dts_micros)) {
                origins.extend(units.iter().map(|()| origin.unix_micros()));
            }
        }
        assert_eq!(origins.len() as i64, seconds * 25);
        origins
    }

    fn assert_near(origins: &[i64], tolerance: i64, expected: impl Fn(i64) -> i64) {
        for (dts, origin) in (0..).step_by(40_000).zip(origins) {
            assert!((origin - expected(dts)).abs() <= tolerance, "origin {origin} at {dts}");
        }
    }

    #[test]
    fn paused_clock_redates_every_later_frame() {
        let paused = |dts: i64| dts / (10 * SECOND) * 7 * SECOND;
        assert_near(&origins(30, |dts| dts + paused(dts), |_| 0), 0, paused);
    }

    #[test]
    fn initial_burst_is_backdated() {
        assert_near(&origins(20, |dts| dts.max(5 * SECOND + dts / 100), |_| 0), 0, |_| 0);
    }

    #[test]
    fn stalled_link_keeps_its_dates() {
        for percent in [1, 50, 90] {
            let backlog = |dts: i64| 17 * SECOND + (dts - 10 * SECOND) * percent / 100;
            let arrival = |dts: i64| if dts < 10 * SECOND { dts } else { dts.max(backlog(dts)) };
            assert_near(&origins(100, arrival, |_| 0), 100_000, |_| 0);
        }
    }

    #[test]
    fn chunked_delivery_keeps_its_dates() {
        let origins = origins(120, |dts| (dts / (6 * SECOND) + 1) * 6 * SECOND, |_| 0);
        assert_near(&origins, 50_000, |_| 0);
    }

    #[test]
    fn wrong_clock_rate_stays_within_seconds() {
        for percent in [-20, -1, 1, 20] {
            let error = |dts: i64| dts * percent / 100;
            assert_near(&origins(600, |dts| dts + error(dts), |_| 0), 3 * SECOND, error);
        }
    }

    #[test]
    fn file_upload_keeps_one_origin() {
        assert_near(&origins(600, |dts| dts / 30, |_| 0), 50_000, |_| 0);
    }

    #[test]
    fn clock_step_applies_at_once() {
        let skew = |dts| if dts < 5 * SECOND { 0 } else { 172_800 * SECOND };
        assert_near(&origins(10, |dts| dts, skew), 0, skew);
    }
}
