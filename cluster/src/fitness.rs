//! Decides whether a node is fit for a task. Placement, rebalancing, readiness, plans and problems all ask here.
//!
//! The inputs are the node's role and state, its links, and what it reports about its disks. A node that reports nothing
//! counts as fit. Work moves only to a node that is fitter, so a fault that all nodes share moves nothing.

mod sources;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use weft_proto::wire::load::{RecordReport, RecordTarget};

use crate::ownership::{MemberState, NodeId, SourceRule, State};
use crate::topology::Topology;

/// Work that a node can be given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Task {
    /// To vote and to lead.
    Vote,
    /// To become the owner of a path, if only of a transcoded output.
    Own,
    /// To pull sources and to accept publishers.
    Ingest,
    /// To have footage on its disks.
    KeepFootage,
    /// To delete and upload the footage that it finds on its disks. What a pool node finds belongs to another node.
    ManageFootage,
    /// To record a path that it owns.
    Record(RecordTarget),
    /// To do work for other nodes: keeping their footage, or taking their publishers.
    StandIn,
    /// To do work that names neither it nor its zone: pulling any source, or serving any viewer.
    ServeAnySite,
    /// To exchange media with other nodes.
    Relay,
    /// To be sent new viewers.
    TakeViewers,
}

/// Why a node is not fit for a task. The message continues "the node".
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Unfit {
    /// It is a witness.
    #[error("is a witness")]
    Witness,
    /// It is a pool node.
    #[error("is a pool node")]
    PoolNode,
    /// It is an edge.
    #[error("is an edge")]
    Edge,
    /// It is down, has not started yet, or is no member.
    #[error("is not up")]
    NotUp,
    /// It is being drained.
    #[error("is being drained")]
    Draining,
    /// It cannot write its Raft log, and so does not learn of new work.
    #[error("cannot write its data folder")]
    LogStalled,
    /// Its folder for recordings is full or cannot be written.
    #[error("cannot write the recordings")]
    CannotRecord,
    /// Its relays fail with the core nodes.
    #[error("cannot exchange media with the core nodes")]
    CannotRelay,
}

/// The parts of a node's role that limit its tasks. A core node has none of them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RoleLimits {
    pub(crate) is_witness: bool,
    pub(crate) is_pool: bool,
    pub(crate) is_edge: bool,
}

/// How well a node would run a source. Greater is better, and footage outranks viewers on other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SourceFitness {
    pub(crate) records: bool,
    pub(crate) relays: bool,
}

/// One node's knowledge of the fitness of all. Clones share state.
#[derive(Clone, Debug, Default)]
pub struct Fitness {
    topology: Topology,
    reports: Arc<Mutex<DiskReports>>,
}

/// The nodes' reports about their disks, each with its expiry time.
#[derive(Debug, Default)]
struct DiskReports {
    stalled_logs: BTreeMap<NodeId, Instant>,
    recordings: BTreeMap<NodeId, (RecordReport, Instant)>,
}

/// How long the report of a stalled log holds. It outlasts the interval between heartbeats to an edge.
const STALL_VALID: Duration = Duration::from_millis(1200);

impl Task {
    /// Whether a node's role lets it do this at all, whatever its present state.
    pub fn suits(self, state: &State, node: NodeId) -> bool {
        self.check_role(RoleLimits::of(state, node)).is_ok()
    }

    /// Whether a node's role and committed state let it do this. Unlike [`Fitness::check`], that is the same on all nodes.
    pub fn is_open_to(self, state: &State, node: NodeId) -> bool {
        self.check_member(state, node).is_ok()
    }

    fn check_member(self, state: &State, node: NodeId) -> Result<(), Unfit> {
        self.check_role(RoleLimits::of(state, node))?;
        match state.members().get(node).map(|member| member.state) {
            Some(MemberState::Draining) if self.is_new_work() => Err(Unfit::Draining),
            Some(MemberState::Up | MemberState::Draining) => Ok(()),
            Some(MemberState::Joined | MemberState::Down) | None => Err(Unfit::NotUp),
        }
    }

    pub(crate) const fn check_role(self, role: RoleLimits) -> Result<(), Unfit> {
        let is_for_witness = matches!(self, Self::Vote | Self::ManageFootage);
        let needs_disk = !matches!(self, Self::Own | Self::ServeAnySite | Self::Relay | Self::TakeViewers);
        match self {
            _ if role.is_witness && !is_for_witness => Err(Unfit::Witness),
            _ if role.is_pool && needs_disk => Err(Unfit::PoolNode),
            Self::Vote | Self::StandIn | Self::ServeAnySite if role.is_edge => Err(Unfit::Edge),
            _ => Ok(()),
        }
    }

    /// Whether the task means more work, which a draining node does not take.
    const fn is_new_work(self) -> bool {
        matches!(self, Self::Own | Self::Ingest | Self::StandIn | Self::ServeAnySite | Self::TakeViewers)
    }
}

impl RoleLimits {
    fn of(state: &State, node: NodeId) -> Self {
        let is_witness = state.members().get(node).is_some_and(|member| member.facts.witness);
        Self { is_witness, is_pool: node.is_pool(), is_edge: state.is_edge(node) }
    }
}

impl State {
    /// The serving core node with the lowest id. It does the work that only one node of the cluster should do.
    pub fn first_serving_core(&self) -> Option<NodeId> {
        self.members().iter().map(|(node, _)| node).find(|node| Task::StandIn.is_open_to(self, *node))
    }
}

impl SourceFitness {
    /// Whether the node can do all that the source needs.
    pub const fn is_full(self) -> bool {
        self.records && self.relays
    }

    /// Returns the reason why this node is worse than `other`, if it is.
    pub fn shortfall(self, other: Self) -> Option<Unfit> {
        match self {
            _ if self >= other => None,
            Self { records: false, .. } if other.records => Some(Unfit::CannotRecord),
            _ => Some(Unfit::CannotRelay),
        }
    }
}

impl Fitness {
    pub(crate) fn new(topology: Topology) -> Self {
        Self { topology, reports: Arc::default() }
    }

    /// Checks whether a node can do a task now.
    pub fn check(&self, state: &State, node: NodeId, task: Task) -> Result<(), Unfit> {
        task.check_member(state, node)?;
        match task {
            Task::Vote | Task::Own | Task::Ingest if self.is_log_stalled(node) => Err(Unfit::LogStalled),
            Task::Record(target) if self.has_record_report(node, |it| it.refuses(target)) => Err(Unfit::CannotRecord),
            Task::Relay | Task::TakeViewers if self.is_cut_off(state, node) => Err(Unfit::CannotRelay),
            _ => Ok(()),
        }
    }

    /// Whether a node can do a task now.
    pub fn is_fit(&self, state: &State, node: NodeId, task: Task) -> bool {
        self.check(state, node, task).is_ok()
    }

    /// How well a node would run a source, if it got it.
    pub fn for_source(&self, state: &State, node: NodeId, rule: &SourceRule) -> SourceFitness {
        SourceFitness {
            records: rule.recording.is_none_or(|target| self.is_fit(state, node, Task::Record(target))),
            relays: self.is_fit(state, node, Task::Relay),
        }
    }

    /// Whether there is any source that a node would not run [fully](SourceFitness::is_full).
    pub fn is_impaired(&self, state: &State, node: NodeId) -> bool {
        self.has_record_report(node, |report| !report.is_empty()) || self.is_cut_off(state, node)
    }

    /// Records that a node cannot write its log. It repeats that with each heartbeat.
    pub(crate) fn note_stalled_log(&self, node: NodeId) {
        self.reports.lock().stalled_logs.insert(node, Instant::now() + STALL_VALID);
    }

    /// Records what a node cannot record. It repeats that for as long as it holds.
    pub(crate) fn note_recordings(&self, node: NodeId, report: RecordReport, valid_for: Duration) {
        self.reports.lock().recordings.insert(node, (report, Instant::now() + valid_for));
    }

    /// Frees the memory of expired reports.
    pub(crate) fn prune(&self) {
        let now = Instant::now();
        let mut reports = self.reports.lock();
        reports.stalled_logs.retain(|_, expires| now < *expires);
        reports.recordings.retain(|_, (_, expires)| now < *expires);
    }

    pub(crate) fn is_log_stalled(&self, node: NodeId) -> bool {
        self.reports.lock().stalled_logs.get(&node).is_some_and(|expires| Instant::now() < *expires)
    }

    fn has_record_report(&self, node: NodeId, matches: impl FnOnce(&RecordReport) -> bool) -> bool {
        let reports = self.reports.lock();
        reports.recordings.get(&node).is_some_and(|(report, expires)| Instant::now() < *expires && matches(report))
    }

    /// Whether a node's relays fail with all running core nodes, and the fault is its own.
    fn is_cut_off(&self, state: &State, node: NodeId) -> bool {
        let map = self.topology.read();
        if !map.has_blocked_links() {
            return false;
        }
        let others = || {
            let members = state.members().iter().map(|(other, _)| other);
            members.filter(|other| {
                *other != node && state.members().is_running(*other) && Task::Relay.suits(state, *other)
            })
        };
        let cores = || others().filter(|other| Task::StandIn.suits(state, *other));
        if cores().any(|core| map.carries_media(node, core)) {
            return false;
        }
        // Of two nodes with a blocked link, either may be at fault, unless one relays with a third. A node that has no
        // streams of its own is useless in both cases.
        let has_streams = Task::Ingest.suits(state, node);
        let relays_for_others = |core| others().any(|third| map.carries_media(core, third));
        cores().any(|core| map.is_linked(node, core) && (!has_streams || relays_for_others(core)))
    }
}

#[cfg(test)]
#[path = "fitness_test.rs"]
mod tests;
