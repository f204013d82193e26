//! Plans the moves that even out the number of paths on the nodes.
//!
//! Every move goes from a node to one that lacks more paths than are moved. That lowers the sum of the squared counts, so a
//! sequence of plans ends, and cannot return to an earlier layout.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use weft_proto::id::PathName;

use crate::ownership::NodeId;

/// Sources of one node that may move to the same nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceGroup {
    /// The node that pulls them.
    pub owner: NodeId,
    /// The nodes that may take them.
    pub targets: Vec<NodeId>,
    /// The paths, in the order in which they should move.
    pub paths: Vec<PathName>,
}

/// One step of a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceMove {
    /// The source's path.
    pub path: PathName,
    /// The node that pulls it.
    pub from: NodeId,
    /// The node that should pull it.
    pub to: NodeId,
}

/// The difference between two nodes that needs no move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tolerance {
    paths: usize,
    /// Relative to the fuller node.
    percent: usize,
}

impl Tolerance {
    /// Rebalancing starts by itself only beyond this.
    pub const START: Self = Self { paths: 7, percent: 20 };

    /// Once started, it continues until this is reached.
    pub const FINISH: Self = Self { paths: 1, percent: 5 };

    /// Whether a node with `fuller` paths should give one to a node with `emptier` paths.
    pub fn is_exceeded(self, fuller: usize, emptier: usize) -> bool {
        fuller.saturating_sub(emptier) > self.paths.max(fuller * self.percent / 100)
    }
}

/// Returns up to `moves_max` moves, those between the most different nodes first. `counts` has the number of paths
/// on each node; others take no part. No source moves twice.
pub fn rebalance(
    counts: &BTreeMap<NodeId, usize>,
    groups: &[SourceGroup],
    tolerance: Tolerance,
    moves_max: usize,
) -> Vec<SourceMove> {
    rebalance_weighted(counts, groups, |_| 1, tolerance, moves_max)
}

/// Like [`rebalance`], for sources that take others along. `weight` gives the number of paths that move in all.
pub fn rebalance_weighted(
    counts: &BTreeMap<NodeId, usize>,
    groups: &[SourceGroup],
    weight: impl Fn(&PathName) -> usize,
    tolerance: Tolerance,
    moves_max: usize,
) -> Vec<SourceMove> {
    let (mut counts, mut moved, mut moves) = (counts.clone(), vec![0; groups.len()], Vec::new());
    while moves.len() < moves_max {
        let option = |(index, group): (usize, &SourceGroup)| {
            let weight = weight(group.paths.get(moved[index])?);
            let fuller = *counts.get(&group.owner)?;
            let (emptier, to) = group.targets.iter().filter_map(|node| Some((*counts.get(node)?, *node))).min()?;
            let helps = tolerance.is_exceeded(fuller, emptier) && fuller - emptier > weight;
            helps.then(|| (Reverse(fuller - emptier), index, to, weight))
        };
        let Some((_, index, to, weight)) = groups.iter().enumerate().filter_map(option).min() else { break };
        let SourceGroup { owner, paths, .. } = &groups[index];
        moves.push(SourceMove { path: paths[moved[index]].clone(), from: *owner, to });
        moved[index] += 1;
        counts.entry(*owner).and_modify(|count| *count -= weight);
        counts.entry(to).and_modify(|count| *count += weight);
    }
    moves
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn group(owner: u64, targets: &[u64], sources: usize) -> SourceGroup {
        let name = |number| PathName::new(&format!("of{owner}/{number}")).unwrap();
        let targets = targets.iter().copied().map(NodeId).collect();
        SourceGroup { owner: NodeId(owner), targets, paths: (0..sources).map(name).collect() }
    }

    /// Returns the counts after the plan, and its length.
    fn apply(counts: &[usize], groups: &[SourceGroup], tolerance: Tolerance) -> (Vec<usize>, usize) {
        let moves = rebalance(&(0..).map(NodeId).zip(counts.iter().copied()).collect(), groups, tolerance, usize::MAX);
        let mut counts = counts.to_vec();
        for step in &moves {
            counts[step.from.0 as usize] -= 1;
            counts[step.to.0 as usize] += 1;
        }
        (counts, moves.len())
    }

    fn unrestricted(counts: &[usize], tolerance: Tolerance) -> (Vec<usize>, usize) {
        let all: Vec<u64> = (0..counts.len() as u64).collect();
        let groups: Vec<_> = (0..).zip(counts).map(|(node, count)| group(node, &all, *count)).collect();
        apply(counts, &groups, tolerance)
    }

    #[test]
    fn empty_node_is_filled() {
        assert_eq!(unrestricted(&[0, 149, 151], Tolerance::FINISH), (vec![97, 101, 102], 97));
    }

    #[test]
    fn small_differences_start_nothing() {
        for counts in [&[7, 0, 0][..], &[110, 100, 90], &[5000, 4000]] {
            assert_eq!(unrestricted(counts, Tolerance::START).1, 0, "{counts:?}");
        }
        assert_eq!(unrestricted(&[8, 0], Tolerance::START).1, 1);
    }

    #[test]
    fn restrictions_hold() {
        let groups = [group(0, &[1, 9], 40), group(2, &[], 40)];
        assert_eq!(apply(&[40, 20, 40, 0], &groups, Tolerance::FINISH).0, [30, 30, 40, 0]);
        assert_eq!(apply(&[40, 0], &[group(0, &[1], 3)], Tolerance::FINISH).0, [37, 3], "the others cannot move");
    }

    #[test]
    fn device_moves_only_if_that_helps() {
        let moves = |devices: usize| {
            let counts = [(NodeId(0), devices * 8), (NodeId(1), 0)].into();
            rebalance_weighted(&counts, &[group(0, &[1], devices)], |_| 8, Tolerance::FINISH, 9).len()
        };
        assert_eq!([1, 2, 3, 4].map(moves), [0, 1, 1, 2]);
    }

    #[test]
    fn plan_length_is_bounded() {
        let counts = [(NodeId(0), 100), (NodeId(1), 0)].into();
        assert_eq!(rebalance(&counts, &[group(0, &[1], 100)], Tolerance::FINISH, 4).len(), 4);
    }

    proptest! {
        #[test]
        fn result_is_even_and_stable(counts in prop::collection::vec(0usize..120, 1..6)) {
            let (after, _) = unrestricted(&counts, Tolerance::FINISH);
            prop_assert!(!Tolerance::FINISH.is_exceeded(*after.iter().max().unwrap(), *after.iter().min().unwrap()));
            prop_assert_eq!(unrestricted(&after, Tolerance::FINISH).1, 0);
        }
    }
}
