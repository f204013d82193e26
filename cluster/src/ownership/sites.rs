//! The replicated state of protocol level 3: which members are edges, and which nodes reached which sources.

use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};
use weft_proto::id::PathName;
use weft_proto::wire::entry::{NodeId, TokenHash};

use super::levels::{FLEET_LEVEL, SCALE_LEVEL};
use crate::limits::{
    CLAIMS_REMEMBERED, CORE_NODES_MAX, EDGE_CLAIMS_REMEMBERED, FLEET_CLAIMS_REMEMBERED, LOG_FOLLOWERS_MAX, MEMBERS_MAX,
    SOURCE_FAILURE_BYTES_MAX, SOURCE_FAILURES_MAX, SOURCE_FINDS_MAX,
};

/// Edges and source records. Empty below level 3.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(super) struct Sites {
    pub(super) edges: BTreeSet<NodeId>,
    /// The unused join tokens that admit an edge.
    pub(super) edge_tokens: BTreeSet<TokenHash>,
    pub(super) finds: BTreeMap<PathName, SourceFind>,
}

/// The node that reached a source after others had failed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SourceFind {
    /// The node that reached the source. It is preferred whenever the source is placed.
    pub node: NodeId,
    /// The nodes that tried before, each with its error.
    pub failures: Vec<(NodeId, String)>,
    /// The log index of the record.
    index: u64,
}

impl Sites {
    /// The number of members at which a cluster of this level refuses another edge or core node.
    pub(super) fn members_max(&self, level: u32, is_edge: bool) -> usize {
        let all = if level >= FLEET_LEVEL { MEMBERS_MAX } else { LOG_FOLLOWERS_MAX };
        match (level >= SCALE_LEVEL, is_edge) {
            (false, _) => CORE_NODES_MAX,
            (true, false) => all.min(CORE_NODES_MAX + self.edges.len()),
            (true, true) => all,
        }
    }

    /// The number of claim results that a cluster of this level keeps for a node.
    pub(super) fn claims_remembered(&self, level: u32, node: NodeId) -> usize {
        match level {
            FLEET_LEVEL.. if self.edges.contains(&node) => FLEET_CLAIMS_REMEMBERED,
            SCALE_LEVEL if self.edges.contains(&node) => EDGE_CLAIMS_REMEMBERED,
            _ => CLAIMS_REMEMBERED,
        }
    }

    pub(super) fn record_find(&mut self, index: u64, path: &PathName, node: NodeId, failures: &[(NodeId, String)]) {
        let shorten = |(node, error): &(NodeId, String)| {
            (*node, error[..error.floor_char_boundary(SOURCE_FAILURE_BYTES_MAX)].to_owned())
        };
        let failures = failures.iter().take(SOURCE_FAILURES_MAX).map(shorten).collect();
        self.finds.insert(path.clone(), SourceFind { node, failures, index });
        if self.finds.len() > SOURCE_FINDS_MAX
            && let Some(oldest) = self.finds.iter().min_by_key(|(_, find)| find.index).map(|(path, _)| path.clone())
        {
            self.finds.remove(&oldest);
        }
    }

    /// Forgets a removed member. Returns whether it was an edge.
    pub(super) fn remove(&mut self, node: NodeId) -> bool {
        self.finds.retain(|_, find| find.node != node);
        self.edges.remove(&node)
    }
}
