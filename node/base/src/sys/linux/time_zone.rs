//! The local time zone, used for the timestamps in recording file names.

use std::mem::MaybeUninit;

use weft_proto::time::WallClock;

/// Returns the UTC offset in seconds at an instant, according to `TZ` or `/etc/localtime`. May read that file.
#[allow(clippy::useless_conversion, reason = "the types differ between targets")]
pub fn offset_seconds(at: WallClock) -> i64 {
    let seconds = at.unix_micros().div_euclid(1_000_000).try_into().unwrap_or_default();
    let mut local = MaybeUninit::<libc::tm>::uninit();
    // SAFETY: both pointers are valid for the call, and the result is null or points to `local`, which the call has
    // then filled.
    let local = unsafe { libc::localtime_r(&raw const seconds, local.as_mut_ptr()).as_ref() };
    local.map_or(0, |local| local.tm_gmtoff.into())
}
