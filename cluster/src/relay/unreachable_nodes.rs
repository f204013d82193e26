//! Tracks nodes whose relays are unreachable although the cluster considers them healthy, for example because the relay
//! port is blocked or the address is wrong.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tracing::{info, warn};
use weft_proto::time::Now;
use weft_proto::wire::entry::NodeId;

/// How long failures go unreported. A node that has just died is detected by other means.
const WARN_AFTER: Duration = Duration::from_secs(4);

/// Minimum time between two warnings about the same node.
const WARN_INTERVAL: Duration = Duration::from_secs(60);

/// The nodes whose relays currently cannot be reached.
#[derive(Debug, Default)]
pub(super) struct UnreachableNodes(Mutex<BTreeMap<NodeId, UnreachableNode>>);

#[derive(Debug)]
struct UnreachableNode {
    since: Now,
    warned: Option<Now>,
    address: String,
}

impl UnreachableNodes {
    /// Records a failed attempt to connect to the node's relays at this address.
    pub(super) fn failed(&self, node: NodeId, address: &str, now: Now) {
        let mut unreachable_nodes = self.0.lock();
        let failure = unreachable_nodes.entry(node).or_insert_with(|| UnreachableNode {
            since: now,
            warned: None,
            address: String::new(),
        });
        address.clone_into(&mut failure.address);
        let is_long = now.since(failure.since) >= WARN_AFTER;
        if is_long && failure.warned.is_none_or(|warned| now.since(warned) >= WARN_INTERVAL) {
            failure.warned = Some(now);
            warn!(
                %node, %address,
                "relay upstream unreachable, and it cannot dial back: its paths need a detour; check that the address \
                 is right and its UDP port is open"
            );
        }
    }

    /// Records a successful connection.
    pub(super) fn over(&self, node: NodeId) {
        let failure = self.0.lock().remove(&node);
        if failure.is_some_and(|failure| failure.warned.is_some()) {
            info!(%node, "relay upstream reachable again");
        }
    }

    /// Forgets a node that has no link at all, which is reported elsewhere.
    pub(super) fn forget(&self, node: NodeId) {
        self.0.lock().remove(&node);
    }

    /// Returns the nodes for which a warning was logged, with their addresses.
    pub(super) fn warned(&self) -> BTreeMap<NodeId, String> {
        let unreachable_nodes = self.0.lock();
        let warned = unreachable_nodes.iter().filter(|(_, failure)| failure.warned.is_some());
        warned.map(|(node, failure)| (*node, failure.address.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lasting_failure_is_reported_until_success() {
        let unreachable_nodes = UnreachableNodes::default();
        let at = |secs: u64| Now::from_micros(secs * 1_000_000);
        unreachable_nodes.failed(NodeId(1), "b:8701", at(10));
        assert!(unreachable_nodes.warned().is_empty(), "the node may have just died");
        unreachable_nodes.failed(NodeId(1), "b:8701", at(14));
        assert_eq!(unreachable_nodes.warned(), [(NodeId(1), "b:8701".to_owned())].into());
        unreachable_nodes.over(NodeId(1));
        assert!(unreachable_nodes.warned().is_empty());
    }
}
