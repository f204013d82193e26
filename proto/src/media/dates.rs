//! Dates a publisher's units by their arrival, because its clock may pause, drift or start with a burst.
//!
//! The result is *zero*: the wall clock at path time zero. A unit can be delayed but cannot arrive early, so the lowest
//! `arrival - timestamp` is the best estimate. Zero changes in steps, and as rarely as its accuracy allows, because a
//! recorded segment has only one.

use std::collections::VecDeque;

use bincode::{Decode, Encode};

use crate::time::WallClock;

/// A larger change of the wall clock relative to the monotonic clock is a step. NTP slewing stays below this.
pub const CLOCK_STEP_MICROS: i64 = 500_000;

/// A larger error is corrected at the next keyframe, where a recording can begin a segment.
const ERROR_MICROS: i64 = 80_000;

/// Dates that are this far in the future do not wait for a keyframe.
const FUTURE_MICROS: i64 = 95_000;

/// A unit that is further from its date is [doubtful](DateState::Doubtful).
const DOUBT_MICROS: i64 = 2_500_000;

/// The length of a measuring window, in arrival time.
const WINDOW_MICROS: i64 = 500_000;

/// A small delay is blamed on the link until it has lasted for this many windows. That outlasts the repair of a
/// wrong clock.
const WINDOWS_MAX: usize = 120;

/// A delay is steady if it changes by less than this within so many windows.
const STEADY_MICROS: u64 = 50_000;
const STEADY_WINDOWS: usize = 4;

/// The first burst is over once the estimate has fallen by less than this for one window.
const BURST_GAIN_MICROS: i64 = 100_000;

/// A first burst that lasts longer is taken for a file upload, which is dated from its first unit.
const BURST_MICROS_MAX: i64 = 6_000_000;

/// Dates slew by at most 1/1,000 of path time. Players do not notice 1 ms per second.
const SLEW_DIVISOR: i64 = 1_000;

/// A larger error is corrected at once, because spreading it would take hours.
const SLEW_MICROS_MAX: i64 = 10_000_000;

/// The date of a unit, which is `zero` plus its path time. It is packed, because every log entry has one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(Rust, packed)]
pub struct UnitDate {
    /// The wall clock at path time zero.
    pub zero: WallClock,
    /// Whether later units may show a better one.
    pub state: DateState,
}

/// How certain a unit's date is. A reader that can wait takes the zero of the next firm unit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub enum DateState {
    /// The date is final.
    #[default]
    Firm,
    /// The unit is seconds from its date. Either the link has stalled and will catch up, or the publisher's clock has
    /// paused.
    Doubtful,
    /// The publisher has just begun, and may be sending buffered media. Zero falls while it does.
    Burst,
    /// Like [`Self::Burst`], on a path that has been silent for long. The dates of HLS segments are provisional too.
    FirstBurst,
}

impl UnitDate {
    /// The date of a path time.
    pub const fn at(self, path_micros: i64) -> WallClock {
        let zero = self.zero;
        WallClock::from_unix_micros(zero.unix_micros().saturating_add(path_micros))
    }

    /// The path time that has this date.
    pub const fn path_micros(self, date: WallClock) -> i64 {
        let zero = self.zero;
        date.unix_micros().saturating_sub(zero.unix_micros())
    }

    /// Zero, unless the publisher has only just begun.
    pub const fn after_burst(self) -> Option<WallClock> {
        match self.state {
            DateState::Firm | DateState::Doubtful => Some(self.zero),
            DateState::Burst | DateState::FirstBurst => None,
        }
    }
}

/// The timing of one unit.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    /// The decode time, in path time.
    pub dts_micros: i64,
    /// The arrival time, on the monotonic clock.
    pub at_micros: i64,
    /// The wall clock minus the monotonic clock.
    pub skew_micros: i64,
    /// Only one track is measured, because the others may lag.
    pub is_measured: bool,
    /// Whether a recording can begin a segment with the unit.
    pub starts_group: bool,
}

/// Measures zero for one stream.
#[derive(Clone, Debug, Default)]
pub struct DateEstimator {
    /// `None` before the first unit.
    date: Option<UnitDate>,
    skew_micros: i64,
    burst: Option<Burst>,
    follows_delay: bool,
    open: Option<ArrivalWindow>,
    /// The lowest estimate of each closed window, newest first.
    closed: VecDeque<i64>,
}

#[derive(Clone, Copy, Debug)]
struct Burst {
    first: ArrivalWindow,
    /// The estimate at the last large gain, and the time of that gain.
    last_gain: ArrivalWindow,
    /// Whether it began with a measured unit. The timestamps of other tracks may be far ahead.
    is_measured: bool,
}

#[derive(Clone, Copy, Debug)]
struct ArrivalWindow {
    since: i64,
    lowest: i64,
}

impl DateEstimator {
    /// Measures a unit, and returns its date.
    pub fn date(&mut self, arrival: Arrival) -> UnitDate {
        self.follow_wall_clock(arrival.skew_micros);
        let lowest = arrival.at_micros.saturating_add(arrival.skew_micros).saturating_sub(arrival.dts_micros);
        let sample = ArrivalWindow { since: arrival.at_micros, lowest };
        if arrival.is_measured && self.burst.is_some_and(|burst| !burst.is_measured) {
            self.date = None;
        }
        let known = self.date.unwrap_or_else(|| {
            self.burst = Some(Burst { first: sample, last_gain: sample, is_measured: arrival.is_measured });
            date(lowest, DateState::Burst)
        });
        let zero = known.zero.unix_micros();
        let date = match self.burst {
            Some(burst) => self.measure_burst(burst, zero, sample, arrival.is_measured),
            None if arrival.is_measured => {
                self.add(sample);
                let zero = self.corrected(zero, arrival.starts_group);
                let is_off = zero.abs_diff(lowest) > DOUBT_MICROS.unsigned_abs();
                date(zero, if is_off { DateState::Doubtful } else { DateState::Firm })
            }
            None => known,
        };
        *self.date.insert(date)
    }

    /// Continues from the date that another node has given to the last unit.
    pub const fn adopt(&mut self, date: UnitDate) {
        if date.after_burst().is_some() {
            self.date = Some(date);
            self.burst = None;
        }
    }

    /// Declares that a fast clock is being held back. A growing delay then returns what the dates gave up to it before.
    pub const fn follow_delay(&mut self) {
        self.follows_delay = true;
    }

    /// Moves all estimates with a step of the wall clock.
    fn follow_wall_clock(&mut self, skew_micros: i64) {
        let step = skew_micros.saturating_sub(core::mem::replace(&mut self.skew_micros, skew_micros));
        if step.saturating_abs() <= CLOCK_STEP_MICROS {
            return;
        }
        let burst = self.burst.iter_mut().flat_map(|burst| [&mut burst.first, &mut burst.last_gain]);
        let windows = burst.chain(&mut self.open).map(|window| &mut window.lowest);
        windows.chain(&mut self.closed).for_each(|lowest| *lowest = lowest.saturating_add(step));
        self.date = self.date.map(|known| date(known.zero.unix_micros().saturating_add(step), known.state));
    }

    fn measure_burst(&mut self, mut burst: Burst, zero: i64, sample: ArrivalWindow, is_measured: bool) -> UnitDate {
        let zero = if is_measured { zero.min(sample.lowest) } else { zero };
        if burst.last_gain.lowest.saturating_sub(zero) > BURST_GAIN_MICROS {
            burst.last_gain = sample;
        }
        self.burst = None;
        if sample.since - burst.last_gain.since >= WINDOW_MICROS {
            date(zero, DateState::Firm)
        } else if sample.since - burst.first.since >= BURST_MICROS_MAX {
            date(burst.first.lowest, DateState::Firm)
        } else {
            self.burst = Some(burst);
            date(zero, DateState::Burst)
        }
    }

    fn add(&mut self, sample: ArrivalWindow) {
        let open = self.open.get_or_insert(sample);
        if sample.since - open.since < WINDOW_MICROS {
            open.lowest = open.lowest.min(sample.lowest);
        } else {
            self.closed.truncate(WINDOWS_MAX - 1);
            self.closed.push_front(core::mem::replace(open, sample).lowest);
        }
    }

    /// Returns the zero that the recent windows show, or else the present one.
    fn corrected(&self, zero: i64, starts_group: bool) -> i64 {
        let (Some(&last), Some(&before)) = (self.closed.front(), self.closed.get(1)) else { return zero };
        // Both windows must agree, so that one stray timestamp moves nothing.
        let early = zero.saturating_sub(last.max(before));
        // A publisher that is much faster than real time is uploading a file, which stays in one piece.
        let is_live = last.abs_diff(before) < WINDOW_MICROS.unsigned_abs() / 2;
        if is_live && early > if starts_group { ERROR_MICROS } else { FUTURE_MICROS } {
            return last.min(before);
        }
        if self.follows_delay && (ERROR_MICROS..DOUBT_MICROS).contains(&last.min(before).saturating_sub(zero)) {
            return last.min(before);
        }
        // A paused clock looks like a stalled link or a slow clock at first, but only its delay stays the same.
        let recent = || self.closed.iter().take(STEADY_WINDOWS).copied();
        let (least, most) = (recent().fold(last, i64::min), recent().fold(last, i64::max));
        let is_steady = self.closed.len() >= STEADY_WINDOWS && least.abs_diff(most) <= STEADY_MICROS;
        if is_steady && least.saturating_sub(zero) > DOUBT_MICROS {
            return least;
        }
        let is_catching_up = most.abs_diff(last) > STEADY_MICROS;
        if starts_group && !is_catching_up && self.closed.len() == WINDOWS_MAX {
            let floor = self.closed.iter().copied().fold(last, i64::min);
            return if floor.saturating_sub(zero) > ERROR_MICROS { floor } else { zero };
        }
        zero
    }
}

/// Moves `zero` as far towards `target` as players tolerate within this much path time.
pub fn slew(zero: WallClock, target: WallClock, elapsed_micros: i64) -> WallClock {
    let error = target.unix_micros().saturating_sub(zero.unix_micros());
    if error.saturating_abs() > SLEW_MICROS_MAX {
        return target;
    }
    let step_max = elapsed_micros.max(0) / SLEW_DIVISOR;
    WallClock::from_unix_micros(zero.unix_micros() + error.clamp(-step_max, step_max))
}

const fn date(zero_micros: i64, state: DateState) -> UnitDate {
    UnitDate { zero: WallClock::from_unix_micros(zero_micros), state }
}
