//! Adapts the timings to the measured round-trip times.

use std::time::Duration;

use tracing::{info, warn};
use weft_proto::time::Now;

use super::member::{Inner, Member};
use crate::mesh::Transport;
use crate::raft::RaftStatus;

/// Selects the timings that adapt to round-trip times. Explicitly configured timings stay fixed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AdaptiveTimings {
    /// Adapt the Raft timings.
    pub raft: bool,
    /// Adapt the failure detection timings.
    pub liveness: bool,
}

impl<T: Transport> Member<T> {
    /// Scales the timings to the round-trip time to the other voters. Called on every tick.
    pub(super) fn follow(&self, inner: &mut Inner, raft_status: &RaftStatus, now: Now) {
        let longest = self.longest_round_trip(inner, raft_status);
        let Some(factor) = inner.distance.update(longest, now) else { return };
        let (timings, reach) = (self.shared.timings, inner.distance.max_round_trip());
        if timings.follow.raft {
            self.shared.consensus.slow_down(factor);
        }
        if timings.follow.liveness {
            inner.heartbeats.set_timings(timings.liveness.for_round_trip(reach));
        }
        let (heartbeat, election) = (timings.raft.heartbeat * factor, timings.raft.election_max * factor);
        if timings.follow.raft {
            info!(
                "timings adjusted to a round-trip time of up to {reach:?} between nodes: heartbeat is {heartbeat:?}, \
                 electionTimeout {election:?}"
            );
        } else if factor > 1 {
            // Timings that are too short cause spurious elections and false alarms, so warn the operator.
            warn!(
                "round-trip time to a peer is up to {reach:?}, too long for the configured timings: heartbeat should be \
                 {heartbeat:?}, electionTimeout {election:?}"
            );
        }
    }

    /// The longest round trip to another voter, or to any connected peer while the voters are unknown. Falls back to
    /// the connection's estimate for a peer without heartbeat samples.
    fn longest_round_trip(&self, inner: &Inner, raft_status: &RaftStatus) -> Option<Duration> {
        let connected = self.transport().round_trips();
        let all = connected.keys().chain(&raft_status.voters).filter(|node| **node != self.id());
        let counts = all.filter(|node| raft_status.voters.is_empty() || raft_status.voters.contains(node));
        counts.filter_map(|node| inner.heartbeats.round_trip(*node).or_else(|| connected.get(node).copied())).max()
    }
}
