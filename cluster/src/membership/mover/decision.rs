//! Decides where a source runs. Pure.

use std::fmt;

use crate::fitness::{SourceFitness, Unfit};
use crate::ownership::NodeId;

/// Why a source moves. If several reasons apply, the first in this list wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MoveReason {
    /// An operator has chosen a node.
    Operator,
    /// Its node is being drained.
    Drain,
    /// Its node cannot reach it.
    Unreachable,
    /// Another node would run it better.
    Unfit(Unfit),
    /// The other paths of its device are on another node.
    Device,
    /// Another node has less work.
    Balance,
}

/// What should happen to a source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Stay,
    /// Any one of the nodes will do.
    Move {
        to: Vec<NodeId>,
        reason: MoveReason,
    },
}

/// What one node knows about a source.
#[derive(Clone, Debug, Default)]
pub(super) struct SourceState {
    /// A move that was asked for. It may concern the source of another node, of which nothing else is known.
    pub(super) request: Option<(MoveReason, NodeId)>,
    pub(super) is_draining: bool,
    pub(super) is_unreachable: bool,
    /// How well this node runs it. `None` if its sender has chosen the node, and would not follow.
    pub(super) fitness: Option<SourceFitness>,
    /// The node of its device, if that is another one.
    pub(super) device_home: Option<NodeId>,
    /// The other nodes that may pull it.
    pub(super) others: Vec<(NodeId, SourceFitness)>,
}

pub(super) fn decide(source: &SourceState) -> Decision {
    let mut options = Vec::from_iter(source.request.map(|(reason, node)| (reason, vec![node])));
    let anywhere = || source.others.iter().map(|(node, _)| *node).collect();
    if source.is_draining {
        options.push((MoveReason::Drain, anywhere()));
    }
    if source.is_unreachable {
        options.push((MoveReason::Unreachable, anywhere()));
    }
    // Only a fitter node helps, so a fault that all nodes share moves nothing.
    if let Some(own) = source.fitness
        && let Some(best) = source.others.iter().map(|(_, fitness)| *fitness).max()
        && let Some(unfit) = own.shortfall(best)
    {
        let fitter = source.others.iter().filter(|(_, fitness)| *fitness > own);
        options.push((MoveReason::Unfit(unfit), fitter.map(|(node, _)| *node).collect()));
    }
    if let Some(home) = source.device_home {
        options.push((MoveReason::Device, vec![home]));
    }
    let first = options.into_iter().filter(|(_, to)| !to.is_empty()).min_by_key(|(reason, _)| *reason);
    first.map_or(Decision::Stay, |(reason, to)| Decision::Move { to, reason })
}

impl fmt::Display for MoveReason {
    /// Continues "because".
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Operator => f.write_str("an operator has asked for it"),
            Self::Drain => f.write_str("this node is being drained"),
            Self::Unreachable => f.write_str("this node cannot reach it"),
            Self::Unfit(unfit) => write!(f, "this node {unfit}"),
            Self::Device => f.write_str("another node has the other paths of its device"),
            Self::Balance => f.write_str("another node has less work"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FULL: SourceFitness = SourceFitness { records: true, relays: true };
    const NO_DISK: SourceFitness = SourceFitness { records: false, relays: true };

    #[test]
    fn reasons_apply_in_their_order() {
        let mut source = SourceState {
            request: Some((MoveReason::Operator, NodeId(1))),
            is_draining: true,
            is_unreachable: true,
            fitness: Some(NO_DISK),
            device_home: Some(NodeId(1)),
            others: vec![(NodeId(1), NO_DISK), (NodeId(2), FULL)],
        };
        let expect = |source: &SourceState, reason, to: &[u64]| {
            assert_eq!(decide(source), Decision::Move { to: to.iter().copied().map(NodeId).collect(), reason });
        };
        expect(&source, MoveReason::Operator, &[1]);
        source.request = Some((MoveReason::Balance, NodeId(2)));
        expect(&source, MoveReason::Drain, &[1, 2]);
        source.is_draining = false;
        expect(&source, MoveReason::Unreachable, &[1, 2]);
        source.is_unreachable = false;
        expect(&source, MoveReason::Unfit(Unfit::CannotRecord), &[2]);
        source.fitness = Some(FULL);
        expect(&source, MoveReason::Device, &[1]);
        source.device_home = None;
        expect(&source, MoveReason::Balance, &[2]);
        source.request = None;
        assert_eq!(decide(&source), Decision::Stay);
    }

    #[test]
    fn source_stays_without_a_better_node() {
        let alone = SourceState { is_draining: true, is_unreachable: true, ..SourceState::default() };
        let shared_fault =
            SourceState { fitness: Some(NO_DISK), others: vec![(NodeId(1), NO_DISK)], ..SourceState::default() };
        assert_eq!([decide(&alone), decide(&shared_fault)], [Decision::Stay, Decision::Stay]);
    }
}
