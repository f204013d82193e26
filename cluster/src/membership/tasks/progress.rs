//! Queries other nodes for their progress on a path that this node took over, so that timestamps and sequence numbers
//! continue from there.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout_at};
use weft_proto::id::PathName;
use weft_proto::wire::control::{ControlRequest, ControlResponse};
use weft_proto::wire::relay::PathProgress;

use crate::membership::member::Member;
use crate::mesh::{CallError, Transport};
use crate::ownership::NodeId;

/// The query timeout. The path's new publisher waits for it once.
const QUERY_TIMEOUT: Duration = Duration::from_millis(50);

/// The timeout for a member that is up but has not been heard from since this process started, and should connect soon.
/// Without its response the path would restart, although its readers hold earlier data.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(250);

/// How often to retry while that member is not connected.
const RETRY_DELAY: Duration = Duration::from_millis(5);

impl<T: Transport> Member<T> {
    /// Queries all live nodes and those about to connect. Returns the furthest progress, with the latest epoch of any.
    pub(crate) async fn reached(&self, path: &PathName) -> Option<PathProgress> {
        let (now, voters) = (self.now(), self.consensus().raft_status().voters);
        // Skip nodes that have gone silent or just lost their lifeline.
        let (heard, unheard): (Vec<NodeId>, Vec<NodeId>) = {
            let state = self.consensus().state().read();
            let inner = self.shared.inner.lock();
            let others = state.members().iter().filter(|(node, _)| *node != self.id());
            // A far edge must not slow down a failover. Whatever it has, it got through a core node.
            let others = others
                .filter(|(node, _)| !state.is_edge(*node) && (!state.is_edge(self.id()) || voters.contains(node)));
            let is_asked = |(node, member): &(NodeId, &crate::ownership::MemberRecord)| {
                let is_up = member.state.is_running();
                inner.heartbeats.lives(*node, member.incarnation, now) || is_up && !inner.heartbeats.has_heard(*node)
            };
            others.filter(is_asked).map(|(node, _)| node).partition(|node| inner.heartbeats.has_heard(*node))
        };
        let heard = join_all(heard.into_iter().map(|node| self.ask_reached(node, path)));
        let unheard = join_all(unheard.into_iter().map(|node| self.ask_once_connected(node, path)));
        let (heard, unheard) = tokio::join!(heard, unheard);
        let answers = heard.into_iter().chain(unheard).filter_map(|answer| answer.ok().flatten());
        let answers: Vec<PathProgress> = answers.collect();
        let epoch = answers.iter().map(|reached| reached.epoch).max()?;
        let furthest = answers.into_iter().max_by_key(|reached| (reached.path_micros, reached.epoch))?;
        Some(PathProgress { epoch, ..furthest })
    }

    async fn ask_reached(&self, node: NodeId, path: &PathName) -> Result<Option<PathProgress>, CallError> {
        match self.transport().call(node, ControlRequest::Reached(path.clone()), QUERY_TIMEOUT).await? {
            ControlResponse::Reached(reached) => Ok(reached),
            _ => Ok(None),
        }
    }

    async fn ask_once_connected(&self, node: NodeId, path: &PathName) -> Result<Option<PathProgress>, CallError> {
        let asking = async {
            loop {
                match self.ask_reached(node, path).await {
                    Err(CallError::Unreachable) => sleep(RETRY_DELAY).await,
                    answer => return answer,
                }
            }
        };
        timeout_at(Instant::now() + CONNECT_TIMEOUT + self.consensus().allowance(), asking)
            .await
            .unwrap_or(Err(CallError::TimedOut))
    }
}
