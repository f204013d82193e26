//! Drives a node's cluster membership: exchanges messages, runs the tick and executes the actions of the I/O-free
//! components.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};
use tokio::time::MissedTickBehavior;
use tracing::{debug, info};
use weft_proto::id::PathName;
use weft_proto::time::{Now, WallClock};
use weft_proto::wire::check_in::CheckInResponse;
use weft_proto::wire::control::{HealthReport, Signal};

use super::apply_notifier::ApplyNotifier;
use super::config::{Incarnations, MemberConfig, MemberTimings};
use super::edge::{EdgeRole, SavedView};
use super::fleet::{SettingsProjector, ViewFeed};
use super::health::elections::Elections;
use super::health::gossip::Gossip;
use super::health::heartbeats::Heartbeats;
use super::health::lag::LagTracker;
use super::health::loads::LoadBoard;
use super::health::rtt_scaler::RttScaler;
use super::leader::tasks::LeaderTasks;
use super::paths::offline::OutageTimer;
use super::paths::owned::{OwnedPaths, OwnershipEvents};
use super::paths::source_rules::SourceRules;
use super::peer_verdicts::PeerVerdicts;
use super::role::{CoreRole, Role};
use crate::clock::Clock;
use crate::fitness::Fitness;
use crate::liveness::PeerHealth;
use crate::mesh::{Incoming, PeerAddress, Transport};
use crate::ownership::{Entry, MemberInfo, NodeId};
use crate::raft::{Consensus, ConsensusConfig, DiskImage, RaftStatus, StartError};
use crate::task::spawn_local;
use crate::topology::Topology;
use crate::trace::failover;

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

pub(super) struct Inner {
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
    leader: Option<NodeId>,
    /// The stall count at the last tick.
    interruptions: u64,
    /// Why this node stopped participating, if it has.
    pub(super) ended: Option<MemberExit>,
}

impl Inner {
    /// Logs leader changes and stalls, which help to explain delays.
    fn note(&mut self, raft_status: &RaftStatus) {
        if self.leader != raft_status.leader {
            self.leader = raft_status.leader;
            match raft_status.leader {
                Some(leader) => info!(%leader, term = raft_status.term, "Raft leader elected"),
                None => info!(term = raft_status.term, "waiting for a Raft leader"),
            }
        }
        let interruptions = self.heartbeats.interruptions();
        if self.interruptions != interruptions {
            self.interruptions = interruptions;
            debug!(interruptions, "this node stalled");
        }
    }
}

/// Why a node stopped participating in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MemberExit {
    /// A newer process with this node's id has come up.
    #[error("another process with this node's id has started")]
    Superseded,
    /// An older process with this node's id is still running.
    #[error("another process with this node's id is running")]
    Duplicate,
    /// A peer knows a later state of this node than its data folder has.
    #[error(
        "this node's data folder is outdated, as after a restore from a disk snapshot: the node has forgotten votes or \
         entries, so it must join again as a new member"
    )]
    Outdated,
    /// Raft's task has panicked.
    #[error(
        "Raft has crashed on this node. If that happens again, its log contradicts the cluster's, as after other nodes \
         were restored from disk snapshots: run `weft cluster leave --force` here, and let the node join again"
    )]
    Crashed,
    /// The node was removed.
    #[error("the node was removed from the cluster")]
    Removed,
    /// The cluster uses a protocol level that this release does not support.
    #[error("this node does not support the cluster's protocol level: upgrade it to a newer version of Weft")]
    TooOld,
    /// The control port or the relay port no longer receives.
    #[error("a UDP port of the cluster has failed: restart the node")]
    PortFailed,
    /// This pool node is no longer a member.
    #[error("the cluster has forgotten this pool node: it was cut off or removed, or its token was revoked")]
    Forgotten,
    /// This pool node cannot tell whether it is still a member.
    #[error("this pool node has reached no core node for a minute")]
    Abandoned,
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
    /// Starts from the `image` returned by [`Disk::load`]. The caller must then call [`Self::run`].
    pub async fn start(mut config: MemberConfig<T>, image: &DiskImage) -> Result<Self, StartError> {
        let is_edge = config.transport.edge_line().is_some();
        let saved = is_edge.then(|| SavedView::read(&config.disk.load_view()?, config.id)).flatten();
        let empty = DiskImage::default();
        let has_log = *image != empty;
        // An edge's log was only ever a cache of the core nodes' state.
        let image = if is_edge { &empty } else { image };
        if is_edge {
            config.timings.liveness = config.timings.liveness.for_edge_tick();
        }
        let wake = Arc::new(ApplyNotifier::new(config.id, config.incarnation, config.observer));
        let consensus = Consensus::start(
            ConsensusConfig {
                id: config.id,
                disk: config.disk,
                transport: config.transport.clone(),
                observer: wake.clone(),
                timings: config.timings.raft,
            },
            image,
        )
        .await?;
        let loads = LoadBoard::default();
        let topology = config.transport.topology();
        let fitness = Fitness::new(topology.clone());
        let rules = SourceRules::new(config.events.clone(), loads.clone(), fitness.clone());
        let mut heartbeats = Heartbeats::new(config.id, config.timings.liveness, config.clock.now());
        if config.timings.follow.liveness {
            heartbeats.adapt_to_links();
        }
        let role = if is_edge {
            Role::Edge(Arc::new(EdgeRole::new(config.incarnation)))
        } else if config.id.is_pool() {
            Role::Pool(Arc::default())
        } else {
            let tasks = LeaderTasks::new(config.timings.voter_replace_after);
            Role::Core(Arc::new(CoreRole {
                leader_tasks: Mutex::new(tasks.constrained_by(rules.clone(), topology.clone())),
                elections: Mutex::new(Elections::new(config.id, config.timings.raft, config.timings.follow.raft)),
                refusals: Mutex::default(),
                feed: ViewFeed::default(),
                pool_absences: Mutex::default(),
            }))
        };
        let inner = Inner {
            incarnation: if is_edge { 0 } else { config.incarnation },
            heartbeats,
            owned_paths: if is_edge { OwnedPaths::of_edge() } else { OwnedPaths::default() },
            running: BTreeSet::new(),
            peers: BTreeMap::new(),
            remembered: BTreeMap::new(),
            peer_verdicts: PeerVerdicts::default(),
            removed_since: None,
            distance: RttScaler::new(config.timings.round_trip_step()),
            gossip: Gossip::default(),
            lag: LagTracker::default(),
            outage: OutageTimer::default(),
            voters: BTreeSet::new(),
            leader: None,
            interruptions: 0,
            ended: None,
        };
        let shared = Shared {
            id: config.id,
            facts: config.facts,
            incarnations: config.incarnations,
            timings: config.timings,
            consensus,
            transport: config.transport,
            clock: config.clock,
            events: config.events,
            rules,
            topology,
            loads,
            fitness,
            inner: Mutex::new(inner),
            wake,
            role,
            contact_lost: Notify::new(),
        };
        let member = Self { shared: Arc::new(shared) };
        if let Some(edge) = member.as_edge() {
            edge.start_view(saved, has_log).await;
        }
        Ok(member)
    }

    /// Sets what derives the edges' settings, before the member runs. Without one, edges get no settings.
    pub fn project_with(&self, projector: Arc<dyn SettingsProjector>) {
        if let Role::Core(core) = &self.shared.role {
            core.feed.projector.get_or_init(|| projector);
        }
    }

    /// The underlying Raft instance.
    pub fn consensus(&self) -> &Consensus<T> {
        &self.shared.consensus
    }

    /// This node's id.
    pub fn id(&self) -> NodeId {
        self.shared.id
    }

    /// The current incarnation. It increases when the node rejoins after being declared down.
    pub fn incarnation(&self) -> u64 {
        self.shared.inner.lock().incarnation
    }

    /// Founds a cluster with these voters, including this node, and epochs above `base`. A single-node cluster is ready
    /// on return. Otherwise there is no leader and nothing commits until a majority has persisted the voter set. The
    /// leader then raises the base and each voter proposes its own join.
    pub async fn found(&self, base: u64, voters: &BTreeSet<NodeId>) -> Result<(), StartError> {
        self.shared.consensus.initialize(voters).await?;
        self.shared.consensus.campaign().await;
        if voters.len() > 1 {
            return Ok(());
        }
        let within = Duration::from_secs(10);
        for entry in [Entry::RaiseBase { base }, self.own_join()] {
            let done = self.shared.consensus.propose(entry, within).await;
            done.map_err(|error| StartError::Raft(error.to_string()))?;
        }
        Ok(())
    }

    /// The entry that adds this node as a member.
    pub(super) fn own_join(&self) -> Entry {
        Entry::Join { node: self.shared.id, facts: self.shared.facts.clone(), token: None }
    }

    /// Runs the member until it has to exit, and returns the reason.
    pub async fn run(&self, mut incoming: mpsc::Receiver<Incoming>) -> MemberExit {
        let mut tick = tokio::time::interval(self.shared.timings.liveness.tick);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                _ = tick.tick() => self.tick(),
                () = self.shared.wake.notify.notified() => self.review(false),
                Some(event) = incoming.recv() => self.take(event),
            }
            if let Some(ended) = self.shared.inner.lock().ended {
                return ended;
            }
        }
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

    fn tick(&self) {
        if self.shared.consensus.has_crashed() {
            return self.end(MemberExit::Crashed);
        }
        let (now, wall_micros) = (self.now(), self.wall_micros());
        let raft_status = self.shared.consensus.raft_status();
        if self.shared.inner.lock().voters != raft_status.voters {
            self.review_members();
        }
        let state = self.shared.consensus.state().read();
        let mut inner = self.shared.inner.lock();
        let incarnation = inner.incarnation;
        let heartbeats = inner.heartbeats.tick(state.members(), incarnation, now, wall_micros);
        // A node that the others cannot hear is not part of the quorum, even if it hears them.
        let is_heard =
            inner.heartbeats.verdict(self.shared.id, incarnation, &raft_status.voters, now) == PeerHealth::Alive;
        let is_part = is_heard && self.reaches_quorum(&raft_status, &state, &inner, now);
        let is_isolated = !is_heard || !self.hears_majority(&raft_status, &state, &inner, now);
        let unseen = inner.heartbeats.unseen(state.members(), now);
        inner.note(&raft_status);
        self.follow(&mut inner, &raft_status, now);
        self.pace_raft(&inner, &raft_status);
        drop(inner);
        drop(state);
        self.shared.events.quorum(is_part);
        if raft_status.stalled.is_some() {
            self.shared.fitness.note_stalled_log(self.id());
        }
        self.shared.events.isolated(is_isolated);
        self.shared.events.unseen(unseen);
        if let Some((_, beat)) = heartbeats.iter().max_by_key(|(_, beat)| beat.reports.len()) {
            failover::reported(&beat.reports);
        }
        for (node, beat) in heartbeats {
            self.announce_progress(&raft_status, node);
            if raft_status.stalled.is_some() {
                self.shared.transport.signal(node, Signal::Stalled(()));
            }
            self.shared.transport.signal(node, Signal::Heartbeat(beat));
        }
        self.review_links(&raft_status, now);
        match &self.shared.role {
            Role::Core(role) => self.with_role(role).tick(&raft_status, is_part, now),
            Role::Edge(role) => self.with_role(role).tick(is_part, now),
            Role::Pool(role) => self.with_role(role).tick(),
        }
        if self.shared.consensus.is_log_oversized() && raft_status.stalled.is_none() {
            self.once(MemberTask::Compact, |member| async move { member.shared.consensus.compact().await });
        }
        self.review(true);
    }

    fn on_lifeline_lost(&self, node: NodeId, incarnation: u64) {
        let (now, state) = (self.now(), self.shared.consensus.state().read());
        let mut inner = self.shared.inner.lock();
        inner.heartbeats.on_lifeline_lost(node, incarnation);
        failover::reported(&[HealthReport { node, incarnation, down: false }]);
        let unseen = inner.heartbeats.unseen(state.members(), now);
        drop((inner, state));
        self.shared.events.unseen(unseen);
        self.shared.contact_lost.notify_waiters();
        if let Some(core) = self.as_core() {
            core.review_leader(&self.shared.consensus.raft_status());
        }
    }

    fn take(&self, event: Incoming) {
        match event {
            Incoming::Signal { from, signal: Signal::Heartbeat(beat) } => {
                let (now, wall_micros) = (self.now(), self.wall_micros());
                self.shared.inner.lock().heartbeats.on_heartbeat(from, &beat, now, wall_micros);
                if let Some(edge) = self.as_edge() {
                    edge.review_view(now);
                }
                failover::heard((from, beat.incarnation));
                failover::reported(&beat.reports);
            }
            Incoming::Signal { from, signal: Signal::Goodbye(goodbye) } => {
                self.shared.inner.lock().heartbeats.on_goodbye(from, goodbye.incarnation);
                failover::stopped((from, goodbye.incarnation));
                self.on_lifeline_lost(from, goodbye.incarnation);
            }
            Incoming::Signal { from, signal: Signal::Behind(index) } => {
                if !self.shared.consensus.state().read().is_edge(from) && !from.is_pool() {
                    self.shared.inner.lock().lag.announced(index);
                }
            }
            Incoming::Signal { from, signal: Signal::Granted(grant) } => self.take_grant(from, grant),
            Incoming::Signal { from, signal: Signal::Serving(claim) } => {
                if let Some(core) = self.as_core() {
                    core.note_serving(from, claim);
                }
            }
            Incoming::Signal { from, signal: Signal::Stalled(()) } => self.shared.fitness.note_stalled_log(from),
            Incoming::Signal { from, signal: Signal::CannotRecord(report) } => self.take_recordings(from, report),
            Incoming::Signal { from, signal: Signal::Outdated(()) } => self.was_found_outdated(from),
            Incoming::Signal { from, signal: Signal::Load(report) } => self.take_load(from, report),
            Incoming::Signal { from, signal: Signal::Transcoding(report) } => self.take_transcoding(from, report),
            Incoming::Cut { node, incarnation } => {
                debug!(%node, incarnation, "lifeline connection lost");
                self.on_lifeline_lost(node, incarnation);
            }
            Incoming::Call { from, request, reply } => self.answer(from, request, reply),
            Incoming::CheckIn { from, address, request, reply } => {
                let Some(core) = self.as_core() else { return drop(reply.send(CheckInResponse::NotNow)) };
                // The edge may be gone.
                spawn_local(async move { reply.send(core.admit_edge(from, address, request).await) });
            }
        }
    }
}

/// The timeout for the member's own proposals. They are repeated if still needed.
pub(super) const PROPOSE_TIMEOUT: Duration = Duration::from_secs(3);
