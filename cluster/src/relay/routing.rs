//! Applies the rules of [`tree`] to the current members and links.

use std::time::Duration;

use weft_proto::id::PathName;
use weft_proto::wire::entry::NodeId;

use super::{Relays, Route, tree};
use crate::fitness::Task;
use crate::ownership::{MemberRecord, MemberState};
use crate::topology::allowance;

impl Relays {
    /// Returns the route for a path, or `None` if no other node owns it.
    pub(super) fn route(&self, path: &PathName) -> Option<Route> {
        let state = self.0.state.read();
        let ownership = state.paths().get(path)?;
        let owner = ownership.owner_node().filter(|owner| *owner != self.0.me)?;
        let unseen = self.0.unseen.lock();
        // A draining node only serves as the parent for paths that it owns.
        let candidates = state.members().iter().filter(|(node, member)| match member.state {
            _ if !Task::Relay.suits(&state, *node) => false,
            _ if unseen.0.contains(node) && *node != owner => false,
            MemberState::Draining => [self.0.me, owner].contains(node),
            state => state == MemberState::Up,
        });
        let candidates = candidates.map(|(node, member)| tree::RelayCandidate { node, zone: &member.facts.zone });
        let parent = tree::parent(path, (self.0.me, owner), candidates, &self.0.topology.read());
        Some(Route { parent, epoch: ownership.epoch })
    }

    /// Whether the path's owner is up, but no relay to it can be opened, also not through another node.
    pub(super) fn is_owner_blocked(&self, path: &PathName) -> bool {
        if !self.0.topology.read().has_blocked_links() {
            return false;
        }
        let Some(owner) = self.owner(path) else { return false };
        let is_blocked = self.0.topology.read().is_blocked(self.0.me, owner);
        is_blocked && self.detour(owner).is_none()
    }

    /// Returns a value that changes whenever routes may have changed.
    pub(super) fn routing_version(&self) -> (Option<u64>, u64, u64) {
        let unseen = self.0.unseen.lock().1;
        (self.0.state.applied(), unseen, self.0.topology.read().version())
    }

    /// Returns the node that passes requests on to `node`, if there is no direct link.
    pub(super) fn detour(&self, node: NodeId) -> Option<NodeId> {
        let state = self.0.state.read();
        let serving = state.members().iter().map(|(node, _)| node).filter(|node| Task::Own.is_open_to(&state, *node));
        tree::detour("", (self.0.me, node), serving, &self.0.topology.read())
    }

    /// Keeps the nodes that a child could subscribe to instead of this one.
    pub(super) fn usable_parents(&self, child: NodeId, mut nodes: Vec<NodeId>) -> Vec<NodeId> {
        let map = self.0.topology.read();
        nodes.retain(|node| map.is_core(*node) && map.carries_media(child, *node));
        nodes
    }

    /// The time to add to a deadline for the distance to a node.
    pub(super) fn allowance(&self, node: NodeId) -> Duration {
        allowance(self.0.topology.read().round_trip(self.0.me, node))
    }

    /// Returns the owner of a path.
    pub(crate) fn owner(&self, path: &PathName) -> Option<NodeId> {
        self.0.state.read().paths().get(path)?.owner_node()
    }

    /// Returns the nodes that may hold data of a path, starting with its relay parent. An edge is only asked about its own
    /// paths: it is far away, and may be stolen.
    pub(crate) fn others(&self, path: &PathName) -> Vec<NodeId> {
        let parent = self.route(path).map(|route| route.parent);
        let state = self.0.state.read();
        let owner = state.paths().get(path).and_then(|record| record.owner_node());
        let map = self.0.topology.read();
        let serves = |(node, member): (NodeId, &MemberRecord)| {
            let is_there = member.state.is_running() && Task::Relay.suits(&state, node);
            let is_near = !state.is_edge(node) && (!state.is_edge(self.0.me) || map.is_linked(self.0.me, node));
            (is_there && (is_near || owner == Some(node)) && node != self.0.me && Some(node) != parent).then_some(node)
        };
        parent.into_iter().chain(state.members().iter().filter_map(serves)).collect()
    }
}
