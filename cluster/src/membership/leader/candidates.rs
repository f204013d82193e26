//! Finds the nodes that may become voters. Performs no I/O.

use std::collections::BTreeMap;

use crate::fitness::Task;
use crate::ownership::{NodeId, State};
use crate::raft::RaftStatus;
use crate::topology::LinkMap;

/// Returns the replicated index of each node that may become a voter: a core node that every live voter can dial.
/// Otherwise it could be elected, and be out of reach for other nodes that only dial out.
pub(crate) fn voter_candidates(state: &State, raft_status: &RaftStatus, map: &LinkMap) -> BTreeMap<NodeId, u64> {
    let judges = raft_status.voters.iter().copied().filter(|voter| state.members().is_running(*voter));
    let can_dial =
        |voter, node| voter == node || map.link(voter, node).is_some_and(|link| link.is_dialable == Some(true));
    let replicated = raft_status.replicated.iter().filter_map(|(node, at)| Some((*node, (*at)?)));
    replicated
        .filter(|(node, _)| Task::Vote.suits(state, *node) && judges.clone().all(|voter| can_dial(voter, *node)))
        .collect()
}
