//! Corrects the start of segments that are named in local time. Blocks.
//!
//! Such a name is ambiguous in the hour that repeats when summer time ends. It is wrong if the time zone has changed
//! since, or if the writer was in another zone. The MP4 header has the true time. MPEG-TS files and those of older
//! MediaMTX versions have no date, so their creation time stands in where the file system records one.

use std::fs;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use weft_proto::recording::FileTemplate;
use weft_proto::time::WallClock;

use super::{FoundSegment, SegmentReader};

/// The largest difference between two time zones: UTC-12 and UTC+14.
pub(crate) const ZONE_ERROR_MICROS_MAX: i64 = 26 * 3_600_000_000;

/// The offset of every time zone is a multiple of this.
pub(crate) const ZONE_STEP_MICROS: i64 = 15 * 60_000_000;

/// A name differs from its true time by less than this, apart from the zone. A file is created with its first part.
const SLACK_MICROS: i64 = 60_000_000;

/// A file that was written in less time than this is a copy, and its creation time means nothing.
const RECORDING_MICROS_MIN: i64 = 500_000;

/// A file without a date that was written more recently than this may still get one.
const SETTLE_TIME: Duration = Duration::from_secs(60);

/// The difference between the writer's time zone and ours.
pub(crate) struct ZoneError {
    /// Added to the named start, it gives the true one.
    pub(crate) micros: i64,
    /// Whether measuring again would give the same result.
    pub(crate) is_final: bool,
}

/// Moves the start of `segment` by the difference between the writer's time zone and ours.
pub(crate) fn correct(template: &FileTemplate, segment: &mut FoundSegment) {
    if template.is_local_time() {
        let named = segment.start.unix_micros();
        segment.start = WallClock::from_unix_micros(named + measure(&segment.file, named).micros);
    }
}

/// Measures the error of a file's name, which gives the start `named` in our time zone.
pub(crate) fn measure(file: &str, named: i64) -> ZoneError {
    let Ok(metadata) = fs::metadata(file) else { return ZoneError { micros: 0, is_final: false } };
    let created = metadata.created().ok().and_then(unix_micros);
    let by_creation = created.and_then(|created| zone_difference(created, named));
    // This is the usual case, and saves opening the file.
    if by_creation == Some(0) {
        return ZoneError { micros: 0, is_final: true };
    }
    let Ok(mut reader) = SegmentReader::open(file) else { return ZoneError { micros: 0, is_final: false } };
    if let Some(start) = reader.header_start_micros() {
        return ZoneError { micros: zone_difference(start, named).unwrap_or(0), is_final: true };
    }
    let modified = metadata.modified().ok();
    let written_for = modified.and_then(unix_micros).zip(created).map(|(modified, created)| modified - created);
    let age = modified.map(|at| at.elapsed().unwrap_or_else(|ahead| ahead.duration()));
    ZoneError {
        micros: by_creation.filter(|_| written_for.is_some_and(|micros| micros >= RECORDING_MICROS_MIN)).unwrap_or(0),
        is_final: age.is_none_or(|age| age > SETTLE_TIME),
    }
}

/// Returns `None` if no pair of time zones explains the difference, as with a file that was renamed.
fn zone_difference(actual: i64, named: i64) -> Option<i64> {
    let difference =
        actual.checked_sub(named).filter(|it| it.saturating_abs() <= ZONE_ERROR_MICROS_MAX + SLACK_MICROS)?;
    let zones = (difference + ZONE_STEP_MICROS / 2).div_euclid(ZONE_STEP_MICROS) * ZONE_STEP_MICROS;
    ((difference - zones).abs() <= SLACK_MICROS).then_some(zones)
}

fn unix_micros(time: SystemTime) -> Option<i64> {
    time.duration_since(UNIX_EPOCH).ok()?.as_micros().try_into().ok()
}
