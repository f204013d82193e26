//! Combines the voters' health reports into a verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use weft_proto::time::Now;

use super::detector::PeerHealth;
use crate::ownership::NodeId;

/// The votes that the leader has received about each node.
#[derive(Clone, Debug)]
pub(crate) struct HealthVotes {
    /// Votes older than this are ignored.
    valid_for: Duration,
    votes: BTreeMap<NodeId, BTreeMap<NodeId, HealthVote>>,
}

#[derive(Clone, Copy, Debug)]
struct HealthVote {
    incarnation: u64,
    health: PeerHealth,
    at: Now,
}

impl HealthVotes {
    /// Creates an empty tally. Voters must renew their votes within `valid_for`.
    pub(crate) const fn new(valid_for: Duration) -> Self {
        Self { valid_for, votes: BTreeMap::new() }
    }

    /// Changes how long a vote counts.
    pub(crate) const fn set_valid_for(&mut self, valid_for: Duration) {
        self.valid_for = valid_for;
    }

    /// Records a vote about an incarnation of a node, replacing the voter's previous one.
    pub(crate) fn vote(&mut self, voter: NodeId, about: NodeId, incarnation: u64, health: PeerHealth, now: Now) {
        self.votes.entry(about).or_default().insert(voter, HealthVote { incarnation, health, at: now });
    }

    /// Returns the combined verdict on an incarnation. `Down` requires a majority of all voters, with the node itself
    /// counted in the total if it is a voter. `Suspect` requires two observers.
    pub(crate) fn verdict(&self, about: NodeId, incarnation: u64, voters: &BTreeSet<NodeId>, now: Now) -> PeerHealth {
        let valid = |vote: &&HealthVote| vote.incarnation == incarnation && now.since(vote.at) <= self.valid_for;
        let votes = self.votes.get(&about).into_iter().flatten();
        // A node's vote about itself does not count.
        let others = votes.filter(|(voter, _)| **voter != about && voters.contains(voter)).map(|(_, vote)| vote);
        let (mut down, mut suspect) = (0, 0);
        for vote in others.filter(valid) {
            down += usize::from(vote.health == PeerHealth::Down);
            suspect += usize::from(vote.health != PeerHealth::Alive);
        }
        match () {
            () if down > voters.len() / 2 => PeerHealth::Down,
            () if suspect >= SUSPECT_VOTES_MIN => PeerHealth::Suspect,
            () => PeerHealth::Alive,
        }
    }

    /// Withdraws all votes of a voter, which then counts as reporting every node alive.
    pub(crate) fn retract(&mut self, voter: NodeId) {
        for votes in self.votes.values_mut() {
            votes.remove(&voter);
        }
    }

    /// Removes all votes by and about a node that has left the cluster.
    pub(crate) fn forget(&mut self, node: NodeId) {
        self.votes.remove(&node);
        for votes in self.votes.values_mut() {
            votes.remove(&node);
        }
    }
}

/// A single observer may be behind a faulty switch. Two indicate a partition, where an extra splice is harmless.
const SUSPECT_VOTES_MIN: usize = 2;

#[cfg(test)]
mod tests {
    use super::*;

    const VALID: Duration = Duration::from_millis(200);

    fn voters(count: u64) -> BTreeSet<NodeId> {
        (1..=count).map(NodeId).collect()
    }

    fn at(ms: u64) -> Now {
        Now::from_micros(ms * 1000)
    }

    /// Builds the votes of nodes 2, 3 and so on about node 1.
    fn votes_from(reports: &[PeerHealth]) -> HealthVotes {
        let mut votes = HealthVotes::new(VALID);
        for (voter, health) in (2..).zip(reports) {
            votes.vote(NodeId(voter), NodeId(1), 7, *health, at(0));
        }
        votes
    }

    #[test]
    fn down_requires_majority_of_voters() {
        let down = |reports: &[PeerHealth], of| {
            votes_from(reports).verdict(NodeId(1), 7, &voters(of), at(100)) == PeerHealth::Down
        };
        assert!(down(&[PeerHealth::Down, PeerHealth::Down], 3));
        assert!(!down(&[PeerHealth::Down, PeerHealth::Suspect], 3));
        assert!(!down(&[PeerHealth::Down, PeerHealth::Down], 5));
        assert!(down(&[PeerHealth::Down, PeerHealth::Down, PeerHealth::Down], 5));
        assert!(!down(&[PeerHealth::Down], 2), "one of two nodes is not a majority");
    }

    #[test]
    fn suspicion_requires_two_votes() {
        let health = |reports: &[PeerHealth]| votes_from(reports).verdict(NodeId(1), 7, &voters(5), at(100));
        assert_eq!(health(&[PeerHealth::Suspect]), PeerHealth::Alive);
        assert_eq!(health(&[PeerHealth::Suspect, PeerHealth::Down]), PeerHealth::Suspect);
    }

    #[test]
    fn stale_and_unrelated_votes_are_ignored() {
        let votes = votes_from(&[PeerHealth::Down, PeerHealth::Down]);
        assert_eq!(votes.verdict(NodeId(1), 7, &voters(3), at(201)), PeerHealth::Alive);
        assert_eq!(votes.verdict(NodeId(1), 8, &voters(3), at(100)), PeerHealth::Alive);
        let others = [1, 2, 9].map(NodeId).into();
        assert_eq!(votes.verdict(NodeId(1), 7, &others, at(100)), PeerHealth::Alive);
    }

    #[test]
    fn ignores_self_votes_and_replaces_old_ones() {
        let mut votes = votes_from(&[PeerHealth::Down]);
        votes.vote(NodeId(1), NodeId(1), 7, PeerHealth::Down, at(0));
        assert_eq!(votes.verdict(NodeId(1), 7, &voters(3), at(100)), PeerHealth::Alive);
        votes.vote(NodeId(3), NodeId(1), 7, PeerHealth::Down, at(50));
        assert_eq!(votes.verdict(NodeId(1), 7, &voters(3), at(100)), PeerHealth::Down);
        votes.vote(NodeId(3), NodeId(1), 7, PeerHealth::Alive, at(60));
        assert_eq!(votes.verdict(NodeId(1), 7, &voters(3), at(100)), PeerHealth::Alive);
    }
}
