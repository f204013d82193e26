//! Reconstructs when the units of a batch arrived, after they have waited in a socket together. Pure.
//!
//! The kernel knows only when the last bytes came. The others are placed before them by their timestamps.

use std::ops::RangeInclusive;

use smallvec::SmallVec;
use weft_proto::media::{Tracks, Unit};
use weft_proto::time::Now;

use super::time_origin::signed;

/// Estimates the arrival times of one publisher's units. They never go back.
#[derive(Debug)]
pub(crate) struct ArrivalEstimator {
    latest: Now,
    /// For each track, the end of the window minus the newest timestamp, in its last two batches. A batch that is cut
    /// short by the end of a buffer overstates this, so the smaller one is used.
    offsets: SmallVec<[i64; 2], 2>,
}

impl ArrivalEstimator {
    pub(crate) fn new(tracks: &Tracks) -> Self {
        Self { latest: Now::from_micros(0), offsets: std::iter::repeat_n([i64::MAX; 2], tracks.len()).collect() }
    }

    /// Forgets what was measured for the previous tracks.
    pub(crate) fn reset_tracks(&mut self, tracks: &Tracks) {
        *self = Self { latest: self.latest, ..Self::new(tracks) };
    }

    /// Records an arrival time that is known.
    pub(crate) const fn note(&mut self, at: Now) {
        self.latest = at;
    }

    /// Measures a batch that arrived within `window`, and returns a function to call with each of its units in order.
    pub(crate) fn batch<'a>(
        &'a mut self,
        units: &[Unit],
        tracks: &'a Tracks,
        window: RangeInclusive<Now>,
    ) -> impl FnMut(&Unit) -> Now + use<'a> {
        let micros = |unit: &Unit| tracks.get(unit.track).map_or(0, |track| track.clock_rate.to_micros(unit.dts));
        let (start, end) = window.into_inner();
        for (track, offsets) in self.offsets.iter_mut().enumerate() {
            if let Some(newest) = units.iter().rfind(|unit| usize::from(unit.track.0) == track) {
                *offsets = [offsets[1], signed(end).saturating_sub(micros(newest))];
            }
        }
        move |unit| {
            let offset = self.offsets.get(usize::from(unit.track.0)).map_or(i64::MAX, |[old, new]| *old.min(new));
            let estimate = Now::from_micros(micros(unit).saturating_add(offset).max(0).cast_unsigned());
            self.latest = estimate.max(start).min(end).max(self.latest);
            self.latest
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{at, tracks, unit};
    use super::*;

    /// Returns the arrival times of video frames, for a window that is given in frames too.
    fn arrivals(estimator: &mut ArrivalEstimator, frames: &[i64], window: RangeInclusive<u64>) -> Vec<Now> {
        let units: Vec<Unit> = frames.iter().map(|n| unit(0, n * 3600, false, 1)).collect();
        units.iter().map(estimator.batch(&units, &tracks(), at(*window.start())..=at(*window.end()))).collect()
    }

    #[test]
    fn units_are_spread_by_their_timestamps() {
        let mut estimator = ArrivalEstimator::new(&tracks());
        assert_eq!(arrivals(&mut estimator, &[501, 502, 503], 0..=3), [at(1), at(2), at(3)]);
        // The next batch takes two reads.
        assert_eq!(arrivals(&mut estimator, &[504], 3..=6), [at(4)]);
        assert_eq!(arrivals(&mut estimator, &[505, 506], 3..=6), [at(5), at(6)]);
    }

    #[test]
    fn estimates_stay_within_the_window_and_in_order() {
        let mut estimator = ArrivalEstimator::new(&tracks());
        estimator.note(at(11));
        assert_eq!(arrivals(&mut estimator, &[0, 100], 10..=13), [at(11), at(13)]);
        assert_eq!(arrivals(&mut estimator, &[9000, -9000], 20..=23), [at(23), at(23)]);
        assert_eq!(arrivals(&mut estimator, &[-8999], 30..=33), [at(30)], "a burst after a pause");
    }
}
