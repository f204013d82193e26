//! Trades the delay of TCP viewers for CPU time as a worker's load rises. Pure.
//!
//! A viewer that waits longer for its turn sends more frames in one write. So the worker rests between the turns of these
//! viewers: for as long as it has worked while they hardly wait, and less as their wait grows. They therefore take at
//! most half of the core without delay, and all of it only at the longest delay. Their writes also spread evenly over
//! time, which a fixed interval would not do.

use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;

/// The wait from which the worker no longer rests.
const MERGE_WAIT_MAX: Duration = Duration::from_millis(250);

/// This much of a viewer's wait makes neither the viewer nor the worker late. A worker without rests still serves more
/// viewers as their wait grows, so a node is full only at 600 ms.
pub(super) const MERGE_ALLOWANCE: Duration = Duration::from_millis(500);

/// This much work in a row needs no rest, so that a keyframe delays nobody on a worker with time to spare.
const BURST: Duration = Duration::from_millis(100);

/// A turn counts as at most this long. In a longer one, the thread has probably not been running.
const TURN_MAX: Duration = Duration::from_millis(3);

/// The time that a worker owes to rests.
#[derive(Debug, Default)]
pub(super) struct MergePace {
    next_turn: Option<Instant>,
}

impl MergePace {
    /// Notes a turn, after which the next viewer has waited for `wait`. Returns the earliest time for the next turn.
    pub(super) fn after_turn(&mut self, turn: Range<Instant>, wait: Duration) -> Instant {
        let work = (turn.end - turn.start).min(TURN_MAX);
        let rest = work.mul_f64(MERGE_WAIT_MAX.saturating_sub(wait).div_duration_f64(MERGE_WAIT_MAX));
        let with_burst = turn.start.checked_sub(BURST).unwrap_or(turn.start);
        let start = self.next_turn.map_or(with_burst, |next| next.max(with_burst));
        *self.next_turn.insert(start + work + rest)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    const FRAME: Duration = Duration::from_millis(33);

    /// A worker on which a turn takes 0.5 ms, and 0.1 ms more for each frame that it sends.
    struct Model {
        pace: MergePace,
        now: Instant,
    }

    impl Model {
        /// Serves this many turns' worth of viewers for ten seconds. Returns the longest wait in milliseconds, and the
        /// percentage of the core, in the last five.
        fn serve(&mut self, turns: usize) -> (u128, u32) {
            let half = self.now + Duration::from_secs(5);
            let (mut waiting, mut next_frame, mut next_turn) = (VecDeque::new(), self.now, self.now);
            let (mut longest, mut busy) = (Duration::ZERO, Duration::ZERO);
            while self.now < half + Duration::from_secs(5) {
                if self.now >= next_frame {
                    waiting.resize(turns, self.now);
                    next_frame += FRAME;
                }
                let Some(since) = waiting.pop_front_if(|_| self.now >= next_turn) else {
                    self.now += Duration::from_micros(100);
                    continue;
                };
                let frames = 1.0 + (self.now - since).div_duration_f64(FRAME).floor();
                let work = Duration::from_micros(500) + Duration::from_micros(100).mul_f64(frames);
                if self.now >= half {
                    longest = longest.max(self.now - since);
                    busy += work;
                }
                let turn = self.now..self.now + work;
                self.now = turn.end;
                next_turn = waiting.front().map_or(self.now, |since| self.pace.after_turn(turn, self.now - *since));
            }
            (longest.as_millis(), (busy.as_secs_f64() * 20.0) as u32)
        }
    }

    #[test]
    fn delay_follows_the_load() {
        let mut model = Model { pace: MergePace::default(), now: Instant::now() + BURST };
        let [light, busy, full, light_again] = [25, 70, 190, 25].map(|turns| model.serve(turns));
        // Without any rest, the last of 25 turns waits for 14 ms, and 70 turns take all of the core.
        assert!(light.0 == 14 && light_again.0 == 14, "{light:?} {light_again:?}");
        assert!((50..130).contains(&busy.0) && busy.1 < 70, "{busy:?}");
        assert!(full.0 <= 260 && full.1 > 85, "{full:?}");
    }
}
