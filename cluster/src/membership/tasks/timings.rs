//! Adapts the timings to the measured round-trip times and to the disk.

use std::time::Duration;

use tracing::{info, warn};
use weft_proto::time::Now;

use crate::membership::config::MemberTimings;
use crate::membership::health::rtt_scaler::ratio;
use crate::membership::member::{Inner, Member};
use crate::membership::role::Role;
use crate::mesh::Transport;
use crate::raft::RaftStatus;

impl<T: Transport> Member<T> {
    /// Sets the speed of Raft's clock. Called on every tick.
    pub(crate) fn pace_raft(&self, inner: &Inner, raft_status: &RaftStatus) {
        let MemberTimings { raft, follow, .. } = self.shared.timings;
        let for_distance = if follow.raft { ratio(inner.distance.max_round_trip(), raft.heartbeat) } else { 1 };
        let disk = self.consensus().disk().latency();
        let patience = match &self.shared.role {
            Role::Core(core) => core.elections.lock().slowness(raft_status, disk),
            Role::Edge(_) | Role::Pool(_) => 1,
        };
        self.consensus().slow_down(for_distance.max(patience));
    }

    /// Scales the timings to the round-trip time to the other voters. Called on every tick.
    pub(crate) fn follow(&self, inner: &mut Inner, raft_status: &RaftStatus, now: Now) {
        let longest = self.longest_round_trip(inner, raft_status);
        if inner.distance.update(longest, now).is_none() {
            return;
        }
        let timings = self.shared.timings;
        let reach = inner.distance.max_round_trip();
        let factor = ratio(reach, timings.raft.heartbeat);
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
