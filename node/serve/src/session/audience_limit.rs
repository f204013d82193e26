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
    /// Returns the limit, if there is one. It is not lowered, or an audience that has just left could not return.
    pub(super) fn update(&mut self, now: Instant, viewers: u32, is_behind: bool) -> Option<u32> {
        self.0.take_if(|(_, until)| *until <= now);
        if is_behind {
            self.0 = Some((self.0.map_or(viewers, |(limit, _)| limit), now + HOLD_TIME));
        }
        self.0.map(|(limit, _)| limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_outlasts_a_fast_phase() {
        let (mut limit, start) = (AudienceLimit::default(), Instant::now());
        let mut at =
            |seconds, viewers, is_behind| limit.update(start + Duration::from_secs(seconds), viewers, is_behind);
        assert_eq!(at(0, 1400, false), None);
        assert_eq!(at(1, 1500, true), Some(1500));
        assert_eq!(at(15, 1500, false), Some(1500));
        assert_eq!(at(16, 200, true), Some(1500), "the audience has left, and the delay is still falling");
        assert_eq!(at(35, 1500, false), Some(1500));
        assert_eq!(at(36, 1500, false), None);
        assert_eq!(at(37, 1600, true), Some(1600));
    }
}
