//! Ends a pool node's membership: it leaves, or learns that it has been forgotten.
//!
//! A forgotten node no longer gets the log, and the cluster keeps no list of such nodes. So each pool node keeps asking.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::info;
use weft_proto::wire::control::{ControlRequest, ControlResponse};

use crate::membership::exit::MemberExit;
use crate::membership::in_role::{CoreMember, PoolMember};
use crate::membership::member::{Member, MemberTask};
use crate::membership::role::Role;
use crate::mesh::Transport;
use crate::ownership::{Entry, NodeId};

/// The pause between two requests, which go to the core nodes in turn.
const CONFIRM_INTERVAL: Duration = Duration::from_millis(500);

/// The timeout for a read or a commit.
const RAFT_TIMEOUT: Duration = Duration::from_secs(1);

/// A node that no core node responds to has no streams. The cluster may have new keys or have been restored, and then only
/// a new start helps.
const SILENCE_MAX: Duration = Duration::from_secs(60);

impl<T: Transport> PoolMember<T> {
    pub(crate) fn tick(&self) {
        self.once(MemberTask::ConfirmMembership, |member| async move {
            let exit = member.membership_end().await;
            if !member.role.is_leaving.load(Ordering::Relaxed) {
                member.end(exit);
            }
        });
    }

    async fn membership_end(&self) -> MemberExit {
        let mut silent_since = None;
        loop {
            // The pause also covers a round without any known core node.
            sleep(CONFIRM_INTERVAL).await;
            if silent_since.get_or_insert_with(Instant::now).elapsed() >= SILENCE_MAX {
                return MemberExit::Abandoned;
            }
            for core in self.core_peers() {
                match self.transport().call(core, ControlRequest::IsInPool(()), RAFT_TIMEOUT * 2).await {
                    Ok(ControlResponse::IsMember(false)) => return MemberExit::Forgotten,
                    // A core node without a quorum still relays its streams.
                    Ok(_) => silent_since = None,
                    Err(_) => continue,
                }
                sleep(CONFIRM_INTERVAL).await;
            }
        }
    }

    fn core_peers(&self) -> Vec<NodeId> {
        let mut peers: Vec<NodeId> = self.shared.inner.lock().peers.keys().copied().collect();
        let map = self.shared.topology.read();
        peers.retain(|node| map.is_core(*node));
        peers
    }
}

impl<T: Transport> CoreMember<T> {
    /// Tells a pool node whether it is a member. A denial ends it, so that must not come from an outdated state.
    pub(crate) async fn confirm_pool_node(&self, node: NodeId) -> ControlResponse {
        if !self.knows(node) && self.consensus().catch_up(RAFT_TIMEOUT).await.is_err() {
            return ControlResponse::Unable(());
        }
        ControlResponse::IsMember(self.knows(node))
    }
}

impl<T: Transport> Member<T> {
    /// Gives up this node's place, if it is a pool node.
    pub(crate) async fn leave_pool(&self) {
        let Role::Pool(role) = &self.shared.role else { return };
        role.is_leaving.store(true, Ordering::Relaxed);
        // The removal closes the connection, often before the response. The retry is then refused, which is as good.
        match self.consensus().propose(Entry::Remove { node: self.id() }, RAFT_TIMEOUT).await {
            Ok(_) => info!("left the pool"),
            Err(error) => info!(%error, "leaving the pool is not confirmed: the cluster will forget this node"),
        }
    }
}
