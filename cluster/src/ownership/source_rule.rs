//! Which nodes may pull a source.

use weft_proto::id::PathName;
use weft_proto::wire::load::RecordTarget;

use super::{NodeId, State};

/// A path's restrictions on where its source runs. Without any, it runs on a core node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceRule {
    /// The zone that the node must be in, or empty for any.
    pub zone: String,
    /// The names of the permitted nodes, or empty for any.
    pub nodes: Vec<String>,
    /// The source is only pulled while its node is part of a quorum.
    pub is_exclusive: bool,
    /// Clients publish to the path, and at most its command or filler is placed.
    pub is_hosted: bool,
    /// The path is a transcoded output, which is all that a pool node may own.
    pub is_transcoded: bool,
    /// Where the path is recorded, if it is.
    pub recording: Option<RecordTarget>,
}

impl SourceRule {
    /// Whether a member may pull the source. An edge must be named, or its zone: the same private address can belong to
    /// a different camera at every site.
    pub fn permits(&self, state: &State, node: NodeId) -> bool {
        if node.is_pool() && !self.is_transcoded {
            return false;
        }
        let Some(facts) = state.members().get(node).map(|member| &member.facts) else { return false };
        self.names(&facts.name, &facts.zone) || self.zone.is_empty() && self.nodes.is_empty() && !state.is_edge(node)
    }

    /// Whether the rule has a restriction, and a node with this name and zone meets it.
    pub fn names(&self, name: &str, zone: &str) -> bool {
        let is_listed = self.nodes.iter().any(|listed| listed == name);
        if self.zone.is_empty() { is_listed } else { self.zone == zone && (is_listed || self.nodes.is_empty()) }
    }

    /// Like [`Self::permits`], and the path must be in the node's scope.
    pub fn permits_path(&self, state: &State, node: NodeId, path: &PathName) -> bool {
        self.permits(state, node) && state.may_use(node, path)
    }

    pub(crate) fn names_one_node(&self) -> bool {
        self.nodes.first().is_some_and(|first| self.nodes.iter().all(|name| name == first))
    }

    /// Whether an edge may start the source without a quorum. That is safe if no other node could be pulling it.
    pub fn permits_offline(&self, state: &State, node: NodeId) -> bool {
        state.is_edge(node) && self.names_one_node() && !self.is_exclusive && self.permits(state, node)
    }

    /// The nodes that are up and may pull the source.
    pub fn candidates<'a>(&'a self, state: &'a State) -> impl Iterator<Item = NodeId> + 'a {
        let serving = state.members().iter().filter(|(_, member)| member.is_serving());
        serving.map(|(node, _)| node).filter(|node| self.permits(state, *node))
    }

    /// The [`Self::candidates`] that have the path in their scope.
    pub fn candidates_for<'a>(&'a self, state: &'a State, path: &'a PathName) -> impl Iterator<Item = NodeId> + 'a {
        self.candidates(state).filter(move |node| state.may_use(*node, path))
    }
}
