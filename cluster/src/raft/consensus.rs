//! A node's Raft instance.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::error::{ClientWriteError, LinearizableReadError, RaftError};
use openraft::impls::EmptyNode;
use openraft::rt::WatchReceiver as _;
use openraft::{ChangeMembers, Raft, ReadPolicy};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout_at};
use weft_proto::wire::control::{ControlRequest, ControlResponse, ProposeResponse, ReadIndex};
use weft_proto::wire::entry::{Entry, EntryResponse, NodeId};
use weft_proto::wire::levels;
use weft_proto::wire::view::CentreStatus;

use super::acknowledged::Acknowledged;
use super::batch::transfer_time;
use super::disk::{Disk, DiskImage};
use super::lease::LeaderLease;
use super::log::{LogStore, entry_weight};
use super::network::NetworkFactory;
use super::removal::LeavingVoters;
use super::requests::PartialSnapshot;
use super::spans::{failed_process, trace_commit};
use super::state_machine::{Observer, SharedState, StateMachine};
use super::timings::{RaftTimings, settings};
use super::types::TypeConfig;
use super::{clock, watch};
use crate::limits::{DISK_HUNG_AFTER, LOG_BYTES_MAX};
use crate::mesh::Transport;
use crate::metrics::METRICS;
use crate::topology::Topology;

/// The configuration of a Raft instance.
pub(crate) struct ConsensusConfig<T> {
    /// The node's id.
    pub id: NodeId,
    /// Storage for the Raft log.
    pub disk: Arc<dyn Disk>,
    /// The transport to the other nodes.
    pub transport: T,
    /// The observer of applied entries.
    pub observer: Arc<dyn Observer>,
    /// The heartbeat and election timings.
    pub timings: RaftTimings,
}

/// Why Raft could not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The log cannot be read.
    #[error("cannot read the Raft log: {0}")]
    Disk(#[from] io::Error),
    /// The data folder uses a protocol level that this release does not support.
    #[error(
        "this node does not support the cluster's protocol level {0}: start a newer version of Weft with this data \
         folder"
    )]
    TooOld(u32),
    /// openraft failed to start.
    #[error("cannot start Raft: {0}")]
    Raft(String),
}

/// Why a proposal failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ProposeError {
    /// No leader had a quorum before the timeout. The entry may still commit if it reached a leader.
    #[error("the cluster has no quorum")]
    NoQuorum,
    /// This node cannot write its disk, or is shutting down.
    #[error("this node is shutting down or cannot write its data folder")]
    Stopped,
    /// The entry must be durable, but this standalone node cannot write its disk. It may stay in effect until the node
    /// stops.
    #[error("this node's disk cannot be written")]
    NoDisk,
}

/// A node's Raft state: leader, term, membership and log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RaftStatus {
    /// The leader, as far as this node knows.
    pub leader: Option<NodeId>,
    /// Whether this node believes it is the leader. Only a successful proposal or read proves it.
    pub leads: bool,
    /// The current term.
    pub term: u64,
    /// The voters.
    pub voters: BTreeSet<NodeId>,
    /// The target voters during joint consensus. Stays set if the leader dies during the change.
    pub changing_to: Option<BTreeSet<NodeId>>,
    /// The learners.
    pub learners: BTreeSet<NodeId>,
    /// The last log index.
    pub last: Option<u64>,
    /// The last applied index.
    pub applied: Option<u64>,
    /// The time since a quorum last acknowledged this leader. Only set on the leader.
    pub confirmed: Option<Duration>,
    /// The last replicated index of each node. Only set on the leader.
    pub replicated: Vec<(NodeId, Option<u64>)>,
    /// Why Raft has stopped, if it has.
    pub stopped: Option<String>,
    /// The disk error that has paused Raft, if any.
    pub stalled: Option<String>,
}

/// A handle to a node's Raft instance. Clones share state. Must be used on the thread and in the `LocalSet` where it
/// was started.
#[derive(Clone)]
pub(crate) struct Consensus<T> {
    id: NodeId,
    pub(super) raft: Raft<TypeConfig, StateMachine>,
    pub(super) log: LogStore,
    disk: Arc<dyn Disk>,
    transport: T,
    topology: Topology,
    state: SharedState,
    pub(super) incoming_snapshot: Arc<Mutex<Option<PartialSnapshot>>>,
    pub(super) lease: LeaderLease,
    pub(super) leaving: LeavingVoters,
    acknowledged: Acknowledged,
    /// Set once this node has left Raft to follow a view.
    centre: watch::Sender<Option<CentreStatus>>,
}

/// The retry delay while the leader is unknown.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// The timeout for one attempt at one node.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(1000);

/// A proposal's timeout doubles with each attempt that runs out, because other nodes may have slow disks.
pub(super) const ATTEMPT_DOUBLINGS_MAX: u32 = 2;

/// A commit waits for the write before its own, and an election before it needs several more.
const WRITES_PER_COMMIT: u32 = 4;

impl<T: Transport> Consensus<T> {
    /// Starts from the `image` returned by [`Disk::load`].
    pub(crate) async fn start(config: ConsensusConfig<T>, image: &DiskImage) -> Result<Self, StartError> {
        let ConsensusConfig { id, disk, transport, observer, timings } = config;
        let log = LogStore::open(disk.clone(), image)?;
        let machine = StateMachine::open(disk.clone(), observer, image.snapshot.as_ref())?;
        let state = machine.shared().clone();
        let level = state.read().level();
        if level > levels().1 {
            return Err(StartError::TooOld(level));
        }
        let settings = settings(&timings).map_err(|error| StartError::Raft(error.to_string()))?;
        clock::shorten_pauses(timings.heartbeat * 2);
        let network = NetworkFactory::new(id, transport.clone());
        let acknowledged = network.acknowledged.clone();
        let raft = Raft::new(id, Arc::new(settings), network, log.clone(), machine).await;
        let raft = raft.map_err(|error| StartError::Raft(error.to_string()))?;
        Ok(Self {
            id,
            raft,
            log,
            disk,
            topology: transport.topology(),
            transport,
            state,
            incoming_snapshot: Arc::default(),
            lease: LeaderLease::new(timings.election_max),
            leaving: LeavingVoters::default(),
            acknowledged,
            centre: watch::channel(None).0,
        })
    }

    /// Initializes a new cluster with these voters, including this node. Call it once per cluster, on one node, which
    /// becomes the leader when a majority is reachable.
    pub(crate) async fn initialize(&self, voters: &BTreeSet<NodeId>) -> Result<(), StartError> {
        let voters: BTreeMap<NodeId, EmptyNode> = voters.iter().map(|node| (*node, EmptyNode::new())).collect();
        self.raft.initialize(voters).await.map_err(|error| StartError::Raft(error.to_string()))
    }

    /// Multiplies all Raft timings on this thread by `factor`, for long links and slow disks.
    pub(crate) fn slow_down(&self, factor: u32) {
        clock::slow_down(factor);
    }

    /// Starts an election now. A sole voter need not wait for an election timeout.
    pub(crate) async fn campaign(&self) {
        // Fails only if Raft has stopped, which the next proposal reports.
        let _ = self.raft.trigger().elect(false).await;
    }

    /// Lets this node vote for a successor of the leader of `term`, which is gone. Returns false if an election has begun.
    pub(crate) fn end_lease(&self, term: u64) -> bool {
        // The metrics lag while a vote is being written.
        let is_current = self.log.vote().is_some_and(|vote| vote.committed && vote.leader_id.term == term);
        if is_current {
            self.lease.end();
        }
        is_current
    }

    /// Asks the voters whether they would elect this node, and starts an election if a majority would.
    pub(crate) async fn canvass(&self) {
        // Fails only if Raft has stopped, which the next proposal reports.
        let _ = self.raft.trigger().elect(true).await;
    }

    /// This node's copy of the replicated state.
    pub(crate) const fn state(&self) -> &SharedState {
        &self.state
    }

    /// Leaves Raft for good. Proposals and reads still work: they go to the leader that [`Self::set_centre`] names.
    pub(crate) async fn leave_raft(&self) {
        self.set_centre(CentreStatus::default());
        self.shut_down().await;
    }

    /// The Raft roles as last reported, or `None` while this node takes part in Raft.
    pub(crate) fn centre(&self) -> Option<CentreStatus> {
        self.centre.get().clone()
    }

    /// Records the Raft roles that a core node has reported.
    pub(crate) fn set_centre(&self, centre: CentreStatus) {
        self.centre.set(Some(centre));
    }

    /// Whether this node has left Raft to follow a view.
    pub(crate) fn follows_view(&self) -> bool {
        self.centre.get().is_some()
    }

    /// Returns this node's Raft state.
    pub(crate) fn raft_status(&self) -> RaftStatus {
        if let Some(CentreStatus { leader, term, voters }) = self.centre() {
            let applied = self.state.applied();
            return RaftStatus { leader, term, voters, last: applied, applied, ..RaftStatus::default() };
        }
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        RaftStatus {
            leader: metrics.current_leader,
            leads: metrics.current_leader == Some(self.id),
            term: metrics.current_term,
            voters: membership.voter_ids().collect(),
            changing_to: match membership.get_joint_config().as_slice() {
                [_, next] => Some(next.clone()),
                _ => None,
            },
            learners: membership.non_write_voter_ids().collect(),
            last: metrics.last_log_index,
            applied: metrics.last_applied.map(|id| id.index),
            confirmed: metrics.last_quorum_acked.as_deref().map(openraft::Instant::elapsed).map(clock::stretch),
            replicated: (metrics.replication.iter().flatten())
                .map(|(node, matching)| (*node, matching.map(|id| id.index)))
                .collect(),
            stopped: metrics.running_state.as_ref().err().map(ToString::to_string),
            stalled: self.stalled(),
        }
    }

    /// Whether Raft's task has panicked. Its status then stays as it last was.
    pub(crate) fn has_crashed(&self) -> bool {
        let metrics = self.raft.metrics();
        metrics.is_closed() && metrics.borrow_watched().running_state.is_ok()
    }

    /// The time that commits and reads get on top of their deadlines, for the distance to the other core nodes and for
    /// this node's disk.
    pub(crate) fn allowance(&self) -> Duration {
        let write = self.disk.latency().latest.min(DISK_HUNG_AFTER / 2);
        self.topology.read().commit_allowance(self.id) + write * WRITES_PER_COMMIT
    }

    /// The node's storage.
    pub(crate) fn disk(&self) -> &dyn Disk {
        &*self.disk
    }

    /// What blocks durable writes, if anything. Requests would hang inside Raft, so they are refused.
    pub(super) fn stalled(&self) -> Option<String> {
        if let Some(failure) = self.disk.failure() {
            return failure.waits.then_some(failure.cause);
        }
        (self.disk.latency().waiting >= DISK_HUNG_AFTER)
            .then(|| "a write to the data folder does not finish".to_owned())
    }

    /// The current leader. Cheaper than [`Self::raft_status`], since every proposal needs it.
    fn leader(&self) -> Result<Option<NodeId>, ProposeError> {
        if let Some(centre) = &*self.centre.get() {
            return Ok(centre.leader);
        }
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let takes_part = metrics.running_state.is_ok() && self.stalled().is_none();
        if takes_part { Ok(metrics.current_leader) } else { Err(ProposeError::Stopped) }
    }

    /// Proposes an entry from any node and returns its index and result. Retries until it succeeds or times out, so the
    /// entry may commit more than once and must be idempotent.
    pub(crate) async fn propose(&self, entry: Entry, within: Duration) -> Result<(u64, EntryResponse), ProposeError> {
        // A standalone node grants paths without a disk, but an acknowledged configuration must be durable.
        let is_kept = || !entry.is_configuration() || self.disk.failure().is_none();
        if !is_kept() {
            return Err(ProposeError::NoDisk);
        }
        let begun = Instant::now();
        let answer = self.propose_until(&entry, within).await.inspect_err(|_| METRICS.failed_proposals.inc())?;
        METRICS.commit_duration.observe(begun.elapsed());
        if is_kept() { Ok(answer) } else { Err(ProposeError::NoDisk) }
    }

    async fn propose_until(&self, entry: &Entry, within: Duration) -> Result<(u64, EntryResponse), ProposeError> {
        let deadline = Instant::now() + within + self.allowance();
        let attempts = async {
            let mut hint = None;
            let mut doublings = 0;
            loop {
                let begun = Instant::now();
                match self.propose_once(hint.take(), entry, doublings).await? {
                    ProposeResponse::Done { index, answer } => return Ok((index, answer)),
                    ProposeResponse::NotLeader(leader) => hint = leader,
                }
                if begun.elapsed() >= ATTEMPT_TIMEOUT {
                    doublings = ATTEMPT_DOUBLINGS_MAX.min(doublings + 1);
                }
                if hint.is_none() {
                    sleep(RETRY_DELAY).await;
                }
            }
        };
        timeout_at(deadline, attempts).await.unwrap_or(Err(ProposeError::NoQuorum))
    }

    /// Proposes at the hinted leader, or else at the known one.
    async fn propose_once(
        &self,
        hint: Option<NodeId>,
        entry: &Entry,
        doublings: u32,
    ) -> Result<ProposeResponse, ProposeError> {
        // If Raft has stopped here, the others could commit the entry but this node would never apply it.
        let known = self.leader()?;
        let Some(leader) = hint.or(known).filter(|leader| *leader != self.id) else {
            return self.propose_here(entry, doublings).await;
        };
        match self.ask(leader, ControlRequest::Propose(entry.clone()), self.attempt_timeout(entry, doublings)).await {
            Some(ControlResponse::Proposed(proposed)) => Ok(proposed),
            _ => Ok(ProposeResponse::NotLeader(None)),
        }
    }

    /// A large entry on a thin line is not proposed again while it is still being sent.
    fn attempt_timeout(&self, entry: &Entry, doublings: u32) -> Duration {
        ATTEMPT_TIMEOUT * (1 << doublings) + self.allowance() + transfer_time(entry_weight(entry))
    }

    /// Sends a request to the leader. Gives up when the leader changes, so a dead leader costs only one election.
    async fn ask(&self, leader: NodeId, request: ControlRequest, within: Duration) -> Option<ControlResponse> {
        tokio::select! {
            biased;
            answer = self.transport.call(leader, request, within) => answer.ok(),
            () = self.leader_changed(leader) => None,
        }
    }

    /// Waits until the known leader changes to another node or to none.
    async fn leader_changed(&self, leader: NodeId) {
        let (mut metrics, mut centre) = (self.raft.server_metrics(), self.centre.receiver());
        let before = self.centre().map_or_else(|| metrics.borrow_watched().current_leader, |centre| centre.leader);
        loop {
            let may_change = if self.follows_view() { centre.next().await } else { metrics.changed().await.is_ok() };
            if !may_change && !self.follows_view() {
                std::future::pending::<()>().await;
            }
            let now = self.centre().map_or_else(|| metrics.borrow_watched().current_leader, |centre| centre.leader);
            if now != before && now != Some(leader) {
                return;
            }
        }
    }

    pub(super) async fn propose_here(&self, entry: &Entry, doublings: u32) -> Result<ProposeResponse, ProposeError> {
        if self.follows_view() {
            return Ok(ProposeResponse::NotLeader(None));
        }
        if let Entry::Remove { node } = entry
            && !self.retire_voter(*node, self.attempt_timeout(entry, doublings)).await
        {
            return Ok(ProposeResponse::NotLeader(None));
        }
        let (begun, failed) = (Instant::now(), failed_process(entry, &self.state));
        match tokio::time::timeout(self.attempt_timeout(entry, doublings), self.raft.client_write(entry.clone())).await
        {
            Ok(Ok(written)) => {
                let (index, answer) = (written.log_id.index, written.data);
                trace_commit((index, entry, answer), failed, &self.state.read(), begun.elapsed());
                Ok(ProposeResponse::Done { index, answer })
            }
            Ok(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward)))) => {
                Ok(ProposeResponse::NotLeader(forward.leader_id.filter(|leader| *leader != self.id)))
            }
            // The outcome is unknown, so propose again.
            Ok(Err(RaftError::APIError(_))) | Err(_) => Ok(ProposeResponse::NotLeader(None)),
            Ok(Err(RaftError::Fatal(_))) => Err(ProposeError::Stopped),
        }
    }

    /// Waits until this node has applied everything committed before the call. Reads from [`Self::state`] are then
    /// linearizable.
    pub(crate) async fn catch_up(&self, within: Duration) -> Result<(), ProposeError> {
        let deadline = Instant::now() + within + self.allowance();
        let reads = async {
            loop {
                match self.read_index().await? {
                    ReadIndex::At(Some(index)) => {
                        self.state.wait_for(index).await;
                        return Ok(());
                    }
                    ReadIndex::At(None) => return Ok(()),
                    ReadIndex::NotLeader(_) | ReadIndex::Unsure => sleep(RETRY_DELAY).await,
                }
            }
        };
        timeout_at(deadline, reads).await.unwrap_or(Err(ProposeError::NoQuorum))
    }

    async fn read_index(&self) -> Result<ReadIndex, ProposeError> {
        let leader = self.leader()?;
        let Some(leader) = leader.filter(|leader| *leader != self.id) else { return self.read_index_here().await };
        match self.ask(leader, ControlRequest::ReadIndex(()), ATTEMPT_TIMEOUT).await {
            Some(ControlResponse::ReadIndex(index)) => Ok(index),
            _ => Ok(ReadIndex::Unsure),
        }
    }

    pub(super) async fn read_index_here(&self) -> Result<ReadIndex, ProposeError> {
        if self.follows_view() {
            return Ok(ReadIndex::Unsure);
        }
        match tokio::time::timeout(
            ATTEMPT_TIMEOUT + self.allowance(),
            self.raft.ensure_linearizable(ReadPolicy::ReadIndex),
        )
        .await
        {
            Ok(Ok(read)) => Ok(ReadIndex::At(Some(read.log_id().index))),
            Ok(Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)))) => {
                Ok(ReadIndex::NotLeader(forward.leader_id))
            }
            Ok(Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)))) | Err(_) => Ok(ReadIndex::Unsure),
            Ok(Err(RaftError::Fatal(_))) => Err(ProposeError::Stopped),
        }
    }

    /// Adds a learner. Leader only.
    pub(crate) async fn add_learner(&self, node: NodeId) -> bool {
        self.raft.add_learner(node, EmptyNode::new(), false).await.is_ok()
    }

    /// Changes the voters. Removed voters become learners. Leader only.
    pub(crate) async fn change_voters(&self, voters: BTreeSet<NodeId>) -> bool {
        self.raft.change_membership(voters, true).await.is_ok()
    }

    /// Removes a learner. Leader only.
    pub(crate) async fn remove_learner(&self, node: NodeId) -> bool {
        let removed = self.raft.change_membership(ChangeMembers::RemoveNodes(BTreeSet::from([node])), true).await;
        removed.inspect(|_| self.acknowledged.forget(node)).is_ok()
    }

    /// Transfers leadership to another voter. Leader only.
    pub(crate) async fn transfer(&self, to: NodeId) {
        // The caller checks the outcome by watching the leader.
        let _ = self.raft.trigger().transfer_leader(to).await;
    }

    /// Whether the in-memory log exceeds its byte limit. A series of large configurations can reach it long before the
    /// entry count triggers a snapshot.
    pub(crate) fn is_log_oversized(&self) -> bool {
        self.log.bytes() > LOG_BYTES_MAX
    }

    /// Takes a snapshot now and purges the entries it covers.
    pub(crate) async fn compact(&self) {
        if self.raft.trigger().snapshot().await.is_ok()
            && let Some(applied) = self.raft_status().applied
        {
            self.snapshot_of(applied).await;
            // If the snapshot is not ready, the entries stay until the next one.
            let _ = self.raft.trigger().purge_log(applied).await;
        }
    }

    /// Waits, with a timeout, for a snapshot that covers `index`.
    async fn snapshot_of(&self, index: u64) {
        let mut metrics = self.raft.metrics();
        let there = async {
            while metrics.borrow_watched().snapshot.is_none_or(|last| last.index < index) {
                if metrics.changed().await.is_err() {
                    return;
                }
            }
        };
        let _ = tokio::time::timeout(ATTEMPT_TIMEOUT, there).await;
    }

    /// Shuts Raft down.
    pub(crate) async fn shut_down(&self) {
        // An error means that it has already stopped.
        let _ = self.raft.shutdown().await;
    }
}
