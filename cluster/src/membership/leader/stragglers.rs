//! Finds the running nodes that do not store the log, such as those with a hung or full disk. The leader gives them no
//! work. It tells them directly which of their own claims were granted, and takes back what they do not serve. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use weft_proto::id::PathName;
use weft_proto::time::Now;
use weft_proto::wire::control::PathGrant;

use crate::fitness::{Fitness, Task};
use crate::membership::health::lag::LagTracker;
use crate::ownership::{ClaimId, Entry, NodeId, Owner, PathRecord, PublisherKind, State};
use crate::raft::RaftStatus;

/// A node gets this much longer than it takes to report its own lag, so that a busy one keeps its work.
const MARGIN: Duration = Duration::from_secs(1);

/// Longer than a leader needs to take an assignment back.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);

/// The most assignments that are taken from one node per tick, because claims queue behind these entries.
const WITHDRAWAL_BATCH: usize = 64;

/// The most grants that one node is told of per tick, so that they do not crowd out heartbeats.
const GRANT_BATCH: usize = 128;

/// How long a node's word holds that it serves a path. It is asked again after half of that.
const SERVING_VALID: Duration = Duration::from_secs(2);

/// The followers' progress, as their leader sees it.
#[derive(Clone, Debug)]
pub(super) struct Stragglers {
    progress: BTreeMap<NodeId, LagTracker>,
    nodes: BTreeSet<NodeId>,
    /// A new leader does not know how far a straggler got, but earlier leaders have dealt with the entries up to here.
    settled: u64,
    /// The next value of `settled`, and when this follower had applied it.
    sample: Option<(u64, Now)>,
    /// The claims that their nodes serve without having the entry, and when they last said so.
    serving: BTreeMap<ClaimId, Now>,
}

impl Stragglers {
    pub(super) const fn new() -> Self {
        Self { progress: BTreeMap::new(), nodes: BTreeSet::new(), settled: 0, sample: None, serving: BTreeMap::new() }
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
        self.serving.retain(|_, at| now.since(*at) < SERVING_VALID);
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

    pub(super) fn note_serving(&mut self, claim: ClaimId, now: Now) {
        self.serving.insert(claim, now);
    }

    /// The grants to followers' own claims that they may not know of. A standby must not wait for its node's disk.
    pub(super) fn grants(&self, state: &State, status: &RaftStatus, now: Now) -> Vec<PathGrant> {
        let is_due = |claim: ClaimId| self.serving.get(&claim).is_none_or(|at| now.since(*at) >= SERVING_VALID / 2);
        let mut grants = Vec::new();
        for (node, replicated) in status.replicated.iter().filter(|(_, replicated)| *replicated < status.applied) {
            let unknown = self.unknown_paths(state, *node, *replicated).filter_map(|(path, record)| {
                let Owner { claim, kind } = record.owner?;
                let is_own = claim.number < ClaimId::PLANNED;
                (is_own && is_due(claim)).then(|| PathGrant { path: path.clone(), epoch: record.epoch, claim, kind })
            });
            grants.extend(unknown.take(GRANT_BATCH));
        }
        grants
    }

    /// The paths that a node got in entries which it lacks.
    fn unknown_paths<'a>(
        &self,
        state: &'a State,
        node: NodeId,
        replicated: Option<u64>,
    ) -> impl Iterator<Item = (&'a PathName, &'a PathRecord)> {
        let known = state.epoch(replicated.unwrap_or(self.settled));
        state.paths().owned_by(node).filter(move |(_, record)| record.epoch > known)
    }

    /// Moves the paths that stragglers got in entries which they lack: to a standby, or a source back to the placer. What
    /// such a node already serves stays there.
    pub(super) fn withdrawals(&self, state: &State, status: &RaftStatus) -> Vec<Entry> {
        let is_able = |node: NodeId| Task::Own.is_open_to(state, node) && !self.nodes.contains(&node);
        let mut entries = Vec::new();
        for (node, replicated) in status.replicated.iter().filter(|(node, _)| self.nodes.contains(node)) {
            let withdrawals = self.unknown_paths(state, *node, *replicated).filter_map(|(path, record)| {
                if self.serving.contains_key(&record.owner?.claim) {
                    return None;
                }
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
