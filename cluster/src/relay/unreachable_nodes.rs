//! Nodes from which no path can be taken, though the cluster says that they are well: their relays' port may be closed, or
//! their address be wrong.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tracing::{info, warn};
use weft_proto::time::Now;
use weft_proto::wire::entry::NodeId;

/// For so long attempts fail in silence: a node that has just died is found out otherwise.
const PATIENCE: Duration = Duration::from_secs(4);

/// Between two warnings about one node.
const AGAIN: Duration = Duration::from_secs(60);

/// Which nodes those are.
#[derive(Debug, Default)]
pub(super) struct UnreachableNodes(Mutex<BTreeMap<NodeId, UnreachableNode>>);

#[derive(Debug)]
struct UnreachableNode {
    since: Now,
    told: Option<Now>,
    address: String,
}

impl UnreachableNodes {
    /// No connection to the node's relays could be made at this address.
    pub(super) fn failed(&self, node: NodeId, address: &str, now: Now) {
        let mut unreachable_nodes = self.0.lock();
        let trouble = unreachable_nodes.entry(node).or_insert_with(|| UnreachableNode {
            since: now,
            told: None,
            address: String::new(),
        });
        address.clone_into(&mut trouble.address);
        let is_long = now.since(trouble.since) >= PATIENCE;
        if is_long && trouble.told.is_none_or(|told| now.since(told) >= AGAIN) {
            trouble.told = Some(now);
            warn!(
                %node, %address,
                "relay upstream unreachable: its paths cannot be read on this node; check that the address is right \
                 and its UDP port is open"
            );
        }
    }

    /// It could.
    pub(super) fn over(&self, node: NodeId) {
        let trouble = self.0.lock().remove(&node);
        if trouble.is_some_and(|trouble| trouble.told.is_some()) {
            info!(%node, "relay upstream reachable again");
        }
    }

    /// The nodes of which people were told, and where they are looked for.
    pub(super) fn told(&self) -> BTreeMap<NodeId, String> {
        let unreachable_nodes = self.0.lock();
        let told = unreachable_nodes.iter().filter(|(_, trouble)| trouble.told.is_some());
        told.map(|(node, trouble)| (*node, trouble.address.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_fails_for_long_is_told_until_it_works() {
        let unreachable_nodes = UnreachableNodes::default();
        let at = |secs: u64| Now::from_micros(secs * 1_000_000);
        unreachable_nodes.failed(NodeId(1), "b:8701", at(10));
        assert!(unreachable_nodes.told().is_empty(), "it may have died just now");
        unreachable_nodes.failed(NodeId(1), "b:8701", at(14));
        assert_eq!(unreachable_nodes.told(), [(NodeId(1), "b:8701".to_owned())].into());
        unreachable_nodes.over(NodeId(1));
        assert!(unreachable_nodes.told().is_empty());
    }
}
