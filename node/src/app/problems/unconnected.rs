//! Probes the core nodes to which this one has no connection, for evidence of why.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use weft_cluster::membership::Cluster;
use weft_cluster::mesh::{ConnectionRefusal, Mesh, TCP_ONLY, responds_on_tcp};
use weft_cluster::ownership::NodeId;
use weft_cluster::task::spawn_local;

const PROBE_INTERVAL: Duration = Duration::from_secs(4);

/// For each such node, a phrase that says how its address responds.
pub(super) type Symptoms = BTreeMap<NodeId, &'static str>;

/// Spawns the probes on this thread, if this is a core node of a cluster.
pub(super) fn start(cluster: &Cluster) -> Arc<Mutex<Symptoms>> {
    let symptoms = Arc::<Mutex<Symptoms>>::default();
    if let Some(mesh) = cluster.mesh()
        && cluster.is_core()
    {
        spawn_local(run(mesh, cluster.clone(), symptoms.clone()));
    }
    symptoms
}

async fn run(mesh: Mesh, cluster: Cluster, symptoms: Arc<Mutex<Symptoms>>) {
    loop {
        tokio::time::sleep(PROBE_INTERVAL).await;
        let mut peers = mesh.peers();
        peers.retain(|peer| peer.link.is_none() && cluster.state().read().is_core(peer.node));
        let found = join_all(peers.iter().map(|peer| probe(&mesh, peer.node, &peer.address))).await;
        *symptoms.lock() = peers.iter().zip(found).filter_map(|(peer, symptom)| Some((peer.node, symptom?))).collect();
    }
}

async fn probe(mesh: &Mesh, node: NodeId, address: &str) -> Option<&'static str> {
    if !responds_on_tcp(address).await {
        return None;
    }
    match mesh.acquaint(address).await {
        Ok(hello) if hello.node != node => Some("answers as another node, as after the loss of its data folder"),
        Err(ConnectionRefusal::Deadline) => Some(TCP_ONLY),
        Err(ConnectionRefusal::Certificate) => Some(
            "answers, but a certificate is refused: a node that has lost its data since `weft cluster rekey` needs a join \
             token; otherwise compare the two clocks",
        ),
        _ => None,
    }
}
