//! The nodes that recording works with.

use weft_cluster::fitness::Task;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::NodeId;

/// The core nodes that take media, in an order on which all nodes agree.
pub(crate) fn serving_cores(cluster: &Cluster) -> Vec<NodeId> {
    cluster.nodes_fit_for(Task::StandIn)
}
