//! Connects the cluster's [`Mover`] to this node's sources.
//!
//! `host` tells the mover about the sources, and carries out its moves. `take` is the target's side of a move, and
//! `exclusive` that of a source which tolerates only one connection. `listeners` finds the node that a sender has chosen.
//! `rebalance` shows the leader's plan, and `queries` has the requests between nodes.

mod exclusive;
mod host;
mod listeners;
mod queries;
mod rebalance;
mod take;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use weft_cluster::Fabric;
use weft_cluster::membership::{Balancer, Cluster, Mover};
use weft_cluster::ownership::NodeId;
use weft_cluster::task::spawn_local;
use weft_config::policy::ConfigPolicy;
use weft_proto::id::PathName;
use weft_serve::pull::SourceRegistry;

use self::listeners::SenderSearch;
use self::queries::SourceAttempts;
use super::sources::ProtocolClients;

/// The timeout for asking an owner about its offers.
const ATTEMPTS_TIMEOUT: Duration = Duration::from_millis(250);

/// This node's part in moves.
pub(super) struct SourceMoves {
    pub(super) mover: Arc<Mover>,
    /// Set by a drain, once the sources should leave.
    pub(super) is_draining: Arc<AtomicBool>,
    balancer: Arc<Balancer>,
    cluster: Cluster,
    fabric: Fabric,
    sources: SourceRegistry,
    policy: Arc<ConfigPolicy>,
    clients: ProtocolClients,
    search: Mutex<SenderSearch>,
    /// For each suspended source, the node that may connect to it, and since when.
    grants: Mutex<BTreeMap<PathName, (NodeId, Instant)>>,
    /// The thread that runs handovers.
    control: actix_rt::ArbiterHandle,
}

impl SourceMoves {
    /// Starts the mover, unless the node is standalone. Must be called on the control thread.
    pub(super) fn start(
        cluster: Cluster,
        fabric: Fabric,
        sources: SourceRegistry,
        policy: Arc<ConfigPolicy>,
        clients: ProtocolClients,
    ) -> Arc<Self> {
        let mover = cluster.mover();
        let moves = Arc::new(Self {
            balancer: Balancer::new(mover.clone()),
            mover,
            is_draining: Arc::default(),
            cluster,
            fabric,
            sources,
            policy,
            clients,
            search: Mutex::default(),
            grants: Mutex::default(),
            control: actix_rt::Arbiter::current(),
        });
        if moves.cluster.identity().is_some() {
            spawn_local(moves.mover.clone().run(moves.clone()));
            spawn_local(moves.balancer.clone().run(moves.clone()));
            spawn_local(moves.clone().search_senders());
        }
        moves
    }

    /// Returns the errors of the nodes that a path's owner has offered its source to.
    pub(super) async fn failed_offers(self: &Arc<Self>, path: &PathName) -> Vec<(NodeId, String)> {
        let Some(owner) = self.owner(path) else { return Vec::new() };
        let attempts = self.ask(owner, SourceAttempts { path: path.to_string() }, ATTEMPTS_TIMEOUT).await;
        attempts.into_iter().flatten().map(|(node, error)| (NodeId(node), error)).collect()
    }

    fn owner(&self, path: &PathName) -> Option<NodeId> {
        self.cluster.state().read().paths().get(path)?.owner_node()
    }

    fn owns(&self, path: &PathName) -> bool {
        self.owner(path) == Some(self.cluster.id())
    }
}
