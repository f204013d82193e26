//! The node that asks a query, and how far it is trusted.

use weft_cluster::ownership::{NodeId, PathScope, State};
use weft_cluster::relay::CallingEdge;
use weft_proto::id::PathName;

/// A set of roles. Each includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Callers {
    /// Core nodes. Only they administer the cluster.
    Core,
    /// Also pool nodes, which may read everything and have the secrets for serving viewers.
    Trusted,
    /// Also edges. An edge can be stolen, so it gets no keys, changes no setting, and reaches only its own paths.
    Any,
}

/// The sender of a query.
#[derive(Clone, Debug)]
pub struct Caller {
    /// Its id, from its certificate.
    pub node: NodeId,
    /// The paths that it may use.
    pub scope: PathScope,
    /// The smallest set that includes it.
    role: Callers,
}

impl Caller {
    /// Looks a node up. One that is not in this node's log yet may be an edge, and is treated as one.
    pub fn of(state: &State, node: NodeId) -> Self {
        match CallingEdge::of(state, node) {
            Some(edge) => Self { node, scope: edge.scope, role: Callers::Any },
            None => {
                let role = if state.is_core(node) { Callers::Core } else { Callers::Trusted };
                Self { node, scope: PathScope::all().clone(), role }
            }
        }
    }

    /// Whether its role is one of these.
    pub fn is_among(&self, callers: Callers) -> bool {
        self.role <= callers
    }

    /// Whether it is the committed owner of a path.
    pub fn owns(&self, state: &State, path: &str) -> bool {
        let record = PathName::new(path).ok().and_then(|path| state.paths().get(&path));
        record.is_some_and(|record| record.owner_node() == Some(self.node))
    }
}
