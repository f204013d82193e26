//! Decides when a pool node that does not run is forgotten. Performs no I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use weft_proto::time::Now;

use crate::ownership::{MemberRecord, MemberState, NodeId, State};

/// A node that was declared down keeps its viewers if it returns within this time.
const DOWN_MAX: Duration = Duration::from_secs(10);

/// A new node has to fetch the whole state before it is up.
const JOINED_MAX: Duration = Duration::from_secs(30);

/// Since when each incarnation has been absent. Followers keep track too, so that an election restarts no timeout.
#[derive(Debug, Default)]
pub(crate) struct PoolAbsences(BTreeMap<(NodeId, u64), Now>);

impl PoolAbsences {
    /// Returns the nodes to forget. Called on every tick.
    pub(crate) fn overdue(&mut self, state: &State, now: Now) -> Vec<NodeId> {
        let before = std::mem::take(&mut self.0);
        let mut overdue = Vec::new();
        for (node, member) in state.members().iter().filter(|(node, _)| state.is_in_pool(*node)) {
            let limit = match member.state {
                MemberState::Up | MemberState::Draining => continue,
                MemberState::Down if has_successor(state, member) => Duration::ZERO,
                MemberState::Down => DOWN_MAX,
                MemberState::Joined => JOINED_MAX,
            };
            let process = (node, member.incarnation);
            let since = before.get(&process).copied().unwrap_or(now);
            self.0.insert(process, since);
            if now.since(since) >= limit {
                overdue.push(node);
            }
        }
        overdue
    }
}

/// Whether the node has been restarted, which gives it a new id.
fn has_successor(state: &State, dead: &MemberRecord) -> bool {
    state.members().iter().any(|(_, other)| other.state.is_running() && other.facts == dead.facts)
}
