//! Decides when a node that has connected to another node's source claims its path. Pure.
//!
//! The old node goes on meanwhile. Most cameras send a new client no keyframe, so a claim at once would lose the frames up
//! to the next one.

use std::time::Duration;

use weft_proto::time::Now;

use crate::stream::StandbyMatch;

/// The longest wait. The node that asked for the move gives up after 8 s.
const WAIT_MAX: Duration = Duration::from_secs(6);

/// A path without media after this time has nothing to lose.
const RELAY_WAIT: Duration = Duration::from_secs(1);

/// The streams differ if the path lacks the standby's keyframe after this time.
const KEYFRAME_LAG_MAX: Duration = Duration::from_millis(300);

/// With groups longer than this, in seconds, the next keyframe may come too late.
const AWAITED_GROUP_SECONDS_MAX: u32 = 4;

/// One attempt to take a source over.
#[derive(Debug)]
pub(super) struct MoveAttempt {
    /// Tells it from earlier attempts.
    pub(super) number: u64,
    begun: Now,
    connected: Option<Now>,
    /// When the standby had its first keyframe.
    ready: Option<Now>,
    /// The standby's newest group when the streams turned out to differ.
    differing_group: Option<u64>,
}

/// The state of the path and of the new connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct MoveProgress {
    pub(super) owner: OwnerStream,
    pub(super) comparison: StandbyMatch,
    /// Identifies the standby's newest group.
    pub(super) group: Option<u64>,
    /// The path's target duration for segments, which is at least its keyframe interval.
    pub(super) segment_seconds: u32,
}

/// The state of the present owner's stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OwnerStream {
    Flowing,
    Silent,
    /// Its connection has ended, perhaps because the camera allows only one.
    Left,
}

impl MoveAttempt {
    pub(super) const fn new(number: u64, now: Now) -> Self {
        Self { number, begun: now, connected: None, ready: None, differing_group: None }
    }

    /// Whether to claim the path now. Call it regularly once the source is connected.
    pub(super) fn is_due(&mut self, progress: MoveProgress, now: Now) -> bool {
        let connected_for = now.since(*self.connected.get_or_insert(now));
        match (progress.owner, progress.comparison) {
            _ if now.since(self.begun) >= WAIT_MAX => true,
            (OwnerStream::Left, _) | (_, StandbyMatch::Continues) => true,
            (OwnerStream::Silent, _) => connected_for >= RELAY_WAIT,
            (OwnerStream::Flowing, StandbyMatch::LacksNumbers) => false,
            (OwnerStream::Flowing, StandbyMatch::Differs) => self.can_splice(progress, now),
        }
    }

    /// A splice repeats the standby's newest group, so it is best just after a keyframe.
    fn can_splice(&mut self, progress: MoveProgress, now: Now) -> bool {
        let Some(group) = progress.group else { return false };
        if now.since(*self.ready.get_or_insert(now)) < KEYFRAME_LAG_MAX {
            return false;
        }
        *self.differing_group.get_or_insert(group) != group || progress.segment_seconds > AWAITED_GROUP_SECONDS_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::OwnerStream::{Flowing, Left, Silent};
    use super::StandbyMatch::{Continues, Differs, LacksNumbers};
    use super::*;

    /// Returns the millisecond of the claim. The standby has its first keyframe at `keyframe`, and then one per group.
    fn claim_time(owner: OwnerStream, comparison: StandbyMatch, keyframe: u64, group_seconds: u32) -> u64 {
        let mut attempt = MoveAttempt::new(1, Now::default());
        let mut is_due = |millis: u64| {
            let group = millis.checked_sub(keyframe).map(|since| since / (u64::from(group_seconds) * 1000));
            let comparison = if group.is_some() { comparison } else { Differs };
            let progress = MoveProgress { owner, comparison, group, segment_seconds: group_seconds };
            attempt.is_due(progress, Now::from_micros(millis * 1000))
        };
        (0..).step_by(50).find(|millis| is_due(*millis)).unwrap()
    }

    #[test]
    fn same_stream_is_claimed_at_its_first_keyframe() {
        assert_eq!(claim_time(Flowing, Continues, 1500, 2), 1500);
        assert_eq!(claim_time(Flowing, Continues, 9000, 10), 6000, "the deadline");
        assert_eq!(claim_time(Flowing, LacksNumbers, 0, 2), 6000);
    }

    #[test]
    fn other_stream_is_claimed_where_it_repeats_least() {
        assert_eq!(claim_time(Flowing, Differs, 0, 2), 2000);
        assert_eq!(claim_time(Flowing, Differs, 0, 10), 300);
    }

    #[test]
    fn path_without_media_is_claimed_soon() {
        assert_eq!([Left, Silent].map(|owner| claim_time(owner, Differs, 1500, 2)), [0, 1000]);
    }
}
