//! Follows a publisher's own wall clock, for paths that are dated by it.

use super::{Tracks, Unit};
use crate::time::WallClock;

/// Smaller changes are ignored, because each sender report moves the capture times by a few milliseconds.
const DEAD_BAND_MICROS: u64 = 50_000;

/// The publisher's wall clock at timestamp zero.
#[derive(Clone, Copy, Debug, Default)]
pub struct CaptureClock(Option<WallClock>);

impl CaptureClock {
    /// Measures a unit. Only the leading track counts, because a publisher's tracks may disagree.
    pub fn observe(&mut self, unit: &Unit, tracks: &Tracks) {
        let track = tracks.get(unit.track).filter(|_| tracks.leading().unwrap_or_default() == unit.track);
        if let Some(origin) = track.and_then(|track| unit.capture_origin(track.clock_rate))
            && self.0.is_none_or(|known| known.unix_micros().abs_diff(origin.unix_micros()) > DEAD_BAND_MICROS)
        {
            self.0 = Some(origin);
        }
    }

    /// The estimate, once a unit has had a capture time.
    pub const fn origin(self) -> Option<WallClock> {
        self.0
    }
}
