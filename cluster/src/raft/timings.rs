//! Raft's timings, and the other settings of openraft.

use std::time::Duration;

use openraft::{Config, SnapshotPolicy};

/// Raft heartbeat and election timings. All nodes should use the same values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftTimings {
    /// Interval and timeout of the leader's heartbeats. It must exceed nearly every round trip between the nodes.
    pub heartbeat: Duration,
    /// A follower starts an election after `election_max` of silence plus a random time between this and
    /// `election_max`. It starts one sooner if it has evidence that the leader is gone.
    pub election_min: Duration,
    /// See [`Self::election_min`]; also the leader's lease.
    pub election_max: Duration,
}

impl RaftTimings {
    /// For a node whose user has set no Raft timing. The timer is then only a backstop, because the failure detector
    /// finds a dead leader sooner.
    pub const PATIENT: Self = Self {
        heartbeat: Duration::from_millis(100),
        election_min: Duration::from_millis(500),
        election_max: Duration::from_secs(1),
    };
}

impl Default for RaftTimings {
    /// The values of a timing that the user has not set, beside one that is set. They suit round trips well below 40 ms.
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
