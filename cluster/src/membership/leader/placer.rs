//! Assigns each always-on source to a node. Performs no I/O. A dead node's sources are reassigned by its `NodeDown`
//! entry instead.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use weft_proto::id::PathName;
use weft_proto::time::Now;

use super::stragglers::Stragglers;
use crate::fitness::Task;
use crate::membership::paths::source_rules::SourceRules;
use crate::ownership::{MemberState, NodeId, State};
use crate::placement::PlacementCandidate;
use crate::raft::RaftStatus;

/// The leader's record of recent source placements.
#[derive(Clone, Debug)]
pub(super) struct SourcePlacer {
    /// When this node became the leader, and its last log index at that time.
    leader_since: Option<(Now, Option<u64>)>,
    placed: BTreeMap<PathName, LastPlacement>,
    pub(super) rules: SourceRules,
    pub(super) stragglers: Stragglers,
}

/// The latest placement of a source.
#[derive(Clone, Debug)]
struct LastPlacement {
    node: NodeId,
    incarnation: u64,
    at: Now,
    /// The nodes that were tried before it.
    declined: BTreeSet<NodeId>,
}

/// How long to wait for nodes that start together, so that the first one does not get every source.
const SETTLE: Duration = Duration::from_secs(2);

/// A node that releases a source within this time cannot pull it: its configuration lacks the path, or its release is
/// too old.
const TRIAL_PERIOD: Duration = Duration::from_secs(1);

/// How long such a node is skipped for that source.
const DECLINE_COOLDOWN: Duration = Duration::from_secs(10);

impl SourcePlacer {
    /// Creates a placer with no placements.
    pub(super) fn new() -> Self {
        Self {
            leader_since: None,
            placed: BTreeMap::new(),
            rules: SourceRules::default(),
            stragglers: Stragglers::new(),
        }
    }

    /// The nodes that can take a source, except `dead`.
    pub(super) fn candidates(&self, state: &State, dead: Option<NodeId>) -> Vec<PlacementCandidate> {
        let mut able = self.rules.candidates(state, dead);
        able.retain(|candidate| !self.stragglers.nodes().contains(&candidate.node));
        able
    }

    /// Chooses a node and incarnation for each wanted source that has no owner.
    pub(super) fn place(
        &mut self,
        state: &State,
        raft_status: &RaftStatus,
        wanted: &[PathName],
        now: Now,
    ) -> Vec<(PathName, NodeId, u64)> {
        if !raft_status.leads {
            (self.leader_since, self.placed) = (None, BTreeMap::new());
            return Vec::new();
        }
        let (leader_since, last) = *self.leader_since.get_or_insert((now, raft_status.last));
        // A new leader must first apply the entries from earlier terms.
        if raft_status.applied < last
            || state.base() == 0
            || now.since(leader_since) < SETTLE && !is_complete(state, raft_status)
        {
            return Vec::new();
        }
        self.prune_placements(state, now);
        let is_unowned = |path: &&PathName| state.paths().get(path).and_then(|known| known.owner_node()).is_none();
        let (tried, fresh): (Vec<&PathName>, Vec<&PathName>) =
            wanted.iter().filter(is_unowned).partition(|path| self.placed.contains_key(*path));
        let all = self.candidates(state, None);
        let mut found: Vec<_> = self.rules.choose(state, &fresh, &all).into_iter().zip(fresh).collect();
        found.extend(tried.into_iter().filter_map(|path| Some((self.place_again(path, state, &all, now)?, path))));
        let taken = found.into_iter().filter_map(|(node, path)| {
            let node = node?;
            let incarnation = state.members().get(node)?.incarnation;
            let before = self.placed.remove(path).into_iter();
            let declined = before.flat_map(|before| before.declined.into_iter().chain([before.node])).collect();
            self.placed.insert(path.clone(), LastPlacement { node, incarnation, at: now, declined });
            Some((path.clone(), node, incarnation))
        });
        taken.collect()
    }

    /// Forgets placements that succeeded or expired.
    fn prune_placements(&mut self, state: &State, now: Now) {
        self.placed.retain(|path, placed| {
            let owner = state.paths().get(path).and_then(|known| known.owner_node());
            let is_kept = owner == Some(placed.node) && now.since(placed.at) >= TRIAL_PERIOD;
            let is_same = state.members().get(placed.node).is_some_and(|it| it.incarnation == placed.incarnation);
            !is_kept && is_same && now.since(placed.at) < DECLINE_COOLDOWN
        });
    }

    /// Chooses another node for a source that was not kept. Returns `None` while the previous node may still be trying.
    fn place_again(
        &self,
        path: &PathName,
        state: &State,
        all: &[PlacementCandidate],
        now: Now,
    ) -> Option<Option<NodeId>> {
        let placed = self.placed.get(path)?;
        if Task::Own.is_open_to(state, placed.node) && now.since(placed.at) < TRIAL_PERIOD {
            return None;
        }
        let is_untried = |node| node != placed.node && !placed.declined.contains(&node);
        let others: Vec<PlacementCandidate> = all.iter().filter(|it| is_untried(it.node)).cloned().collect();
        self.rules.choose(state, &[path], &others).pop()
    }
}

/// Whether all expected nodes have started.
fn is_complete(state: &State, raft_status: &RaftStatus) -> bool {
    let members = state.members();
    let mut awaited = members.iter().filter(|(node, _)| Task::Ingest.suits(state, *node));
    let have_started = awaited.all(|(_, member)| member.state != MemberState::Joined);
    have_started && raft_status.voters.iter().all(|voter| members.get(*voter).is_some() || members.was_removed(*voter))
}

#[cfg(test)]
#[path = "placer_test.rs"]
mod tests;
