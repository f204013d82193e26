//! Chooses the node that records the second copy of a path.

use weft_proto::id::PathName;

use super::mix;
use crate::ownership::NodeId;

/// A node other than the path's owner.
#[derive(Clone, Copy, Debug)]
pub struct CopyCandidate {
    /// The node's id.
    pub node: NodeId,
    /// Whether it has recently failed to record this copy.
    pub has_failed: bool,
    /// Whether its zone differs from the owner's.
    pub is_in_other_zone: bool,
}

/// Prefers a node that works, then one in another zone, then the `current` one. Rendezvous hashing decides the rest.
pub fn place_copy(
    path: &PathName,
    current: Option<NodeId>,
    candidates: impl Iterator<Item = CopyCandidate>,
) -> Option<NodeId> {
    let rank = |it: &CopyCandidate| {
        (!it.has_failed, it.is_in_other_zone, current == Some(it.node), mix(path.as_str(), it.node), it.node)
    };
    candidates.max_by_key(rank).map(|best| best.node)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// The nodes that get any of 50 paths. Nodes 3 and 4 are in another zone.
    fn chosen(current: Option<u64>, failed: &[u64]) -> Vec<u64> {
        let candidate =
            |id| CopyCandidate { node: NodeId(id), has_failed: failed.contains(&id), is_in_other_zone: id > 2 };
        let paths = (0..50).map(|number| PathName::new(&format!("cam{number}")).unwrap());
        let nodes = paths.map(|path| place_copy(&path, current.map(NodeId), (1..=4).map(candidate)).unwrap().0);
        nodes.collect::<BTreeSet<_>>().into_iter().collect()
    }

    #[test]
    fn copies_spread_over_another_zone_and_stay() {
        assert_eq!(chosen(None, &[]), [3, 4]);
        assert_eq!(chosen(Some(1), &[]), [3, 4]);
        assert_eq!(chosen(Some(3), &[]), [3]);
        assert_eq!(chosen(Some(3), &[3, 4]), [1, 2]);
        assert_eq!(chosen(Some(3), &[1, 2, 3, 4]), [3]);
    }
}
