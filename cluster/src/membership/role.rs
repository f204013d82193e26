//! A member's role, which is fixed when the node joins and owns the state that only that role needs.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;

use super::edge::standing::EdgeStanding;
use super::edge::view_progress::ViewProgress;
use super::fleet::feed::ViewFeed;
use super::fleet::refusals::RefusalBoard;
use super::health::elections::Elections;
use super::leader::tasks::LeaderTasks;
use super::pool::absences::PoolAbsences;

pub(super) enum Role {
    /// Stores the Raft log, may vote and lead, and serves the edges.
    Core(Arc<CoreRole>),
    /// Checks in, and follows a view of its own paths.
    Edge(Arc<EdgeRole>),
    /// Follows the Raft log in memory, and is forgotten when it goes.
    Pool(Arc<PoolRole>),
}

/// The state of a core node.
pub(super) struct CoreRole {
    pub(super) leader_tasks: Mutex<LeaderTasks>,
    pub(super) elections: Mutex<Elections>,
    pub(super) refusals: Mutex<RefusalBoard>,
    pub(super) feed: ViewFeed,
    pub(super) pool_absences: Mutex<PoolAbsences>,
}

/// The state of an edge.
pub(super) struct EdgeRole {
    pub(super) standing: Mutex<EdgeStanding>,
    pub(super) view: Mutex<ViewProgress>,
}

impl EdgeRole {
    /// `own_count` is the number of this start in the data folder.
    pub(super) fn new(own_count: u64) -> Self {
        Self { standing: Mutex::new(EdgeStanding::new(own_count)), view: Mutex::default() }
    }
}

/// The state of a pool node.
#[derive(Debug, Default)]
pub(super) struct PoolRole {
    pub(super) is_leaving: AtomicBool,
}
