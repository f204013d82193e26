//! Counts how many more voters the cluster can lose. The status, plans, problems and metrics all show this figure.

use super::leader::voters::voters_wanted;
use super::status::{MemberStatus, NodeStatus};
use crate::fitness::Task;
use crate::ownership::{MemberState, NodeId};

impl NodeStatus {
    /// Whether the cluster can rely on its vote. A draining node still votes, but is about to be stopped.
    pub fn is_dependable(&self) -> bool {
        self.state == MemberState::Up && !self.suspect && self.stores_log && !self.is_lagging
    }
}

impl MemberStatus {
    /// How many more voters the cluster can lose. It is negative if the dependable ones are no majority.
    pub fn spare_voters(&self) -> i32 {
        spare(self.raft_status.voters.len(), self.dependable_voters().count())
    }

    /// The same figure while a node is drained or stopped.
    pub fn spare_voters_without(&self, node: NodeId) -> i32 {
        // The only voter hands its vote to another node when it drains.
        if self.raft_status.voters.len() == 1 {
            return self.spare_voters_after_removing(node);
        }
        spare(self.raft_status.voters.len(), self.dependable_voters().filter(|voter| voter.id != node).count())
    }

    /// The same figure once a node is removed, and a learner has taken its place.
    pub fn spare_voters_after_removing(&self, node: NodeId) -> i32 {
        let others = || self.nodes.iter().filter(|other| other.id != node && other.suits(Task::Vote));
        let voters = self.raft_status.voters.iter().filter(|voter| **voter != node).count();
        let dependable = self.dependable_voters().filter(|voter| voter.id != node).count();
        let learners = others().filter(|other| !other.voter && other.is_dialable != Some(false));
        let candidates = learners.filter(|learner| learner.is_dependable()).count();
        let promoted = voters_wanted(voters + candidates).saturating_sub(voters);
        spare(voters + promoted, dependable + promoted)
    }

    fn dependable_voters(&self) -> impl Iterator<Item = &NodeStatus> {
        self.nodes.iter().filter(|node| node.voter && node.is_dependable())
    }
}

const fn spare(voters: usize, dependable: usize) -> i32 {
    let majority = voters / 2 + 1;
    dependable as i32 - majority as i32
}
