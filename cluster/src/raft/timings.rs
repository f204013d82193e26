//! Raft's timings, and the other settings of openraft.

use std::time::Duration;

use openraft::{Config, SnapshotPolicy};

/// Raft heartbeat and election timings. All nodes should use the same values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftTimings {
    /// Interval and timeout of the leader's heartbeats. It must exceed nearly every round trip between the nodes.
    pub heartbeat: Duration,
    /// A follower starts an election after `election_max` of silence plus a random time between this and
    /// `election_max`. A failed leader is therefore detected within twice `election_max`.
    pub election_min: Duration,
    /// See [`Self::election_min`]; also the leader's lease.
    pub election_max: Duration,
}

impl Default for RaftTimings {
    /// Suits round trips well below 40 ms. A failed leader is replaced within 400 ms, so claims succeed again within
    /// 500 ms.
    fn default() -> Self {
        let ms = Duration::from_millis;
        Self { heartbeat: ms(40), election_min: ms(100), election_max: ms(200) }
    }
}

pub(super) fn settings(timings: &RaftTimings) -> Result<Config, openraft::ConfigError> {
    let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    Config {
        cluster_name: "weft".into(),
        heartbeat_interval: ms(timings.heartbeat),
        election_timeout_min: ms(timings.election_min),
        election_timeout_max: ms(timings.election_max),
        enable_pre_vote: Some(true),
        // Lets an isolated leader notice that it lost its quorum. Its lease expires before any election timeout.
        quorum_loss_probe_interval: Some(ms(timings.election_max) * 4),
        // A leader replicates entries before they are on its own disk. If it resumed the same term after a restart, two
        // different entries could commit with the same log id, as the simulation showed. It must be re-elected.
        enable_leader_restore: Some(false),
        max_payload_entries: 512,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(8192),
        max_in_snapshot_log_to_keep: 1024,
        replication_lag_threshold: 16384,
        ..Config::default()
    }
    .validate()
}
