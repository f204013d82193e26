//! Plans changes to the voter set. Performs no I/O.
//!
//! The number of voters is odd and at most five. A voter is replaced only after a long outage, since it may come back.
//! The set never shrinks automatically, because that would turn a minority into a majority.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use weft_proto::time::Now;

use crate::fitness::Task;
use crate::ownership::{MemberState, NodeId, State};

/// The maximum number of voters. Each entry waits for a majority's disks, and five voters tolerate two failures.
pub(crate) const VOTERS_MAX: usize = 5;

/// A node at most this many entries behind counts as caught up, because one message delivers them.
const BEHIND_MAX: u64 = 64;

/// A change to the voters or learners. Changes are made one at a time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MembershipChange {
    /// Add a member as a learner.
    AddLearner(NodeId),
    /// Replace the voter set.
    SetVoters(BTreeSet<NodeId>),
    /// Remove a learner that is no longer a member, or is an edge.
    RemoveLearner(NodeId),
}

/// The leader's inputs for planning a membership change.
#[derive(Clone, Debug)]
pub(crate) struct VoterPlanner<'a> {
    /// The cluster's state.
    pub state: &'a State,
    /// The current voters.
    pub voters: &'a BTreeSet<NodeId>,
    /// The target voters of an unfinished change.
    pub changing_to: Option<&'a BTreeSet<NodeId>>,
    /// The current learners.
    pub learners: &'a BTreeSet<NodeId>,
    /// The last replicated index of each node.
    pub replicated: &'a BTreeMap<NodeId, u64>,
    /// The leader's last log index.
    pub last: u64,
    /// When the leader first saw each member down.
    pub down_since: &'a BTreeMap<NodeId, Now>,
    /// How long a voter may be down before it is replaced.
    pub replace_after: Duration,
}

impl VoterPlanner<'_> {
    /// Returns the next change, or `None` if none is needed or possible yet.
    pub(crate) fn next_change(&self, now: Now) -> Option<MembershipChange> {
        // Edges follow a view instead. A stored Raft membership may still list some.
        let follows_log = |node| !self.state.is_edge(node);
        if let Some(voters) = self.changing_to {
            return Some(MembershipChange::SetVoters(voters.clone()));
        }
        let is_missing =
            |node: &NodeId| !self.voters.contains(node) && !self.learners.contains(node) && follows_log(*node);
        if let Some(node) = self.state.members().iter().map(|(node, _)| node).find(is_missing) {
            return Some(MembershipChange::AddLearner(node));
        }
        if let Some(gone) =
            self.learners.iter().find(|node| self.state.members().get(**node).is_none() || !follows_log(**node))
        {
            return Some(MembershipChange::RemoveLearner(*gone));
        }
        let mut voters = self.voters.clone();
        // Keep initial voters that have not joined yet.
        voters.retain(|node| !self.state.members().was_removed(*node));
        let missing = self.wanted().saturating_sub(voters.len());
        let added = self.choose(&voters, missing);
        // Add voters in pairs to keep the count odd. A single extra voter adds no fault tolerance.
        let odd = added.len() - (voters.len() + added.len() + 1) % 2 * usize::from(!added.is_empty());
        voters.extend(added.into_iter().take(odd));
        if voters != *self.voters && !voters.is_empty() {
            return Some(MembershipChange::SetVoters(voters));
        }
        self.replacement(now).or_else(|| self.handover())
    }

    /// Chooses the initial voters of a new cluster: an odd number of nodes, including this one.
    pub(crate) fn first(me: NodeId, nodes: impl IntoIterator<Item = NodeId>) -> BTreeSet<NodeId> {
        let mut voters: Vec<NodeId> = nodes.into_iter().filter(|node| *node != me).collect();
        voters.insert(0, me);
        voters.truncate(odd(voters.len().min(VOTERS_MAX)));
        voters.into_iter().collect()
    }

    /// The target number of voters.
    fn wanted(&self) -> usize {
        voters_wanted(self.state.members().iter().filter(|(node, _)| Task::Vote.suits(self.state, *node)).count())
    }

    /// Chooses learners that are ready to vote, preferring zones with few voters.
    fn choose(&self, voters: &BTreeSet<NodeId>, count: usize) -> Vec<NodeId> {
        let zone = |node| self.state.members().get(node).map_or("", |member| member.facts.zone.as_str());
        let mut chosen: Vec<NodeId> = Vec::new();
        while chosen.len() < count {
            let ready = self.learners.iter().copied().filter(|node| self.is_ready(*node) && !chosen.contains(node));
            let crowd = |node: &NodeId| {
                let same = voters.iter().chain(&chosen).filter(|voter| zone(**voter) == zone(*node)).count();
                (same, *node)
            };
            let Some(next) = ready.min_by_key(crowd) else { break };
            chosen.push(next);
        }
        chosen
    }

    fn is_ready(&self, node: NodeId) -> bool {
        let up = self.state.members().get(node).is_some_and(|member| member.state == MemberState::Up);
        up && self.replicated.get(&node).is_some_and(|at| at.saturating_add(BEHIND_MAX) >= self.last)
    }

    /// Moves a vote without waiting: from a dead voter to a node that has its name, and from the only voter when it drains.
    fn handover(&self) -> Option<MembershipChange> {
        self.voters.iter().find_map(|voter| {
            let member = self.state.members().get(*voter)?;
            let is_namesake =
                |node| self.state.members().get(node).is_some_and(|it| it.facts.name == member.facts.name);
            let is_heir = |node: NodeId| match member.state {
                MemberState::Down => is_namesake(node),
                MemberState::Draining => self.voters.len() == 1 && Task::StandIn.suits(self.state, node),
                MemberState::Joined | MemberState::Up => false,
            };
            let heir = self.learners.iter().find(|node| self.is_ready(**node) && is_heir(**node))?;
            let others = self.voters.iter().filter(|other| *other != voter);
            Some(MembershipChange::SetVoters(others.chain([heir]).copied().collect()))
        })
    }

    fn replacement(&self, now: Now) -> Option<MembershipChange> {
        let long_gone = |node: &&NodeId| {
            let down = self.down_since.get(*node);
            down.is_some_and(|since| now.since(*since) >= self.replace_after)
        };
        let dead = self.voters.iter().find(long_gone)?;
        let mut voters = self.voters.clone();
        voters.remove(dead);
        voters.insert(*self.choose(&voters, 1).first()?);
        Some(MembershipChange::SetVoters(voters))
    }
}

/// The target number of voters for a member count: odd, or 0 without members.
pub(crate) fn voters_wanted(members: usize) -> usize {
    odd(members.min(VOTERS_MAX))
}

const fn odd(number: usize) -> usize {
    number.saturating_sub((number + 1) % 2)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ownership::{Entry, MemberInfo};

    /// Members 1 to `count`, all up, alternating between two zones.
    fn members(count: u64) -> State {
        let mut state = State::default();
        for node in 1..=count {
            let facts =
                MemberInfo { name: format!("n{node}"), zone: format!("zone {}", node % 2), ..MemberInfo::default() };
            let node = NodeId(node);
            state.apply(node.0 * 2, &Entry::Join { node, facts: facts.clone(), token: None });
            state.apply(node.0 * 2 + 1, &Entry::NodeUp { node, incarnation: 1, facts });
        }
        state
    }

    fn nodes(ids: impl IntoIterator<Item = u64>) -> BTreeSet<NodeId> {
        ids.into_iter().map(NodeId).collect()
    }

    struct TestLeader {
        state: State,
        voters: BTreeSet<NodeId>,
        changing_to: Option<BTreeSet<NodeId>>,
        learners: BTreeSet<NodeId>,
        replicated: BTreeMap<NodeId, u64>,
        down_since: BTreeMap<NodeId, Now>,
    }

    impl TestLeader {
        fn of(count: u64, voters: impl IntoIterator<Item = u64>) -> Self {
            let voters = nodes(voters);
            let learners = &nodes(1..=count) - &voters;
            let replicated = nodes(1..=count).into_iter().map(|node| (node, 1000)).collect();
            Self { state: members(count), voters, changing_to: None, learners, replicated, down_since: BTreeMap::new() }
        }

        fn next(&self, now: u64) -> Option<MembershipChange> {
            let planner = VoterPlanner {
                state: &self.state,
                voters: &self.voters,
                changing_to: self.changing_to.as_ref(),
                learners: &self.learners,
                replicated: &self.replicated,
                last: 1000,
                down_since: &self.down_since,
                replace_after: Duration::from_secs(600),
            };
            planner.next_change(Now::from_micros(now * 1_000_000))
        }
    }

    #[test]
    fn voters_grow_to_three_then_five() {
        assert_eq!(TestLeader::of(1, [1]).next(0), None);
        assert_eq!(TestLeader::of(2, [1]).next(0), None, "two voters are no better than one");
        assert_eq!(TestLeader::of(3, [1]).next(0), Some(MembershipChange::SetVoters(nodes([1, 2, 3]))));
        assert_eq!(TestLeader::of(4, [1, 2, 3]).next(0), None);
        assert_eq!(TestLeader::of(5, [1, 2, 3]).next(0), Some(MembershipChange::SetVoters(nodes(1..=5))));
        assert_eq!(TestLeader::of(9, 1..=5).next(0), None);
    }

    #[test]
    fn initial_voters_are_odd_and_include_founder() {
        let first = |count: u64| VoterPlanner::first(NodeId(2), (1..=count).map(NodeId));
        assert_eq!(first(0), nodes([2]));
        assert_eq!(first(2), nodes([2]));
        assert_eq!(first(3), nodes([1, 2, 3]));
        assert_eq!(first(4), nodes([1, 2, 3]));
        assert_eq!(first(7), nodes([1, 2, 3, 4, 5]));
    }

    #[test]
    fn absent_initial_voter_stays_until_timeout() {
        let mut leader = TestLeader::of(2, [1, 2, 9]);
        leader.learners = nodes([]);
        assert_eq!(leader.next(0), None, "the voter may still join");
        leader.down_since.insert(NodeId(9), Now::from_micros(0));
        assert_eq!(leader.next(600), None, "no replacement is available");
        let mut leader = TestLeader { voters: nodes([1, 2, 9]), ..TestLeader::of(3, [1, 2]) };
        leader.learners = nodes([3]);
        leader.down_since.insert(NodeId(9), Now::from_micros(0));
        assert_eq!(leader.next(599), None);
        assert_eq!(leader.next(600), Some(MembershipChange::SetVoters(nodes([1, 2, 3]))));
    }

    #[test]
    fn learner_must_catch_up_before_voting() {
        let mut leader = TestLeader::of(3, [1]);
        leader.learners.remove(&NodeId(3));
        assert_eq!(leader.next(0), Some(MembershipChange::AddLearner(NodeId(3))));
        leader.learners.insert(NodeId(3));
        leader.replicated.insert(NodeId(3), 10);
        assert_eq!(leader.next(0), None);
    }

    #[test]
    fn dead_voter_is_replaced_after_timeout() {
        let mut leader = TestLeader::of(4, [1, 2, 3]);
        leader.down_since.insert(NodeId(2), Now::from_micros(0));
        assert_eq!(leader.next(599), None);
        assert_eq!(leader.next(600), Some(MembershipChange::SetVoters(nodes([1, 3, 4]))));
        let mut alone = TestLeader::of(3, [1, 2, 3]);
        alone.down_since.insert(NodeId(2), Now::from_micros(0));
        assert_eq!(alone.next(6000), None, "the voter set must not shrink");
    }

    #[test]
    fn namesake_gets_a_dead_nodes_vote_at_once() {
        let mut leader = TestLeader::of(4, [1, 2, 3]);
        leader.state.apply(100, &Entry::NodeDown { node: NodeId(2), incarnation: 1, plan: Vec::new() });
        assert_eq!(leader.next(0), None);
        let facts = MemberInfo { name: "n2".into(), ..MemberInfo::default() };
        leader.state.apply(101, &Entry::NodeUp { node: NodeId(4), incarnation: 2, facts });
        assert_eq!(leader.next(0), Some(MembershipChange::SetVoters(nodes([1, 3, 4]))));
    }

    #[test]
    fn only_a_single_voter_drains_its_vote() {
        let changes = [TestLeader::of(2, [1]), TestLeader::of(4, [1, 2, 3])].map(|mut leader| {
            leader.state.apply(100, &Entry::Drain { node: NodeId(1), incarnation: 1, drained: true });
            leader.next(0)
        });
        assert_eq!(changes, [Some(MembershipChange::SetVoters(nodes([2]))), None]);
    }

    #[test]
    fn removed_voter_is_demoted_then_dropped() {
        let mut leader = TestLeader::of(4, [1, 2, 3]);
        leader.state.apply(100, &Entry::Remove { node: NodeId(2) });
        assert_eq!(leader.next(0), Some(MembershipChange::SetVoters(nodes([1, 3, 4]))));
        leader.voters = nodes([1, 3, 4]);
        leader.learners = nodes([2]);
        assert_eq!(leader.next(0), Some(MembershipChange::RemoveLearner(NodeId(2))));
    }

    #[test]
    fn interrupted_voter_change_is_completed() {
        let mut leader = TestLeader::of(4, 1..=4);
        leader.changing_to = Some(nodes([1, 2, 4]));
        assert_eq!(leader.next(0), Some(MembershipChange::SetVoters(nodes([1, 2, 4]))));
    }

    #[test]
    fn voters_are_spread_over_the_zones() {
        let mut leader = TestLeader::of(5, [1]);
        // Nodes 1, 3 and 5 are in one zone, 2 and 4 in the other.
        leader.state.apply(100, &Entry::Remove { node: NodeId(5) });
        leader.learners.remove(&NodeId(5));
        assert_eq!(leader.next(0), Some(MembershipChange::SetVoters(nodes([1, 2, 3]))));
    }
}
