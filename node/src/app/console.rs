//! Connects the console to the fabric and the cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use weft_admin::api::{Console, ConsoleBackends, ConsoleSource, PathOwnerView, PathOwners, PathTraffic};
use weft_cluster::membership::{Cluster, OwnershipHistory};
use weft_cluster::ownership::{NodeId, OwnedBy, OwnershipClient as _, PublisherKind};
use weft_cluster::{Fabric, PathSample};
use weft_proto::id::PathName;

use super::cluster_api::label;
use super::control::ApiBackends;

/// Starts the console's tasks on this thread.
pub(super) fn start(api: &ApiBackends, fabric: &Fabric) -> Arc<Console> {
    let (cluster, history) = (api.cluster.cluster.clone(), api.cluster.history.clone());
    Console::start(ConsoleBackends {
        node: api.node.clone(),
        cluster: api.cluster.clone(),
        config: api.config.clone(),
        others: api.others.clone(),
        recording: api.recordings.clone(),
        problems: api.problems.clone(),
        paths: Arc::new(ConsolePaths { fabric: fabric.clone(), cluster, history }),
    })
}

struct ConsolePaths {
    fabric: Fabric,
    cluster: Cluster,
    history: Arc<OwnershipHistory>,
}

impl ConsoleSource for ConsolePaths {
    fn traffic(&self) -> Vec<PathTraffic> {
        let traffic = |(name, path): (PathName, PathSample)| PathTraffic {
            is_owned: path.is_online_here && self.cluster.standing(&name).owner != OwnedBy::Other,
            name,
            readers: path.readers.iter().map(|(_, count)| count).sum(),
            inbound_bytes: path.inbound_bytes,
            outbound_bytes: path.outbound_bytes,
        };
        self.fabric.samples().into_iter().map(traffic).collect()
    }

    fn owners(&self) -> PathOwners {
        // Commits wait for this lock, so only copy the owners while holding it.
        let state = self.cluster.state().read();
        let labels: BTreeMap<NodeId, Arc<str>> =
            state.members().iter().map(|(id, member)| (id, member.facts.name.as_str().into())).collect();
        let owners: Vec<_> = state
            .paths()
            .iter()
            .filter(|(path, _)| !path.is_companion())
            .filter_map(|(path, record)| Some((path.clone(), record.owner?)))
            .collect();
        drop(state);
        let views = owners.into_iter().filter_map(|(path, owner)| {
            let node = labels.get(&owner.claim.node)?.clone();
            Some((path, PathOwnerView { node, is_pulled: owner.kind == PublisherKind::Pulled }))
        });
        views.collect()
    }

    fn previous_owner(&self, path: &PathName) -> Option<(String, &'static str)> {
        let (node, reason) = self.history.of(path)?.before?;
        Some((label(&self.cluster.state().read(), node), reason.as_str()))
    }
}
