//! The local time zone, used for the timestamps in recording file names.

use std::mem::MaybeUninit;

use jiff::tz::Offset;
use jiff::{Timestamp, ToSpan as _};
use weft_proto::time::WallClock;

/// Returns the UTC offset in seconds at an instant, according to `TZ` or `/etc/localtime`. May read that file.
#[allow(clippy::useless_conversion, reason = "the types differ between targets")]
pub fn offset_seconds(at: WallClock) -> i64 {
    let seconds = at.unix_micros().div_euclid(1_000_000);
    let seconds = seconds.try_into().ok().or_else(|| before_2038(seconds).map(Into::into)).unwrap_or_default();
    let mut local = MaybeUninit::<libc::tm>::uninit();
    // SAFETY: both pointers are valid for the call, and the result is null or points to `local`, which the call has
    // then filled.
    let local = unsafe { libc::localtime_r(&raw const seconds, local.as_mut_ptr()).as_ref() };
    local.map_or(0, |local| local.tm_gmtoff.into())
}

/// The same time, date and weekday in the latest year that fits a 32-bit `time_t`. Daylight saving follows the same
/// rule then.
fn before_2038(seconds: i64) -> Option<i32> {
    let time = Offset::UTC.to_datetime(Timestamp::from_second(seconds).ok()?);
    let mut earlier = (2010..2038).rev().filter_map(|year| time.checked_sub((time.year() - year).years()).ok());
    let found = earlier.find(|earlier| earlier.weekday() == time.weekday())?;
    Offset::UTC.to_timestamp(found).ok()?.as_second().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_date_keeps_its_weekday() {
        let seconds = |text: &str| text.parse::<Timestamp>().unwrap().as_second();
        for (late, early) in [("2040-03-25T01:00Z", "2035-03-25T01:00Z"), ("2040-02-29T12:00Z", "2035-02-28T12:00Z")] {
            assert_eq!(before_2038(seconds(late)).map(i64::from), Some(seconds(early)));
        }
    }
}
