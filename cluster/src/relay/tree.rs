//! Chooses a node's relay parent for a path. Pure, so nodes with the same state agree.
//!
//! A path crosses into each zone only once. One node in the zone, chosen by rendezvous hashing, subscribes to the
//! owner, and the others subscribe to that node. Nodes in the owner's zone subscribe to the owner directly. A node that
//! has no link with the owner goes through a core node that has one with both.

use std::time::Duration;

use weft_proto::id::PathName;
use weft_proto::wire::entry::NodeId;

use crate::limits::{RELAY_CHILDREN_MAX, RELAY_DEPTH_MAX};
use crate::placement::mix;
use crate::topology::LinkMap;

/// A node that could relay a path.
#[derive(Clone, Debug)]
pub(super) struct RelayCandidate<'a> {
    pub(super) node: NodeId,
    pub(super) zone: &'a str,
}

/// Returns the parent of `me` for a path of `owner`. `candidates` are the serving nodes, including `me` and the owner.
pub(super) fn parent<'a>(
    path: &PathName,
    (me, owner): (NodeId, NodeId),
    candidates: impl Iterator<Item = RelayCandidate<'a>> + Clone,
    map: &LinkMap,
) -> NodeId {
    let zone_of = |node| candidates.clone().find(|candidate| candidate.node == node).map(|candidate| candidate.zone);
    let (Some(mine), Some(owners)) = (zone_of(me), zone_of(owner)) else { return owner };
    // An edge's uplink is thin, so its paths cross it once even if no zones are set.
    let crosses = mine != owners || map.is_edge(owner);
    let may_enter = |node: NodeId| {
        node != owner
            && if node == me { !me.is_pool() && map.carries_media(me, owner) } else { map.may_relay(node, me, owner) }
    };
    let neighbours = candidates.clone().filter(|candidate| crosses && candidate.zone == mine);
    match best(path.as_str(), neighbours.map(|candidate| candidate.node).filter(|node| may_enter(*node))) {
        Some(entry) if entry != me => entry,
        _ => detour(path.as_str(), (me, owner), candidates.map(|candidate| candidate.node), map).unwrap_or(owner),
    }
}

/// Returns the node to go through if two nodes cannot exchange media directly. It is among those with the shortest way
/// round, and `key` chooses the same one for all readers of a path.
pub(super) fn detour(
    key: &str,
    (me, to): (NodeId, NodeId),
    candidates: impl Iterator<Item = NodeId> + Clone,
    map: &LinkMap,
) -> Option<NodeId> {
    if map.carries_media(me, to) {
        return None;
    }
    let length = |node: NodeId| map.round_trip(node, me) + map.round_trip(node, to);
    let between = candidates.filter(|node| map.may_relay(*node, me, to));
    let shortest = between.clone().map(length).min()?;
    best(key, between.filter(|node| length(*node) <= shortest * 3 / 2 + DETOUR_SLACK))
}

/// Detours that differ by less than this are equally good, whatever their length.
const DETOUR_SLACK: Duration = Duration::from_millis(30);

fn best(key: &str, nodes: impl Iterator<Item = NodeId>) -> Option<NodeId> {
    nodes.max_by_key(|node| (mix(key, *node), *node))
}

/// Whether a node may relay a path to a child without creating a loop or exceeding the maximum depth. `above` runs from
/// the owner to this node, and `below` from the child to its descendants.
pub(super) fn may_pass(above: &[NodeId], below: &[NodeId]) -> bool {
    above.len() + below.len() <= RELAY_DEPTH_MAX + 1 && !above.iter().any(|node| below.contains(node))
}

/// Returns the nodes to redirect a new child to if this node has too many children, or `None` to serve it here.
/// `children` are this node's children, including the new one. `below` is the new child and its descendants.
pub(super) fn redirect_targets(path: &PathName, below: &[NodeId], children: &[NodeId]) -> Option<Vec<NodeId>> {
    let child = *below.first()?;
    let is_again = children.iter().filter(|other| **other == child).count() > 1;
    if children.len() <= RELAY_CHILDREN_MAX || is_again {
        return None;
    }
    let mut others: Vec<NodeId> = children.iter().filter(|other| !below.contains(other)).copied().collect();
    // Use a different order for each child, or they would all pick the first.
    others.sort_by_key(|other| (mix(path.as_str(), NodeId(other.0 ^ child.0)), *other));
    others.dedup();
    (!others.is_empty()).then_some(others)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::tests::map_of;

    const ZONES: [(u64, &str); 6] = [(1, "a"), (2, "a"), (3, "b"), (4, "b"), (5, "b"), (6, "c")];

    fn parent_of(path: &str, me: u64, owner: u64) -> u64 {
        parent_in(&LinkMap::default(), path, me, owner)
    }

    fn parent_in(map: &LinkMap, path: &str, me: u64, owner: u64) -> u64 {
        let candidates = ZONES.iter().map(|(node, zone)| RelayCandidate { node: NodeId(*node), zone });
        parent(&PathName::new(path).unwrap(), (NodeId(me), NodeId(owner)), candidates, map).0
    }

    #[test]
    fn missing_link_causes_detour() {
        let map = map_of(6, &[], &[(1, 6), (2, 6)]);
        assert_eq!([parent_in(&map, "cam", 2, 1), parent_in(&map, "cam", 6, 1)], [6, 1]);
        assert_eq!(parent_in(&map_of(6, &[6], &[(1, 6), (2, 6)]), "cam", 2, 1), 1, "never through an edge");
    }

    #[test]
    fn path_leaves_edge_once() {
        let map = map_of(6, &[5, 6], &[(1, 2), (1, 5), (2, 5), (1, 6), (2, 6)]);
        for path in (0..20).map(|n| format!("cam/{n}")) {
            let parents = [1, 2, 5].map(|me| parent_in(&map, &path, me, 6));
            assert!(parents == [6, 1, 1] || parents == [2, 6, 2], "{parents:?}");
        }
    }

    #[test]
    fn owners_zone_subscribes_to_owner() {
        assert_eq!(parent_of("cam", 2, 1), 1);
        assert_eq!(parent_of("cam", 6, 1), 1, "alone in its zone");
    }

    #[test]
    fn path_enters_zone_once() {
        for n in 0..50 {
            let path = format!("cam/{n}");
            let parents = [3, 4, 5].map(|me| parent_of(&path, me, 1));
            let crossing = parents.iter().filter(|parent| **parent == 1).count();
            assert_eq!(crossing, 1, "{path}: {parents:?}");
            let entry = [3, 4, 5][parents.iter().position(|parent| *parent == 1).unwrap()];
            assert!(parents.iter().all(|parent| [1, entry].contains(parent)));
        }
    }

    #[test]
    fn entry_nodes_are_spread() {
        let entries = |node| (0..300).filter(|n| parent_of(&format!("cam/{n}"), node, 1) == 1).count();
        assert!([3, 4, 5].iter().all(|node| (60..140).contains(&entries(*node))));
    }

    #[test]
    fn loops_and_deep_chains_are_refused() {
        let nodes = |list: &[u64]| list.iter().map(|id| NodeId(*id)).collect::<Vec<_>>();
        assert!(may_pass(&nodes(&[1]), &nodes(&[2])));
        assert!(!may_pass(&nodes(&[1, 2]), &nodes(&[3, 1])));
        assert!(may_pass(&nodes(&[1, 2, 3]), &nodes(&[4, 5])));
        assert!(!may_pass(&nodes(&[1, 2, 3]), &nodes(&[4, 5, 6])));
    }

    #[test]
    fn full_node_redirects_to_children() {
        let path = PathName::new("cam").unwrap();
        let children: Vec<NodeId> = (10..=10 + RELAY_CHILDREN_MAX as u64).map(NodeId).collect();
        let (new, few) = (children[RELAY_CHILDREN_MAX], &children[1..]);
        assert_eq!(redirect_targets(&path, &[new], few), None, "the node is not full");
        let others = redirect_targets(&path, &[new, children[3]], &children).unwrap();
        assert_eq!(others.len(), RELAY_CHILDREN_MAX - 1, "excludes the child and its descendants");
        assert!(!others.contains(&new) && !others.contains(&children[3]));
        let again: Vec<NodeId> = children.iter().chain([&new]).copied().collect();
        assert_eq!(redirect_targets(&path, &[new], &again), None, "already a child");
    }

    #[test]
    fn redirects_are_spread() {
        let path = PathName::new("cam").unwrap();
        let children: Vec<NodeId> = (10..10 + RELAY_CHILDREN_MAX as u64).map(NodeId).collect();
        let first = |child: u64| {
            let all: Vec<NodeId> = children.iter().copied().chain([NodeId(child)]).collect();
            redirect_targets(&path, &[NodeId(child)], &all).unwrap()[0]
        };
        let firsts: std::collections::BTreeSet<NodeId> = (100..200).map(first).collect();
        assert!(firsts.len() > RELAY_CHILDREN_MAX / 2, "{firsts:?}");
    }
}
