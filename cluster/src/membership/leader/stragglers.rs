//! Finds the running nodes that do not store the log, such as those with a hung or full disk. The leader gives them no
//! work, and takes back what they have not learned of. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use weft_proto::time::Now;

use crate::fitness::{Fitness, Task};
use crate::membership::health::lag::LagTracker;
use crate::ownership::{Entry, NodeId, PublisherKind, State};
use crate::raft::RaftStatus;

/// A node gets this much longer than it takes to report its own lag, so that a busy one keeps its work.
const MARGIN: Duration = Duration::from_secs(1);

/// Longer than a leader needs to take an assignment back.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);

/// The most assignments that are taken from one node per tick, because claims queue behind these entries.
const WITHDRAWAL_BATCH: usize = 64;

/// The followers' progress, as their leader sees it.
#[derive(Clone, Debug)]
pub(super) struct Stragglers {
    progress: BTreeMap<NodeId, LagTracker>,
    nodes: BTreeSet<NodeId>,
    /// A new leader does not know how far a straggler got, but earlier leaders have dealt with the entries up to here.
    settled: u64,
    /// The next value of `settled`, and when this follower had applied it.
    sample: Option<(u64, Now)>,
}

impl Stragglers {
    pub(super) const fn new() -> Self {
        Self { progress: BTreeMap::new(), nodes: BTreeSet::new(), settled: 0, sample: None }
    }

    /// Called on every tick of every core node.
    pub(super) fn update(
        &mut self,
        state: &State,
        status: &RaftStatus,
        fitness: &Fitness,
        allowance: Duration,
        now: Now,
    ) {
        let applied = status.applied.unwrap_or(0);
        self.nodes.clear();
        if self.sample.is_none() || !status.leads && self.sample.is_some_and(|(_, at)| now.since(at) >= SAMPLE_INTERVAL)
        {
            self.settled = self.sample.replace((applied, now)).map_or(applied, |(index, _)| index);
        }
        if !status.leads {
            self.progress.clear();
            return;
        }
        let is_watched = |node: NodeId| fitness.is_fit(state, node, Task::StandIn);
        self.progress.retain(|node, _| is_watched(*node));
        for (node, replicated) in status.replicated.iter().filter(|(node, _)| is_watched(*node)) {
            let replicated = replicated.unwrap_or(0);
            let progress = self.progress.entry(*node).or_default();
            progress.announced(applied);
            progress.update(replicated, allowance + MARGIN, now);
            if !fitness.is_fit(state, *node, Task::Own) || progress.behind(replicated).is_some() {
                self.nodes.insert(*node);
            }
        }
    }

    pub(super) const fn nodes(&self) -> &BTreeSet<NodeId> {
        &self.nodes
    }

    /// Moves the paths that stragglers got in entries which they lack: to a standby, or a source back to the placer. What
    /// such a node already serves stays there.
    pub(super) fn withdrawals(&self, state: &State, status: &RaftStatus) -> Vec<Entry> {
        let is_able = |node: NodeId| Task::Own.is_open_to(state, node) && !self.nodes.contains(&node);
        let mut entries = Vec::new();
        for (node, replicated) in status.replicated.iter().filter(|(node, _)| self.nodes.contains(node)) {
            let known = state.epoch(replicated.unwrap_or(self.settled));
            let unknown = state.paths().owned_by(*node).filter(|(_, record)| record.epoch > known);
            let withdrawals = unknown.filter_map(|(path, record)| {
                let epoch = record.epoch;
                if let Some(standby) = record.standbys.iter().find(|standby| is_able(standby.claim.node)) {
                    return Some(Entry::Promote { path: path.clone(), epoch, id: standby.claim });
                }
                (record.owner?.kind == PublisherKind::Pulled).then(|| Entry::Release { path: path.clone(), epoch })
            });
            entries.extend(withdrawals.take(WITHDRAWAL_BATCH));
        }
        entries
    }
}
