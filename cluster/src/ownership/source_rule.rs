//! Which nodes may pull a source.

use weft_proto::wire::load::RecordTarget;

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
    /// Whether the rule has a restriction, and a node with this name and zone meets it.
    pub fn names(&self, name: &str, zone: &str) -> bool {
        let is_listed = self.nodes.iter().any(|listed| listed == name);
        if self.zone.is_empty() { is_listed } else { self.zone == zone && (is_listed || self.nodes.is_empty()) }
    }

    pub(crate) fn names_one_node(&self) -> bool {
        self.nodes.first().is_some_and(|first| self.nodes.iter().all(|name| name == first))
    }
}
