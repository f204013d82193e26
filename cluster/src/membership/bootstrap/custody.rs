//! Keeps the CA key in the cluster. Without it, no node could join, and all certificates would expire.

use std::time::Duration;

use futures_util::future::join_all;
use weft_proto::wire::control::{ControlRequest, ControlResponse};
use weft_proto::wire::entry::NodeId;

use crate::identity::{Authority, CaCertificate};
use crate::membership::member::Member;
use crate::membership::transport::NodeTransport;
use crate::mesh::{Mesh, Transport};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

impl Member<NodeTransport> {
    /// Voters hold the key. So do the other core nodes beside a single voter, which can hand over its vote and leave at once.
    pub(super) fn may_hold_authority(&self, node: NodeId) -> bool {
        let voters = self.consensus().raft_status().voters;
        voters.contains(&node) || voters.len() == 1 && self.consensus().state().read().is_core(node)
    }

    /// Asks all core nodes for the key of this CA, because a new voter may be the leader already.
    pub(super) async fn fetch_authority(&self, mesh: &Mesh, trusted: &CaCertificate) -> Option<Authority> {
        let cores: Vec<_> = {
            let state = self.consensus().state().read();
            let running = state.members().iter().filter(|(_, member)| member.state.is_running()).map(|(node, _)| node);
            running.filter(|node| *node != self.id() && state.is_core(*node)).collect()
        };
        let ask = |node| mesh.call(node, ControlRequest::AuthorityKey(()), REQUEST_TIMEOUT);
        join_all(cores.into_iter().map(ask)).await.into_iter().find_map(|response| {
            let Ok(ControlResponse::AuthorityKey(pem)) = response else { return None };
            Authority::from_key_pem(pem.as_bytes()).ok().filter(|key| key.certificate() == trusted)
        })
    }
}
