//! Gives each entry of a path its date, from the clock that the path goes by. Pure.

use weft_proto::media::dates::{Arrival, DateEstimator};
use weft_proto::media::marks::Zero;
use weft_proto::media::{CaptureClock, DateState, Kind, UnitDate};
use weft_proto::time::{Now, WallClock};

use super::Entry;
use super::segment_dates::SegmentDates;
use super::time_origin::signed;

/// If the owner's date is further from this node's, one of their clocks is wrong. This node then keeps to its own, by
/// which it also expires its copy of the recording.
const CLOCKS_APART_MICROS_MAX: u64 = 300_000_000;

/// Dates the entries of a path's publishers.
#[derive(Debug, Default)]
pub(super) struct Dating {
    /// The wall clock minus the monotonic clock.
    pub(super) skew_micros: i64,
    /// Whether the publisher's clock is used, if it tells one.
    pub(super) uses_capture_time: bool,
    publisher: PublisherDates,
    segments: SegmentDates,
}

#[derive(Debug, Default)]
struct PublisherDates {
    has_begun: bool,
    estimator: DateEstimator,
    capture_clock: CaptureClock,
    /// The zero of another path, whose frames these are.
    inherited: Option<WallClock>,
}

impl Dating {
    pub(super) fn new(skew_micros: i64) -> Self {
        Self { skew_micros, ..Self::default() }
    }

    /// The wall clock at an instant.
    pub(super) fn wall(&self, now: Now) -> WallClock {
        WallClock::from_unix_micros(self.skew_micros.saturating_add(signed(now)))
    }

    /// Discards the measurements, because a new publisher has another clock and another delay.
    pub(super) fn begin(&mut self) {
        self.publisher = PublisherDates::default();
    }

    /// See [`DateEstimator::follow_delay`].
    pub(super) const fn follow_delay(&mut self) {
        self.publisher.estimator.follow_delay();
    }

    /// Dates an entry of a local publisher, and its segment mark. If it `inherits`, its capture times are the dates of
    /// the path that it was made from.
    pub(super) fn date(&mut self, entry: &mut Entry, inherits: bool) {
        if !std::mem::replace(&mut self.publisher.has_begun, true) {
            self.segments.begin(self.wall(entry.arrived));
        }
        if inherits && is_measured(entry) {
            let rate = entry.tracks.get(entry.unit.track).map(|track| track.clock_rate);
            self.publisher.inherited = rate.and_then(|rate| entry.unit.capture_origin(rate));
        }
        let date = self.publisher.inherited.map_or_else(|| self.by_arrival(entry), firm);
        let date = self.segments.observe(date, entry.dts_micros, self.skew_micros);
        if let Some(segment) = entry.marks.as_mut().and_then(|marks| marks.segment.as_mut()) {
            segment.zero = Zero::new(self.segments.stamp(date, entry.dts_micros, self.skew_micros));
        }
        entry.date = if self.publisher.inherited.is_some() { date } else { self.by_capture(entry).unwrap_or(date) };
    }

    /// Dates a relayed entry as its owner did, and prepares to continue from there.
    pub(super) fn follow(&mut self, entry: &mut Entry, owners: Option<UnitDate>) {
        self.publisher.has_begun = true;
        if let Some(zero) = entry.marks.and_then(|marks| marks.segment?.zero.wall()) {
            self.segments.follow(zero, entry.dts_micros, self.skew_micros);
        }
        let (by_arrival, by_capture) = (self.by_arrival(entry), self.by_capture(entry));
        let own = by_capture.unwrap_or(by_arrival);
        let is_near =
            |date: &UnitDate| date.zero.unix_micros().abs_diff(own.zero.unix_micros()) < CLOCKS_APART_MICROS_MAX;
        entry.date = owners.filter(is_near).unwrap_or(own);
        if by_capture.is_none() {
            self.publisher.estimator.adopt(entry.date);
        }
    }

    fn by_arrival(&mut self, entry: &Entry) -> UnitDate {
        self.publisher.estimator.date(Arrival {
            dts_micros: entry.dts_micros,
            at_micros: signed(entry.arrived),
            skew_micros: self.skew_micros,
            is_measured: is_measured(entry),
            starts_group: entry.group_start,
        })
    }

    fn by_capture(&mut self, entry: &Entry) -> Option<UnitDate> {
        if !self.uses_capture_time {
            return None;
        }
        self.publisher.capture_clock.observe(&entry.unit, &entry.tracks);
        self.publisher.capture_clock.origin().map(firm)
    }
}

const fn firm(zero: WallClock) -> UnitDate {
    UnitDate { zero, state: DateState::Firm }
}

/// Whether the unit belongs to the track that dates the path: the video, or else any track with a steady clock.
fn is_measured(entry: &Entry) -> bool {
    let is_media = || entry.tracks.get(entry.unit.track).is_some_and(|track| track.kind() != Kind::Data);
    entry.tracks.leading().map_or_else(is_media, |leading| leading == entry.unit.track)
}

#[cfg(test)]
#[path = "dating_test.rs"]
mod tests;
