//! The dates of HLS segments, which follow those of the units slowly. Pure.
//!
//! Players position frames by date, and expect the dates of two segments to be as far apart as their timestamps. The
//! owner therefore spreads each correction over many segments, and stamps the result on them.

use weft_proto::media::dates::{CLOCK_STEP_MICROS, slew};
use weft_proto::media::{DateState, UnitDate};
use weft_proto::time::WallClock;

/// A longer segment slews no further, which is by 0.9 ms. Dates have millisecond resolution.
const SLEWED_MICROS_MAX: i64 = 900_000;

/// After this much silence, the burst of a new publisher cannot be dated before the path's last segment.
const SILENCE_MICROS: i64 = 20_000_000;

/// Follows the dates of a path's units.
#[derive(Clone, Debug, Default)]
pub(super) struct SegmentDates {
    last: Option<Stamp>,
    /// Whether the stamps take the units' dates as they are, because no player has seen any.
    is_free: bool,
}

#[derive(Clone, Copy, Debug)]
struct Stamp {
    zero_micros: i64,
    dts_micros: i64,
    /// The wall clock minus the monotonic clock.
    skew_micros: i64,
}

impl SegmentDates {
    /// Notes that a publisher's first unit arrives at this time.
    pub(super) fn begin(&mut self, now: WallClock) {
        let silence = |last: Stamp| now.unix_micros().saturating_sub(last.zero_micros.saturating_add(last.dts_micros));
        self.is_free = self.last.is_none_or(|last| silence(last) > SILENCE_MICROS);
    }

    /// Notes the date of a unit, and returns it with the state that tells HLS whether to wait.
    pub(super) fn observe(&mut self, date: UnitDate, dts_micros: i64, skew_micros: i64) -> UnitDate {
        if !self.is_free {
            return date;
        }
        self.follow(date.zero, dts_micros, skew_micros);
        self.is_free = date.after_burst().is_none();
        if self.is_free { UnitDate { state: DateState::FirstBurst, ..date } } else { date }
    }

    /// Continues from a stamp.
    pub(super) const fn follow(&mut self, zero: WallClock, dts_micros: i64, skew_micros: i64) {
        self.last = Some(Stamp { zero_micros: zero.unix_micros(), dts_micros, skew_micros });
    }

    /// Returns the stamp for a segment whose first unit has this date.
    pub(super) fn stamp(&mut self, date: UnitDate, dts_micros: i64, skew_micros: i64) -> WallClock {
        let zero = self.last.map_or(date.zero, |last| {
            let step = skew_micros.saturating_sub(last.skew_micros);
            let is_step = step.saturating_abs() > CLOCK_STEP_MICROS;
            let zero = WallClock::from_unix_micros(last.zero_micros.saturating_add(if is_step { step } else { 0 }));
            let elapsed_micros = dts_micros.saturating_sub(last.dts_micros).min(SLEWED_MICROS_MAX);
            slew(zero, date.after_burst().unwrap_or(zero), elapsed_micros)
        });
        self.follow(zero, dts_micros, skew_micros);
        zero
    }
}
