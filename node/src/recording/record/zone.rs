//! Corrects the start of segments that are named in local time. Blocks.
//!
//! Such a name is ambiguous in the hour that repeats when summer time ends. It is wrong if the time zone has changed
//! since, or if the writer was in another zone. The MP4 header has the true time. MPEG-TS files and those of older
//! MediaMTX versions have no date, so their creation time stands in where the file system records one.

use std::fs;
use std::time::{SystemTime, UNIX_EPOCH};

use weft_proto::recording::FileTemplate;
use weft_proto::time::WallClock;

use super::search::FoundSegment;
use super::segment_file::SegmentReader;

/// The largest difference between two time zones: UTC-12 and UTC+14.
pub(super) const ZONE_ERROR_MICROS_MAX: i64 = 26 * 3_600_000_000;

/// The offset of every time zone is a multiple of this.
const ZONE_STEP_MICROS: i64 = 15 * 60_000_000;

/// A name differs from its true time by less than this, apart from the zone. A file is created with its first part.
const SLACK_MICROS: i64 = 60_000_000;

/// A file that was written in less time than this is a copy, and its creation time means nothing.
const RECORDING_MICROS_MIN: i64 = 500_000;

/// Moves the start of `segment` by the difference between the writer's time zone and ours.
pub(super) fn correct(template: &FileTemplate, segment: &mut FoundSegment) {
    if template.is_local_time() {
        let named = segment.start.unix_micros();
        segment.start = WallClock::from_unix_micros(named + zone_error(&segment.file, named).unwrap_or(0));
    }
}

fn zone_error(file: &str, named: i64) -> Option<i64> {
    let metadata = fs::metadata(file).ok()?;
    let created = metadata.created().ok().and_then(unix_micros);
    let by_creation = created.and_then(|created| zone_difference(created, named));
    // This is the usual case, and saves opening the file.
    if by_creation == Some(0) {
        return None;
    }
    if let Some(start) = SegmentReader::open(file).ok()?.header_start_micros() {
        return zone_difference(start, named);
    }
    let modified = metadata.modified().ok().and_then(unix_micros)?;
    by_creation.filter(|_| created.is_some_and(|created| modified - created >= RECORDING_MICROS_MIN))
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
