//! Serves this node's own paths while it has no quorum, under an epoch that loses to any committed one.

use tracing::info;
use weft_proto::id::{Epoch, PathName};
use weft_proto::time::Now;

use crate::fitness::Task;
use crate::membership::member::Member;
use crate::membership::role::Role;
use crate::mesh::Transport;
use crate::ownership::{LOCAL_EPOCH, NodeId, Owner, PublisherKind, SourceRule, State};

impl<T: Transport> Member<T> {
    /// Whether this node has been without its cluster for a while.
    pub(crate) fn is_offline(&self) -> bool {
        self.shared.inner.lock().outage.is_offline
    }

    /// Starts this node's own sources during an outage. Called on every tick.
    pub(crate) fn review_outage(&self, is_connected: bool, now: Now) {
        if !self.shared.inner.lock().outage.update(is_connected, now) {
            return;
        }
        for path in self.shared.events.sources().iter() {
            if self.start_offline(path, PublisherKind::Pulled) && !self.shared.events.assigned(path, LOCAL_EPOCH) {
                self.let_go(path);
            }
        }
    }

    /// Takes a path without a claim, if this node is offline and the path is its own. It is claimed when the node is
    /// up again.
    pub(crate) fn start_offline(&self, path: &PathName, kind: PublisherKind) -> bool {
        if !self.is_offline() || self.is_serving(path) || self.as_edge().is_some_and(|edge| edge.is_copy()) {
            return false;
        }
        let rule = self.shared.rules.of(path);
        let incarnation = self.incarnation();
        let state = self.consensus().state().read();
        let owner = state.paths().get(path).and_then(|record| record.owner);
        let is_own = match self.shared.role {
            Role::Core(_) => {
                kind == PublisherKind::Pulled && is_source_of_core(&state, &rule, owner, self.id(), incarnation)
            }
            Role::Pool(_) => false,
            Role::Edge(_) => {
                // A client may publish the path to any node.
                let is_elsewhere = kind == PublisherKind::Pushed && owner.is_some_and(|it| it.claim.node != self.id());
                !is_elsewhere && rule.permits_offline(&state, self.id()) && state.may_use(self.id(), path)
            }
        };
        if !is_own {
            return false;
        }
        let what = if kind == PublisherKind::Pulled { "starting the source" } else { "accepting the publisher" };
        info!(%path, "{what} without the cluster: it is local until this node is part of a quorum");
        self.shared.inner.lock().owned_paths.start_local(path, self.id(), kind);
        true
    }

    /// Takes a path for a publisher while this edge is cut off, unless it has it already. Returns its epoch.
    pub(crate) fn publish_offline(&self, path: &PathName) -> Option<Epoch> {
        self.start_offline(path, PublisherKind::Pushed);
        self.held(path).filter(|epoch| *epoch == LOCAL_EPOCH)
    }
}

/// Whether a source names this core node alone, or an earlier process of the node pulled it. A majority elsewhere may
/// have reassigned the latter, so it must tolerate a second connection.
fn is_source_of_core(state: &State, rule: &SourceRule, owner: Option<Owner>, me: NodeId, incarnation: u64) -> bool {
    if !Task::Ingest.suits(state, me) || rule.is_exclusive || rule.is_hosted || !rule.permits(state, me) {
        return false;
    }
    match owner {
        Some(Owner { claim, .. }) => claim.node == me && claim.incarnation != incarnation,
        None => rule.names_one_node(),
    }
}
