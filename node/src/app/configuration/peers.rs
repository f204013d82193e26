//! Asks other core nodes about what only they have: their files, variables and keys.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use weft_admin::api::ConfigSource as _;
use weft_base::query::{self, Callers, PeerQuery, QueryRouter};
use weft_cluster::membership::has_rotated_keys;
use weft_cluster::ownership::NodeId;
use weft_config::SuppliedSetting;

use super::ConfigManager;
use super::forming::FormationOffer;
use super::trial::TrySource;

const QUERY_TIMEOUT: Duration = Duration::from_secs(1);

/// For a new cluster's choice of files.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct DescribeFile;

impl PeerQuery for DescribeFile {
    const NAME: &str = "describeFile";
    const CALLERS: Callers = Callers::Core;
    type Response = FormationOffer;
}

/// For an import.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct SuppliedSettings;

impl PeerQuery for SuppliedSettings {
    const NAME: &str = "suppliedSettings";
    const CALLERS: Callers = Callers::Trusted;
    type Response = Vec<SuppliedSetting>;
}

/// For a backup.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct HasRotatedKeys;

impl PeerQuery for HasRotatedKeys {
    const NAME: &str = "hasRotatedKeys";
    const CALLERS: Callers = Callers::Trusted;
    type Response = bool;
}

impl ConfigManager {
    pub(in crate::app) fn add_queries(self: &Arc<Self>, router: &mut QueryRouter) {
        router.add(self, async |manager, _, DescribeFile| Some(manager.offer(&manager.in_force()).await));
        router.add(self, async |manager, _, SuppliedSettings| Some(manager.in_force().local.supplied.clone()));
        router
            .add(self, async |manager, _, HasRotatedKeys| Some(has_rotated_keys(&manager.in_force().config.data_dir)));
        router.add(&(), async |(), _, trial: TrySource| trial.run().await);
    }

    /// The answers of those `nodes` that give one in time.
    pub(super) async fn ask<Q: PeerQuery + Clone>(
        &self,
        nodes: BTreeSet<NodeId>,
        query: &Q,
    ) -> BTreeMap<NodeId, Q::Response> {
        let queries = nodes.into_iter().map(|node| (node, query.clone())).collect();
        let responses = query::ask_each(&self.cluster, queries, QUERY_TIMEOUT).await;
        responses.parts.into_iter().map(|part| (part.node, part.answer)).collect()
    }

    /// Asks all other core nodes, if this is one.
    pub(super) async fn ask_cores<Q: PeerQuery + Clone>(&self, query: &Q) -> Vec<Q::Response> {
        let others = {
            let state = self.cluster.state().read();
            let cores = state.members().iter().map(|(node, _)| node).filter(|node| state.is_core(*node));
            cores.filter(|node| *node != self.cluster.id() && !self.cluster.is_edge()).collect()
        };
        self.ask(others, query).await.into_values().collect()
    }
}
