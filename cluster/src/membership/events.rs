//! The callbacks through which the membership tells the rest of the node about its paths.

use std::collections::BTreeSet;
use std::sync::Arc;

use weft_proto::id::{Epoch, PathName};
use weft_proto::wire::relay::PathProgress;

use crate::ownership::{NodeId, SourceRule};

/// Callbacks for the component that serves this node's paths. They must not block.
pub trait OwnershipEvents: Send + Sync + 'static {
    /// The path now has another owner or none, so the local publisher has been replaced.
    fn lost(&self, path: &PathName, epoch: Epoch, owner: Option<NodeId>);

    /// A standby on another node took over the path. The local publisher should become a standby.
    fn passed(&self, path: &PathName) {
        self.lost(path, Epoch::default(), None);
    }

    /// The node owns the path at a new epoch, because it was declared down and reclaimed it.
    fn renewed(&self, path: &PathName, epoch: Epoch);

    /// The node was assigned a path because its owner died or handed it to a local standby. Returns whether the node
    /// will serve it; if not, the path is released.
    fn assigned(&self, path: &PathName, epoch: Epoch) -> bool;

    /// Whether the node has accepted the path's source, and has not stopped it since.
    fn is_assigned(&self, _: &PathName) -> bool {
        false
    }

    /// The paths with always-on sources, sorted. The leader assigns each of them to a node.
    fn sources(&self) -> Arc<[PathName]> {
        Arc::default()
    }

    /// The paths that are pulled from the same device as this one, sorted and including it. They are kept on one node.
    fn device_paths(&self, _: &PathName) -> Vec<PathName> {
        Vec::new()
    }

    /// Where a path's source may run, or `None` if it has no source.
    fn source_rule(&self, _: &PathName) -> Option<SourceRule> {
        None
    }

    /// Another node has a reader for an on-demand source that this node should pull. Returns whether it will.
    fn demanded(&self, _: &PathName) -> bool {
        false
    }

    /// A node that cannot dial this one asks for a relay connection.
    fn dial_back(&self, _: NodeId) {}

    /// Reports whether the node has two-way contact with a quorum. Called on every tick.
    fn quorum(&self, _there: bool) {}

    /// Reports whether the node lacks two-way contact with a majority of the voters, which may then give its paths to
    /// other nodes. Unlike a lack of quorum, an election does not cause this. Called on every tick.
    fn isolated(&self, _is_isolated: bool) {}

    /// Reports the nodes that have gone silent or deaf, or lost their lifeline. Called on every tick and when a lifeline breaks.
    fn unseen(&self, _nodes: BTreeSet<NodeId>) {}

    /// Returns a path's progress on this node, for its new owner.
    fn reached(&self, _: &PathName) -> Option<PathProgress> {
        None
    }
}
