//! Decides when an edge checks in again. Performs no I/O.
//!
//! Each attempt that gets a response costs about 10 KB, which adds up on a metered line.

use std::time::Duration;

use weft_proto::time::Now;

use crate::backoff::Backoff;

const PAUSE_MIN: Duration = Duration::from_millis(250);

/// The longest pause while no core node responds, or none can decide. With the attempt's own two seconds, a working
/// line is used within ten.
const PAUSE_MAX: Duration = Duration::from_secs(7);

/// The first and the longest pause after a refusal that the next attempt will probably get too.
const REFUSED_PAUSE_MIN: Duration = Duration::from_secs(1);
const REFUSED_PAUSE_MAX: Duration = Duration::from_secs(60);

/// Why an edge has to check in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CheckInReason {
    /// It has no incarnation, or was refused.
    Outside,
    /// It is connected, but was declared down, or its record is wrong.
    Outdated,
    /// It has no working uplink. The core nodes may have changed.
    CutOff,
}

/// The pause between rounds of attempts for one reason.
#[derive(Debug, Default)]
pub(crate) struct CheckInPacing {
    /// The reason, and since when it has held.
    reason: Option<(CheckInReason, Now)>,
    next_at: Option<Now>,
    refusals: u32,
}

impl CheckInPacing {
    /// Whether a round is due. A new reason always is.
    pub(crate) fn is_due(&mut self, reason: Option<CheckInReason>, now: Now) -> bool {
        if self.reason.map(|(known, _)| known) != reason {
            *self = Self { reason: reason.map(|reason| (reason, now)), ..Self::default() };
        }
        reason.is_some() && self.next_at.is_none_or(|at| now >= at)
    }

    /// Records the end of a round.
    pub(crate) fn tried(&mut self, is_refused: bool, now: Now) {
        let pause = match is_refused {
            true => Backoff::new(REFUSED_PAUSE_MIN, REFUSED_PAUSE_MAX).delay_after(self.refusals),
            false => self.reason.map_or(Duration::ZERO, |(_, since)| now.since(since) / 4).clamp(PAUSE_MIN, PAUSE_MAX),
        };
        self.refusals = if is_refused { self.refusals + 1 } else { 0 };
        self.next_at = Some(now.after(pause));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds at which rounds begin within an hour.
    fn rounds(is_refused: bool) -> Vec<u64> {
        let mut pacing = CheckInPacing::default();
        let is_tried = |second: &u64| {
            let now = Now::default().after(Duration::from_secs(*second));
            pacing.is_due(Some(CheckInReason::Outside), now).then(|| pacing.tried(is_refused, now)).is_some()
        };
        (0..3600).filter(is_tried).collect()
    }

    #[test]
    fn only_refusals_back_off_to_a_minute() {
        let longest_pause = |rounds: Vec<u64>| rounds.windows(2).map(|pair| pair[1] - pair[0]).max();
        assert_eq!(rounds(true)[..8], [0, 1, 3, 7, 15, 31, 63, 123]);
        assert_eq!((longest_pause(rounds(true)), longest_pause(rounds(false))), (Some(60), Some(7)));
    }

    #[test]
    fn new_reason_is_due_at_once() {
        let (mut pacing, now) = (CheckInPacing::default(), Now::default());
        assert!(pacing.is_due(Some(CheckInReason::CutOff), now));
        pacing.tried(true, now);
        assert!(!pacing.is_due(Some(CheckInReason::CutOff), now));
        assert!(pacing.is_due(Some(CheckInReason::Outdated), now));
        assert!(!pacing.is_due(None, now));
    }
}
