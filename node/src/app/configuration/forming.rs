//! Creates a cluster's first revision by importing one node's file.

use std::sync::Arc;
use std::time::Duration;

use tracing::{debug, info};
use weft_admin::api::{ConfigSource, WriteRequest};
use weft_cluster::membership::MemberStatus;
use weft_cluster::ownership::{MemberState, NodeId};
use weft_config::Edit;

use super::ConfigManager;

/// How often to check which node should import, until one has.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Imports the shared keys of this node's file if the cluster has no configuration yet and this node is the
/// importer. Returns once the cluster has a configuration.
pub(in crate::app) async fn import(configuration: Arc<ConfigManager>) {
    if !configuration.is_whole() || configuration.cluster.is_edge() {
        return;
    }
    loop {
        let in_force = configuration.in_force();
        if in_force.document.whole.is_some() {
            return;
        }
        let status = configuration.cluster.status().await;
        let me = configuration.cluster.id();
        if status.is_some_and(|status| status.quorum && importer(&status) == Some(me)) {
            let file = in_force.local.file.as_ref();
            let name = file.map_or_else(|| "the defaults".to_owned(), |file| file.display().to_string());
            let write_request =
                WriteRequest { expected: Some(in_force.revision), is_privileged: true, ..WriteRequest::default() };
            let edit = Edit::Import(format!("{name} at formation"), in_force.shared.clone());
            match configuration.write(edit, write_request).await {
                Ok(written) => info!(revision = written.revision, "cluster configuration imported from {name}"),
                Err(error) => debug!(%error, "the configuration could not be imported"),
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Picks the leader. If that is a witness, whose file has no media settings, picks the non-witness with the lowest id.
fn importer(status: &MemberStatus) -> Option<NodeId> {
    let can = |node: &&weft_cluster::membership::NodeStatus| {
        node.state == MemberState::Up && !node.facts.witness && !node.edge
    };
    let mut able = status.nodes.iter().filter(can);
    let leader = status.raft_status.leader?;
    if able.clone().any(|node| node.id == leader) {
        return Some(leader);
    }
    let is_witness = status.nodes.iter().any(|node| node.id == leader && node.facts.witness);
    able.by_ref().map(|node| node.id).min().filter(|_| is_witness)
}
