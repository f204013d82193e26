//! Starts an on-demand source for a local reader: on this node, or on another if this one may not or cannot pull it.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use weft_proto::id::{Epoch, PathName};
use weft_proto::wire::control::{ControlRequest, ControlResponse};

use crate::fitness::Task;
use crate::membership::health::loads::LOAD_INTERVAL;
use crate::membership::member::Member;
use crate::mesh::Transport;
use crate::ownership::{ClaimError, LOCAL_EPOCH, NodeId, PublisherKind};

/// The timeout for the request to the other node, which responds before it claims the path.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

impl<T: Transport> Member<T> {
    /// Claims an on-demand source. If another node pulls it instead, fails with [`ClaimError::Owned`] once that node
    /// owns the path.
    pub async fn demand(&self, path: &PathName) -> Result<Epoch, ClaimError> {
        if self.start_offline(path, PublisherKind::Pulled) {
            return Ok(LOCAL_EPOCH);
        }
        if let Some(epoch) = self.held(path) {
            return Ok(epoch);
        }
        match self.wait_for_puller(path).await.ok_or(ClaimError::NoNode)? {
            node if node == self.id() => self.claim(path, PublisherKind::Pulled, false).await,
            node => Err(self.delegate(path, node).await),
        }
    }

    /// Just after a start, or a new `transcode` key, the nodes' slots are not known yet.
    async fn wait_for_puller(&self, path: &PathName) -> Option<NodeId> {
        let deadline = Instant::now() + LOAD_INTERVAL * if path.is_transcoded() { 2 } else { 0 };
        loop {
            let node = self.puller_of(path);
            // A new pool node knows its own slots first, but is the last choice.
            let may_improve = node.is_none_or(|node| node.is_pool() && self.awaits_core_slots());
            if !may_improve || Instant::now() >= deadline {
                return node;
            }
            sleep(LOAD_INTERVAL / 20).await;
        }
    }

    fn awaits_core_slots(&self) -> bool {
        let state = self.consensus().state().read();
        let mut cores =
            state.members().iter().filter(|(node, _)| self.shared.fitness.is_fit(&state, *node, Task::StandIn));
        cores.any(|(node, _)| self.shared.loads.awaits_transcoding(node))
    }

    fn puller_of(&self, path: &PathName) -> Option<NodeId> {
        let state = self.consensus().state().read();
        let rules = &self.shared.rules;
        let all = rules.candidates(&state, None);
        let fittest = rules.fittest(&state, path, &all);
        let is_fittest = |node: &NodeId| fittest.iter().any(|it| it.node == *node);
        let siblings = rules.siblings(path);
        let with_device = siblings.iter().filter_map(|sibling| state.paths().get(sibling)?.owner_node());
        let found = state.source_find(path).map(|find| find.node).into_iter().chain(with_device).find(is_fittest);
        // A node that has only just joined does not know its own record yet, and one that is coming up claims when it is.
        let is_coming_up = !state.members().is_running(self.id())
            && (state.members().get(self.id()).is_none() || rules.of(path).permits_path(&state, self.id(), path));
        let pulls_here = !path.is_transcoded() && (is_coming_up || is_fittest(&self.id()));
        let elsewhere = || rules.choose(&state, &[path], &all).pop().flatten();
        found.or(pulls_here.then_some(self.id())).or_else(elsewhere)
    }

    async fn delegate(&self, path: &PathName, node: NodeId) -> ClaimError {
        let response = self.transport().call(node, ControlRequest::Demand(path.clone()), REQUEST_TIMEOUT).await;
        if response != Ok(ControlResponse::Accepted(())) {
            return ClaimError::NoNode;
        }
        let state = self.consensus().state();
        let owned = async {
            loop {
                // Read the index before checking, so that any later entry ends the wait.
                let seen = state.applied();
                let owner = state.read().paths().get(path).and_then(|record| record.owner_node());
                match owner {
                    Some(owner) if owner != self.id() => return ClaimError::Owned(owner),
                    _ => state.wait_for_change(seen).await,
                }
            }
        };
        let within = self.shared.timings.claim_timeout + self.consensus().allowance();
        timeout(within, owned).await.unwrap_or(ClaimError::NoQuorum)
    }
}
