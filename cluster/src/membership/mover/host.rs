//! What the mover needs from the node on which it runs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use weft_proto::id::{Epoch, PathName};

use super::decision::MoveReason;
use crate::ownership::NodeId;

/// The timeout for a move, which outlasts the target's attempt.
pub const MOVE_TIMEOUT: Duration = Duration::from_secs(11);

/// A source that a node pulls.
#[derive(Clone, Copy, Debug)]
pub struct LocalSource {
    /// Whether it delivers.
    pub condition: SourceCondition,
    /// It tolerates only one connection.
    pub is_exclusive: bool,
    /// Its sender has chosen this node.
    pub is_tied: bool,
    /// It runs only while it has readers.
    pub is_on_demand: bool,
}

/// Whether a source delivers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SourceCondition {
    /// It does.
    Online,
    /// It is starting, or fails in a way that is the same on every node.
    Offline,
    /// This node cannot connect to it.
    Unreachable {
        /// Whether this node has reached it before.
        has_worked: bool,
    },
}

/// Sources that may move to the same nodes to even out the load.
#[derive(Clone, Debug, Default)]
pub struct MovableGroup {
    /// The nodes that would run them at least as well.
    pub targets: Vec<NodeId>,
    /// The paths that move alone.
    pub paths: Vec<PathName>,
    /// The first path of each device that has several. They move together.
    pub devices: Vec<PathName>,
}

/// A move to carry out.
#[derive(Clone, Debug)]
pub struct Move {
    /// The source's path.
    pub path: PathName,
    /// The epoch for which the move was decided, so that it cannot undo a later one.
    pub epoch: Epoch,
    /// The node that should take the source.
    pub to: NodeId,
    /// Why it moves.
    pub reason: MoveReason,
}

/// The node on which a mover runs.
pub trait MoveHost: 'static {
    /// The sources that this node pulls, including those that it is taking over.
    fn sources(&self) -> BTreeMap<PathName, LocalSource>;

    /// Whether it is time for a drain to move the sources.
    fn is_draining(&self) -> bool;

    /// Whether this node is part of a quorum.
    fn has_quorum(&self) -> bool;

    /// Whether this node is the leader.
    fn leads(&self) -> impl Future<Output = bool>;

    /// How long the nodes may be uneven, or `None` if they are rebalanced only on request.
    fn rebalance_delay(&self) -> Option<Duration>;

    /// Asks a node for its sources that may move to even out the load.
    fn movable(self: &Arc<Self>, owner: NodeId) -> impl Future<Output = Vec<MovableGroup>>;

    /// Asks a node to take a source over, and waits for the result for up to [`MOVE_TIMEOUT`].
    fn carry_out(self: &Arc<Self>, step: &Move) -> impl Future<Output = Result<(), String>>;
}
