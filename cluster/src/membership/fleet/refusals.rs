//! The boxes that were refused recently, so that the centre can show why a site stays out.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tracing::warn;
use weft_proto::time::Now;
use weft_proto::wire::check_in::{EdgeRefusal, RefusedBox};
use weft_proto::wire::control::ControlRequest;

use crate::limits::MEMBERS_MAX;
use crate::membership::member::Member;
use crate::membership::role::CoreMember;
use crate::mesh::Transport;
use crate::ownership::{MemberState, NodeId};
use crate::task::spawn_local;

/// A refused box tries again within a minute, so this outlasts one lost attempt.
const REFUSAL_KEPT: Duration = Duration::from_secs(150);

/// The holder of one stolen certificate cannot push out the others.
const BOXES_PER_NODE_MAX: usize = 8;

const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(1);

/// The latest refusal of each box.
#[derive(Debug, Default)]
pub(in crate::membership) struct RefusalBoard(BTreeMap<(NodeId, IpAddr), (RefusedBox, Now)>);

impl RefusalBoard {
    /// Records a refusal, and returns whether it is news.
    pub(in crate::membership) fn record(&mut self, refused: RefusedBox, now: Now) -> bool {
        self.0.retain(|_, (_, at)| now.since(*at) < REFUSAL_KEPT);
        let key = (refused.node, refused.address.ip());
        let copies = self.0.keys().filter(|(node, _)| *node == refused.node).count();
        let is_news = self.0.get(&key).map(|(known, _)| known.refusal.code() != refused.refusal.code());
        let fits = is_news.is_some() || copies < BOXES_PER_NODE_MAX && self.0.len() < MEMBERS_MAX;
        if fits {
            self.0.insert(key, (refused, now));
        }
        fits && is_news != Some(false)
    }
}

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
        let recent = refusals.0.values().filter(|(refused, at)| now.since(*at) < REFUSAL_KEPT && !is_in(refused));
        recent.map(|(refused, _)| (refused.clone(), map.address_of(refused.node))).collect()
    }
}
