//! Checks that the nodes at the configured peer addresses belong to this cluster. Clusters never merge, so machines that
//! each have formed one would otherwise all look healthy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use futures_util::future::join_all;
use weft_admin::problems::{ProblemCode, ProblemFinding, SubjectKind};
use weft_base::text::sanitize;
use weft_cluster::membership::{BootstrapNotice, Cluster};
use weft_cluster::mesh::{ConnectionRefusal, Mesh};
use weft_cluster::ownership::NodeId;
use weft_cluster::task::spawn_local;
use weft_config::Config;
use weft_proto::wire::hello::ClusterId;

use super::SharedFindings;

/// The pause before the addresses are probed at which no connected member is known.
const PROBE_INTERVAL: Duration = Duration::from_secs(4);

/// Spawns the check on this thread, if this is a core node of a cluster.
pub(super) fn start(cluster: &Cluster, config: Arc<ArcSwap<Config>>) -> SharedFindings {
    let findings = SharedFindings::default();
    if let Some(mesh) = cluster.mesh()
        && cluster.is_core()
    {
        spawn_local(run(mesh, cluster.id(), config, findings.clone()));
    }
    findings
}

pub(super) fn describe_notice(node: &str, notice: BootstrapNotice) -> ProblemFinding {
    let (code, cause, remedy) = match notice {
        BootstrapNotice::WaitingForPeers(missing) => (
            ProblemCode::WaitingForPeers,
            format!("it serves alone: {missing}"),
            "start the other nodes with the same `cluster.bootstrap`",
        ),
        BootstrapNotice::TokenIgnored(addresses) => (
            ProblemCode::JoinIgnored,
            format!("its join token is for {}, but it already has another cluster", sanitize(&addresses)),
            "to join, stop it and run `weft cluster leave`; to stay, start it without the token",
        ),
        BootstrapNotice::SecretChanged => (
            ProblemCode::SecretChanged,
            "its `secretFile` does not match the cluster's keys, so it admits no node by a secret".to_owned(),
            "restore the secret and restart it, or remove `bootstrap` and use tokens; `weft cluster rekey` revokes a secret",
        ),
    };
    ProblemFinding::new(code, SubjectKind::Node, node, cause, remedy)
}

async fn run(mesh: Mesh, me: NodeId, config: Arc<ArcSwap<Config>>, findings: SharedFindings) {
    // The member that has responded at each address. An address may be another name for it.
    let mut members = BTreeMap::<String, NodeId>::new();
    loop {
        tokio::time::sleep(PROBE_INTERVAL).await;
        let mut unexplained: BTreeSet<String> = config.load().cluster.peers.iter().cloned().collect();
        if !unexplained.is_empty() {
            let connected: BTreeMap<NodeId, String> = mesh
                .peers()
                .into_iter()
                .filter(|peer| peer.link.is_some())
                .map(|peer| (peer.node, peer.address))
                .collect();
            members.retain(|_, node| *node == me || connected.contains_key(node));
            unexplained
                .retain(|address| !members.contains_key(address) && !connected.values().any(|known| known == address));
        }

        let responses = join_all(unexplained.iter().map(|address| mesh.acquaint(address))).await;
        let mut found = Vec::new();
        for (address, response) in unexplained.into_iter().zip(responses) {
            let (cause, remedy) = match response {
                Ok(hello) if hello.cluster == mesh.cluster() => {
                    members.insert(address, hello.node);
                    continue;
                }
                Ok(hello) if hello.cluster != ClusterId::NONE => (
                    "the node there has formed another cluster, and clusters never merge",
                    "keep one cluster, and run `weft cluster leave` on the other nodes; or take the address out of `peers`",
                ),
                Err(ConnectionRefusal::Certificate) => (
                    "the node there and this one do not accept each other's certificates",
                    "compare their secrets and their clocks; after `weft cluster rekey`, a new node needs a join token",
                ),
                // It is about to join, or nothing is known about it.
                Ok(_) | Err(_) => continue,
            };
            found.push(ProblemFinding::new(ProblemCode::ForeignPeer, SubjectKind::Peer, address, cause, remedy));
        }
        findings.set(found);
    }
}
