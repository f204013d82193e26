//! Ranks the nodes that could pull a source as its standby.

use std::cmp::Reverse;

use weft_proto::id::PathName;

use super::cluster::Cluster;
use crate::fitness::Task;
use crate::ownership::{NodeId, State};
use crate::placement::mix;

impl Cluster {
    /// The nodes besides its owner that may pull a source: the fittest first, and among those the ones in another zone.
    pub fn standby_candidates(&self, state: &State, path: &PathName, owner: NodeId) -> Vec<NodeId> {
        let rule = self.source_rule(path);
        let zone = |node| state.members().get(node).map(|member| &member.facts.zone);
        let is_able = |node: &NodeId| *node != owner && self.fitness().is_fit(state, *node, Task::Ingest);
        let mut nodes: Vec<NodeId> = rule.candidates_for(state, path).filter(is_able).collect();
        nodes.sort_by_cached_key(|node| {
            let fitness = self.fitness().for_source(state, *node, &rule);
            (Reverse(fitness), zone(*node) == zone(owner), mix(path.as_str(), *node))
        });
        nodes
    }
}
