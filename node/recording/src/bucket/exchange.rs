//! Shares the [registry](super::registry) between nodes, so that one that was absent or has joined later knows the earlier
//! storages. Only core nodes are believed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use weft_base::query::{self, Caller, Callers, PeerQuery, QueryRouter};
use weft_cluster::Backoff;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::NodeId;
use weft_cluster::task::spawn_blocking;

use super::{Bucket, Buckets, Claim, StorageRegistry};
use crate::peers;

const TICK: Duration = Duration::from_secs(1);
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);

/// The pause between exchanges doubles up to this. An edge may pay for its traffic.
const CORE_PAUSE_MAX: Duration = Duration::from_secs(30);
const EDGE_PAUSE_MAX: Duration = Duration::from_secs(1800);

/// Asks for the registry. An edge gets only the storages of its paths.
#[derive(Serialize, Deserialize)]
struct KnownStorages;

impl PeerQuery for KnownStorages {
    const NAME: &str = "knownStorages";
    const CALLERS: Callers = Callers::Any;
    type Response = RegistryResponse;
}

/// Makes the receiver fetch the sender's registry.
#[derive(Serialize, Deserialize)]
struct ReachedStorage;

impl PeerQuery for ReachedStorage {
    const NAME: &str = "reachedStorage";
    const CALLERS: Callers = Callers::Core;
    type Response = ();
}

#[derive(Serialize, Deserialize)]
struct RegistryResponse {
    registry: StorageRegistry,
    /// The storages that the node cannot use now.
    down: BTreeSet<String>,
}

impl Buckets {
    /// Keeps the registry and its file up to date until the node stops.
    pub(crate) async fn keep_registry(self: Arc<Self>, cluster: Cluster) {
        let save = async {
            loop {
                self.register_reached();
                self.forget_moved();
                if !cluster.is_pool() {
                    self.save_registry().await;
                }
                sleep(TICK).await;
            }
        };
        let exchange = async {
            let mut quiet_rounds = 0;
            loop {
                let cores = cores_to_ask(&cluster);
                self.exchange(&cluster, &cores).await;
                let pause_max = if cluster.is_edge() { EDGE_PAUSE_MAX } else { CORE_PAUSE_MAX };
                let due = Instant::now() + Backoff::new(TICK, pause_max).delay_after(quiet_rounds);
                quiet_rounds += 1;
                let counts = (cores.len(), self.registry().0.len());
                while Instant::now() < due {
                    sleep(TICK).await;
                    if counts != (cores_to_ask(&cluster).len(), self.registry().0.len()) {
                        quiet_rounds = 0;
                        break;
                    }
                }
            }
        };
        tokio::join!(save, exchange, self.keep_announcing(&cluster));
    }

    /// Reports each newly reached storage to the other core nodes. Until they know it, the loss of this node would hide the
    /// footage that it uploads there.
    async fn keep_announcing(&self, cluster: &Cluster) {
        let mut announced = 0;
        while cluster.is_core() {
            sleep(TICK).await;
            let reached = self.registry().0.values().filter(|known| known.was_reached).count();
            if reached > announced {
                announced = reached;
                let announce = |node| query::ask_slowly(cluster, node, &ReachedStorage, QUERY_TIMEOUT);
                join_all(cores_to_ask(cluster).into_iter().map(announce)).await;
            }
        }
    }

    pub(crate) async fn save_registry(self: &Arc<Self>) {
        if !self.is_saved() {
            let buckets = self.clone();
            // A panic has been logged.
            let _ = spawn_blocking(move || buckets.save()).await;
        }
    }

    /// The storages in which this node applies the retention for all. That is the job of the first core node that can use
    /// one. If two do it for a moment, they delete the same objects.
    pub(crate) fn cleaned_here(&self, cluster: &Cluster) -> Vec<Arc<Bucket>> {
        let is_first = cluster.state().read().first_serving_core() == Some(cluster.id());
        let mut buckets = self.searched();
        buckets.retain(|bucket| is_first || self.left_to_us.lock().contains(&bucket.target.identity()));
        buckets
    }

    pub(crate) fn add_queries(self: &Arc<Self>, router: &mut QueryRouter, cluster: &Cluster) {
        router.add(self, async |buckets, caller, KnownStorages| Some(buckets.registry_for(&caller)));
        router.add(&(self.clone(), cluster.clone()), async |(buckets, cluster), caller, ReachedStorage| {
            buckets.learn_from(&cluster, caller.node).await;
            Some(())
        });
    }

    fn registry_for(self: &Arc<Self>, caller: &Caller) -> RegistryResponse {
        self.register_reached();
        let files = &self.shared.files;
        let mut response = RegistryResponse { registry: self.registry().for_core(), down: BTreeSet::new() };
        if caller.is_among(Callers::Trusted) {
            let down = self.searched().into_iter().filter(|bucket| bucket.check_up().is_err());
            response.down.extend(down.map(|bucket| bucket.target.identity()));
        } else {
            let markers = files.memory.read(|known| known.markers.clone());
            response.registry = response.registry.for_edge(&files.config.load(), &caller.scope, &markers);
        }
        response
    }

    /// Takes in the registry of a core node. It may be the only one that has reached a storage.
    pub(crate) async fn learn_from(self: &Arc<Self>, cluster: &Cluster, node: NodeId) {
        let is_other_core = node != cluster.id() && cluster.state().read().is_core(node);
        if is_other_core && let Ok(response) = query::ask_slowly(cluster, node, &KnownStorages, QUERY_TIMEOUT).await {
            self.change_registry(|registry| registry.merge(response.registry));
            self.save_registry().await;
        }
    }

    async fn exchange(&self, cluster: &Cluster, cores: &[NodeId]) {
        let ask = |node: &NodeId| query::ask_slowly(cluster, *node, &KnownStorages, QUERY_TIMEOUT);
        let responses = join_all(cores.iter().map(ask)).await;
        let position = peers::serving_cores(cluster).iter().position(|node| *node == cluster.id());
        let before_us = responses.iter().take(position.unwrap_or(0));
        let down = before_us.map(|response| response.as_ref().map(|it| it.down.clone()).unwrap_or_default());
        *self.left_to_us.lock() = down.reduce(|all, next| &all & &next).unwrap_or_default();
        for RegistryResponse { registry: theirs, .. } in responses.into_iter().flatten() {
            if !theirs.0.is_empty() {
                self.change_registry(|registry| registry.merge(theirs));
            }
        }
        for bucket in
            self.searched().iter().filter(|bucket| cluster.is_edge() && bucket.last_claim() == Some(Claim::Foreign))
        {
            // A failure is reported as an outage.
            let _ = bucket.current_claim().await;
        }
    }
}

fn cores_to_ask(cluster: &Cluster) -> Vec<NodeId> {
    if cluster.is_edge() {
        return cluster.query_client().nearest_cores().into_iter().take(1).collect();
    }
    peers::serving_cores(cluster).into_iter().filter(|node| *node != cluster.id()).collect()
}
