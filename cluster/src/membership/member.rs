//! The state that all tasks of a member share.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use weft_proto::id::PathName;
use weft_proto::time::{Now, WallClock};

use super::apply_notifier::ApplyNotifier;
use super::config::{Incarnations, MemberTimings};
use super::events::OwnershipEvents;
use super::exit::MemberExit;
use super::health::gossip::Gossip;
use super::health::heartbeats::Heartbeats;
use super::health::lag::LagTracker;
use super::health::loads::LoadBoard;
use super::health::peer_verdicts::PeerVerdicts;
use super::health::rtt_scaler::RttScaler;
use super::paths::outage::OutageTimer;
use super::paths::owned::OwnedPaths;
use super::paths::source_rules::SourceRules;
use super::role::Role;
use crate::clock::Clock;
use crate::fitness::Fitness;
use crate::mesh::{PeerAddress, Transport};
use crate::ownership::{MemberInfo, NodeId};
use crate::raft::Consensus;
use crate::task::spawn_local;
use crate::topology::Topology;

/// A handle to this node's cluster membership. Clones share state. Must be used on the thread and in the `LocalSet`
/// where it was started.
pub struct Member<T> {
    pub(super) shared: Arc<Shared<T>>,
}

impl<T> Clone for Member<T> {
    fn clone(&self) -> Self {
        Self { shared: self.shared.clone() }
    }
}

pub(super) struct Shared<T> {
    pub(super) id: NodeId,
    pub(super) facts: MemberInfo,
    pub(super) incarnations: Arc<dyn Incarnations>,
    pub(super) timings: MemberTimings,
    pub(super) consensus: Consensus<T>,
    pub(super) transport: T,
    pub(super) clock: Clock,
    pub(super) events: Arc<dyn OwnershipEvents>,
    pub(super) rules: SourceRules,
    pub(super) topology: Topology,
    pub(super) loads: LoadBoard,
    pub(super) fitness: Fitness,
    pub(super) inner: Mutex<Inner>,
    pub(super) wake: Arc<ApplyNotifier>,
    pub(super) role: Role,
    /// Notified when a peer's process has ended.
    pub(super) contact_lost: Notify,
}

pub(crate) struct Inner {
    /// It is 0 until an edge has checked in.
    pub(super) incarnation: u64,
    pub(super) heartbeats: Heartbeats,
    pub(super) owned_paths: OwnedPaths,
    /// Running tasks, tracked so that none is started twice.
    pub(super) running: BTreeSet<MemberTask>,
    pub(super) peers: BTreeMap<NodeId, PeerAddress>,
    /// Addresses of nodes from before their membership was committed.
    pub(super) remembered: BTreeMap<NodeId, PeerAddress>,
    pub(super) peer_verdicts: PeerVerdicts,
    pub(super) removed_since: Option<Now>,
    pub(super) distance: RttScaler,
    pub(super) gossip: Gossip,
    pub(super) lag: LagTracker,
    pub(super) outage: OutageTimer,
    /// The voters when the peers were last updated.
    pub(super) voters: BTreeSet<NodeId>,
    /// The leader at the last tick.
    pub(super) leader: Option<NodeId>,
    /// The stall count at the last tick.
    pub(super) interruptions: u64,
    /// Why this node stopped participating, if it has.
    pub(super) ended: Option<MemberExit>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum MemberTask {
    Up,
    /// Checking in, following the view and storing it, on an edge.
    CheckIn,
    View,
    StoreView,
    /// Asking whether this pool node is still a member.
    ConfirmMembership,
    /// Asking for votes, because the leader is gone.
    Canvass,
    /// Transferring leadership.
    Resign,
    Change,
    Level,
    Compact,
    Down(NodeId),
    /// Asking the members about an unknown peer.
    CheckPeer(NodeId),
    /// Sending link reports to a peer.
    Gossip(NodeId),
    /// Checking whether a peer can be dialed.
    Probe(NodeId),
    /// Promoting, forgetting, releasing or claiming a path.
    Path(PathName),
}

impl<T: Transport> Member<T> {
    /// The underlying Raft instance.
    pub(crate) fn consensus(&self) -> &Consensus<T> {
        &self.shared.consensus
    }

    /// Creates this node's mover.
    #[cfg(test)]
    pub(crate) fn mover(&self) -> Arc<super::mover::Mover> {
        super::mover::Mover::new(self.id(), self.consensus().state().clone(), self.shared.rules.clone())
    }

    /// This node's id.
    pub fn id(&self) -> NodeId {
        self.shared.id
    }

    /// The current incarnation. It increases when the node rejoins after being declared down.
    pub fn incarnation(&self) -> u64 {
        self.shared.inner.lock().incarnation
    }

    /// The transport to the other nodes.
    pub(super) fn transport(&self) -> &T {
        &self.shared.transport
    }

    /// The node's wall clock.
    pub fn wall(&self) -> WallClock {
        self.shared.clock.wall()
    }

    /// The time by which this node's certificate is judged. An edge goes by the leader's clock, because its own may be
    /// wrong for good.
    pub(crate) fn cluster_wall(&self, leader: Option<NodeId>) -> Option<WallClock> {
        let offset = if self.is_edge() { self.shared.inner.lock().heartbeats.link(leader?)?.offset_micros } else { 0 };
        Some(WallClock::from_unix_micros(self.wall_micros().saturating_add(offset)))
    }

    /// Whether a node is a member, as far as this one knows.
    pub fn knows(&self, node: NodeId) -> bool {
        self.shared.consensus.state().read().members().get(node).is_some()
    }

    /// Whether a member's heartbeats are currently arriving.
    pub fn hears(&self, node: NodeId) -> bool {
        let incarnation = self.shared.consensus.state().read().members().get(node).map(|member| member.incarnation);
        incarnation.is_some_and(|incarnation| self.shared.inner.lock().heartbeats.lives(node, incarnation, self.now()))
    }

    /// Whether a node is a voter that has not been removed. Initial voters qualify before they join.
    pub fn awaits(&self, node: NodeId) -> bool {
        let is_gone = self.shared.consensus.state().read().members().was_removed(node);
        !is_gone && self.shared.consensus.raft_status().voters.contains(&node)
    }

    pub(crate) fn now(&self) -> Now {
        self.shared.clock.now()
    }

    pub(super) fn wall_micros(&self) -> i64 {
        self.shared.clock.wall().unix_micros()
    }

    /// Spawns a task unless it is already running. Failures are retried on the next tick, because immediate retries
    /// would spin on a full disk.
    pub(super) fn once<F>(&self, task: MemberTask, make: impl FnOnce(Self) -> F)
    where
        F: Future<Output = ()> + 'static,
    {
        if self.shared.inner.lock().running.insert(task.clone()) {
            let work = make(self.clone());
            let member = self.clone();
            spawn_local(async move {
                work.await;
                member.shared.inner.lock().running.remove(&task);
            });
        }
    }
}

/// The timeout for the member's own proposals. They are repeated if still needed.
pub(super) const PROPOSE_TIMEOUT: Duration = Duration::from_secs(3);
