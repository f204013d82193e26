//! Takes a running node's vote away before the node is removed.
//!
//! A removed node is shut out at once, but a change of the voters needs a majority of the old set too. So the leader
//! changes the voters first. If the removal is interrupted in between, the node gets its vote back after a while.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use tracing::info;

use super::consensus::{Consensus, RaftStatus};
use crate::fitness::Task;
use crate::mesh::Transport;
use crate::ownership::{NodeId, State};

/// How long a node stays without a vote if its removal is not completed.
const LEAVING_FOR: Duration = Duration::from_secs(10);

/// When this leader last tried to remove each voter. Clones share state.
#[derive(Clone, Default)]
pub(super) struct LeavingVoters(Arc<Mutex<BTreeMap<NodeId, Instant>>>);

/// The next step of a removal.
#[derive(Debug, PartialEq, Eq)]
enum RemovalStep {
    /// Another change of the voters must finish first.
    Wait,
    SetVoters(BTreeSet<NodeId>),
    Remove,
}

impl<T: Transport> Consensus<T> {
    /// Returns whether the node can now be removed. If not, the proposal must be repeated.
    pub(super) async fn retire_voter(&self, node: NodeId, within: Duration) -> bool {
        let status = self.raft_status();
        let step = next_step(&self.state().read(), &status, node);
        match step {
            RemovalStep::Remove => true,
            RemovalStep::Wait => false,
            RemovalStep::SetVoters(voters) => {
                info!(%node, "taking the vote from a node that is being removed");
                self.leaving.0.lock().insert(node, Instant::now());
                timeout(within, self.change_voters(voters)).await.unwrap_or(false)
            }
        }
    }

    /// The nodes that must not become voters, because they are being removed.
    pub(crate) fn leaving_voters(&self) -> BTreeSet<NodeId> {
        let mut leaving = self.leaving.0.lock();
        leaving.retain(|_, since| since.elapsed() < LEAVING_FOR);
        leaving.keys().copied().collect()
    }
}

fn next_step(state: &State, status: &RaftStatus, node: NodeId) -> RemovalStep {
    let is_running = |node: &NodeId| state.members().is_running(*node);
    // The cluster works without a node that is down, so it can also change the voters without it.
    if !status.leads || !status.voters.contains(&node) || !is_running(&node) {
        return RemovalStep::Remove;
    }
    if status.changing_to.is_some() {
        return RemovalStep::Wait;
    }
    let mut voters = status.voters.clone();
    voters.retain(|voter| *voter != node && !state.members().was_removed(*voter));
    if voters.is_empty() {
        let is_heir = |heir: &NodeId| *heir != node && is_running(heir) && Task::Vote.suits(state, *heir);
        let heirs = status.replicated.iter().filter(|(heir, _)| is_heir(heir));
        voters.extend(heirs.max_by_key(|(_, index)| *index).map(|(heir, _)| *heir));
    }
    if voters.iter().filter(|voter| is_running(voter)).count() > voters.len() / 2 {
        RemovalStep::SetVoters(voters)
    } else {
        // The operator has forced it. The change could not commit, and would keep the node from being shut out.
        RemovalStep::Remove
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ownership::{Entry, MemberInfo};

    fn nodes(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    /// The step to remove node 1 of four, of which only those in `up` have started.
    fn step(voters: &[u64], up: &[u64]) -> RemovalStep {
        let mut state = State::default();
        for id in 1..=4 {
            state.apply(id * 2, &Entry::Join { node: NodeId(id), facts: MemberInfo::default(), token: None });
            if up.contains(&id) {
                let up = Entry::NodeUp { node: NodeId(id), incarnation: 1, facts: MemberInfo::default() };
                state.apply(id * 2 + 1, &up);
            }
        }
        let replicated = (1..=4).map(|id| (NodeId(id), Some(10 - id))).collect();
        next_step(
            &state,
            &RaftStatus { leads: true, voters: nodes(voters), replicated, ..RaftStatus::default() },
            NodeId(1),
        )
    }

    #[test]
    fn running_voter_loses_its_vote_first() {
        assert_eq!(step(&[1, 2], &[1, 2]), RemovalStep::SetVoters(nodes(&[2])));
        assert_eq!(step(&[1, 2, 3, 4], &[1, 2, 3]), RemovalStep::SetVoters(nodes(&[2, 3, 4])));
        assert_eq!(step(&[2, 3, 4], &[1, 2, 3]), RemovalStep::Remove, "a learner");
        assert_eq!(step(&[1, 2, 3], &[2, 3]), RemovalStep::Remove, "not running");
    }

    #[test]
    fn only_voter_hands_its_vote_on() {
        assert_eq!(step(&[1], &[1, 3, 4]), RemovalStep::SetVoters(nodes(&[3])));
    }

    #[test]
    fn forced_removal_is_not_held_up() {
        assert_eq!(step(&[1, 2, 3], &[1, 2]), RemovalStep::Remove);
    }
}
