//! The identity of this installation towards a second storage.
//!
//! A marker lists the ids of the nodes that the cluster had when it was written. The replicated state keeps the ids of
//! removed members for ever, also through `recover` and `restore`, so the cluster recognizes the marker even when none
//! of those nodes is left.

use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::join_all;
use uuid::Uuid;
use weft_cluster::Fabric;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::NodeId;
use weft_cluster::task::spawn_blocking;
use weft_config::upload::UploadTarget;

use crate::bucket::{CoreAccess, Installation, StorageMarker};
use crate::local::LocalFiles;
use crate::peers::serving_cores;
use crate::remote::RemoteNode;

pub(crate) struct ThisInstallation {
    pub(crate) files: Arc<LocalFiles>,
    pub(crate) fabric: Fabric,
    pub(crate) cluster: Cluster,
}

#[async_trait]
impl Installation for ThisInstallation {
    fn marker(&self) -> Option<StorageMarker> {
        let state = self.cluster.state().read();
        let core = state.members().iter().filter(|(node, _)| state.is_core(*node));
        let (nodes, labels): (Vec<_>, _) =
            core.map(|(node, member)| (node.to_string(), member.facts.name.clone())).unzip();
        (!nodes.is_empty()).then(|| StorageMarker { id: Uuid::new_v4().to_string(), nodes, labels })
    }

    async fn owns(&self, target: &UploadTarget, marker: &StorageMarker) -> bool {
        let files = self.files.clone();
        let identity = target.identity();
        if files.memory.read(|known| known.markers.get(&identity) == Some(&marker.id)) {
            return true;
        }
        let is_named = {
            let state = self.cluster.state().read();
            let members = state.members();
            let mut nodes = marker.nodes.iter().filter_map(|id| u64::from_str_radix(id, 16).ok()).map(NodeId);
            nodes.any(|node| members.get(node).is_some() || members.was_removed(node))
        };
        if is_named {
            let id = marker.id.clone();
            // A panic has been logged.
            let _ = spawn_blocking(move || files.memory.change(|known| known.markers.insert(identity, id))).await;
            self.files.ledger.doubt_all();
        }
        is_named
    }

    async fn has_uploaded(&self, target: &UploadTarget) -> bool {
        let identity = target.identity();
        if self.files.memory.read(|known| known.uploaded_to.contains(&identity)) {
            return true;
        }
        let others = serving_cores(&self.cluster).into_iter().filter(|node| *node != self.cluster.id());
        let others: Vec<_> = others.map(|node| RemoteNode::new(&self.fabric, node)).collect();
        let answers = join_all(others.iter().map(|node| node.has_uploaded(identity.clone()))).await;
        answers.into_iter().any(|answer| answer.unwrap_or(false))
    }

    fn cores(&self) -> Option<CoreAccess> {
        self.cluster.is_edge().then(|| CoreAccess {
            fabric: self.fabric.clone(),
            cluster: self.cluster.clone(),
            served_at: self.files.served_at.clone(),
        })
    }
}
