//! Tells the other core nodes about refused boxes, and lists those that are still out.

use std::net::SocketAddr;
use std::time::Duration;

use tracing::warn;
use weft_proto::wire::check_in::{EdgeRefusal, RefusedBox};
use weft_proto::wire::control::ControlRequest;

use crate::membership::in_role::CoreMember;
use crate::membership::member::Member;
use crate::mesh::Transport;
use crate::ownership::MemberState;
use crate::task::spawn_local;

const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(1);

impl<T: Transport> CoreMember<T> {
    pub(super) fn announce_refusal(&self, refused: &RefusedBox) {
        if self.role.refusals.lock().record(refused.clone(), self.now()) {
            let RefusedBox { node, facts, address, refusal } = refused;
            warn!(%node, name = ?facts.name, %address, "an edge is not let in: {refusal}");
        }
        let state = self.consensus().state().read();
        let cores = state
            .members()
            .iter()
            .filter(|(node, member)| *node != self.id() && state.is_core(*node) && member.state != MemberState::Down);
        for (node, _) in cores {
            let (transport, request) = (self.transport().clone(), ControlRequest::BoxRefused(refused.clone().into()));
            // The box tries again, and so does this.
            spawn_local(async move { transport.call(node, request, ANNOUNCE_TIMEOUT).await });
        }
    }
}

impl<T: Transport> Member<T> {
    /// Returns the boxes that were refused recently and have not been let in since, each with the address at which the
    /// holder of its identity is heard.
    pub fn refused_boxes(&self) -> Vec<(RefusedBox, Option<SocketAddr>)> {
        let Some(core) = self.as_core() else { return Vec::new() };
        let now = self.now();
        let state = self.consensus().state().read();
        let refusals = core.role.refusals.lock();
        let map = self.shared.topology.read();
        let is_in = |refused: &RefusedBox| {
            let is_approved = refused.refusal == EdgeRefusal::Unapproved && state.is_edge(refused.node);
            is_approved
                || state.named(&refused.facts.name).and_then(|node| map.address_of(node)) == Some(refused.address)
        };
        let still_out = refusals.recent(now).filter(|refused| !is_in(refused));
        still_out.map(|refused| (refused.clone(), map.address_of(refused.node))).collect()
    }
}
