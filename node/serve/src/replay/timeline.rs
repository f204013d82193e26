//! Gives the frames of a replay one timeline, from which long gaps and seeks are cut out.

use weft_proto::media::Unit;
use weft_proto::time::{ClockRate, WallClock};

use super::Moment;

/// A gap of up to this length keeps its time, as it does in a download.
const KEPT_GAP_MICROS: i64 = 3_000_000;

/// Any other gap is shortened to this length.
const CUT_GAP_MICROS: i64 = 40_000;

/// Maps path time to the time of one replay.
#[derive(Debug, Default)]
pub struct ReplayTimeline {
    /// The time in the replay minus path time.
    offset_micros: i64,
    /// When the latest frame is shown, in path time.
    latest: Option<Moment>,
    has_gap: bool,
}

impl ReplayTimeline {
    /// Notes that the next unit does not continue the last.
    pub const fn note_gap(&mut self) {
        self.has_gap = true;
    }

    /// Moves a unit from path time, whose zero has the date `zero`, to the replay's. Returns the date of that one's zero.
    pub fn place(&mut self, unit: &mut Unit, rate: ClockRate, zero: WallClock) -> WallClock {
        let decoded = Moment { micros: rate.to_micros(unit.dts), zero };
        let shown = Moment { micros: rate.to_micros(unit.pts), zero };
        let has_gap = std::mem::take(&mut self.has_gap);
        match self.latest {
            Some(latest) if !has_gap && decoded.has_timeline_of(latest) => {
                self.latest = Some(if shown.micros > latest.micros { shown } else { latest });
            }
            latest => {
                let start = latest.map_or(0, |latest| self.time_after(latest, decoded));
                self.offset_micros = start.saturating_sub(decoded.micros);
                self.latest = Some(shown);
            }
        }
        let offset = rate.from_micros(self.offset_micros);
        unit.dts = unit.dts.saturating_add(offset);
        unit.pts = unit.pts.saturating_add(offset);
        WallClock::from_unix_micros(zero.unix_micros().saturating_sub(self.offset_micros))
    }

    /// The time in the replay of the frame after a gap.
    fn time_after(&self, latest: Moment, next: Moment) -> i64 {
        let gap = next.date().saturating_sub(latest.date());
        let kept = if (1..=KEPT_GAP_MICROS).contains(&gap) { gap } else { CUT_GAP_MICROS };
        latest.micros.saturating_add(self.offset_micros).saturating_add(kept)
    }
}
