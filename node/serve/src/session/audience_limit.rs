//! Remembers with how many viewers this node has fallen behind.
//!
//! Near its limit, a worker's delay rises and falls steeply with the speed of the machine. A node that admitted viewers
//! whenever its delay was short would let a waiting crowd fill it to what it serves at its fastest, and then lose frames.

use std::time::Duration;

use tokio::time::Instant;

/// How long the limit stands after the node was last behind. Slow phases of a virtual machine recur within this time.
const HOLD_TIME: Duration = Duration::from_secs(20);

/// The number of viewers, and when it ends.
#[derive(Default)]
pub(super) struct AudienceLimit(Option<(u32, Instant)>);

impl AudienceLimit {
    /// Notes that the node is behind. A limit is not lowered, or an audience that has just left could not return.
    pub(super) fn note_behind(&mut self, now: Instant, viewers: u32) {
        self.0 = Some((self.get(now).unwrap_or(viewers), now + HOLD_TIME));
    }

    pub(super) fn get(&self, now: Instant) -> Option<u32> {
        self.0.filter(|(_, until)| now < *until).map(|(limit, _)| limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_outlasts_a_fast_phase() {
        let (mut limit, start) = (AudienceLimit::default(), Instant::now());
        let mut at = |seconds, viewers, is_behind| {
            let now = start + Duration::from_secs(seconds);
            if is_behind {
                limit.note_behind(now, viewers);
            }
            limit.get(now)
        };
        assert_eq!(at(0, 1400, false), None);
        assert_eq!(at(1, 1500, true), Some(1500));
        assert_eq!(at(15, 1500, false), Some(1500));
        assert_eq!(at(16, 200, true), Some(1500), "the audience has left, and the delay is still falling");
        assert_eq!(at(35, 1500, false), Some(1500));
        assert_eq!(at(36, 1500, false), None);
        assert_eq!(at(37, 1600, true), Some(1600));
    }
}
