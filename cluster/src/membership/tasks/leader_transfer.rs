//! Transfers leadership away from a node that is about to stop.

use std::time::Duration;

use tokio::time::{sleep, timeout};
use weft_proto::wire::entry::NodeId;

use crate::fitness::Task;
use crate::membership::member::Member;
use crate::mesh::Transport;
use crate::ownership::MemberState;

/// The timeout for the transfer, long enough for several elections.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

/// How often to check whether this node is still the leader.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl<T: Transport> Member<T> {
    /// If this node is the leader, asks another voter to take over. Returns true once this node is not the leader.
    pub async fn resign(&self) -> bool {
        let Some(next) = self.next_leader() else { return !self.consensus().raft_status().leads };
        self.consensus().transfer(next).await;
        let gone = async {
            while self.consensus().raft_status().leads {
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(TRANSFER_TIMEOUT, gone).await.is_ok()
    }

    /// The live voter with the most complete log.
    fn next_leader(&self) -> Option<NodeId> {
        let raft_status = self.consensus().raft_status();
        if !raft_status.leads {
            return None;
        }
        let state = self.consensus().state().read();
        let is_up = |node: NodeId| state.members().get(node).is_some_and(|member| member.state == MemberState::Up);
        let others = raft_status.voters.iter().copied().filter(|node| *node != self.id() && is_up(*node));
        let has =
            |node: &NodeId| raft_status.replicated.iter().find(|(known, _)| known == node).and_then(|(_, at)| *at);
        others.filter(|node| self.shared.fitness.is_fit(&state, *node, Task::Vote)).max_by_key(has)
    }
}
