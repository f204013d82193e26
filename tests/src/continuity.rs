//! Checks that a reader's stream stays continuous while nodes fail. Performs no I/O.

use std::time::{Duration, Instant};

/// A unit as a reader got it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReceivedUnit {
    /// When it arrived.
    pub at: Instant,
    /// Its publisher.
    pub who: u8,
    /// The frame number.
    pub number: u32,
    /// The presentation time.
    pub micros: i64,
    /// Whether decoding can start here.
    pub random_access: bool,
}

/// Tracks the units of one reader.
#[derive(Clone, Debug, Default)]
pub(crate) struct ContinuityChecker {
    last: Option<ReceivedUnit>,
    /// The highest frame number from any publisher.
    highest: u32,
    since_mark: Continuity,
}

/// A reader's results since the last mark.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Continuity {
    /// The number of units received.
    pub units: usize,
    /// The longest gap between units. It may have started before the mark.
    pub gap: Duration,
    /// The number of frames that no publisher delivered.
    pub lost: u32,
    /// The publishers that took over, in order.
    pub changes: Vec<u8>,
    /// Units since the last of these changes.
    pub units_since_change: usize,
    /// Violations: timestamps or frame numbers going backwards, or a publisher starting without a keyframe.
    pub broken: Vec<String>,
}

impl ContinuityChecker {
    /// Records a unit.
    pub(crate) fn note(&mut self, seen: ReceivedUnit) {
        let verdict = &mut self.since_mark;
        verdict.units += 1;
        verdict.units_since_change += 1;
        if let Some(last) = self.last {
            verdict.gap = verdict.gap.max(seen.at.duration_since(last.at));
            // Timestamps can be equal when a session clamps one that would go backwards.
            if seen.micros < last.micros {
                let (from, to) = ((last.who, last.number), (seen.who, seen.number));
                let back = last.micros - seen.micros;
                verdict.broken.push(format!("time went back by {back} us, from frame {from:?} to frame {to:?}"));
            }
            if seen.who != last.who {
                verdict.changes.push(seen.who);
                verdict.units_since_change = 1;
                if !seen.random_access {
                    verdict
                        .broken
                        .push(format!("publisher {} begins with {}, which depends on others", seen.who, seen.number));
                }
            } else if seen.number <= last.number {
                verdict.broken.push(format!("frame {} of {} came after {}", seen.number, seen.who, last.number));
            }
            verdict.lost += seen.number.saturating_sub(self.highest + 1);
        }
        self.highest = self.highest.max(seen.number);
        self.last = Some(seen);
    }

    /// The publisher of the latest unit.
    pub(crate) fn who(&self) -> Option<u8> {
        self.last.map(|seen| seen.who)
    }

    /// Resets the results.
    pub(crate) fn mark(&mut self) {
        self.since_mark = Continuity::default();
    }

    /// The results since the last mark.
    pub(crate) const fn verdict(&self) -> &Continuity {
        &self.since_mark
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(begun: Instant, units: &[(u64, u8, u32, i64)]) -> Continuity {
        let mut checker = ContinuityChecker::default();
        for (ms, who, number, micros) in units {
            let at = begun + Duration::from_millis(*ms);
            checker.note(ReceivedUnit { at, who: *who, number: *number, micros: *micros, random_access: true });
        }
        checker.verdict().clone()
    }

    #[test]
    fn counts_losses_across_publishers() {
        let begun = Instant::now();
        // Frames repeated by the second publisher are not losses. Frames that neither sent are.
        let verdict =
            judged(begun, &[(0, 1, 10, 0), (40, 1, 12, 1), (300, 2, 11, 2), (340, 2, 12, 3), (380, 2, 14, 4)]);
        assert_eq!((verdict.lost, verdict.gap.as_millis(), verdict.units), (2, 260, 5));
        assert_eq!((verdict.changes, verdict.units_since_change, verdict.broken), (vec![2], 3, vec![]));
    }

    #[test]
    fn detects_backward_steps() {
        let begun = Instant::now();
        assert_eq!(judged(begun, &[(0, 1, 10, 5), (1, 1, 11, 4)]).broken.len(), 1);
        assert_eq!(judged(begun, &[(0, 1, 10, 5), (1, 1, 11, 5)]).broken.len(), 0);
        assert_eq!(judged(begun, &[(0, 1, 10, 5), (1, 1, 10, 6)]).broken.len(), 1);
        // Two publishers that are interleaved.
        assert_eq!(judged(begun, &[(0, 1, 10, 5), (1, 2, 11, 6), (2, 1, 12, 7)]).changes, [2, 1]);
    }

    #[test]
    fn gap_can_span_mark() {
        let (begun, mut checker) = (Instant::now(), ContinuityChecker::default());
        let unit = |ms: u64, number| ReceivedUnit {
            at: begun + Duration::from_millis(ms),
            who: 1,
            number,
            micros: i64::from(number),
            random_access: true,
        };
        checker.note(unit(0, 1));
        checker.note(unit(900, 2));
        checker.mark();
        checker.note(unit(1000, 3));
        assert_eq!((checker.verdict().gap.as_millis(), checker.verdict().units), (100, 1));
    }
}
