//! Which nodes may pull a source, by their roles and its rule.

use weft_proto::id::PathName;

use super::Task;
use crate::ownership::{NodeId, SourceRule, State};

impl SourceRule {
    /// Whether a member may pull the source. An edge must be named, or its zone: the same private address can belong to
    /// a different camera at every site.
    pub fn permits(&self, state: &State, node: NodeId) -> bool {
        let Some(facts) = state.members().get(node).map(|member| &member.facts) else { return false };
        let task = if self.is_transcoded { Task::Own } else { Task::Ingest };
        let is_unrestricted = self.zone.is_empty() && self.nodes.is_empty();
        task.suits(state, node)
            && if is_unrestricted {
                Task::ServeAnySite.suits(state, node)
            } else {
                self.names(&facts.name, &facts.zone)
            }
    }

    /// Like [`Self::permits`], and the path must be in the node's scope.
    pub fn permits_path(&self, state: &State, node: NodeId, path: &PathName) -> bool {
        self.permits(state, node) && state.may_use(node, path)
    }

    /// Whether an edge may start the source without a quorum. That is safe if no other node could be pulling it.
    pub(crate) fn permits_offline(&self, state: &State, node: NodeId) -> bool {
        state.is_edge(node) && self.names_one_node() && !self.is_exclusive && self.permits(state, node)
    }

    /// The nodes that are up and may pull the source.
    pub fn candidates<'a>(&'a self, state: &'a State) -> impl Iterator<Item = NodeId> + 'a {
        let nodes = state.members().iter().map(|(node, _)| node);
        nodes.filter(|node| Task::Own.is_open_to(state, *node) && self.permits(state, *node))
    }

    /// The [`Self::candidates`] that have the path in their scope.
    pub fn candidates_for<'a>(&'a self, state: &'a State, path: &'a PathName) -> impl Iterator<Item = NodeId> + 'a {
        self.candidates(state).filter(move |node| state.may_use(*node, path))
    }
}
