//! Predicts how a disk fills. Pure; times are seconds from now, and sizes are bytes.

use weft_proto::id::PathName;

/// Footage that will never be deleted fills any disk in the end. That is reported only this far ahead.
const HORIZON_MIN: f64 = 30.0 * 86_400.0;

/// A longer time stands for "never".
const NEVER: f64 = 1000.0 * 365.0 * 86_400.0;

/// A rate that has been measured for less time says nothing beyond the following multiple of that time.
const RATE_SETTLES_AFTER: f64 = 300.0;
const EARLY_REACH: f64 = 1000.0;

/// A path keeps far less than it should below this share.
const SHORT_SHARE: f64 = 0.5;

/// The footage that a disk has and gets.
#[derive(Default)]
pub(super) struct DiskLoad {
    /// The space that footage may take.
    pub(super) usable: f64,
    pub(super) fixed: Vec<FixedFootage>,
    pub(super) inflows: Vec<Inflow>,
    /// The time over which the rates were measured.
    pub(super) measured_for: f64,
}

/// Existing footage that may not be deleted for space. It expires evenly between two times.
pub(super) struct FixedFootage {
    pub(super) bytes: f64,
    pub(super) first_expiry: f64,
    pub(super) last_expiry: f64,
}

/// The new footage of one path.
pub(super) struct Inflow {
    pub(super) path: PathName,
    pub(super) bytes_per_second: f64,
    pub(super) retention: f64,
    /// How long it may not be deleted for space.
    pub(super) fixed_for: f64,
}

#[derive(Debug, Default, PartialEq)]
pub(super) struct DiskOutlook {
    pub(super) stops_in: Option<f64>,
    /// The paths that will keep far less than they would if all footage made way, and the time that they keep.
    pub(super) short_paths: Vec<PathName>,
    pub(super) short_keep: f64,
}

impl DiskLoad {
    pub(super) fn outlook(&self) -> DiskOutlook {
        if self.inflows.is_empty() {
            return DiskOutlook::default();
        }
        let (peak, stops_in) = self.fill();
        let yielding = || self.inflows.iter().filter(|inflow| inflow.fixed_for == 0.0);
        let keep = oldest_age(yielding(), self.usable - peak);
        let fair = oldest_age(self.inflows.iter(), self.usable);
        let short = yielding().filter(|inflow| keep < SHORT_SHARE * inflow.retention.min(fair).min(self.horizon()));
        let short_paths: Vec<_> = short.map(|inflow| inflow.path.clone()).collect();
        DiskOutlook { stops_in, short_keep: if short_paths.is_empty() { 0.0 } else { keep }, short_paths }
    }

    fn horizon(&self) -> f64 {
        if self.measured_for < RATE_SETTLES_AFTER {
            return self.measured_for * EARLY_REACH;
        }
        self.inflows.iter().map(|inflow| inflow.retention).filter(|time| *time < NEVER).fold(HORIZON_MIN, f64::max)
    }

    /// Follows the footage that may not be deleted. Returns its largest size, and when it takes the whole disk.
    fn fill(&self) -> (f64, Option<f64>) {
        let horizon = self.horizon();
        // The times at which its growth changes, and by how much.
        let mut changes = vec![(horizon, 0.0)];
        for inflow in &self.inflows {
            changes.extend([(0.0, inflow.bytes_per_second), (inflow.fixed_for, -inflow.bytes_per_second)]);
        }
        for footage in &self.fixed {
            let span = (footage.last_expiry - footage.first_expiry).max(1.0);
            let rate = footage.bytes / span;
            changes.extend([(footage.first_expiry, -rate), (footage.first_expiry + span, rate)]);
        }
        changes.retain(|(at, _)| *at <= horizon);
        changes.sort_by(|one, other| one.0.total_cmp(&other.0));

        let mut size: f64 = self.fixed.iter().map(|footage| footage.bytes).sum();
        if size >= self.usable {
            return (self.usable, Some(0.0));
        }
        let mut peak = size;
        let mut now = 0.0;
        let mut growth = 0.0;
        for (at, change) in changes {
            let next = size + growth * (at - now);
            if next >= self.usable {
                return (self.usable, Some(now + (self.usable - size) / growth));
            }
            size = next;
            peak = peak.max(size);
            now = at;
            growth += change;
        }
        (peak, None)
    }
}

/// The age at which footage is deleted if these paths share some space.
fn oldest_age<'a>(inflows: impl Iterator<Item = &'a Inflow>, mut space: f64) -> f64 {
    let mut inflows: Vec<_> = inflows.collect();
    inflows.sort_by(|one, other| one.retention.total_cmp(&other.retention));
    let mut rate: f64 = inflows.iter().map(|inflow| inflow.bytes_per_second).sum();
    for inflow in inflows {
        if space < rate * inflow.retention {
            return space / rate;
        }
        space -= inflow.bytes_per_second * inflow.retention;
        rate -= inflow.bytes_per_second;
    }
    f64::INFINITY
}

#[cfg(test)]
mod tests {
    use weft_media::testing::cam;

    use super::*;

    const DAY: f64 = 86_400.0;

    /// A disk for `days` of one camera. Each camera has its days of retention, and whether it has `deleteOldest`.
    fn disk(days: f64, cameras: &[(f64, bool)]) -> DiskLoad {
        let inflow = |&(days, yields): &(f64, bool)| {
            let retention = days * DAY;
            Inflow { path: cam(), bytes_per_second: 1.0, retention, fixed_for: if yields { 0.0 } else { retention } }
        };
        DiskLoad {
            usable: days * DAY,
            fixed: Vec::new(),
            inflows: cameras.iter().map(inflow).collect(),
            measured_for: DAY,
        }
    }

    #[test]
    fn retention_that_cannot_fit_stops() {
        assert_eq!(disk(12.0, &[(30.0, false), (30.0, false)]).outlook().stops_in, Some(6.0 * DAY));
        assert_eq!(disk(80.0, &[(90.0, false), (1.0, false)]).outlook().stops_in, Some(79.0 * DAY));
        assert_eq!(disk(20.0, &[(NEVER, false)]).outlook().stops_in, Some(20.0 * DAY));
    }

    #[test]
    fn working_disks_are_no_problem() {
        let mut steady = disk(31.0, &[(30.0, false)]);
        steady.fixed.push(FixedFootage { bytes: 30.0 * DAY, first_expiry: 0.0, last_expiry: 30.0 * DAY });
        let just_started = DiskLoad { measured_for: 5.0, ..disk(6.0, &[(30.0, false)]) };
        for load in [steady, just_started, disk(2.0, &[(30.0, true), (NEVER, true)]), disk(400.0, &[(NEVER, false)])] {
            assert_eq!(load.outlook(), DiskOutlook::default());
        }
    }

    #[test]
    fn other_footage_displaces_a_path() {
        let expected = DiskOutlook { stops_in: None, short_paths: vec![cam()], short_keep: 2.0 * DAY };
        assert_eq!(disk(32.0, &[(30.0, true), (30.0, false)]).outlook(), expected);
        let mut protected = disk(10.0, &[(30.0, true)]);
        protected.fixed.push(FixedFootage { bytes: 8.0 * DAY, first_expiry: NEVER, last_expiry: NEVER });
        assert_eq!(protected.outlook(), expected);
    }
}
