//! Waiting for a state, with a limit.
//!
//! An expired limit does not show whether the machine is slow or the state will never come, as after a lost write. So the wait
//! continues for a while: a state that comes late is a [timing failure](crate::failure), one that does not come is a real one.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use crate::assert_timing;

/// The shortest and the longest interval between two checks of a state.
const POLL_INTERVALS: RangeInclusive<Duration> = Duration::from_millis(20)..=Duration::from_millis(200);

/// The interval is this fraction of the time waited so far, which bounds the error of a measured wait.
const BACKOFF_DIVISOR: u32 = 10;

/// How long a wait continues after its limit.
pub(crate) const GRACE: Duration = Duration::from_secs(30);

/// Polls, less and less often, until `state` returns something. Panics, naming `what`, if that takes more than `seconds`.
pub fn until<T>(what: impl Display, seconds: u64, state: impl FnMut() -> Option<T>) -> T {
    with_grace(POLL_INTERVALS, what, [Duration::from_secs(seconds), GRACE], state)
}

/// Like [`until`], at a fixed interval.
pub fn polling<T>(every: Duration, what: impl Display, seconds: u64, state: impl FnMut() -> Option<T>) -> T {
    with_grace(every..=every, what, [Duration::from_secs(seconds), GRACE], state)
}

fn with_grace<T>(
    intervals: RangeInclusive<Duration>,
    what: impl Display,
    [limit, grace]: [Duration; 2],
    mut state: impl FnMut() -> Option<T>,
) -> T {
    let (begun, mut has_expired) = (Instant::now(), false);
    loop {
        if let Some(found) = state() {
            assert_timing!(!has_expired, "waited {:.1?} instead of {limit:?} for {what}", begun.elapsed());
            return found;
        }
        let waited = begun.elapsed();
        assert!(waited < limit + grace, "after {waited:.0?} still waiting for {what}");
        has_expired = waited >= limit;
        std::thread::sleep((waited / BACKOFF_DIVISOR).clamp(*intervals.start(), *intervals.end()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failure::{TIMING, panic_message};

    #[test]
    fn late_state_is_a_timing_failure() {
        let mut states = [None, Some(())].into_iter();
        let message =
            panic_message(|| with_grace(POLL_INTERVALS, "x", [Duration::ZERO, GRACE], || states.next().flatten()));
        assert!(message.starts_with(TIMING), "{message}");
    }

    #[test]
    fn missing_state_is_a_real_failure() {
        let message =
            panic_message(|| with_grace(POLL_INTERVALS, "x", [Duration::ZERO, *POLL_INTERVALS.start()], || None));
        assert!(message.starts_with("after "), "{message}");
    }
}
