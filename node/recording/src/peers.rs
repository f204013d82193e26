//! The nodes that recording works with.

use weft_cluster::membership::Cluster;
use weft_cluster::ownership::NodeId;

/// The core nodes that take media, in an order on which all nodes agree.
pub(crate) fn serving_cores(cluster: &Cluster) -> Vec<NodeId> {
    let state = cluster.state().read();
    let serving = state.members().iter().filter(|(node, member)| member.is_serving() && state.is_core(*node));
    serving.map(|(node, _)| node).collect()
}
