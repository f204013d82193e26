//! A member's configuration and timings.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use super::events::OwnershipEvents;
use crate::clock::Clock;
use crate::liveness::LivenessTimings;
use crate::ownership::{MemberInfo, NodeId};
use crate::raft::{Disk, Observer, RaftTimings};

/// Cluster timings. All nodes should use the same values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberTimings {
    /// Raft heartbeat and election timings.
    pub raft: RaftTimings,
    /// Failure detection timings.
    pub liveness: LivenessTimings,
    /// How long a claim is retried.
    pub claim_timeout: Duration,
    /// How long a voter may be down before it is replaced.
    pub voter_replace_after: Duration,
    /// Which timings adapt to the measured round-trip times.
    pub follow: AdaptiveTimings,
}

impl Default for MemberTimings {
    fn default() -> Self {
        Self {
            raft: RaftTimings::default(),
            liveness: LivenessTimings::default(),
            claim_timeout: Duration::from_secs(3),
            voter_replace_after: Duration::from_secs(600),
            follow: AdaptiveTimings::default(),
        }
    }
}

/// Selects the timings that adapt to round-trip times. Explicitly configured timings stay fixed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AdaptiveTimings {
    /// Adapt the Raft timings.
    pub raft: bool,
    /// Adapt the failure detection timings.
    pub liveness: bool,
}

impl MemberTimings {
    /// The steps in which the timings follow the round trip.
    pub(crate) fn round_trip_step(&self) -> Duration {
        if self.follow.raft { RaftTimings::default().heartbeat } else { self.raft.heartbeat }
    }
}

/// A source of strictly increasing incarnation numbers, each persisted before use.
pub trait Incarnations: Send + Sync + 'static {
    /// Returns the next incarnation.
    fn next(&self) -> Pin<Box<dyn Future<Output = io::Result<u64>> + Send + '_>>;
}

/// The configuration of a cluster member.
pub struct MemberConfig<T> {
    /// The node's id.
    pub id: NodeId,
    /// The information the node advertises.
    pub facts: MemberInfo,
    /// The incarnation of this process.
    pub incarnation: u64,
    /// The source of later incarnations.
    pub incarnations: Arc<dyn Incarnations>,
    /// The cluster timings.
    pub timings: MemberTimings,
    /// Storage for the Raft log.
    pub disk: Arc<dyn Disk>,
    /// The transport to the other nodes.
    pub transport: T,
    /// The node's clock.
    pub clock: Clock,
    /// The receiver of ownership changes.
    pub events: Arc<dyn OwnershipEvents>,
    /// An additional observer of applied entries.
    pub observer: Option<Arc<dyn Observer>>,
}

impl MemberConfig<()> {
    /// Sets the transport.
    pub fn over<T>(self, transport: T) -> MemberConfig<T> {
        let Self { id, facts, incarnation, incarnations, timings, disk, clock, events, observer, .. } = self;
        MemberConfig { id, facts, incarnation, incarnations, timings, disk, transport, clock, events, observer }
    }
}
