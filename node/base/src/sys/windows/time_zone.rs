//! The local time zone, used for the timestamps in recording file names.

use std::ptr::null;

use weft_proto::time::WallClock;
use windows_sys::Win32::Foundation::{FILETIME, SYSTEMTIME};
use windows_sys::Win32::System::Time::{FileTimeToSystemTime, SystemTimeToFileTime, SystemTimeToTzSpecificLocalTime};

/// A `FILETIME` counts ticks of 100 ns since 1601.
const TICKS_PER_SECOND: i64 = 10_000_000;
const SECONDS_BEFORE_1970: i64 = 11_644_473_600;

/// Returns the UTC offset in seconds at an instant, according to the system's time zone.
pub fn offset_seconds(at: WallClock) -> i64 {
    let ticks = (at.unix_micros().div_euclid(1_000_000) + SECONDS_BEFORE_1970).saturating_mul(TICKS_PER_SECOND);
    let mut time = FILETIME { dwLowDateTime: ticks as u32, dwHighDateTime: (ticks >> 32) as u32 };
    let (mut utc, mut local) = (SYSTEMTIME::default(), SYSTEMTIME::default());
    // SAFETY: all pointers are valid for their calls, and null selects the system's time zone.
    let is_converted = unsafe {
        FileTimeToSystemTime(&raw const time, &raw mut utc) != 0
            && SystemTimeToTzSpecificLocalTime(null(), &raw const utc, &raw mut local) != 0
            && SystemTimeToFileTime(&raw const local, &raw mut time) != 0
    };
    if is_converted { (self::ticks(time) - ticks) / TICKS_PER_SECOND } else { 0 }
}

/// Joins the halves of a time or a duration.
pub(super) fn ticks(time: FILETIME) -> i64 {
    i64::from(time.dwHighDateTime) << 32 | i64::from(time.dwLowDateTime)
}
